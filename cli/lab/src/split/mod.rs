//! A public data set that is split into training items and test items.

mod domain_assignment;
mod items;

use std::path::Path;

use bailiwick_core::ranking::ItemMetadata;
use bailiwick_core::rng::CounterRng;
use bailiwick_demo::data::DataError;
use bailiwick_demo::data::table::{LineReader, TableReader};
use bailiwick_learning::{InteractionMatrix, LearningError};

/// One user's training and test items in the order of the files, and the user's attributes.
#[derive(Debug, Clone, Default)]
struct UserSplit {
    train: Vec<u32>,
    test: Vec<u32>,
    country: Option<String>,
    age: Option<u8>,
    home_domain: usize,
}

/// The names that the optional file of users may have.
const USER_FILES: [&str; 2] = ["users.tsv.gz", "user_map.tsv.gz"];
/// The lowest age of users to train on. If the split has ages, users of unknown age are left out too.
const ADULT_AGE: u8 = 18;
/// The most numbers beyond those that the rows of a file can name. Each number takes memory, used or not.
const UNUSED_NUMBERS_MAX: usize = 100_000;

/// A public split: the items that each user took, for training and for the test.
#[derive(Debug, Clone)]
pub struct TrainTestSplit {
    item_count: usize,
    items: Vec<ItemMetadata>,
    users: Vec<UserSplit>,
    has_ages: bool,
    domain_count: usize,
}

impl TrainTestSplit {
    /// Reads `train.tsv.gz` and `test.tsv.gz`, with the columns `user` and `item`, numbered from 0. Also reads
    /// `users.tsv.gz` or `user_map.tsv.gz` if one exists. It has the column `user`, and may have `country` and `age`.
    /// The texts of items are read where the folder has them.
    ///
    /// # Errors
    /// [`DataError`] with the file, the line and the way to fix it.
    pub fn read(directory: &Path) -> Result<Self, DataError> {
        let (items, users) = Default::default();
        let mut split = Self { item_count: 0, items, users, has_ages: false, domain_count: 1 };
        split.read_items(&directory.join("train.tsv.gz"), |user_split| &mut user_split.train)?;
        split.read_items(&directory.join("test.tsv.gz"), |user_split| &mut user_split.test)?;
        split.items = items::read_items(directory, split.item_count)?;
        if let Some(file) = USER_FILES.iter().map(|name| directory.join(name)).find(|f| f.exists())
        {
            split.read_users(&file)?;
        }
        Ok(split)
    }

    /// Assigns the users to `domains`: by country if the split has countries, and otherwise in turn.
    #[must_use]
    pub fn with_domains(mut self, domains: usize) -> Self {
        self.domain_count = domains.max(1);
        let countries: Vec<Option<&str>> =
            self.users.iter().map(|user_split| user_split.country.as_deref()).collect();
        let homes = domain_assignment::assign_users(&countries, self.domain_count);
        for (user_split, home) in self.users.iter_mut().zip(homes) {
            user_split.home_domain = home;
        }
        self
    }

    /// Returns the number of domains. It is 1 if the users were not assigned to domains.
    pub fn domain_count(&self) -> usize {
        self.domain_count
    }

    /// Returns the domain of a user, below [`TrainTestSplit::domain_count`].
    pub fn home_domain(&self, user: usize) -> usize {
        self.users.get(user).map_or(0, |user_split| user_split.home_domain)
    }

    /// Replaces the test items by a random share of the training items. These are then not trained on. `seed` draws
    /// them. Use this to choose between settings, because such a choice must not depend on the test items.
    #[must_use]
    pub fn with_holdout(mut self, share: f64, seed: u64) -> Self {
        for (user, user_split) in (0..).zip(&mut self.users) {
            let draws = CounterRng::new(seed).derive_stream(user);
            let held = |item: &u32| draws.bernoulli((*item).into(), share);
            let train = std::mem::take(&mut user_split.train);
            (user_split.test, user_split.train) = train.into_iter().partition(held);
        }
        self
    }

    /// Reads slates that another recommender made for these users. The columns are `user` and `item`, with the best
    /// item of a user first. Returns at most `most` items for each user. Users who are not in the file get an empty
    /// slate.
    ///
    /// # Errors
    /// [`DataError`] with the file, the line and the way to fix it.
    pub fn read_slates(&self, path: &Path, most: usize) -> Result<Vec<Vec<u32>>, DataError> {
        let mut slates = vec![Vec::new(); self.users.len()];
        let mut table = TableReader::open(LineReader::from_file(path)?)?;
        let user = table.require_column("user")?;
        let item = table.require_column("item")?;
        while let Some(row) = table.next_row()? {
            let remedy = "number users and items as in train.tsv.gz";
            let user_index: usize = row.parse_value(user, remedy)?;
            let item = row.parse_value(item, remedy)?;
            let slate = slates.get_mut(user_index).ok_or_else(|| row.value_error(user, remedy))?;
            if slate.len() < most && !slate.contains(&item) {
                slate.push(item);
            }
        }
        Ok(slates)
    }

