//! Small text files that would take much time or memory.

use std::io::Write as _;

use super::*;

#[test]
fn unclosed_quotes_cost_only_their_rows() {
    // With cubic time, this test would run for hours.
    for line in [r#""u1","i1","Some title"#, r#"a","b"#, r#"u,i\","x \" y"#, r#"u,""i"",""""#] {
        for separator in [",", "\t"] {
            let file =
                format!("user,item,title,x\n{}ann,a,b,c\n", format!("{line}\n").repeat(1500));
            let found = show_events(file.replace(',', separator), "");
            assert!(found.starts_with("ann a view; !2; !3"), "{line}: {found}");
        }
    }
}

#[test]
fn a_value_spans_lines_in_both_ways_of_escaping() {
    check_events(&[
        ("user,title,item\na,\"x\n\"\"y\"\"\n\",1\nb,\"\n\",\"2\"", "", "a 1 view; b 2 view"),
        ("user,title,item\na,\"5\\\" x\n\\\"y\\\"\",1\n", "", "a 1 view"),
        (
            "user,title,item\na,\"x\nb,\"x\nc,\"x\nd,\"x\ne,\"y\nz\",1",
            "",
            "e 1 view; !2; !3; !4; !5",
        ),
    ]);
}

#[test]
fn a_file_that_unpacks_without_end_is_refused() {
    let text = format!("user,item\na,{}", "x".repeat(4 << 20));
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    gzip.write_all(text.as_bytes()).unwrap();
    for bytes in [gzip.finish().unwrap(), zstd::encode_all(text.as_bytes(), 1).unwrap()] {
        let message = show_events(bytes, "");
        assert!(message.contains("250 times its size"), "{message}");
    }
}

#[test]
fn xml_has_a_bounded_depth_and_width() {
    let feed =
        |inner: &str| format!("<all><item><id>1</id>\n<title>a {inner} c</title></item></all>");
    let nest = |depth| feed(&format!("{}b{}", "<b>".repeat(depth), "</b>".repeat(depth)));
    assert_eq!(show_items(nest(250)), "1 a b c []");
    assert!(show_items(nest(260)).contains("line 2 is more than 256 levels deep"));
    assert!(show_items(format!("<all>{}", "<a>".repeat(300))).contains("256 levels"));
    assert!(show_items(feed(&"<a/>".repeat(50_000))).contains("50,000 elements"));
}

#[test]
fn a_path_of_any_length_is_no_column() {
    let file = format!(r#"{{"user":1,"{}":{{"item":2}}}}"#, "x".repeat(2000));
    assert!(show_events(file, "").contains("(found: user)"));
}

#[test]
fn errors_of_spreadsheets_are_no_ids_in_a_text_file() {
    check_events(&[("user,item\n#NAME?,1\n#ZAHL!,1\n#7,1", "", "#7 1 view; !2; !3")]);
}
