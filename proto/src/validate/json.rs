//! The reader for messages in JSON. It accepts one object without unknown fields. An error names the invalid field.

use bailiwick_core::error_kind::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_ignored::Path;

use super::ValidationResult;
use crate::failure::Failure;

/// An error repeats at most this much of an unknown name.
const NAME_CHARS_MAX: usize = 64;

/// Reads one message from JSON.
///
/// # Errors
/// A [`Failure`] with the path of the invalid field. The field may be unknown, may have the wrong type, or may be the
/// place where the text ends too early.
pub fn read_json<T: DeserializeOwned + Serialize>(text: &[u8]) -> ValidationResult<T> {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    // Without this check, serde would accept an array and read its entries as the fields in order.
    if text.iter().find(|byte| !byte.is_ascii_whitespace()) != Some(&b'{') {
        return Err(Failure::new(ErrorKind::Invalid, "the text must be a JSON object"));
    }
    let mut json = serde_json::Deserializer::from_slice(text);
    let mut unknown = None;
    let mut keep_first = |path: Path<'_>| {
        unknown.get_or_insert_with(|| FieldPath::from(&path));
    };
    let reader = serde_ignored::Deserializer::new(&mut json, &mut keep_first);
    let found = serde_path_to_error::deserialize(reader).map_err(|error| {
        let path = error.path().to_string();
        let mut failure = Failure::new(ErrorKind::Invalid, name_json_types(error.inner()));
        // `.` stands for the whole message, and `?` for a place without a name.
        failure.field = (path != "." && !path.ends_with('?')).then_some(path);
        failure
    })?;
    let whole = json.end();
    whole.map_err(Failure::invalid)?;
    match unknown {
        None => Ok(found),
        Some(path) => Err(path.refuse_in(&found)),
    }
}

/// Returns the text of an error, with JSON's names for the types that Rust names otherwise.
fn name_json_types(error: &serde_json::Error) -> String {
    let names = [
        ("f64", "a number like 12.5"),
        ("f32", "a number like 12.5"),
        ("u32", "a whole number from 0"),
        ("a sequence", "a list"),
    ];
    names.iter().fold(error.to_string(), |text, (own, json)| {
        text.replace(&format!("expected {own}"), &format!("expected {json}"))
    })
}

/// The place of a field in a message.
#[derive(Default)]
struct FieldPath {
    /// The form for people, for example `events[1].kind`.
    text: String,
    /// The names and indexes from the message to the field.
    steps: Vec<String>,
}

impl From<&Path<'_>> for FieldPath {
    fn from(path: &Path<'_>) -> Self {
        match path {
            Path::Root => Self::default(),
            Path::Seq { parent, index } => {
                Self::from(*parent).with_step(&format!("[{index}]"), index.to_string())
            }
            Path::Map { parent, key } => {
                let key: String = key.chars().take(NAME_CHARS_MAX).collect();
                Self::from(*parent).with_step(&format!(".{key}"), key)
            }
            Path::Some { parent }
            | Path::NewtypeStruct { parent }
            | Path::NewtypeVariant { parent } => Self::from(*parent),
        }
    }
}

impl FieldPath {
    fn with_step(mut self, text: &str, step: String) -> Self {
        self.text.push_str(text);
        self.steps.push(step);
        self
    }

    /// Returns the failure for this unknown field. It lists the fields that `message` has in that place.
    fn refuse_in(mut self, message: &impl Serialize) -> Failure {
        let name = self.steps.pop().unwrap_or_default();
        let pointer: String = self.steps.iter().map(|step| format!("/{step}")).collect();
        let message = serde_json::to_value(message).unwrap_or_default();
        let fields = message.pointer(&pointer).and_then(serde_json::Value::as_object);
        let known: Vec<_> = fields.into_iter().flatten().map(|(key, _)| key.as_str()).collect();
        let text = match known.as_slice() {
            [] => format!("unknown field `{name}`, there are no fields"),
            _ => format!("unknown field `{name}`, expected one of `{}`", known.join("`, `")),
        };
        let field = self.text.strip_prefix('.').map(str::to_owned);
        Failure { field, ..Failure::new(ErrorKind::Invalid, text) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1;

    #[test]
    fn an_unknown_field_is_refused_in_a_request_and_skipped_in_an_answer() {
        let text = br#"{"events": [{"item": "318"}, {"item": "1", "mood": {"a": 1}}]}"#;
        let refusal = read_json::<v1::RecordEventsRequest>(text).unwrap_err();
        assert_eq!(refusal.field.as_deref(), Some("events[1].mood"));
        assert!(refusal.message.contains("`kind`"), "{}", refusal.message);
        let answer: v1::ExportResponse = serde_json::from_slice(text).unwrap();
        assert_eq!(answer.events[1].item, "1");
    }
}
