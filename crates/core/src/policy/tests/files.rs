//! Tests of single files of schema 2.

use std::assert_matches;

use super::*;

const EU: &str = include_str!("../../../../../deploy/policies/EU.toml");

#[test]
fn a_fault_is_told_with_its_place_and_its_mend() {
    for (from, to, line, message) in [
        ("schema = 2", "schema = 3", 2, "allowed: 1 to 2"),
        ("pack = \"EU\"", "pack = \"\u{415}U\"", 3, "U+0415"),
        ("domain = \"eu\"", "", 1, "a root pack must name it"),
        ("codes", "inherits = \"X\"\ncodes", 6, "remove this line"),
        ("lowest = 13", "lowest = 17", 10, "allowed: 0 to 16"),
        ("basis = \"opt_in\"", "", 12, "rules without conditions"),
        ("\"opt_in\"", "\"forbidden\"", 13, "is not allowed"),
        ("\"contextual\"", "\"silent\"", 14, "a feed always gets a list"),
        ("below = 18", "belov = 18", 20, "no such field"),
        ("below = 18", "proof_needed = \"verified\"", 20, "without `below`"),
        ("below = 18", "hours = [6, 6]", 20, "end where they begin"),
        ("below = 18", "service = []", 20, "never matches"),
        ("at_most = \"explicit_only\"", "", 19, "says nothing"),
        ("status = \"differs\"", "", 19, "is missing"),
    ] {
        let errors = PackFile::parse(&edit_text(EU, &[(from, to)])).unwrap_err();
        assert_matches!(&errors.0[..], [error] if error.line == line && error.message.contains(message),
            "{to}: {errors}");
    }
}

#[test]
fn files_from_windows_are_read() {
    for text in [EU.replace('\n', "\r\n"), format!("\u{feff}{EU}")] {
        let [little, big] = [u16::to_le_bytes, u16::to_be_bytes]
            .map(|order| text.encode_utf16().flat_map(order).collect());
        for bytes in [little, big, text.into_bytes()] {
            assert_eq!(
                PackFile::from_bytes(&bytes).unwrap().hash(),
                PackFile::parse(EU).unwrap().hash()
            );
        }
    }
    assert!(
        PackFile::from_bytes(b"\n# T\xfcrkiye")
            .unwrap_err()
            .to_string()
            .starts_with("2:4: not UTF-8")
    );
}

#[test]
fn huge_and_deep_files_are_refused() {
    for text in [
        "€".repeat(4 << 20),
        format!("a = {}", "[".repeat(200_000)),
        "a={".repeat(80_000),
        "a.".repeat(100_000) + "a = 1",
        "=\n".repeat(100_000),
    ] {
        assert!(PackFile::parse(&text).unwrap_err().0.len() <= 100);
        assert_eq!((PackFile::guess_id(&text), PackFile::id_in_first_release(&text)), (None, None));
    }
}

#[test]
fn a_written_pack_reads_back_the_same() {
    for file in default_files() {
        assert_eq!(
            PackFile::parse(&file.to_toml(file.codes())).unwrap().hash(),
            file.hash(),
            "{}",
            file.pack()
        );
        assert_eq!(PackFile::id_in_first_release(file.text()), None);
    }
}
