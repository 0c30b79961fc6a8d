//! The same data in every format.

use std::io::Write as _;

use super::*;

const TABLE: &str = "user,item,rating\nzoë,007,4.5\nbob,b2,3\n";
const EVENTS: &str = "zoë 007 rate 4.5; bob b2 rate 3";

#[test]
fn encodings_and_compression_change_nothing() {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(TABLE.as_bytes()).unwrap();
    for bytes in [
        gzip.finish().unwrap(),
        zstd::encode_all(TABLE.as_bytes(), 1).unwrap(),
        encoding_rs::WINDOWS_1252.encode(TABLE).0.into_owned(),
        TABLE.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        format!("\u{feff}{TABLE}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ] {
        assert_eq!(show_events(bytes, ""), EVENTS);
    }
}

#[test]
fn layouts_change_nothing() {
    let one = r#"{"user":"zoë","item":"007","rating":4.5}"#;
    let two = r#"{"user":"bob","item":"b2","rating":3,"x":"\"]}"}"#;
    let files = [
        TABLE.replace('\n', "\r"),
        TABLE.replace(',', "|"),
        TABLE.replace(',', "  "),
        TABLE.replace("007", "\"=\"\"007\"\"\""),
        format!("sep=;\nRatings;;\nDate;today;\n\n{};;\n", TABLE.replace(',', ";").replace('.', ",")),
        "zoë::007::4.5\nbob::b2::3".to_owned(),
        format!("\u{feff}{one}\r\n\r\n{two}"),
        format!("[\n{one},\n{two}\n]"),
        format!("{one}{two}").replace(',', ",\n"),
        format!(r#"{{"links":[{{"a":1}}],"result":{{"rows":[{one},{two}]}},"status":"failed"}}"#),
        "<all><r user='zoë'><item>007</item><rating>4.5</rating></r><r user='bob'><item>b2</item><rating>3</rating></r></all>".to_owned(),
    ];
    check_events(&files.each_ref().map(|file| (file.as_str(), "", EVENTS)));
}

#[test]
fn a_broken_row_costs_only_itself() {
    check_events(&[
        ("user,item\na,\"1\nb,2\nc,3,4\nuser,item\nd,5", "", "b 2 view; d 5 view; !2; !4; !5"),
        ("user\titem\ttitle\na\t1\t\"x\nb\t2\t7\"\n", "", "a 1 view; b 2 view"),
        (
            "{\"user\":1,\"it\n{\"user\":1,\"item\":123456789012345678901234}\n",
            "",
            "1 123456789012345678901234 view; !1",
        ),
        ("[{\"user\":1,\"item\":2},\n{\"user\":x}]", "", "1 2 view; !2"),
    ]);
}

#[test]
fn other_files_are_named_as_what_they_are() {
    for (bytes, expected) in [
        (&b""[..], "no rows"),
        (b"user,item\n", "no rows"),
        (b"%PDF-1.7", "a PDF"),
        (b"PK\x03\x04\x14", "a zip archive"),
        (b"\x1f\x8b\x01\x02", "damaged"),
        (b"\x01\x02\x03\x04", "no text"),
        (b"<!DOCTYPE html><html><p>Log in", "a web page"),
        (b"[{\"user\":1,\"item\":2},", "ends before"),
        (b"<rss><item><id>1</id></item>", "not closed"),
        (b"ann@mail.example,7,x,y,z\n", "found: no header, columns 1 to 5"),
    ] {
        let message = show_events(bytes, "");
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn a_feed_names_its_encoding() {
    let feed = "<?xml version='1.0' encoding='windows-1251'?><shop><offers><offer id='1' available='false'><name>Стол & стул</name></offer></offers></shop>";
    assert_eq!(show_items(encoding_rs::WINDOWS_1251.encode(feed).0), "1 Стол & стул [] off");
}

#[test]
fn the_export_of_a_person_keeps_ids_consent_and_blocks() {
    let export = r#"{"consent":{"consent":"granted"},"events":[{"id":"e1","item":"a","kind":"block"}],
        "blocked":["a","b"],"facts":{"home":"EU-DE","age_band":"18+"}}"#;
    assert_eq!(
        show_events(export, "person:ann"),
        "ann a block EU-DE 18+ granted; ann b block EU-DE 18+ granted"
    );
    assert_eq!(with_file(export, |path| read_events(path, "person:ann")).unwrap().0[0].id, "e1");
}

#[test]
fn parquet_needs_its_feature() {
    let found = show_result(read_events(&sample_path("ratings.parquet"), ""), show_event);
    let expected = if cfg!(feature = "parquet") {
        "17 007 rate 4.5 2026-11-20; 18 b2 view 2026-11-21"
    } else {
        "--features parquet"
    };
    assert!(found.contains(expected), "{found}");
}
