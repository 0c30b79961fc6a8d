//! The comparison of language tags, such as `de` and `de-DE`.

const SEPARATORS: [char; 2] = ['-', '_'];

/// Returns the language of a tag without its script and region: `de` for `de-DE`.
pub fn tag_to_language(tag: &str) -> &str {
    tag.split(SEPARATORS).next().unwrap_or(tag)
}

/// Returns the one spelling under which counts keep the language of a tag: `de` for `DE-at`.
pub fn tag_to_language_key(tag: &str) -> String {
    tag_to_language(tag).to_ascii_lowercase()
}

/// Returns whether a tag starts with the subtags of a range, in any case. `de-DE` and `DE` are in the range `de`.
pub fn is_in_language_range(tag: &str, range: &str) -> bool {
    let mut subtags = tag.split(SEPARATORS);
    range
        .split(SEPARATORS)
        .all(|wanted| subtags.next().is_some_and(|own| own.eq_ignore_ascii_case(wanted)))
}
