//! Writers of the smallest spreadsheets of each format.

use std::io::{Cursor, Write as _};

/// The row and the column of a cell, and the number of its shared text.
pub(super) type SharedCell = (u32, u32, u32);

fn write_zip(parts: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in parts {
        zip.start_file(name, zip::write::SimpleFileOptions::default()).unwrap();
        zip.write_all(bytes).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

fn write_relation(kind: &str, target: &str) -> String {
    let kind =
        format!("http://schemas.openxmlformats.org/officeDocument/2006/relationships/{kind}");
    format!("<Relationships><Relationship Id='r' Type='{kind}' Target='{target}'/></Relationships>")
}

/// Writes an xlsx file with the given `<c>` elements. Style 1 is a duration.
pub(super) fn write_xlsx_cells(texts: &[&str], cells: &str) -> Vec<u8> {
    let texts: String = texts.iter().map(|text| format!("<si><t>{text}</t></si>")).collect();
    write_zip(&[
        ("_rels/.rels", write_relation("officeDocument", "xl/workbook.xml").as_bytes()),
        ("xl/_rels/workbook.xml.rels", write_relation("worksheet", "worksheets/a.xml").as_bytes()),
        ("xl/workbook.xml", b"<workbook><sheets><sheet name='A' r:id='r'/></sheets></workbook>"),
        ("xl/styles.xml", b"<styleSheet><cellXfs><xf/><xf numFmtId='46'/></cellXfs></styleSheet>"),
        ("xl/sharedStrings.xml", format!("<sst>{texts}</sst>").as_bytes()),
        (
            "xl/worksheets/a.xml",
            format!("<worksheet><sheetData>{cells}</sheetData></worksheet>").as_bytes(),
        ),
    ])
}

pub(super) fn write_xlsx(texts: &[&str], cells: &[SharedCell]) -> Vec<u8> {
    let cells = cells.iter().map(|(row, column, text)| {
        let letters = std::iter::successors(Some(*column), |rest| (rest / 26).checked_sub(1));
        let name = letters
            .fold(String::new(), |name, n| format!("{}{name}", char::from(b'A' + (n % 26) as u8)));
        format!("<c r='{name}{}' t='s'><v>{text}</v></c>", row + 1)
    });
    write_xlsx_cells(texts, &cells.collect::<String>())
}

pub(super) fn write_xlsb(texts: &[&str], cells: &[SharedCell]) -> Vec<u8> {
    let record = |kind: usize, data: &[u8]| {
        let mut bytes = Vec::new();
        for mut number in [kind, data.len()] {
            while number > 0x7f {
                bytes.push(number as u8 | 0x80);
                number >>= 7;
            }
            bytes.push(number as u8);
        }
        [&bytes, data].concat()
    };
    let numbers =
        |numbers: &[u32]| numbers.iter().flat_map(|n| n.to_le_bytes()).collect::<Vec<_>>();
    let wide = |text: &str| {
        [numbers(&[text.len() as u32]), text.bytes().flat_map(|byte| [byte, 0]).collect()].concat()
    };
    let mut shared = record(0x9f, &numbers(&[texts.len() as u32; 2]));
    shared.extend(texts.iter().flat_map(|text| record(0x13, &[vec![0], wide(text)].concat())));
    let mut sheet = [record(0x94, &[0; 16]), record(0x91, &[])].concat();
    for &(row, column, text) in cells {
        sheet.extend(
            [record(0, &numbers(&[row])), record(7, &numbers(&[column, 0, text]))].concat(),
        );
    }
    sheet.extend(record(0x92, &[]));
    let entry = record(0x9c, &[vec![0; 8], wide("r"), wide("A")].concat());
    write_zip(&[
        ("xl/_rels/workbook.bin.rels", write_relation("worksheet", "worksheets/a.bin").as_bytes()),
        ("xl/workbook.bin", &[entry, record(0x90, &[]), record(0x84, &[])].concat()),
        ("xl/sharedStrings.bin", &shared),
        ("xl/worksheets/a.bin", &sheet),
    ])
}

/// Writes an xls file. Its row 10 has the numbers 7 and 8 from the second column on, in one record.
pub(super) fn write_xls(texts: &[&str], cells: &[SharedCell]) -> Vec<u8> {
    let numbers =
        |numbers: &[u16]| numbers.iter().flat_map(|n| n.to_le_bytes()).collect::<Vec<_>>();
    let record = |kind, data: &[u8]| [&numbers(&[kind, data.len() as u16]), data].concat();
    let start = |kind| record(0x0809, &numbers(&[0x0600, kind, 0, 0, 0, 0, 0, 0]));
    let mut shared = record(0xfc, &[0; 8]);
    for text in texts {
        let mut prefix = [numbers(&[text.len() as u16]), vec![0]].concat();
        for part in text.as_bytes().chunks(8000) {
            shared.extend(record(0x3c, &[&std::mem::replace(&mut prefix, vec![0]), part].concat()));
        }
    }
    let offset = (start(5).len() + 13 + shared.len() + 4) as u32;
    let entry = record(0x85, &[&offset.to_le_bytes()[..], b"\0\0\x01\0A"].concat());
    let mut stream = [start(5), entry, shared, record(0x0a, &[]), start(0x10)].concat();
    for &(row, column, text) in cells {
        stream.extend(record(0xfd, &numbers(&[row as u16, column as u16, 0, text as u16, 0])));
    }
    stream.extend(record(0xbd, &numbers(&[9, 1, 0, 7 << 2 | 2, 0, 0, 8 << 2 | 2, 0, 2])));
    stream.extend(record(0x0a, &[]));
    let mut document = cfb::CompoundFile::create(Cursor::new(Vec::new())).unwrap();
    document.create_stream("Workbook").unwrap().write_all(&stream).unwrap();
    document.into_inner().into_inner()
}

/// Writes an ods file. The sheet `Old` is hidden.
pub(super) fn write_ods(sheets: &[(&str, &str)]) -> Vec<u8> {
    let style = "<style:style style:name='Old'><style:table-properties table:display='false'/></style:style>";
    let tables = sheets.iter().map(|(name, rows)| {
        format!("<table:table table:name='{name}' table:style-name='{name}'>{rows}</table:table>")
    });
    let content = format!(
        "<x>{style}<office:spreadsheet>{}</office:spreadsheet></x>",
        tables.collect::<String>()
    );
    write_zip(&[
        ("mimetype", b"application/vnd.oasis.opendocument.spreadsheet"),
        ("META-INF/manifest.xml", b"<manifest:manifest/>"),
        ("content.xml", content.as_bytes()),
    ])
}

/// Writes a row of an ods file. `|` parts its cells. A cell is a text, or attributes if it has a `=`.
pub(super) fn write_ods_row(repeats: u32, cells: &str) -> String {
    let cells = cells.split('|').map(|cell| if cell.contains('=') {
format!("<table:table-cell {cell}/>")
} else {
format!("<table:table-cell office:value-type='string'><text:p>{cell}</text:p></table:table-cell>")
});
    format!(
        "<table:table-row table:number-rows-repeated='{repeats}'>{}</table:table-row>",
        cells.collect::<String>()
    )
}
