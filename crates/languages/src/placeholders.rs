//! Placeholders such as `{title}` in a text.

/// Returns the names of a text's placeholders.
pub(crate) fn list_placeholders(text: &str) -> impl Iterator<Item = &str> {
    text.split('{').skip(1).filter_map(|part| part.split_once('}').map(|(name, _)| name))
}

/// Replaces each placeholder that has a value. Braces within a value stay as they are.
pub fn fill_placeholders(text: &str, values: &[(&str, &str)]) -> String {
    let values_length: usize = values.iter().map(|(_, value)| value.len()).sum();
    let mut filled = String::with_capacity(text.len() + values_length);
    let mut parts = text.split('{');
    filled.extend(parts.next());
    for part in parts {
        if let Some((name, rest)) = part.split_once('}')
            && let Some((_, value)) = values.iter().find(|(own, _)| *own == name)
        {
            filled.extend([*value, rest]);
        } else {
            filled.extend(["{", part]);
        }
    }
    filled
}
