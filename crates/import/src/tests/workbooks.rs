//! Spreadsheets: their values, their sheets and their limits.

use super::workbook_files::{write_ods_row as row, *};
use super::*;

const TABLE: [SharedCell; 4] = [(0, 1, 0), (0, 2, 1), (2, 1, 2), (2, 2, 3)];

fn list_texts(last: &str) -> [&str; 5] {
    ["user", "item", "ann", "a", last]
}

fn read_small_table(bytes: impl AsRef<[u8]>) -> String {
    let table = with_file(bytes, |path| SmallTable::read(path, <[String]>::len));
    table.map_or_else(|error| error.to_string(), |table| format!("{:?}", table.rows))
}

#[test]
fn a_stray_cell_far_away_changes_nothing() {
    let texts = list_texts("x");
    let cells = |row, column| [&TABLE[..], &[(row, column, 4)]].concat();
    assert_eq!(show_events(write_xlsx(&texts, &cells(1_000_000, 16_000)), ""), "ann a view");
    assert_eq!(show_events(write_xlsb(&texts, &cells(1_000_000, 16_000)), ""), "ann a view");
    let xls = write_xls(&texts, &[cells(60_000, 2), vec![(65_535, 255, 4)]].concat());
    assert_eq!(show_events(xls, ""), "ann a view; 7 8 view; !60001");
    let gap = "table:number-columns-repeated='16000'";
    let rows = [
        row(1, "user|item"),
        row(2, "ann|a"),
        row(90_000, gap),
        row(1, &format!("{gap}|x")),
        row(950_000, gap),
    ];
    assert_eq!(show_events(write_ods(&[("A", &rows.concat())]), ""), "ann a view; ann a view");
}

#[test]
fn a_row_ends_at_one_mebibyte() {
    let long = "x".repeat(400_000);
    let cells = [&TABLE[..], &[(3, 0, 4), (3, 1, 4), (3, 2, 4)]].concat();
    for write in [write_xlsx, write_xlsb] {
        let file = write(&list_texts(&long), &cells);
        assert_eq!(show_events(&file, ""), "ann a view; !4");
        assert!(read_small_table(file).ends_with("(4, Err(TooLong))]"));
    }
    let wide =
        row(1, &format!("table:number-columns-repeated='9999' office:string-value='{long}'"));
    assert!(show_events(write_ods(&[("A", &wide)]), "").contains("row 1 of sheet `A` is longer"));
}

#[test]
fn endless_repeats_are_refused() {
    let long = "x".repeat(30_000);
    let cells: Vec<_> = TABLE.into_iter().chain((10..3000).map(|row| (row, 0, 4))).collect();
    let rows = row(1, "user|item") + &row(1_000_000, "ann|a");
    let mut files =
        [write_xlsx, write_xlsb, write_xls].map(|write| write(&list_texts(&long), &cells)).to_vec();
    files.push(write_ods(&[("A", &rows)]));
    for file in files {
        let message = show_events(file, "");
        assert!(message.contains("up to row") && message.contains("repeats far more"), "{message}");
    }
}

#[test]
fn huge_parts_and_areas_are_refused_before_they_are_loaded() {
    let message = show_events(write_xlsx(&list_texts(&"x".repeat(4 << 20)), &TABLE), "");
    assert!(message.contains("part `xl/sharedStrings.xml`"), "{message}");
    let diagonal: Vec<_> = (0..2000).map(|at| (at, at, 0)).collect();
    assert!(show_events(write_xls(&["x"], &diagonal), "").contains("is nearly empty"));
}

#[test]
fn a_small_table_is_bounded() {
    let file = format!("a,b\n{}", format!("{}\n", "x".repeat(1 << 20)).repeat(65));
    assert!(read_small_table(file).contains("up to line 65 takes more than 64 MiB"));
}

#[test]
fn times_of_day_and_durations_are_clocks() {
    let time = |text| format!("office:time-value='{text}'");
    let rows = row(1, "user|item|date|time")
        + &row(1, &format!("ann|a|office:date-value='2026-11-20'|{}", time("PT14H30M00S")));
    assert_eq!(show_events(write_ods(&[("A", &rows)]), ""), "ann a view 2026-11-20T14:30:00Z");
    let ods = write_ods(&[("A", &(row(1, "a") + &row(1, &time("P1DT12H"))))]);
    let xlsx = write_xlsx_cells(&[], "<c r='A1'><v>1</v></c><c r='A2' s='1'><v>1.5</v></c>");
    for file in [ods, xlsx] {
        assert_eq!(read_small_table(file), r#"[(2, Ok(["36:00:00.000"]))]"#);
    }
}

#[test]
fn an_error_cell_is_empty() {
    let cells = "<c r='A1'><v>1</v></c><c r='B1'><v>1</v></c><c r='A2' t='e'><v>#NUM!</v></c><c r='B2'><v>7</v></c>";
    let rows = row(1, "a|b")
        + &row(1, "office:string-value='Err:502' calcext:value-type='error'|office:value='7'");
    for file in [write_xlsx_cells(&[], cells), write_ods(&[("A", &rows)])] {
        assert_eq!(read_small_table(file), r#"[(2, Ok(["", "7"]))]"#);
    }
}

#[test]
fn the_text_of_an_ods_cell_has_no_comment() {
    let text = "a<text:s/>&amp;&#233;</text:p> <office:annotation><text:p>no</text:p></office:annotation><text:p>b";
    let file = write_ods(&[("A", &(row(1, "x") + &row(1, text)))]);
    assert_eq!(read_small_table(file), r#"[(2, Ok(["a &é\nb"]))]"#);
}

#[test]
fn a_hidden_sheet_is_read_only_by_name_or_as_the_last_resort() {
    let old = row(1, "user|item|title") + &row(1, "old|a|x");
    let file = write_ods(&[("Old", &old), ("New", &(row(1, "user|item") + &row(1, "new|a")))]);
    assert_eq!(show_events(&file, ""), "new a view");
    assert_eq!(show_events(&file, "sheet:old"), "old a view");
    assert!(read_small_table(file).contains("new"));
    assert_eq!(show_events(write_ods(&[("Old", &old), ("New", "")]), ""), "old a view");
}
