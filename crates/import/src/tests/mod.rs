//! Tests of whole files.

mod catalogs;
mod doubts;
mod feeds;
mod formats;
mod identities;
mod item_limits;
mod languages;
mod limits;
mod meanings;
mod nested_items;
#[cfg(feature = "parquet")]
mod parquet_times;
mod platforms;
mod publication;
mod purchases;
mod returns;
mod samples;
mod workbook_files;
mod workbooks;

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use crate::*;

fn sample_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/files").join(name)
}

fn with_file<T>(bytes: impl AsRef<[u8]>, read: impl FnOnce(&Path) -> T) -> T {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    std::fs::write(&path, bytes).unwrap();
    read(&path)
}

/// Reads events with flags such as `kind:play column:person=2`.
fn read_events(path: &Path, flags: &str) -> Result<(Vec<EventRow>, ReadSummary), ReadError> {
    let mut read = ReadOptions::default();
    let mut options = EventOptions::default();
    for (flag, value) in flags.split(' ').filter_map(|flag| flag.split_once(':')) {
        match flag {
            "column" => read.columns.push(value.parse().unwrap()),
            "dates" => read.date_order = value.parse().ok(),
            "sheet" => read.sheet = Some(value.to_owned()),
            "zone" => {
                read.time_zone =
                    jiff::tz::TimeZone::fixed(jiff::tz::offset(value.parse().unwrap())).into()
            }
            "kind" => options.kinds.push(value.parse().unwrap()),
            "scale" => options.scale = value.parse().ok(),
            "person" => options.person = Some(value.to_owned()),
            "home" => {
                options.home = Some(value.to_owned());
                options.leaves_doubtful_out = true;
            }
            "shop" => options.shop = Some(value.to_owned()),
            "lowercase" => options.lowers_addresses = true,
            "undone" => options.gives_undone = true,
            "unowned" => options.gives_unowned = true,
            "currency" => options.currency = parse_currency(value),
            "items" => {
                ItemFile::open(&sample_path(value), &read)?.update_variants(&mut options.variants)
            }
            _ => panic!("{flag}"),
        }
    }
    let mut rows = Vec::new();
    let summary = EventFile::open(path, &read, options)?.read_events(|row| {
        rows.push(row);
        ControlFlow::Continue(())
    })?;
    Ok((rows, summary))
}

fn read_items(path: &Path) -> Result<(Vec<ItemRow>, ReadSummary), ReadError> {
    read_items_with(path, &ReadOptions::default())
}

fn read_items_with(
    path: &Path,
    options: &ReadOptions,
) -> Result<(Vec<ItemRow>, ReadSummary), ReadError> {
    let mut rows = Vec::new();
    let summary = ItemFile::open(path, options)?.read_items(|row| {
        rows.push(row);
        ControlFlow::Continue(())
    })?;
    Ok((rows, summary))
}

fn show_event(row: &EventRow) -> String {
    let value = row.value.map(|value| value.to_string());
    let parts = [
        Some(row.person.as_str()),
        Some(&row.item),
        Some(row.kind),
        value.as_deref(),
        row.at.as_deref(),
        row.home.as_deref(),
        row.age_band,
        row.consent,
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ").replace("T00:00:00Z", "")
}

fn show_item(row: &ItemRow) -> String {
    format!(
        "{} {} [{}]{}",
        row.item,
        row.title,
        row.category.join("|"),
        if row.available { "" } else { " off" }
    )
}

/// Shows the rows and then the reported lines, as in `ann a view; !3`. An error shows as its message.
fn show_result<T>(
    result: Result<(Vec<T>, ReadSummary), ReadError>,
    show: fn(&T) -> String,
) -> String {
    result.map_or_else(
        |error| error.to_string(),
        |(rows, summary)| {
            let reported =
                summary.reported.list_lines().into_iter().map(|(line, _)| format!("!{line}"));
            rows.iter().map(show).chain(reported).collect::<Vec<_>>().join("; ")
        },
    )
}

fn show_events(bytes: impl AsRef<[u8]>, flags: &str) -> String {
    show_result(with_file(bytes, |path| read_events(path, flags)), show_event)
}

fn show_items(bytes: impl AsRef<[u8]>) -> String {
    show_result(with_file(bytes, read_items), show_item)
}

/// Checks files, each with its flags and its result. Tells of all that differ.
#[track_caller]
fn check_events(cases: &[(&str, &str, &str)]) {
    let results = cases.iter().map(|(file, flags, expected)| (show_events(file, flags), *expected));
    let wrong: Vec<_> = results.filter(|(found, expected)| found != expected).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}
