//! Files that leave a limit, a home, an age or a kind in doubt.

use serde_json::json;

use super::*;

fn choose_columns(choices: &str) -> ReadOptions {
    let columns = choices.split_whitespace().map(|choice| choice.parse().unwrap());
    ReadOptions { columns: columns.collect(), ..ReadOptions::default() }
}

/// Shows the items with their limits, then the ids to hide, and `?` if a question is open.
fn show_limits(file: &str, choices: &str) -> String {
    with_file(file, |path| {
        let options = choose_columns(choices);
        let (items, summary) = read_items_with(path, &options).unwrap();
        let mut parts = Vec::new();
        for own in items {
            let age = if own.min_age > 0 { format!("/{}", own.min_age) } else { String::new() };
            let state = if own.available { "" } else { "/off" };
            parts.push(format!("{}{age}{}{state}", own.item, own.barred_in.concat()));
        }
        let file = ItemFile::open(path, &options).unwrap();
        parts.extend(file.restricted_ids().iter().map(|id| format!("-{id}")));
        parts.extend(summary.doubt.map(|_| "?".to_owned()));
        parts.join(" ")
    })
}

fn list_all_notes(file: &str) -> String {
    with_file(file, |path| {
        let notes = ItemFile::open(path, &ReadOptions::default()).unwrap().interpretation().notes;
        notes.concat() + &read_items(path).unwrap().1.notes.concat()
    })
}

#[test]
fn one_unknown_state_does_not_open_the_private_videos() {
    let states = ["Public", "Unlisted", "Private", "Internal", "Password protected"];
    let videos = (1..).zip(states).map(|(id, label)| {
        json!({"id": id, "name": "Film", "privacy": {"id": id, "label": label},
            "category": {"id": 2, "label": "Art"}, "language": {"id": "fr", "label": "French"}})
    });
    let file = json!(videos.collect::<Vec<_>>()).to_string();
    assert_eq!(show_limits(&file, ""), "1 -2 -3 -4 -5 ?");
    assert_eq!(show_limits(&file, "available=privacy.label"), "1 2/off -3 -4 -5");
    assert_eq!(show_limits(&file.replace("Password protected", "Friends"), ""), "1 -2 -3 -4 -5 ?");
    let notes = list_all_notes(&file);
    assert!(notes.contains("'category=category.label'") && notes.contains("'language=language."));
}

#[test]
fn only_the_doubtful_items_are_held_back() {
    for (file, expected) in [
        ("id,title,published,audience\na,A,1,open\nb,B,1,private", "a -b ?"),
        ("id,title,published,phase\na,A,1,live\nb,B,0,draft", "a b/off"),
        ("id,title,label\na,A,odd\nb,B,\nc,C,FSK 18\nd,D,G", "b d -a -c ?"),
        ("id,title,min_age,label\na,A,18,FSK 18\nb,B,0,FSK 16", "a/18 -b ?"),
        ("id,title,nsfw_flag\na,A,false\nb,B,true", "a -b ?"),
        ("id,title,visible_in_app\na,A,x\nb,B,", "a -b ?"),
        ("id,title,allowed_countries\na,A,\nb,B,US CA", "a -b ?"),
        ("id,title,min_age\na,A,12\nb,B,ask", "a/12 -b ?"),
        ("id,title,parent,min_age\na,A,,0\nv,,a,ask", "-a ?"),
        ("id,title,status\na,A,active\nb,B,active\nc,C,legal hold", "a b -c ?"),
        ("id,title,seller_type,dietary_restrictions\na,A,private,vegan\nb,B,dealer,", "a b"),
    ] {
        assert_eq!(show_limits(file, ""), expected, "{file}");
    }
    let rows: String = (0..1100).map(|id| format!("{id},A,open\n")).collect();
    assert!(show_limits(&format!("id,title,mode\n{rows}z,Z,private"), "").ends_with("1099 -z ?"));
}

#[test]
fn codes_that_tell_no_row_from_another_refuse_the_file() {
    for file in ["id,title,privacy\na,A,1\nb,B,3", "id,title,jugendfrei\na,A,ja\nb,B,nein"] {
        assert!(show_items(file).contains("and is not understood"), "{file}");
    }
}

#[test]
fn an_episode_takes_the_limits_of_its_series() {
    let file = json!([
        {"Id": "e1", "Name": "Pilot", "SeriesId": "s", "SeriesName": "Show", "IndexNumber": 1},
        {"Id": "s", "Name": "Show", "OfficialRating": "TV-MA"},
        {"Id": "f", "Name": "Film", "OfficialRating": "G"},
    ]);
    let file = file.to_string();
    assert_eq!(show_limits(&file, ""), "f -e1 -s ?");
    for series in ["", "series=SeriesId episode=IndexNumber", "series=SeriesName"] {
        assert_eq!(show_limits(&file, &format!("min_age=OfficialRating {series}")), "e1/17 s/17 f");
    }
    assert_eq!(show_limits("id,title,series,private\ns,Show,,yes\ne,One,s,", ""), "-e -s");
}

