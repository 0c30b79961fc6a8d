//! The fields of a query or of a posted form.

#[derive(Default)]
pub(super) struct FormFields(Vec<(String, String)>);

impl FormFields {
    pub(super) fn parse(encoded: &[u8]) -> Self {
        Self(form_urlencoded::parse(encoded).into_owned().collect())
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.get_all(name).next()
    }

    pub(super) fn get_all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(field, _)| field == name).map(|(_, value)| value.as_str())
    }

    /// Returns whether the form lists values under `name`, and `value` is not among them.
    pub(super) fn is_new_value(&self, name: &str, value: &str) -> bool {
        self.get(name).is_some() && !self.get_all(name).any(|own| own == value)
    }
}

/// Encodes text for a query or for one segment of a path.
pub(super) fn encode_component(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_new_on_a_first_visit() {
        let id = "a b+c/ü&";
        let form = FormFields::parse(format!("shown=1&shown={}", encode_component(id)).as_bytes());
        assert!(form.is_new_value("shown", "2") && !form.is_new_value("shown", id));
        assert!(!FormFields::default().is_new_value("shown", "2"));
    }
}
