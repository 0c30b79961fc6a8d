//! The parts of an HTTP request that make up its message: the body, and the parameters of the URL.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::failure::Failure;
use crate::validate;

/// The body and the parameters of an HTTP request.
#[derive(Default)]
pub struct HttpInput {
    /// The body, without compression.
    pub body: Bytes,
    /// The name and the decoded value of each parameter, from the path and the query.
    pub parameters: Vec<(String, String)>,
}

impl HttpInput {
    /// Parses the body. An empty body is an empty message.
    pub(super) fn parse_body<T: DeserializeOwned + Serialize + Default>(
        &self,
    ) -> Result<T, Failure> {
        if self.body.iter().all(u8::is_ascii_whitespace) {
            Ok(T::default())
        } else {
            validate::read_json(&self.body)
        }
    }

    /// Parses a parameter. An absent one is an absent field.
    pub(super) fn parse_parameter<T: UrlParameter>(&self, name: &str) -> Result<T, Failure> {
        let Some((_, text)) = self.parameters.iter().find(|(found, _)| found == name) else {
            return Ok(T::default());
        };
        T::from_text(text)
            .map_err(|problem| Failure::invalid_field(name, format!("{name} {problem}")))
    }
}

/// The type of a field that may stand in a URL.
pub(super) trait UrlParameter: Default {
    /// Parses a value. The error ends a sentence that begins with the field's name.
    fn from_text(text: &str) -> Result<Self, &'static str>;
}

impl UrlParameter for String {
    fn from_text(text: &str) -> Result<Self, &'static str> {
        Ok(text.to_owned())
    }
}

impl UrlParameter for u32 {
    fn from_text(text: &str) -> Result<Self, &'static str> {
        text.parse().map_err(|_| "is not a whole number")
    }
}

impl UrlParameter for bool {
    fn from_text(text: &str) -> Result<Self, &'static str> {
        text.parse().map_err(|_| "must be true or false")
    }
}

impl<T: UrlParameter> UrlParameter for Option<T> {
    fn from_text(text: &str) -> Result<Self, &'static str> {
        T::from_text(text).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::Operation;
    use crate::v1;

    fn input(body: &'static str, parameters: &[(&str, &str)]) -> HttpInput {
        let parameters = parameters.iter().map(|(name, text)| (name.to_string(), text.to_string()));
        HttpInput { body: body.into(), parameters: parameters.collect() }
    }

    #[test]
    fn the_variable_of_every_path_reaches_its_message() {
        for operation in Operation::ALL {
            let Some(name) = operation.path().split(['{', '}']).nth(1) else { continue };
            let request = operation.read_http_request(&input("", &[(name, "wanted")])).unwrap();
            assert!(
                request.to_protobuf().ends_with(b"wanted"),
                "{operation:?} lacks `path: {name}`"
            );
        }
    }

    #[test]
    fn the_path_wins_over_the_body() {
        let sent = input(r#"{"id": "other", "answer": "done"}"#, &[("id", "7")]);
        let request = Operation::AnswerCase.read_http_request(&sent).unwrap();
        let expected = v1::AnswerCaseRequest { id: "7".into(), answer: "done".into() };
        assert_eq!(request.downcast(), Ok(expected));
    }

    #[test]
    fn a_query_is_read_by_the_types_of_its_fields() {
        let read = |query| Operation::GetReport.read_http_request(&input("", query))?.downcast();
        let expected = v1::GetReportRequest { days: Some(7), row: None, made_up: Some(true) };
        assert_eq!(read(&[("days", "7"), ("made_up", "true")]), Ok(expected));
        assert_eq!(
            read(&[("days", "-1")]),
            Err(Failure::invalid_field("days", "days is not a whole number"))
        );
        assert_eq!(
            read(&[("made_up", "1")]),
            Err(Failure::invalid_field("made_up", "made_up must be true or false"))
        );
    }
}
