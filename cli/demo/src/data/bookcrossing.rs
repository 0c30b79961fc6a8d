//! The Book-Crossing data set: real users with their countries, many of them with ages.
//!
//! It is read as published (`BX-Users.csv` and others), in the newer version with commas (`Users.csv`), and in this
//! project's conversion (`users.tsv.gz`).

use std::collections::{BTreeMap, HashSet};
use std::ops::RangeInclusive;
use std::path::Path;

use bailiwick_core::ids::{EventId, ItemId, Jurisdiction, Subject};
use bailiwick_core::places::{find_country_code, resolve_jurisdiction};
use bailiwick_proto::v1;

use super::folder::DatasetFolder;
use super::table::{ColumnRef, LineReader, TableReader, TableRow};
use super::{AgeBand, DataError, Dataset, DemoUser, UserAttribute, title};
use crate::data::synthetic_users::SyntheticUserRule;

const USER_FILES: [&str; 3] = ["users.tsv", "BX-Users.csv", "Users.csv"];
const BOOK_FILES: [&str; 3] = ["items.tsv", "BX-Books.csv", "Books.csv"];
const RATING_FILES: [&str; 4] =
    ["ratings.tsv", "BX-Book-Ratings.csv", "BX-Ratings.csv", "Ratings.csv"];
const EDITORIAL_LENGTH: usize = 60;
/// The ages in years that are believed. Others are typing errors or jokes.
const AGES: RangeInclusive<u8> = 5..=100;

struct UserDemographics {
    home: Jurisdiction,
    age_band: AgeBand,
}

/// The column of a user's place.
enum PlaceColumns {
    /// The country's code, and the region.
    Separate(ColumnRef, ColumnRef),
    /// The city, the region and the country in one text: `porto, v.n.gaia, portugal`.
    Joined(ColumnRef),
}

/// Loads the users, the books and the ratings from a directory. Users without a rating are left out, because they have
/// no events.
pub(super) fn load_directory(directory: &Path) -> Result<Dataset, DataError> {
    let folder = DatasetFolder::open(directory)?;
    let (_, users) = folder.find_file(&USER_FILES)?;
    let (_, books) = folder.find_file(&BOOK_FILES)?;
    let (_, ratings) = folder.find_file(&RATING_FILES)?;
    let mut dataset = Dataset {
        name: "Book-Crossing".to_owned(),
        credit: "Ziegler, McNee, Konstan and Lausen, Improving Recommendation Lists Through Topic \
                 Diversification, WWW 2005",
        synthetic_notes: vec![
            "Consents and switches are made up; countries and ages are as the people gave them.",
            "The editorial list is made up: it has the books that most people took.",
        ],
        ..Dataset::default()
    };
    let users = read_users(LineReader::from_file(users)?, &mut dataset.read_notes)?;
    read_books(LineReader::from_file(books)?, &mut dataset)?;
    read_ratings(LineReader::from_file(ratings)?, &users, &mut dataset)?;
    dataset.add_missing_items("ISBN");
    dataset.fill_editorial_by_popularity(EDITORIAL_LENGTH);
    Ok(dataset)
}

fn read_users(
    lines: LineReader,
    notes: &mut Vec<String>,
) -> Result<BTreeMap<u64, UserDemographics>, DataError> {
    let table = TableReader::open(lines)?;
    let user = table.require_column("user_id")?;
    let age = table.require_column("age")?;
    let place = match table.find_column("Location") {
        Some(location) => PlaceColumns::Joined(location),
        None => PlaceColumns::Separate(
            table.require_column("country")?,
            table.require_column("region")?,
        ),
    };
    let mut demographics = BTreeMap::new();
    table.read_rows(notes, |row| {
        let number = row.parse_value(user, "write the user's number")?;
        let home = parse_home(row, &place)?;
        let age_band = parse_age_band(row, age)?;
        demographics.insert(number, UserDemographics { home, age_band });
        Ok(())
    })?;
    Ok(demographics)
}

fn parse_home(row: &TableRow<'_>, place: &PlaceColumns) -> Result<Jurisdiction, DataError> {
    let (column, country, region) = match place {
        PlaceColumns::Separate(country, region) => {
            (*country, row.text(*country), row.text(*region))
        }
        PlaceColumns::Joined(location) => {
            let mut parts = row.text(*location).rsplit(',').map(trim_place);
            let country = parts.next().and_then(find_country_code).unwrap_or_default();
            (*location, country, parts.next().unwrap_or_default())
        }
    };
    resolve_jurisdiction(country, region)
        .map_err(|_| row.value_error(column, "write a country of two letters, or nothing"))
}

/// Removes the signs that some users typed around the name of a place: `"n/a")`.
fn trim_place(name: &str) -> &str {
    name.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\\' | '(' | ')' | '.'))
}

