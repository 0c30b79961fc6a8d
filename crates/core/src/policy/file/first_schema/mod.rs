//! Packs of schema 1. They are checked as release 0.1 checks them, and then translated.
//!
//! INVARIANT: [`read_id`] accepts exactly the files that this release accepts. Its replicas apply the same log.

mod checks;
mod read;
mod rules;
mod schema;
mod sections;
mod terms;
mod translate;
mod translate_ages;

use toml::de::DeTable;

use self::read::{PackBody, PackHeader};
use super::PackContent;
use super::reader::{PackReader, PackSection};
use crate::ids::Jurisdiction;
use crate::policy::DomainSet;

pub(super) fn read_id(
    reader: &mut PackReader<'_>,
    table: &DeTable<'_>,
) -> Option<(Jurisdiction, u32)> {
    read_checked(reader, table).map(|(_, header, _)| (header.pack, header.version))
}

pub(super) fn read_content(
    reader: &mut PackReader<'_>,
    table: &DeTable<'_>,
) -> Option<PackContent> {
    let (root, header, body) = read_checked(reader, table)?;
    let is_own = |copy| header.domain.as_ref().is_none_or(|own| own == copy);
    if !matches!(&body.fields.primary_copy, DomainSet::Only(copies) if copies.len() <= 1 && copies.iter().all(is_own))
    {
        let section = reader.open_table(&root, "residency")?;
        let message = "names another domain than the pack's own: remove that domain".to_owned();
        reader.report_field_error(&section, "primary_copy", message);
    }
    let find_line = |path: &str| {
        let (key, inner) = path.split_once('.').unwrap_or((path, ""));
        let found = table.get(key).map(|outer| outer.get_ref().get(inner).unwrap_or(outer));
        reader.line_number(found.map_or(0, |value| value.span().start))
    };
    Some(translate::translate_pack(&header, &body, &find_line))
}

fn read_checked<'a, 'i>(
    reader: &mut PackReader<'_>,
    table: &'a DeTable<'i>,
) -> Option<(PackSection<'a, 'i>, PackHeader, PackBody)> {
    reader.fields = schema::FIELDS;
    let root = reader.open_section(String::new(), String::new(), table, 0..0);
    let header = read::parse_header(reader, &root);
    let body = read::parse_body(reader, &root);
    checks::check_pack(reader, &root, header.as_ref(), &body);
    if !reader.is_clean() {
        return None;
    }
    Some((root, header?, body))
}