#[test]
fn a_feed_keeps_its_limits_under_any_prefix() {
    let feed = r#"<rss xmlns:ns0="http://www.itunes.com/dtds/podcast-1.0.dtd" xmlns:ns1="http://search.yahoo.com/mrss/">
        <channel><ns0:explicit>yes</ns0:explicit>
        <item><guid>a</guid><title>A</title><ns1:restriction relationship="deny" type="country">de</ns1:restriction></item>
        <item><guid>b</guid><title>B</title><ns0:block>Yes</ns0:block></item></channel></rss>"#;
    assert_eq!(show_limits(feed, ""), "a/18DE b/18/off");
    let atom = r#"<ns0:feed xmlns:ns0="http://www.w3.org/2005/Atom"><ns0:entry><ns0:id>a</ns0:id><ns0:title>A</ns0:title>
        <adult xmlns="http://base.google.com/ns/1.0">yes</adult></ns0:entry></ns0:feed>"#;
    assert_eq!(show_limits(atom, ""), "a/18");
}

#[test]
fn a_restriction_that_is_not_understood_never_becomes_open() {
    let restrict = |relationship: &str, sort: &str, places: &str| {
        format!(
            r#"<media:restriction relationship="{relationship}" type="{sort}">{places}</media:restriction>"#
        )
    };
    let nested = format!("<media:content>{}</media:content>", restrict("deny", "country", "de fr"));
    for (restriction, expected) in [
        (restrict("allow", "country", "us ca"), "b -a ?"),
        (restrict("deny", "uri", "https://example.org"), "b -a ?"),
        (restrict("allow", "country", "none"), "a/off b"),
        (restrict("allow", "country", "all"), "a b"),
        (restrict("deny", "sharing", ""), "a b"),
        (nested, "aDEFR b"),
    ] {
        let feed = format!(
            "<rss><channel><item><guid>a</guid><title>A</title>{restriction}</item>
            <item><guid>b</guid><title>B</title></item></channel></rss>"
        );
        assert_eq!(show_limits(&feed, ""), expected, "{restriction}");
    }
    let channel = restrict("deny", "country", "de") + &restrict("deny", "country", "fr");
    let feed = format!(
        "<rss><channel>{channel}<item><guid>a</guid><title>A</title></item></channel></rss>"
    );
    assert_eq!(show_limits(&feed, ""), "aDEFR");
}

#[test]
fn a_country_is_read_under_any_usual_name() {
    for name in ["billing_address.country_id", "country_iso2", "country.iso", "countryCodeV2"] {
        let file = format!("user,item,{name}\nann,a,DE");
        assert_eq!(show_events(file, "home:US-CA"), "ann a view DE", "{name}");
    }
}

#[test]
fn a_row_is_left_out_if_an_unread_column_contradicts_its_home_or_suggests_a_minor() {
    check_events(&[
        ("user,item,market\nann,a,DE\nbob,a,US\ncy,a,", "home:US-CA", "bob a view; cy a view; !2"),
        ("user,item,market\nann,a,DE", "home:US-CA column:home=", "ann a view"),
        ("user,item,card_country\nann,a,FR\nbob,a,?", "home:DE", "bob a view; !2"),
        ("order,user,item,ctry\n1,ann,a,DE\n1,,b,", "home:US-CA", "!2; !3"),
        ("user,item,lang,ip_country,gift\nann,a,DE,FR,NO", "home:US-CA", "ann a view"),
        ("user,item,age_range\nann,a,13-17\nbob,a,25-34", "home:DE", "bob a view; !2"),
        ("user,item,is_minor\nann,a,yes\nbob,a,no", "home:DE", "bob a view; !2"),
        ("user,item,birth_date\nann,a,2024-01-02\nbob,a,1980-01-02", "home:DE", "bob a view; !2"),
    ]);
    let (_, summary) =
        with_file("user,item,market\nann,a,DE", |path| read_events(path, "home:US-CA")).unwrap();
    assert!(summary.doubt.unwrap().contains("--column 'home=market'"));
}

