//! Tests of loading: the demo in this program, the real data sets if they are present, and bad input.

mod published;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::PathBuf;

use bailiwick_core::ids::UnixMillis;
use bailiwick_learning::learn_item_vectors;
use bailiwick_testkit::data_sets::find_data_sets;

use super::*;

fn directory(test: &str) -> Option<PathBuf> {
    find_data_sets(test)
}

fn file(name: &str, bytes: &[u8]) -> (tempfile::TempDir, PathBuf) {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join(name);
    std::fs::write(&path, bytes).unwrap();
    (scratch, path)
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(bytes).unwrap();
    packed.finish().unwrap()
}

fn events(bytes: &[u8]) -> Result<Dataset, DataError> {
    let (_scratch, path) = file("events", bytes);
    load(&DatasetSource::Events(path), None)
}

#[test]
fn the_demo_needs_no_path() {
    let demo = load(&DatasetSource::MovieLens, None).unwrap();
    assert_eq!((demo.items.len(), demo.users.len(), demo.events.len()), (9742, 610, 100_836));
    let shawshank = demo.items.iter().find(|item| item.item == "318").unwrap();
    assert_eq!(shawshank.title, "The Shawshank Redemption");
    assert_eq!(shawshank.category, ["Crime", "Drama"]);
    assert_eq!(shawshank.published_at.as_deref(), Some("1994-01-01T00:00:00Z"));
    assert_eq!(shawshank.editorial_rank, Some(1));
    let ids: BTreeSet<&str> = demo.events.iter().map(|(_, event)| event.id.as_str()).collect();
    assert_eq!(ids.len(), demo.events.len(), "an id twice");
    let (_, first) = &demo.events[0];
    assert_eq!(
        (first.id.as_str(), first.kind.as_str(), first.value),
        ("ml-1-1", "rate", Some(4.0))
    );
    assert_eq!(first.at.as_deref(), Some("2000-07-30T18:45:03Z"));
}

#[test]
fn the_editorial_list_is_complete_and_names_films_that_exist() {
    let demo = load(&DatasetSource::MovieLens, None).unwrap();
    let ranks: BTreeSet<u32> = demo.items.iter().filter_map(|item| item.editorial_rank).collect();
    assert_eq!(ranks, (1..=60).collect());
}

#[test]
fn the_demo_has_somebody_in_every_situation() {
    let demo = load(&DatasetSource::MovieLens, None).unwrap();
    let mut homes: BTreeMap<&str, usize> = BTreeMap::new();
    for user in &demo.users {
        *homes.entry(user.home.as_str()).or_default() += 1;
        assert_eq!(user.synthetic_attributes.len(), 4);
    }
    let expected = ["EU-DE", "EU-FR", "EU-NL", "IN", "US-CA", "US-CO", "US-NY", "US-VA"];
    assert_eq!(homes.keys().copied().collect::<Vec<_>>(), expected);
    assert!(homes.values().all(|&count| count >= 15), "{homes:?}");
    let count = |of: &dyn Fn(&DemoUser) -> bool| demo.users.iter().filter(|p| of(p)).count();
    assert!(count(&|p| p.age_band != AgeBand::Adult) > 60);
    assert!(count(&|p| p.consent == Consent::Granted) > 300);
    assert!(count(&|p| p.consent == Consent::Refused) > 30);
    assert!(count(&|p| p.consent == Consent::Parental) > 5);
    assert!(count(&|p| p.consent == Consent::Parental && p.age_band == AgeBand::Adult) == 0);
    assert!(count(&|p| p.toggle == PersonalizationToggle::Off) > 20);
    let examples: Vec<_> =
        demo.users.iter().filter_map(|p| p.example_description.as_deref()).collect();
    assert!(examples.contains(&"a German who refused"), "{examples:?}");
}

/// A cluster keeps events for months; MovieLens ends in 2018.
#[test]
fn old_events_are_moved_to_today_with_their_gaps() {
    let mut set =
        events(b"user,item,time\nu1,a,1000000000\nu1,b,1000000060\nu2,a,500\nu3,a,\n").unwrap();
    let today: jiff::Timestamp = "2026-11-22T10:00:00Z".parse().unwrap();
    set.shift_events_to(UnixMillis(today.as_millisecond()));
    let at: Vec<_> = set.events.iter().map(|(_, event)| event.at.as_deref()).collect();
    let newest = Some("2026-11-22T10:00:00Z");
    assert_eq!(at, [Some("2026-11-22T09:59:00Z"), newest, newest, None]);
    assert!(set.synthetic_notes.iter().any(|said| said.contains("days of the events")));
}

