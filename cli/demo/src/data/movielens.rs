//! MovieLens: real films and ratings. Its users are known only by a number.
//!
//! All published versions are read: the tables with a header (latest, 20M, 25M, 32M), `movies.dat` (1M, 10M), and
//! `u.item` (100K).

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};

use bailiwick_core::ids::Subject;
use bailiwick_proto::v1;

use super::folder::DatasetFolder;
use super::table::{ColumnRef, LineReader, Separator, TableReader, TableRow};
use super::{DataError, Dataset, title};
use crate::data::synthetic_users::SyntheticUserRule;

const FILM_FILES: [&str; 4] = ["movies.tsv", "movies.csv", "movies.dat", "u.item"];
const RATING_FILES: [&str; 4] = ["ratings.tsv", "ratings.csv", "ratings.dat", "u.data"];
const FILM_COLUMNS: [&str; 3] = ["movieId", "title", "genres"];
const RATING_COLUMNS: [&str; 4] = ["userId", "movieId", "rating", "timestamp"];
/// The columns of `u.item`. A genre's column is 1 if the film has that genre.
const U_ITEM_COLUMNS: [&str; 24] = [
    "movieId",
    "title",
    "release date",
    "video release date",
    "IMDb URL",
    "unknown",
    "Action",
    "Adventure",
    "Animation",
    "Children's",
    "Comedy",
    "Crime",
    "Documentary",
    "Drama",
    "Fantasy",
    "Film-Noir",
    "Horror",
    "Musical",
    "Mystery",
    "Romance",
    "Sci-Fi",
    "Thriller",
    "War",
    "Western",
];
/// The number of columns of `u.item` before the first genre.
const U_ITEM_GENRES_FROM: usize = 6;
const EDITORIAL_LENGTH: usize = 60;

/// Returns the folder with MovieLens, if the working directory is in a checkout.
pub(super) fn find_checkout_dir() -> Option<PathBuf> {
    find_demo_dir_above(&std::env::current_dir().ok()?)
}

/// Also looks in the checkout whose `target` folder holds this program.
fn find_demo_dir() -> Option<PathBuf> {
    find_checkout_dir().or_else(|| find_demo_dir_above(&std::env::current_exe().ok()?))
}

fn find_demo_dir_above(start: &Path) -> Option<PathBuf> {
    start
        .ancestors()
        .map(|dir| dir.join("deploy/demo"))
        .find(|dir| dir.join("ratings.tsv.gz").is_file())
}

/// Loads the copy in a checkout. The program must not contain it: its terms forbid commercial use.
pub(super) fn load_from_checkout() -> Result<Dataset, DataError> {
    let dir = find_demo_dir().ok_or(DataError::NoMovieLens)?;
    let open = |name| TableReader::open(LineReader::from_file(&dir.join(name))?);
    load_tables("MovieLens latest-small", open("movies.tsv.gz")?, open("ratings.tsv.gz")?)
}

/// Loads the files of a published version from a directory.
pub(super) fn load_directory(directory: &Path) -> Result<Dataset, DataError> {
    let folder = DatasetFolder::open(directory)?;
    let (films, films_path) = folder.find_file(&FILM_FILES)?;
    let (ratings, ratings_path) = folder.find_file(&RATING_FILES)?;
    let film_lines = LineReader::from_file(films_path)?;
    let rating_lines = LineReader::from_file(ratings_path)?;
    let colons = Separator::Plain("::");
    let films = match films {
        "movies.dat" => TableReader::without_header(film_lines, colons, &FILM_COLUMNS),
        "u.item" => TableReader::without_header(film_lines, Separator::Plain("|"), &U_ITEM_COLUMNS),
        _ => TableReader::open(film_lines)?,
    };
    let ratings = match ratings {
        "ratings.dat" => TableReader::without_header(rating_lines, colons, &RATING_COLUMNS),
        "u.data" => {
            TableReader::without_header(rating_lines, Separator::Plain("\t"), &RATING_COLUMNS)
        }
        _ => TableReader::open(rating_lines)?,
    };
    load_tables("MovieLens", films, ratings)
}

fn load_tables(name: &str, films: TableReader, ratings: TableReader) -> Result<Dataset, DataError> {
    let mut dataset = Dataset {
        name: name.to_owned(),
        credit: "Harper and Konstan, The MovieLens Datasets, ACM TiiS 5(4), 2015; for research, not \
                 for commerce: see deploy/demo/README.md",
        synthetic_notes: vec![
            "Homes, ages, consents and switches of the people are made up: MovieLens does not know them.",
        ],
        ..Dataset::default()
    };
    read_films(films, &mut dataset)?;
    read_ratings(ratings, &mut dataset)?;
    dataset.add_missing_items("film");
    if dataset.items.iter().all(|item| item.editorial_rank.is_none()) {
        dataset.fill_editorial_by_popularity(EDITORIAL_LENGTH);
    }
    Ok(dataset)
}

