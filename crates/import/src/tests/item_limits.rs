//! Columns that limit who is shown an item: an age, a status or a stock.

use super::*;

fn list_notes(file: &str, choice: &str) -> String {
    let options = ReadOptions {
        columns: choice.parse().ok().into_iter().collect(),
        ..ReadOptions::default()
    };
    with_file(file, |path| ItemFile::open(path, &options)).unwrap().interpretation().notes.concat()
}

/// Returns the question about a file, whether it refuses the file or only some rows.
fn find_question(file: &str) -> String {
    with_file(file, read_items).map_or_else(|it| it.to_string(), |(_, it)| it.doubt.unwrap())
}

#[test]
fn an_age_limit_is_read_as_it_is_written() {
    for (names, cells, expected) in [
        ("Altersfreigabe", "ab 16 Jahren", 16),
        ("age_rating", "R18+", 18),
        ("rating", "PG-13", 13),
        ("rating", "4", 0),
        ("age_group", "adult", 0),
        ("age_restricted", "yes", 18),
        ("usk,pegi", "12,16", 16),
        ("Attribute 1 name,Attribute 1 value(s)", "FSK,18", 18),
    ] {
        let (items, _) =
            with_file(format!("id,title,{names}\na,Film,{cells}"), read_items).unwrap();
        assert_eq!(items[0].min_age, expected, "{names}");
    }
}

#[test]
fn the_import_asks_about_a_limit_that_it_does_not_understand() {
    for (name, cell, reading, declining) in [
        ("viewerAgeFloor", "18", "min_age", "min_age="),
        ("age_restriction", "1", "adult", "min_age="),
        ("Freigabe", "ab 18", "min_age", "min_age="),
        ("18+", "yes", "adult", "min_age="),
        ("phase", "draft", "available", "hidden="),
        ("Restbestand", "0", "stock", "stock="),
        ("status", "7", "available", "hidden="),
        ("Freigabestatus", "B", "available", "hidden="),
    ] {
        let file = format!("id,title,{name}\na,Film,{cell}");
        let question = find_question(&file);
        assert!(question.contains(&format!("--column '{reading}={name}'")), "{question}");
        assert!(question.ends_with(declining), "{question}");
        assert!(!list_notes(&file, &format!("{reading}={name}")).contains("look like"));
        assert!(list_notes(&file, declining).contains("look like"));
    }
    let harmless =
        "id,title,Tax status,Low stock amount,package,minimum_order_qty\na,Mug,taxable,2,box,1";
    assert_eq!(show_items(harmless), "a Mug []");
}

#[test]
fn a_limit_hides_neither_behind_many_columns_nor_below_many_rows() {
    let names: String = (0..40).map(|number| format!("extra{number},")).collect();
    let wide = format!("id,title,stock,{names}outlet_stock\na,Mug,1,{}0", ",".repeat(40));
    assert!(list_notes(&wide, "").contains("not read as one: outlet_stock"));
    let long = format!("id,title,legal_age\n{}b,Gin,18", "a,Mug,\n".repeat(1001));
    assert!(find_question(&long).contains("looks like an age limit"));
}