/// The demo's vectors are trained at start-up. So training must be fast, and most items must get a vector.
#[test]
fn the_demo_learns_vectors_by_domain() {
    let mut demo = load(&DatasetSource::MovieLens, None).unwrap();
    let domain = |user: &DemoUser| match user.home.as_str() {
        home if home.starts_with("EU") => Some(0),
        home if home.starts_with("US") => Some(1),
        _ => None,
    };
    let parts = demo.interactions_by_domain(2, 1000, domain);
    let users: usize = parts.iter().map(|part| part.user_count()).sum();
    assert!((450..560).contains(&users), "{users} people");
    demo.set_vectors(&learn_item_vectors(&parts, 64).unwrap());
    let with = demo.items.iter().filter(|item| item.vector.len() == 64).count();
    let without = demo.items.iter().filter(|item| item.vector.is_empty()).count();
    assert_eq!(with + without, demo.items.len());
    assert!((2000..4000).contains(&with), "{with} vectors; most films are below the floor");
}

#[test]
#[ignore = "slow"]
fn book_crossing_has_real_homes_and_minors() {
    let Some(data) = directory("book_crossing_has_real_homes_and_minors") else { return };
    let books = load(&DatasetSource::BookCrossing, Some(&data.join("bookcrossing"))).unwrap();
    assert_eq!((books.items.len(), books.events.len()), (119_601, 496_450));
    assert_eq!(books.users.len(), 59_666);
    let count = |home: &str| books.users.iter().filter(|p| p.home.as_str() == home).count();
    assert_eq!(count("EU-DE"), 2809);
    assert_eq!(count("UK"), 2492);
    assert_eq!(
        count("US"),
        39_642 - books.users.iter().filter(|p| p.home.as_str().starts_with("US-")).count()
    );
    assert!(count("US-CA") > 3000 && count("CA-QC") > 50);
    let minors = books.users.iter().filter(|p| p.age_band < AgeBand::Adult).count();
    assert!(minors > 500, "{minors} minors");
    let rates = books.events.iter().filter(|(_, event)| event.kind == "rate").count();
    assert_eq!(rates, 277_929);
    assert!(books.events.iter().all(|(_, e)| e.value.is_none_or(|v| (0.5..=5.0).contains(&v))));
    assert_eq!(
        books.users[0].synthetic_attributes,
        [UserAttribute::Consent, UserAttribute::Toggle]
    );
    let examples = books.users.iter().filter(|p| p.example_description.is_some()).count();
    assert!(examples >= 5, "{examples} situations are shown");
}

#[test]
#[ignore = "slow"]
fn the_demo_is_the_public_data_set() {
    let Some(data) = directory("the_demo_is_the_public_data_set") else { return };
    let shipped = load(&DatasetSource::MovieLens, None).unwrap();
    let public = load(&DatasetSource::MovieLens, Some(&data.join("ml-latest-small"))).unwrap();
    assert_eq!(shipped.items, public.items);
    assert_eq!(shipped.events, public.events);
}

