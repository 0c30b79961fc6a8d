//! Schema 2: one table with the meaning of each field.

/// The path and meaning of each field. A `*` stands for a name that the file chooses.
pub(super) type FieldTable = &'static [(&'static str, &'static str)];

/// The path and meaning of each field of a pack, in the order of a formatted file.
pub const PACK_FIELDS: &[(&str, &str)] = &[
    ("schema", "version of the file format, 2"),
    ("pack", "the jurisdiction's code, such as EU-DE"),
    ("version", "a new version has a higher number"),
    ("title", "name for people"),
    ("inherits", "the parent pack; none for a root"),
    ("domain", "the domain that stores residents' data; only in a root"),
    ("codes", "other codes of the same jurisdiction"),
    ("effective_from", "first day in force, UTC"),
    ("review_by", "day of the next review; from day 91 after it the jurisdiction is STRICT"),
    ("consent_age", "the age at which a child consents alone"),
    ("consent_age.years", "the age in years"),
    ("consent_age.lowest", "the lowest age that child packs may set"),
    ("consent_age.cite", "the law behind it"),
    ("consent_age.status", "firm, or differs where lawyers disagree"),
    ("rules", "restrictions that all hold together"),
    ("rules.service", "kinds of service that the rule is for"),
    ("rules.purpose", "kinds of list that the rule is for"),
    ("rules.below", "the rule is for people below this age, or below consent_age"),
    ("rules.proof_needed", "how sure an age must be to escape `below`"),
    ("rules.hours", "local hours, [from, before]"),
    ("rules.basis", "the ground for the use of a profile"),
    ("rules.without", "the richest variant while the basis is not met"),
    ("rules.at_most", "the richest variant, whatever anybody consents to"),
    ("rules.diversity_floor", "minimum diversity of the recommendations, 0 to 1"),
    ("rules.local_share", "minimum shares of the recommendations, by the items' origin"),
    ("rules.local_share.*", "share of the recommendations, 0 to 1"),
    ("rules.duties", "further duties of the operator, in plain words"),
    ("rules.cite", "the law behind it"),
    ("rules.status", "firm, or differs where lawyers disagree"),
    ("limits", "numbers that hold for everybody"),
    ("limits.access_days", "days to answer a request for access"),
    ("limits.erasure_days", "days to answer a request for erasure"),
    ("limits.profile_days", "most days that an unused profile is kept"),
    ("limits.events_days", "most days that events are kept"),
    ("limits.log_days", "days that the decision log is kept"),
    ("limits.k_min", "fewest people behind a count"),
    ("limits.item_support_min", "fewest people who took an item that is learned from"),
    (
        "limits.pair_support_min",
        "fewest people who must interact with two items before they count as related",
    ),
    ("limits.dp_epsilon_max", "largest privacy budget of learned models"),
    ("limits.cite", "the law behind it"),
    ("limits.status", "firm, or differs where lawyers disagree"),
    ("transfers", "permissions to read and store data in other domains"),
    ("transfers.to", "the domains"),
    ("transfers.until", "last day of the permission"),
    ("transfers.cite", "the law behind it"),
    ("transfers.status", "firm, or differs where lawyers disagree"),
];

/// Returns the meaning of the field at `path`.
pub(super) fn describe_field(fields: FieldTable, path: &str) -> &'static str {
    fields.iter().find(|(field, _)| *field == path).map_or("", |(_, meaning)| meaning)
}

/// Returns the names that are allowed directly inside the table at `path`. An empty path means the root.
pub(super) fn allowed_field_names(fields: FieldTable, path: &str) -> Vec<&'static str> {
    let inside = |field: &'static str| match path {
        "" => Some(field),
        _ => field.strip_prefix(path)?.strip_prefix('.'),
    };
    fields.iter().filter_map(|(field, _)| inside(field)).filter(|n| !n.contains('.')).collect()
}
