//! Tests that the files are complete, and of their reader.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::policy::{AlgorithmVariant, ClosedEnum as _, ReasonCode};

use crate::placeholders::list_placeholders;
use crate::plural::strip_category;
use crate::{Language, ReplacementError, TextCatalog, check_replacement, fill_placeholders};

fn list_texts(language: Language) -> BTreeMap<String, String> {
    TextCatalog::new(language).collect_sections(|_| true)
}

fn load_catalog(tag: &str) -> TextCatalog {
    TextCatalog::new(Language::from_tag(tag).unwrap())
}

/// Returns each key that a language needs, with its English text.
fn list_originals(language: Language) -> BTreeMap<String, String> {
    let mut originals = BTreeMap::new();
    for (key, text) in list_texts(Language::ENGLISH) {
        if let Some(stem) = key.strip_suffix("_other") {
            for count in 0..200 {
                let category = language.plural_rule().select_category(count);
                originals.insert(format!("{stem}_{category}"), text.clone());
            }
            originals.insert(key, text);
        } else if strip_category(&key).is_none() {
            originals.insert(key, text);
        }
    }
    originals
}

#[test]
fn every_language_has_every_text_with_its_placeholders() {
    for language in Language::list_all() {
        let mut texts = list_texts(language);
        for (key, original) in list_originals(language) {
            let text = texts.remove(&key).unwrap_or_default();
            assert!(!text.trim().is_empty(), "{language:?} lacks {key}");
            let may_spell_count = ["_zero", "_one", "_two"].iter().any(|end| key.ends_with(end));
            let is_needed = |name: &&str| *name != "count" || !may_spell_count;
            let found: BTreeSet<_> = list_placeholders(&text).filter(is_needed).collect();
            let needed: BTreeSet<_> = list_placeholders(&original).filter(is_needed).collect();
            assert_eq!(found, needed, "{language:?} {key}");
        }
        assert!(texts.is_empty(), "only {language:?} has {texts:?}");
    }
}

#[test]
fn no_translation_is_left_in_english() {
    let mut untranslated = Vec::new();
    for language in Language::list_all().skip(1) {
        for (key, text) in list_texts(language) {
            let blanks: Vec<_> = list_placeholders(&text).map(|name| (name, "")).collect();
            if Language::ENGLISH.find_text(&key) == Some(text.as_str())
                && fill_placeholders(&text, &blanks).contains(char::is_alphabetic)
                && !key.starts_with("place.")
                // Spanish and Italian have the same word.
                && text != "No"
            {
                untranslated.push((language, text));
            }
        }
    }
    assert!(untranslated.is_empty(), "{untranslated:?}");
}

#[test]
fn every_variant_and_reason_code_has_a_text() {
    let variants = AlgorithmVariant::ALL.iter().map(|variant| format!("variant.{variant}"));
    for key in variants.chain(ReasonCode::ALL.iter().map(|code| format!("code.{code}"))) {
        assert!(Language::ENGLISH.find_text(&key).is_some(), "{key}");
    }
}

#[test]
fn a_reader_gets_the_named_language_then_the_browsers_then_english() {
    for (tag, header, expected) in [
        (Some("DE_at"), Some("fr"), "de"),
        (Some("zh-Hans-CN"), None, "zh"),
        (Some("sv"), Some("sv, en;q=0.5, ja; q=0.8"), "ja"),
        (None, Some("fr;q=0.2, de;Q=0.9"), "de"),
        (Some("<b>"), Some("pt-BR,es"), "pt"),
        (Some(""), Some("de;q=0, *"), "en"),
        (None, Some(";,de;q=NaN,fr;q=,,é"), "en"),
        (None, None, "en"),
    ] {
        assert_eq!(Language::from_preferences(tag, header).tag(), expected, "{tag:?} {header:?}");
    }
}

#[test]
fn every_language_names_the_countries() {
    assert!(Language::list_all().all(|language| language.name_country("ZW").is_some()));
    assert_eq!(Language::from_tag("es").unwrap().name_country("DE"), Some("Alemania"));
}

#[test]
fn a_count_chooses_its_plural_form() {
    for (tag, expected) in [
        ("de", "other one other other other other other other"),
        ("fr", "one one other other other other other other"),
        ("ja", "other other other other other other other other"),
        ("pl", "many one few many many few many few"),
        ("ar", "zero one two few many many other few"),
    ] {
        let rule = Language::from_tag(tag).unwrap().plural_rule();
        let categories = [0, 1, 2, 5, 12, 22, 101, 103].map(|count| rule.select_category(count));
        assert_eq!(categories.join(" "), expected, "{tag}");
    }
    assert_eq!(load_catalog("en").format_count("data.more", 1, &[]), "1 more is in the download.");
}

#[test]
fn a_value_is_never_read_as_a_placeholder() {
    assert_eq!(fill_placeholders("{a} {b} {c} {", &[("a", "{b}"), ("b", "2")]), "{b} 2 {c} {");
}

#[test]
fn a_shop_replaces_a_text_but_cannot_blank_the_question() {
    let own = BTreeMap::from([
        ("reason.you_viewed".to_owned(), "du kennst {title}".to_owned()),
        ("row.ask".to_owned(), " ".to_owned()),
    ]);
    let texts = load_catalog("de").with_replacements(&own);
    assert_eq!(texts.format_reason("you_viewed", Some("Dune")).unwrap(), "du kennst Dune");
    assert_eq!(texts.find_text("row.ask"), load_catalog("de").find_text("row.ask"));
    assert_eq!(texts.format_reason("made_up", None), None);
}

#[test]
fn a_replacement_needs_a_known_key_and_known_placeholders() {
    assert_eq!(check_replacement("data.more_few", "+{count}"), Ok(()));
    assert_eq!(check_replacement("ask", "May we?"), Err(ReplacementError::UnknownKey));
    let original = "{title} is hidden.";
    let expected = Err(ReplacementError::UnknownPlaceholder { original });
    assert_eq!(check_replacement("row.hidden", "{titel} ist weg."), expected);
}

#[test]
fn a_reason_whose_item_is_gone_has_no_gap() {
    let texts = TextCatalog::default();
    assert_eq!(texts.format_reason("similar_to", None).unwrap(), "similar to another item");
    assert_eq!(texts.format_reason("you_liked", None).unwrap(), "because of your history");
}
