//! Tests of data sets in the form in which their makers publish them. The rows are made up.

use std::path::Path;

use bailiwick_proto::v1;

use crate::data::*;

fn folder(files: &[(&str, &[u8])]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    folder
}

fn films(folder: &Path) -> Dataset {
    load(&DatasetSource::MovieLens, Some(folder)).unwrap()
}

fn books(folder: &Path) -> Dataset {
    load(&DatasetSource::BookCrossing, Some(folder)).unwrap()
}

/// Returns each item's title, categories and day of publication.
fn describe_films(data: &Dataset) -> Vec<String> {
    let describe = |item: &v1::Item| {
        let published = item.published_at.as_deref().unwrap_or("-");
        format!("{} {} {published} {}", item.item, item.title, item.category.join("+"))
    };
    data.items.iter().map(describe).collect()
}

const FILMS: [&str; 3] = [
    "7 The Lighthouse Keeper 1987-01-01T00:00:00Z Drama+Mystery",
    "9 \"Nobody\" Calls, \u{c9}t\u{e9} 1975-01-01T00:00:00Z Comedy",
    "12 Winter - ",
];

#[test]
fn every_version_of_movielens_is_read() {
    let csv = folder(&[
        (
            "movies.csv",
            "movieId,title,genres\r\n7,\"Lighthouse Keeper, The (1987)\",Drama|Mystery\r\n\
             9,\"\"\"Nobody\"\" Calls, \u{c9}t\u{e9} (1975)\",Comedy\r\n12,Winter,(no genres listed)\r\n"
                .as_bytes(),
        ),
        (
            "ratings.csv",
            b"userId,movieId,rating,timestamp\r\n1,7,4.0,1794304807\r\n2,9,0.5,1794308414\r\n",
        ),
    ]);
    let dat = folder(&[
        (
            "movies.dat",
            b"7::Lighthouse Keeper, The (1987)::Drama|Mystery\n9::\"Nobody\" Calls, \xc9t\xe9 (1975)::Comedy\n\
              12::Winter::(no genres listed)\n",
        ),
        ("ratings.dat", b"1::7::4::1794304807\n2::9::0.5::1794308414\n"),
    ]);
    let flags = |ones: &[usize]| -> String {
        (0..19).map(|genre| if ones.contains(&genre) { "|1" } else { "|0" }).collect()
    };
    let u_item = [
        format!("7|Lighthouse Keeper, The (1987)|01-Jan-1987||http://a{}\n", flags(&[8, 13])),
        format!("9|\"Nobody\" Calls, \u{c9}t\u{e9} (1975)|||{}\n", flags(&[5])),
        format!("12|Winter|||{}\n", flags(&[0])),
    ];
    let ml_100k = folder(&[
        ("u.item", u_item.concat().as_bytes()),
        ("u.data", b"1\t7\t4\t1794304807\n2\t9\t0.5\t1794308414\n"),
    ]);
    let expected = films(csv.path());
    assert_eq!(describe_films(&expected), FILMS);
    let (_, first) = &expected.events[0];
    assert_eq!((first.value, first.at.as_deref()), (Some(4.0), Some("2026-11-10T10:00:07Z")));
    for other in [dat, ml_100k] {
        let other = films(other.path());
        assert_eq!(describe_films(&other), FILMS);
        assert_eq!(other.events, expected.events);
    }
}

const BX_USERS: &[u8] = b"\"User-ID\";\"Location\";\"Age\"\r\n\"1\";\"nyc, new york, usa\";NULL\r\n\
    \"2\";\"porto, v.n.gaia, portugal\";\"17\"\r\n\"3\";\"\xc5rhus, \\\"n/a\\\", denmark\";\"244\"\r\n\
    \"4\";\"cernusco s\n, milan, italy\";\"30\"\r\n";
const BX_BOOKS: &[u8] =
    b"\"ISBN\";\"Book-Title\";\"Book-Author\";\"Year-Of-Publication\";\"Publisher\"\r\n\
    \"034500101X\";\"The Real \\\"J. P.\\\" &amp; Co\";\"M\xfcller; Sons\";\"1999\";\"P\"\r\n\
    \"0155000224\";\"Creating Men (Level 4)\\\"\";\"B\";\"0\";\"P\"\r\n\
    \"0446000802\";\"Lost\";\"C\";\"2001\"\r\n";