fn read_films(table: TableReader, dataset: &mut Dataset) -> Result<(), DataError> {
    let id = table.require_column("movieId")?;
    let name = table.require_column("title")?;
    let genre_flags: Vec<(&str, ColumnRef)> = (U_ITEM_COLUMNS.iter().skip(U_ITEM_GENRES_FROM))
        .filter_map(|genre| Some((*genre, table.find_column(genre)?)))
        .collect();
    let (genres, ranks) = if genre_flags.is_empty() {
        (Some(table.require_column("genres")?), read_editorial_ranks()?)
    } else {
        // The 100K version numbers its films differently, so the ranks are of other films.
        (None, BTreeMap::new())
    };
    let Dataset { items, read_notes, .. } = dataset;
    table.read_rows(read_notes, |row| {
        let film: u64 = row.parse_value(id, "write the film's number")?;
        let (title, year) = title::parse_title(&title::replace_control_chars(row.text(name)));
        let category = match genres {
            Some(genres) => parse_categories(row.text(genres)),
            None => (genre_flags.iter())
                .filter(|(_, flag)| row.text(*flag) == "1")
                .map(|(genre, _)| (*genre).to_owned())
                .collect(),
        };
        items.push(row.check_item(v1::Item {
            item: film.to_string(),
            title,
            category,
            published_at: year.and_then(title::year_to_timestamp),
            editorial_rank: ranks.get(&film).copied(),
            ..v1::Item::default()
        })?);
        Ok(())
    })
}

fn parse_categories(genres: &str) -> Vec<String> {
    genres.split('|').filter(|g| !g.is_empty() && !g.starts_with('(')).map(str::to_owned).collect()
}

fn read_editorial_ranks() -> Result<BTreeMap<u64, u32>, DataError> {
    let Some(dir) = find_demo_dir() else { return Ok(BTreeMap::new()) };
    let mut table = TableReader::open(LineReader::from_file(&dir.join("editorial.tsv"))?)?;
    let rank = table.require_column("rank")?;
    let film = table.require_column("movieId")?;
    let mut ranks = BTreeMap::new();
    while let Some(row) = table.next_row()? {
        ranks.insert(
            row.parse_value(film, "write the film's number")?,
            row.parse_value(rank, "write 1, 2, ...")?,
        );
    }
    Ok(ranks)
}

fn read_ratings(table: TableReader, dataset: &mut Dataset) -> Result<(), DataError> {
    let rule = SyntheticUserRule::read()?;
    let user = table.require_column("userId")?;
    let film = table.require_column("movieId")?;
    let rating = table.require_column("rating")?;
    let time = table.require_column("timestamp")?;
    let mut user_indices: BTreeMap<u64, usize> = BTreeMap::new();
    let mut rated: HashSet<(u64, u64)> = HashSet::new();
    let Dataset { users, events, read_notes, .. } = dataset;
    table.read_rows(read_notes, |row| {
        let number: u64 = row.parse_value(user, "write the user's number")?;
        let film_number: u64 = row.parse_value(film, "write the film's number")?;
        let event = v1::Event {
            id: format!("ml-{number}-{film_number}"),
            item: film_number.to_string(),
            kind: "rate".to_owned(),
            value: Some(row.parse_rating(rating)?),
            at: Some(parse_timestamp(row, time)?),
            ..v1::Event::default()
        };
        if !rated.insert((number, film_number)) {
            return Err(row.value_error(film, "keep one rating of a film by each user"));
        }
        let user_index = match user_indices.get(&number) {
            Some(&user_index) => user_index,
            None => {
                let subject = Subject::new(format!("ml-{number}"))
                    .map_err(|error| row.value_error(user, error.to_string()))?;
                users.push(rule.generate_user(&number.to_string(), subject, Some(number))?);
                user_indices.insert(number, users.len() - 1);
                users.len() - 1
            }
        };
        events.push((user_index, event));
        Ok(())
    })
}

fn parse_timestamp(row: &TableRow<'_>, column: ColumnRef) -> Result<String, DataError> {
    let remedy = "write seconds since 1970";
    let seconds: i64 = row.parse_value(column, remedy)?;
    let timestamp =
        jiff::Timestamp::from_second(seconds).map_err(|_| row.value_error(column, remedy))?;
    Ok(timestamp.to_string())
}
