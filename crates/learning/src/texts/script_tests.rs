//! Tests of catalogs that have only titles, in several scripts.

use bailiwick_core::rng::hash_text;

use super::*;

fn product(number: usize, title: &str) -> ItemMetadata {
    ItemMetadata { title: title.into(), ..ItemMetadata::new(format!("p{number}").parse().unwrap()) }
}

fn shop(titles: &[&str]) -> TextIndex {
    let items: Vec<_> = titles.iter().enumerate().map(|(at, title)| product(at, title)).collect();
    TextIndex::default().with_items(items.iter().map(Some))
}

fn find_like_first(titles: &[&str]) -> Vec<u32> {
    let index = shop(titles);
    let scores = index.score_alternatives([(0, 1.0)], 10, |item| item != 0);
    scores.top_items().iter().map(|(item, _)| *item).collect()
}

fn search(titles: &[&str], query: &str) -> Vec<u32> {
    shop(titles).score_query(query).find_best(10, |_| true, |_| true)
}

#[test]
fn a_product_finds_the_two_others_of_its_kind_in_every_script() {
    for titles in [
        ["सूती कुर्ता", "रेशमी कुर्ता", "नीला कुर्ता", "लकड़ी की मेज़"],
        ["பருத்தி சட்டை", "நீல சட்டை", "பட்டு சட்டை", "நாற்காலி"],
        ["黑色 雨伞", "折叠雨伞", "透明 雨伞", "木椅"],
        ["ステンレス製の水筒", "子供用の水筒", "軽い水筒", "木の椅子"],
        ["검정 우산", "접이식우산", "투명 우산", "나무 의자"],
        ["เสื้อยืดสีดำ", "เสื้อกันฝน", "เสื้อเด็ก", "เก้าอี้ไม้"],
        ["Radtrikot", "Lauftrikots", "Trikot", "Radio"],
    ] {
        let mut found = find_like_first(&titles);
        found.sort_unstable();
        assert_eq!(found, [1, 2], "{titles:?}");
    }
}

#[test]
fn a_query_needs_no_accent_case_or_blank() {
    for (query, title) in [
        ("ipek", "İpek"),
        ("KIRMIZI", "kırmızı"),
        ("theiere", "Théière"),
        ("boeuf", "Bœuf"),
        ("fußball", "FUSSBALL"),
        ("ابريق", "إبريق"),
        ("usb", "ＵＳＢケーブル"),
        ("包丁", "三徳包丁セット"),
        ("伞", "折叠雨伞"),
        ("чайники", "Чайник"),
        ("شاي", "الشاي الأخضر"),
        ("الحقيبة", "حقيبة جلدية"),
        ("ألعاب", "صندوق للألعاب"),
        ("ชา", "ชาเขียวญี่ปุ่น"),
        ("นม", "ชานมเย็น"),
        ("りんご", "青森のリンゴジュース"),
        ("ﾘﾝｺﾞ", "りんご飴"),
        ("2024", "تقويم ٢٠٢٤"),
        ("๒๕๖๗", "ปฏิทิน 2567"),
        ("कुर्ता", "सूती कुर्ता"),
    ] {
        assert_eq!(search(&["लकड़ी की कुर्सी", title], query), [1], "{query}");
    }
}

#[test]
fn a_query_finds_a_whole_word_before_a_part_of_one() {
    assert_eq!(search(&["Radtrikot", "Trikot blau", "Elektrik Ikone Kot"], "trikot"), [1, 0]);
}

#[test]
fn a_query_forgives_a_typing_error_and_random_letters_find_nothing() {
    let titles =
        ["Ceiling Medallion", "Dark chocolate", "白砂糖", "Massivholztisch", "Liberty nut 1000"];
    for (item, query) in (0..).zip(["medalion", "choclate", "白糖", "holz", "nuts"]) {
        assert_eq!(search(&titles, query), [item], "{query}");
    }
    for query in ["xqzvw", "qwerty", "10000"] {
        assert!(search(&titles, query).is_empty(), "{query}");
    }
}

#[test]
fn a_crowd_of_like_titles_does_not_displace_a_twin() {
    let mut titles = vec!["Copper kettle small", "Copper kettle large"];
    titles.extend(["Small copper garden lantern", "Oak chair", "Wool rug"].repeat(20));
    assert_eq!(find_like_first(&titles)[0], 1);
}

#[test]
fn a_last_word_that_also_stands_elsewhere_names_no_kind() {
    let index = shop(&["Riz bio", "Lait bio", "Miel bio", "Riz bio long", "Lait bio entier"]);
    assert_eq!((index.name_kind(0), index.find_kinds([(0, 1.0)]).kinship(1)), (None, 0.0));
}

/// Stored counts of orders have these hashes.
#[test]
fn a_kind_is_counted_under_the_hash_of_its_spelling() {
    for (titles, name) in [
        (["Cove Tent", "Dune Tent 2", "Pika Tent, green"], "tent"),
        (["Rote Mütze", "Blaue Mütze", "Warme MUTZE"], "mütze"),
        (["黑色雨伞", "折叠雨伞 2把", "透明 雨伞"], "雨伞"),
    ] {
        assert_eq!(shop(&titles).name_kind(0), Some(hash_text(name) << 4 | 8));
    }
}

#[test]
fn titles_without_words_join_nothing_and_equal_titles_fill_a_list() {
    for title in ["", " - ", "❤️ 👩‍👩‍👧", "\u{301}", "ـــ"] {
        assert!(find_like_first(&[title; 3]).is_empty() && search(&[title], title).is_empty());
    }
    assert_eq!(find_like_first(&vec!["Gift"; 7000]).len(), 10);
}

#[test]
fn the_order_of_uploads_and_earlier_titles_change_no_score() {
    let titles = ["Cove Tent", "Cove Stove", "Ridge Tent", "Tent pegs", "Gas Stove"].repeat(30);
    let last = titles.len() - 1;
    let mut reversed = shop(&["Tent bag", "Old Stove", "Bag Tent"].repeat(50));
    for (at, title) in titles.iter().enumerate() {
        reversed.set_item((last - at) as u32, Some(&product(at, title)));
    }
    let score = |index: &TextIndex, seed: u32| {
        let kinds = index.find_kinds([(seed, 1.0)]);
        let scores = index.score_alternatives([(seed, 1.0)], 10, |item| item != seed);
        (0..=last as u32).map(|item| (scores.score(item), kinds.kinship(item))).collect::<Vec<_>>()
    };
    assert!(score(&shop(&titles), 0).iter().eq(score(&reversed, last as u32).iter().rev()));
}