/// Parses an age in years. The published table writes a missing age as `NULL`.
fn parse_age_band(row: &TableRow<'_>, column: ColumnRef) -> Result<AgeBand, DataError> {
    let text = row.text(column);
    if text.is_empty() || text.eq_ignore_ascii_case("null") {
        return Ok(AgeBand::Unknown);
    }
    let years: u8 = row.parse_value(column, "write whole years, or nothing")?;
    Ok(match years {
        _ if !AGES.contains(&years) => AgeBand::Unknown,
        0..12 => AgeBand::UpTo11,
        12 => AgeBand::Twelve,
        13 => AgeBand::Thirteen,
        14 => AgeBand::Fourteen,
        15 => AgeBand::Fifteen,
        16..18 => AgeBand::SixteenSeventeen,
        18.. => AgeBand::Adult,
    })
}

fn read_books(lines: LineReader, dataset: &mut Dataset) -> Result<(), DataError> {
    let table = TableReader::open(lines)?;
    let isbn = table.require_column("isbn")?;
    let name = table.require_one_of(&["title", "Book-Title"])?;
    let author = table.require_one_of(&["author", "Book-Author"])?;
    let year = table.require_one_of(&["year", "Year-Of-Publication"])?;
    let lang = table.find_column("lang");
    let Dataset { items, read_notes, .. } = dataset;
    table.read_rows(read_notes, |row| {
        let text = |column| row.non_empty_text(column).map(clean_text);
        let year: Option<i16> = row.parse_value(year, "").ok();
        items.push(row.check_item(v1::Item {
            item: row.text(isbn).to_owned(),
            title: text(name).unwrap_or_else(|| format!("ISBN {}", row.text(isbn))),
            language: lang.and_then(text),
            creator: text(author),
            published_at: year.and_then(title::year_to_timestamp),
            ..v1::Item::default()
        })?);
        Ok(())
    })
}

/// Cleans a text of the published tables. They come from web pages, and the newer ones kept backslashes before quotes.
fn clean_text(text: &str) -> String {
    title::replace_control_chars(&text.replace("&amp;", "&").replace("\\\"", "\""))
}

fn read_ratings(
    lines: LineReader,
    demographics: &BTreeMap<u64, UserDemographics>,
    dataset: &mut Dataset,
) -> Result<(), DataError> {
    let rule = SyntheticUserRule::read()?;
    let table = TableReader::open(lines)?;
    let user = table.require_column("user_id")?;
    let isbn = table.require_column("isbn")?;
    let rating = table.require_one_of(&["rating", "Book-Rating"])?;
    let mut user_indices: BTreeMap<u64, usize> = BTreeMap::new();
    let mut rated: HashSet<(u64, String)> = HashSet::new();
    let Dataset { users, events, read_notes, .. } = dataset;
    table.read_rows(read_notes, |row| {
        let number: u64 = row.parse_value(user, "write the user's number")?;
        let event = parse_event(row, number, isbn, rating)?;
        let demographics = demographics
            .get(&number)
            .ok_or_else(|| row.value_error(user, "add this user to the table of users"))?;
        if !rated.insert((number, event.item.clone())) {
            return Err(row.value_error(isbn, "keep one rating of a book by each user"));
        }
        let user_index = match user_indices.get(&number) {
            Some(&user_index) => user_index,
            None => {
                users.push(build_user(&rule, number, demographics, row, user)?);
                user_indices.insert(number, users.len() - 1);
                users.len() - 1
            }
        };
        events.push((user_index, event));
        Ok(())
    })
}

fn build_user(
    rule: &SyntheticUserRule,
    number: u64,
    demographics: &UserDemographics,
    row: &TableRow<'_>,
    column: ColumnRef,
) -> Result<DemoUser, DataError> {
    let subject = Subject::new(format!("bx-{number}"))
        .map_err(|error| row.value_error(column, error.to_string()))?;
    let (consent, toggle) = rule.generate_consent(&number.to_string(), demographics.age_band)?;
    Ok(DemoUser {
        subject,
        home: demographics.home.clone(),
        age_band: demographics.age_band,
        consent,
        toggle,
        synthetic_attributes: &[UserAttribute::Consent, UserAttribute::Toggle],
        example_description: None,
    })
}

/// Converts a rating to an event. Ratings of 1 to 10 become 0.5 to 5. A 0 (implicit) or an empty value (not
/// recovered) becomes a view.
fn parse_event(
    row: &TableRow<'_>,
    user: u64,
    isbn: ColumnRef,
    rating: ColumnRef,
) -> Result<v1::Event, DataError> {
    let remedy = "write 0 to 10, or nothing";
    let value: u8 = match row.non_empty_text(rating) {
        Some(_) => row.parse_value(rating, remedy)?,
        None => 0,
    };
    let (kind, value) = match value {
        0 => ("view", None),
        1..=10 => ("rate", Some(f64::from(value) / 2.0)),
        _ => return Err(row.value_error(rating, remedy)),
    };
    let id = format!("bx-{user}-{}", row.text(isbn));
    // An item's id may be as long as an event's id, which contains it here.
    EventId::new(id.as_str()).map_err(|error| row.value_error(isbn, error.to_string()))?;
    let item =
        ItemId::new(row.text(isbn)).map_err(|error| row.value_error(isbn, error.to_string()))?;
    Ok(v1::Event { id, item: item.into(), kind: kind.to_owned(), value, ..v1::Event::default() })
}