    fn read_users(&mut self, path: &Path) -> Result<(), DataError> {
        let mut table = TableReader::open(LineReader::from_file(path)?)?;
        let user = table.require_column("user")?;
        let country = table.find_column("country");
        let age = table.find_column("age");
        self.has_ages = age.is_some();
        while let Some(row) = table.next_row()? {
            let user_index: usize = row.parse_value(user, "number users as in train.tsv.gz")?;
            let Some(user_split) = self.users.get_mut(user_index) else { continue };
            user_split.country =
                country.and_then(|column| row.non_empty_text(column)).map(str::to_owned);
            let age = age.filter(|column| row.non_empty_text(*column).is_some());
            let years =
                |column| row.parse_value(column, "give the age in years, or leave it empty");
            user_split.age = age.map(years).transpose()?;
        }
        Ok(())
    }

    /// Returns whether a user may be trained on and evaluated. If the split has ages, only adults may.
    pub fn may_train_on(&self, user: usize) -> bool {
        !self.has_ages || self.age(user).is_some_and(|age| age >= ADULT_AGE)
    }

    /// Returns a user's country, or `None` if it is unknown.
    pub fn country(&self, user: usize) -> Option<&str> {
        self.users.get(user)?.country.as_deref()
    }

    /// Returns a user's age in years, or `None` if it is unknown.
    pub fn age(&self, user: usize) -> Option<u8> {
        self.users.get(user)?.age
    }

    /// Returns the number of items, in training and test together.
    pub fn item_count(&self) -> usize {
        self.item_count
    }

    /// Returns the items by number.
    pub fn items(&self) -> &[ItemMetadata] {
        &self.items
    }

    /// Returns whether any item has a title, a creator or a category.
    pub fn has_texts(&self) -> bool {
        let is_bare = |item: &ItemMetadata| item.title.is_empty() && item.category.is_empty();
        !self.items.iter().all(|item| is_bare(item) && item.creator.is_none())
    }

    /// Returns the users by number.
    pub fn users(&self) -> std::ops::Range<usize> {
        0..self.users.len()
    }

    /// Returns a user's training items, in the order of the file.
    pub fn train_items(&self, user: usize) -> &[u32] {
        self.users.get(user).map_or(&[], |user_split| &user_split.train)
    }

    /// Returns a user's test items.
    pub fn test_items(&self, user: usize) -> &[u32] {
        self.users.get(user).map_or(&[], |user_split| &user_split.test)
    }

    fn read_items(
        &mut self,
        path: &Path,
        side: fn(&mut UserSplit) -> &mut Vec<u32>,
    ) -> Result<(), DataError> {
        let mut table = TableReader::open(LineReader::from_file(path)?)?;
        let user = table.require_column("user")?;
        let item = table.require_column("item")?;
        let mut pairs = Vec::new();
        let mut highest = (0, 0);
        while let Some(row) = table.next_row()? {
            let remedy = "number users and items from 0, below 16 million";
            let user_index: usize = row.parse_value(user, remedy)?;
            let number: u32 = row.parse_value(item, remedy)?;
            if user_index >= 1 << 24 || number >= 1 << 24 {
                return Err(row.value_error(user, remedy));
            }
            highest = highest.max((user_index.max(number as usize), row.line()));
            pairs.push((user_index, number));
        }
        let (number, line) = highest;
        if number > self.users.len().max(self.item_count) + pairs.len() + UNUSED_NUMBERS_MAX {
            return Err(DataError::InvalidRow {
                file: path.display().to_string(),
                line,
                problem: "the numbers have large gaps".to_owned(),
                remedy: "number users and items from 0, without gaps",
            });
        }
        for (user_index, number) in pairs {
            self.item_count = self.item_count.max(number as usize + 1);
            if self.users.len() <= user_index {
                self.users.resize_with(user_index + 1, UserSplit::default);
            }
            if let Some(user_split) = self.users.get_mut(user_index) {
                side(user_split).push(number);
            }
        }
        Ok(())
    }

    /// Returns the training items of the users who may be trained on, by domain.
    ///
    /// # Errors
    /// [`LearningError`], but never for a split that was read from files.
    pub fn interactions_by_domain(
        &self,
        most: usize,
    ) -> Result<Vec<InteractionMatrix>, LearningError> {
        let mut parts = vec![InteractionMatrix::new(self.item_count); self.domain_count];
        for ((user, user_split), tag) in self.users.iter().enumerate().zip(0..) {
            let taken: &[u32] = if self.may_train_on(user) { &user_split.train } else { &[] };
            if let Some(part) = parts.get_mut(user_split.home_domain) {
                // The user's own number seeds the random draws. So they are the same in every domain.
                part.push_with_tag(tag, taken, most)?;
            }
        }
        Ok(parts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sparse_numbers_are_refused_before_they_take_memory() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("train.tsv.gz"), "user\titem\n1\t16000000\n").unwrap();
        let error = TrainTestSplit::read(folder.path()).unwrap_err().to_string();
        assert!(error.contains("line 2: the numbers have large gaps"), "{error}");
    }
}
