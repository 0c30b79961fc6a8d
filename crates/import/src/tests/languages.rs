//! Exports in other languages and encodings.

use encoding_rs::{EUC_JP, SHIFT_JIS, WINDOWS_1251, WINDOWS_1252};

use super::platforms::show_offer;
use super::*;

#[test]
fn woocommerces_export_reads_alike_in_each_language() {
    let rows = "1;variable;T;Tee;1;visible;Soft;;taxable;1;0;;;Tops, Sale;/t.jpg;;Size;S, M
        2;variation;T-S;Tee S;1;visible;;;taxable;1;3;15;20;;;T;Size;S
        3;variation;T-M;Tee M;1;visible;;;taxable;0;0;;20;;;T;Size;M
        4;simple;C;Cap;-1;visible;;2020-01-31;taxable;1;;5;9;;;;;
        5;simple;B;Bag;1;hidden;;;taxable;1;;;7;;;;;"
        .replace(';', "\t");
    let read_export = |header| with_file(format!("{header}\n{rows}"), read_items).unwrap().0;
    let mut headers = include_str!("../../tests/files/wc-headers.txt").lines();
    let english = read_export(headers.next().unwrap());
    assert_eq!(
        english.iter().map(show_item).collect::<Vec<_>>(),
        ["1 Tee [Tops|Sale]", "4 Cap [] off", "5 Bag [] off"]
    );
    let different: Vec<_> = headers.filter(|header| read_export(*header) != english).collect();
    assert!(different.is_empty(), "{different:#?}");
}

#[test]
fn a_japanese_export_names_its_encoding_and_keeps_status_stock_and_prices() {
    let file = "商品ID,公開ステータス(ID),商品名,商品コード,在庫数,販売価格
        1,1,水筒,S-1,5,1980
        1,1,水筒,S-2,5,2480
        2,1,扇子,F-1,0,900
        3,2,花瓶,V-1,5,3000";
    for encoding in [SHIFT_JIS, EUC_JP] {
        let bytes = encoding.encode(file).0;
        let refusal = show_items(&bytes);
        assert!(
            refusal.ends_with(&format!("--encoding {}", encoding.name().to_lowercase())),
            "{refusal}"
        );
        let options = ReadOptions { encoding: Some(encoding), ..ReadOptions::default() };
        assert_eq!(
            show_result(with_file(bytes, |path| read_items_with(path, &options)), show_offer),
            "1 [S-1 S-2] {price:1980.0}; -2 [-F-1] {price:900.0}; -3 [V-1] {price:3000.0}"
        );
    }
}

#[test]
fn garbled_titles_are_refused_under_an_english_header_too() {
    assert!(show_items(WINDOWS_1251.encode("id,title\n1,Стол и стул").0).contains("--encoding"));
    assert_eq!(
        show_items(WINDOWS_1252.encode("id,title\n1,Süße Grüße für größere Füße").0),
        "1 Süße Grüße für größere Füße []"
    );
}

#[test]
fn an_order_is_undone_in_its_shops_language() {
    for (status, state) in [
        ("Visszamondva", Some("cancelled")),
        ("Rambursată", Some("refunded")),
        ("Neúspešná", Some("not completed")),
        ("בוטל", Some("cancelled")),
        ("Részben visszatérítve", None),
        ("Teljesítve", None),
    ] {
        assert_eq!(crate::values::words::find_undone_state(status), state, "{status}");
    }
}