#[test]
fn events_are_read_in_every_form() {
    let table = b"user\titem\tvalue\ttime\nu1\ta\t4.5\t1000000000\nu2\ta\t\t\n".to_vec();
    let commas = b"\xef\xbb\xbfitem,user,value,time\r\na,u1,4.5,2001-09-09T01:46:40Z\r\na,u2,,\r\n";
    let json = br#"{"user": "u1", "item": "a", "value": 4.5, "time": 1000000000}

{"user": "u2", "item": "a"}"#;
    let expected = events(&table).unwrap();
    assert_eq!(expected.users.len(), 2);
    assert_eq!(expected.items[0].editorial_rank, Some(1));
    let (_, rated) = &expected.events[0];
    assert_eq!((rated.kind.as_str(), rated.value), ("rate", Some(4.5)));
    assert_eq!(rated.at.as_deref(), Some("2001-09-09T01:46:40Z"));
    assert_eq!(expected.events[1].1.kind, "view");
    let text = std::str::from_utf8(&table).unwrap();
    let utf16 = |mark: &str| -> Vec<u8> {
        format!("{mark}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
    };
    let others = [
        commas.to_vec(),
        json.to_vec(),
        gzip(&table),
        utf16("\u{feff}"),
        utf16(""),
        gzip(&utf16("\u{feff}")),
        text.replace('\n', "\r").into_bytes(),
        text.replace("user\titem", "sep=\t\n\"User\"\t\"Item\"").into_bytes(),
        text.replace('\t', ";").replace("4.5", "\"4,5\"").into_bytes(),
    ];
    for other in others {
        let other = events(&other).unwrap();
        assert_eq!(other.items, expected.items);
        let kinds = |set: &Dataset| -> Vec<_> {
            set.events.iter().map(|(p, e)| (*p, e.kind.clone(), e.value, e.at.clone())).collect()
        };
        assert_eq!(kinds(&other), kinds(&expected));
    }
}

/// Every error message names the line and the way to fix it.
#[test]
fn bad_files_are_told_where_and_how_to_mend() {
    let long = [b"{\"user\": \"", &vec![b'u'; 2_000_000][..]].concat();
    let cases: [(&[u8], &str); 16] = [
        (b"", "no rows"),
        (b"user\titem\n", "no rows"),
        (b"user\tthing\nu\ti\n", "no column that names the item (found: user, thing)"),
        (b"user\titem\nu\n", "line 2: 1 columns instead of 2"),
        (b"user,item\r\n\r\n\"u,i\r\n", "line 3: a quote is not closed"),
        (b"user\titem\tvalue\nu\ti\tgood\n", "line 2: the rating is no number"),
        (b"user\titem\tvalue\nu\ti\tNaN\n", "line 2: the rating is no number"),
        (b"{\"user\": 1, \"item\": 1, \"value\": 10}\n", "scale of ratings, first in line 1"),
        (b"user,item,value\nu,a,4\nu,b,8\nv,a,137\n", "then use `bailiwick import events`"),
        (b"user\titem\ttime\nu\ti\tyesterday\n", "line 2: the time is not understood"),
        (b"user\titem\nu\t\n", "line 2: no item id"),
        (b"user,item\n,i\n", "line 2: no person id"),
        (b"PK\x03\x04\x14", "a zip archive, or a spreadsheet"),
        (b"{\"user\": 1, \"thing\": 2}\n", "the item (found: thing, user)"),
        (&long, "damaged near line 1"),
        (&[0x1f, 0x8b, 1, 2, 3], "damaged"),
    ];
    for (bytes, expected) in cases {
        let error = events(bytes).unwrap_err().to_string();
        assert!(error.contains(expected), "{error:?} lacks {expected:?}");
        assert!(error.contains("events"), "{error:?} does not name the file");
    }
    let absent = load(&DatasetSource::Events("/nowhere/at/all".into()), None).unwrap_err();
    assert!(absent.to_string().starts_with("/nowhere/at/all can't be opened"), "{absent}");
}

/// Rows with the same problem share one note.
#[test]
fn bad_rows_are_told_and_the_others_loaded() {
    let table =
        b"user,item,value,shop\nu1,a,4,s\nu2,a,x,s\nu3,a,,s\nu4,a,7,s\nu5,a\n,,,\nu6,a,\"4,5\",s\n";
    let set = events(table).unwrap();
    let values: Vec<_> = set.events.iter().map(|(_, event)| event.value).collect();
    assert_eq!(values, [Some(4.0), None, Some(4.5)]);
    assert_eq!(set.users.len(), 3);
    let ids: Vec<_> = set.events.iter().map(|(_, event)| event.id.as_str()).collect();
    assert_eq!(ids, ["line-2", "line-4", "line-8"]);
    let notes = set.read_notes.join("\n");
    for told in ["not read: shop", "line 3: the rating", "line 5: the rating", "line 6: 2 col"] {
        assert!(notes.contains(told), "{notes}");
    }
    let json = b"{\"user\": 1, \"item\": 1}\n{\"user\": 1}\n{\"user\": 2}\n";
    let notes = events(json).unwrap().read_notes.join("\n");
    assert!(notes.contains("2 rows (lines 2, 3): no item id"), "{notes}");
}

/// A quote that is never closed costs its own row only. Text in quotes can have line breaks.
#[test]
fn an_open_quote_does_not_swallow_the_next_rows() {
    let set = events(
        b"user,item,title\nu1,a,\"One\nand two\"\nu2,b,\"Lost\nu3,c,Three\nu4,d,\"Four, five\"\n",
    );
    let set = set.unwrap();
    let titles: Vec<&str> = set.items.iter().map(|item| item.title.as_str()).collect();
    assert_eq!(titles, ["One and two", "Three", "Four, five"]);
    assert!(set.read_notes.concat().contains("line 4: a quote is not closed"));
}

#[test]
fn a_rating_out_of_range_is_refused() {
    let scratch = tempfile::tempdir().unwrap();
    std::fs::write(
        scratch.path().join("movies.tsv.gz"),
        "movieId\ttitle\tgenres\n1\tA (1990)\tDrama\n",
    )
    .unwrap();
    let ratings = "userId\tmovieId\trating\ttimestamp\n1\t1\t55\t0\n";
    std::fs::write(scratch.path().join("ratings.tsv.gz"), ratings).unwrap();
    let error = load(&DatasetSource::MovieLens, Some(scratch.path())).unwrap_err().to_string();
    assert!(error.contains("line 2: rating is `55`; write a number from 0.5 to 5"), "{error}");
}

#[test]
fn a_choice_is_one_of_three() {
    assert_eq!("movielens".parse::<DatasetSource>().unwrap(), DatasetSource::MovieLens);
    assert_eq!(
        "events:a.csv".parse::<DatasetSource>().unwrap(),
        DatasetSource::Events("a.csv".into())
    );
    for bad in ["", "netflix", "events:", "events"] {
        assert!(bad.parse::<DatasetSource>().is_err(), "{bad}");
    }
    assert!(load(&DatasetSource::BookCrossing, None).unwrap_err().to_string().contains("--path"));
}