#[test]
fn the_name_of_a_file_beats_a_weak_hint_and_a_strong_one_raises_a_question() {
    let folder = tempfile::tempdir().unwrap();
    let read_kind = |name: &str, fields: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, format!(r#"[{{"userId": "ann", "itemId": "a", {fields}}}]"#))
            .unwrap();
        read_events(&path, "").map(|(rows, _)| (rows[0].kind, rows[0].progress))
    };
    assert_eq!(read_kind("cart_additions.json", r#""amount": 2"#).unwrap(), ("cart", None));
    assert_eq!(
        read_kind("view_portions.json", r#""portion": 0.02"#).unwrap(),
        ("play", Some(0.02))
    );
    assert_eq!(read_kind("bookmarks.json", r#""price": 2"#).unwrap(), ("like", None));
    assert_eq!(read_kind("wishlist_orders.json", r#""order": 2"#).unwrap(), ("purchase", None));
    let question = read_kind("wishlist.json", r#""quantity": 2"#).unwrap_err().to_string();
    assert!(question.ends_with("--kind purchase or --kind like"), "{question}");
}

#[test]
fn an_implausible_catalog_gets_a_warning() {
    let notes = list_all_notes("id,title,price,image\na,A,0,17\nb,B,0,18\nc,C,5,/c.jpg");
    assert!(notes.contains("2 of 3 prices are 0") && notes.contains("2 of 3 pictures"), "{notes}");
    let notes = list_all_notes("id,title,price,image\na,A,0,https://example.org/a\nb,B,4,/b.jpg");
    assert!(!notes.contains(" of 2 "), "{notes}");
}

/// Returns the people of a file's events, and its open question.
fn read_people(file: &str) -> (String, Option<String>) {
    let (rows, summary) = with_file(file, |path| read_events(path, "home:DE").unwrap());
    (rows.into_iter().map(|row| row.person).collect::<Vec<_>>().join(" "), summary.doubt)
}

#[test]
fn an_unread_column_with_a_refusal_is_a_question() {
    for (name, permitting, refusing) in [
        ("profiling_consent", "yes", "no"),
        ("allowPersonalization", "true", "false"),
        ("opt_in", "1", "0"),
        ("opted_out", "0", "1"),
        ("do_not_track", "false", "true"),
        ("no_profiling", "", "x"),
        ("consent_withdrawn_at", "", "2026-03-01"),
    ] {
        let file = format!("user,item,{name}\nanna,a,{permitting}\nbert,a,{refusing}");
        let (people, doubt) = read_people(&file);
        assert_eq!(people, "anna", "{name}");
        assert!(doubt.unwrap().contains(name));
    }
    for file in [
        "user,item,event,opted_out\nanna,a,view,0\nanna,,login,1",
        "user,item,toggle,opted_out\nanna,a,on,1",
    ] {
        assert!(read_people(file).1.unwrap().contains("opted_out"), "{file}");
    }
    assert_eq!(read_people("user,item,toggle,opted_out\nanna,a,off,1"), ("anna".to_owned(), None));
    for name in ["Accepts Marketing", "newsletter_opt_out", "tracking_no", "personalized"] {
        let file = format!("user,item,{name}\nanna,a,yes\nbert,a,no");
        assert_eq!(read_people(&file), ("anna bert".to_owned(), None), "{name}");
    }
}

#[test]
fn a_restriction_that_may_miss_its_person_is_a_question() {
    for (row, expected) in [
        ("1.23E+11,a,withdrawn,30", Some("damaged person id")),
        ("1.23E+11,a,granted,12", Some("damaged person id")),
        ("1.23E+11,a,granted,30", None),
        ("bert,a,granted,twelve", Some("the age is not understood")),
        ("bert,a,granted,30,withdrawn,x", Some("can't be read")),
        ("Anna@x.com,a,withdrawn,30", Some("--lowercase-emails")),
        ("Anna@x.com,a,granted,30", None),
        (",a,refused,30", None),
    ] {
        let good = "anna@x.com,a,granted,30\n".repeat(5);
        let (_, doubt) = read_people(&format!("user,item,consent,age\n{good}{row}\n{good}"));
        assert_eq!(doubt.is_some(), expected.is_some(), "{row}: {doubt:?}");
        assert!(doubt.unwrap_or_default().contains(expected.unwrap_or_default()), "{row}");
    }
}

#[test]
fn only_a_denial_says_that_an_item_is_not_sensitive() {
    let file = "id,title,sensitive\na,A,health\nb,B,\nc,C,no\nd,D,none";
    let (items, _) = with_file(file, |path| read_items(path).unwrap());
    let denials: Vec<_> = items.iter().map(|item| item.denies_sensitive).collect();
    assert_eq!(denials, [false, false, true, true]);
}

#[test]
fn a_refusal_without_an_event_keeps_its_time_and_its_former_spelling() {
    let file = "user,item,event,time,consent\nbert,a,view,2026-03-01T10:00:00Z,granted\n\
        Anna@x.com,,login,2026-03-02T10:00:00Z,withdrawn";
    let (rows, _) = with_file(file, |path| read_events(path, "lowercase:1 undone:1").unwrap());
    let EventRow { person, at, former, .. } = rows.last().unwrap();
    assert_eq!((person.as_str(), at.as_deref()), ("anna@x.com", Some("2026-03-02T10:00:00Z")));
    assert_eq!(former.as_ref().unwrap().person.as_deref(), Some("Anna@x.com"));
}