const BX_RATINGS: &[u8] = b"\"User-ID\";\"ISBN\";\"Book-Rating\"\r\n\"1\";\"034500101X\";\"0\"\r\n\
    \"2\";\" 0155000224\";\"5\"\r\n\"3\";\"0446000802\";\"10\"\r\n\"3\";\"034500101X\";\"11\"\r\n\
    \"4\";\"034500101X\";\"1\"\r\n\"4\";\" 034500101X\";\"2\"\r\n";

#[test]
fn the_published_book_crossing_is_read() {
    let published = folder(&[
        ("BX-Users.csv", BX_USERS),
        ("BX-Books.csv", BX_BOOKS),
        ("BX-Book-Ratings.csv", BX_RATINGS),
    ]);
    let data = books(published.path());
    let users: Vec<_> = data.users.iter().map(|user| (user.home.as_str(), user.age_band)).collect();
    let expected = [
        ("US-NY", AgeBand::Unknown),
        ("EU-PT", AgeBand::SixteenSeventeen),
        ("EU-DK", AgeBand::Unknown),
        ("EU-IT", AgeBand::Adult),
    ];
    assert_eq!(users, expected);
    let items: Vec<_> =
        data.items.iter().map(|item| (item.title.as_str(), item.creator.as_deref())).collect();
    let expected = [
        ("The Real \"J. P.\" & Co", Some("M\u{fc}ller; Sons")),
        ("Creating Men (Level 4)\"", Some("B")),
        ("ISBN 0446000802", None),
    ];
    assert_eq!(items, expected);
    let values: Vec<_> =
        data.events.iter().map(|(_, event)| (event.item.as_str(), event.value)).collect();
    let expected = [
        ("034500101X", None),
        ("0155000224", Some(2.5)),
        ("0446000802", Some(5.0)),
        ("034500101X", Some(0.5)),
    ];
    assert_eq!(values, expected);
    let notes = data.read_notes.join("\n");
    for told in [
        "BX-Users.csv, line 4: this is not UTF-8",
        "BX-Books.csv, line 4: 4 columns instead of 5",
        "BX-Book-Ratings.csv, line 5: Book-Rating is `11`; write 0 to 10",
        "BX-Book-Ratings.csv, line 7: isbn is `034500101X`; keep one rating",
        "items with events but without a title: 1;",
    ] {
        assert!(notes.contains(told), "{told:?} is not in:\n{notes}");
    }
}

#[test]
fn the_newer_book_crossing_is_read() {
    let newer = folder(&[
        (
            "Users.csv",
            b"User-ID,Location,Age\n1,\"nyc, new york, usa\",\n2,\"porto, , portugal\",17.0\n",
        ),
        (
            "Books.csv",
            b"ISBN,Book-Title,Book-Author,Year-Of-Publication,Publisher\n\
              034500101X,\"The Real \\\"\"J. P.\\\"\", and Co\",A,1999,P\n",
        ),
        ("Ratings.csv", b"User-ID,ISBN,Book-Rating\n1,034500101X,0\n2,034500101X,5\n"),
    ]);
    let data = books(newer.path());
    assert_eq!(data.items[0].title, "The Real \"J. P.\", and Co");
    assert_eq!(data.users[1].age_band, AgeBand::SixteenSeventeen);
    assert_eq!(data.events.len(), 2);
    assert_eq!(data.read_notes, [""; 0]);
}

#[test]
fn a_missing_file_is_told_with_its_folder_and_names() {
    let folder = folder(&[("movies.csv", b"movieId,title,genres\n1,A,B\n")]);
    let path = folder.path().display().to_string();
    let message = |source| load(&source, Some(folder.path())).unwrap_err().to_string();
    let names = "ratings.tsv, ratings.csv, ratings.dat, u.data";
    assert!(
        message(DatasetSource::MovieLens)
            .starts_with(&format!("{path} has none of the files {names}"))
    );
    let names = "users.tsv, BX-Users.csv, Users.csv";
    assert!(
        message(DatasetSource::BookCrossing)
            .starts_with(&format!("{path} has none of the files {names}"))
    );
}
