//! Data sets for a cluster: items, users and their events.

mod bookcrossing;
mod dataset;
mod error;
mod events_file;
mod examples;
mod folder;
mod movielens;
mod posters;
mod synthetic_users;
pub mod table;
pub mod title;

pub use dataset::{Dataset, DemoUser, UserAttribute, is_positive_event};
pub use error::DataError;

use std::path::Path;

use bailiwick_core::policy::{AgeBand, Consent, PersonalizationToggle};

/// The data set to load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DatasetSource {
    /// The made-up poster shop in this program.
    Posters,
    /// MovieLens: the latest-small version in a checkout, or any version in a directory.
    MovieLens,
    /// Book-Crossing, from a directory.
    BookCrossing,
    /// Any table or NDJSON file with users, items, values and times.
    Events(std::path::PathBuf),
}

impl DatasetSource {
    /// Returns the data set for somebody who names none: MovieLens in a checkout or with a `path`, else the posters.
    pub fn choose_default(path: Option<&Path>) -> Self {
        let has_films = path.is_some() || movielens::find_checkout_dir().is_some();
        if has_films { Self::MovieLens } else { Self::Posters }
    }
}

impl std::str::FromStr for DatasetSource {
    type Err = DataError;

    fn from_str(text: &str) -> Result<Self, DataError> {
        match text.split_once(':') {
            None if text == "posters" => Ok(Self::Posters),
            None if text == "movielens" => Ok(Self::MovieLens),
            None if text == "bookcrossing" => Ok(Self::BookCrossing),
            Some(("events", file)) if !file.is_empty() => Ok(Self::Events(file.into())),
            _ => Err(DataError::UnknownDataset { found: text.chars().take(80).collect() }),
        }
    }
}

/// Loads a data set. `path` is the directory of `movielens` and `bookcrossing`. Rows with errors are left out, and
/// [`Dataset::read_notes`] tells of them.
///
/// # Errors
/// [`DataError`] with the file, the line and the way to fix it.
pub fn load(source: &DatasetSource, path: Option<&Path>) -> Result<Dataset, DataError> {
    let mut dataset = match (source, path) {
        (DatasetSource::MovieLens, None) => movielens::load_from_checkout(),
        (DatasetSource::Posters, _) => posters::load(),
        (DatasetSource::MovieLens, Some(directory)) => movielens::load_directory(directory),
        (DatasetSource::BookCrossing, Some(directory)) => bookcrossing::load_directory(directory),
        (DatasetSource::BookCrossing, None) => Err(DataError::NoPath),
        (DatasetSource::Events(file), _) => events_file::load(file),
    }?;
    if dataset.users.iter().all(|user| user.example_description.is_none()) {
        examples::mark_examples(&mut dataset);
    }
    Ok(dataset)
}

#[cfg(test)]
mod tests;
