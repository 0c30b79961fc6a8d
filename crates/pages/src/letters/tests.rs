//! Tests of the letter and the certificate.

use bailiwick_languages::{Language, TextCatalog};
use bailiwick_proto::v1;
use data_encoding::BASE64;
use serde_json::{Value, from_value, json};

use super::locale::{home_to_language, name_home};
use super::{AccessLetter, LetterHead, parse_language, render_certificate};

/// Builds a head whose free texts are all `text`.
fn build_head(language: Language, text: &str) -> LetterHead {
    let shop = json!({"name": text, "contact": text, "authority": text, "logo": "javascript:1", "link": "javascript:1"});
    let request = json!({"user": text, "reference": text});
    let today = jiff::civil::date(2027, 1, 1);
    LetterHead::new(
        from_value(shop).unwrap(),
        from_value(request).unwrap(),
        Some(language),
        None,
        today,
    )
}

fn render_letter(head: &LetterHead, export: &Value, title: &str) -> String {
    let facts = json!({
        "domain": "eu", "may_go_to": ["jp"], "transfer_citations": ["45: adequacy"],
        "events_days": 180, "log_days_max": 365, "titles": {"1": title},
    });
    let letter = AccessLetter::from_json(export.to_string().as_bytes()).unwrap();
    letter.render_file(head, &from_value(facts).unwrap())
}

fn build_summary(text: &str) -> v1::UserSummary {
    let summary = json!({
        "has_new_use": true, "not_asked": ["us"],
        "cases": [{"kind": "erasure", "found": true, "by": text, "due_at": "2027-01-21"}],
        "erasure": {"erased_at": "2027-01-01", "due_at": "2027-01-21", "slices": [{"domain": "in"}], "members": [
            {"stores": [{"store": "backups", "done": true}]},
            {"stores": [{"store": "backups", "pending": "expiry"}, {"store": "decisions", "kept": "proof"}]},
        ]},
    });
    from_value(summary).unwrap()
}

/// Renders both files with all their optional parts.
fn render_both(language: Language, text: &str) -> String {
    let kinds = "impression view cart like dislike rate purchase play follow block unblock undo";
    let events: Vec<_> = kinds.split(' ').map(|kind| json!({"item": "1", "kind": kind})).collect();
    let decisions = ["advertising", "notification"].map(
        |purpose| json!({"operation": "recommend", "variant": "contextual", "purpose": purpose}),
    );
    let export = json!({
        "events": events, "decisions": decisions, "blocked": vec![text; 101], "visitor_slices": ["in"],
        "interests": {"categories": [text]}, "facts": {"home": text, "age_band": "unknown"}, "missing_nodes": ["a"],
        "consent": {"consent": "none", "toggle": "off", "purposes": {"advertising": "off", "notification": "off"}},
    });
    let head = build_head(language, text);
    render_letter(&head, &export, text) + &render_certificate(&head, &build_summary(text)).unwrap()
}

fn extract_text(html: &str) -> String {
    let parts = html.split('<').filter(|part| !part.starts_with("style"));
    parts.filter_map(|part| Some(part.split_once('>')?.1)).collect()
}

#[test]
fn no_english_word_and_no_key_reaches_a_file_in_another_script() {
    for tag in ["ko", "zh", "hi", "ar"] {
        let text = extract_text(&render_both(Language::from_tag(tag).unwrap(), "7"));
        let mut latin = text.replace("export.json", "");
        latin.retain(|letter| letter.is_ascii_lowercase());
        assert_eq!(latin, "", "{tag}");
    }
}

#[test]
fn text_stays_text() {
    let files = render_both(Language::ENGLISH, "<marquee>");
    assert!(files.contains("&lt;marquee") && !files.contains("<marquee"));
    assert!(!files.contains("javascript:"));
}

#[test]
fn a_long_history_gives_a_short_letter_with_the_whole_export() {
    let shown = vec![json!({"item": "1", "kind": "impression", "at": "2026-12-02"}); 5000];
    let bought = json!({"item": "gone", "kind": "purchase", "at": "2026-12-01"});
    let export = json!({"events": shown, "guests": [{"events": [bought]}]});
    let letter = render_letter(&build_head(Language::ENGLISH, "7"), &export, "Dune");
    assert!(letter.contains(&BASE64.encode(export.to_string().as_bytes())));
    let text = extract_text(&letter);
    assert_eq!(text.matches("Dune").count(), 99);
    for part in ["no longer offered (gone)Bought", "4901", "180 days", "European Union", "Japan"] {
        assert!(text.contains(part), "{part}");
    }
}

#[test]
fn the_letter_names_only_the_switches_that_are_off() {
    let export = json!({"consent": {"purposes": {"advertising": "off", "notification": "on"}}});
    let letter = render_letter(&build_head(Language::ENGLISH, "7"), &export, "");
    assert!(letter.contains("Personalized advertising is off."));
    assert!(!letter.contains("notifications are off") && !letter.contains("lists are off"));
}

#[test]
fn an_unknown_id_gets_a_letter_that_says_so_and_no_certificate() {
    let head = build_head(Language::ENGLISH, "7");
    let letter = render_letter(&head, &json!({"found": false}), "");
    assert!(letter.contains(TextCatalog::default().find_text("letter.not_found")));
    assert!(!letter.contains("export.json"));
    let summary = from_value(json!({"erasure": {"found": false}})).unwrap();
    assert_eq!(render_certificate(&head, &summary), None);
}

#[test]
fn the_certificate_has_the_deadline_and_waits_for_the_last_member() {
    let head = build_head(Language::ENGLISH, "Bikes");
    let mut summary = build_summary("key operator");
    let text = extract_text(&render_certificate(&head, &summary).unwrap());
    for part in
        ["Interim", "21 January 2027", "out byBikes", "BackupsBeing erased", "United States"]
    {
        assert!(text.contains(part), "{part}");
    }
    assert!(!text.contains("key operator"));

    let erasure = summary.erasure.as_mut().unwrap();
    erasure.members.truncate(1);
    erasure.done = true;
    let text = extract_text(&render_certificate(&head, &summary).unwrap());
    assert!(!text.to_lowercase().contains("backup"), "there may never have been one: {text}");
}

#[test]
fn a_letter_has_the_language_the_dates_and_the_country_of_the_stored_home() {
    let typed = v1::DeskRequest {
        home: "EU".into(),
        received: Some("2026-12-24".into()),
        ..Default::default()
    };
    let today = jiff::civil::date(2027, 1, 2);
    let head = LetterHead::new(v1::Shop::default(), typed, None, Some("AT"), today);
    let text = extract_text(&render_letter(&head, &json!({"facts": {"home": "AT"}}), ""));
    for part in ["Auskunft", "Guten Tag", "02.01.2027", "24.12.2026", "Österreich"] {
        assert!(text.contains(part), "{part}");
    }
    assert_eq!(name_home("US-CA", Language::ENGLISH), "United States (CA)");
    assert_eq!(name_home("GB", Language::from_tag("ja").unwrap()), "イギリス");
}

#[test]
fn the_home_suggests_a_language_and_an_unknown_one_is_refused() {
    for (home, tag) in [("Austria", "de"), ("de-by", "de"), ("CA-QC", "fr"), ("US-DE", "en")] {
        assert_eq!(home_to_language(home).tag(), tag, "{home}");
    }
    assert_eq!(parse_language("tr-TR").unwrap().unwrap().tag(), "tr");
    assert!(parse_language("<b>").unwrap_err().message.contains("en, de"));
}
