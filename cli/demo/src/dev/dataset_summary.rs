//! The file that names the data sets of a cluster and its example users.

use std::fs;

use bailiwick_cli_client::dev::StateLayout;
use bailiwick_core::ids::{Jurisdiction, Subject};
use serde::{Deserialize, Serialize};

use super::error::DevError;
use crate::data::{Dataset, DemoUser};

/// The data set to show, and all data sets that the cluster holds.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct DatasetSummary {
    pub(super) data: String,
    pub(super) credit: String,
    pub(super) made_up: Vec<String>,
    pub(super) examples: Vec<ExampleUser>,
    /// All data sets that were loaded. The first release did not write this list.
    #[serde(default)]
    loaded: Vec<LoadedDataset>,
}

/// A user who is shown as an example.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ExampleUser {
    pub(super) who: String,
    pub(super) subject: Subject,
    pub(super) home: Jurisdiction,
    pub(super) age_band: String,
}

/// A data set that was loaded.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct LoadedDataset {
    name: String,
    /// The hash of its content, or `None` if the first release loaded it.
    fingerprint: Option<String>,
    /// The number of users that were loaded.
    users: usize,
    /// False until all of it is loaded.
    is_complete: bool,
}

impl LoadedDataset {
    pub(super) fn new(data: &Dataset, users_max: usize) -> Self {
        Self {
            name: data.name.clone(),
            fingerprint: Some(data.compute_fingerprint()),
            users: data.users.len().min(users_max),
            is_complete: false,
        }
    }

    /// Returns whether both are versions of one data set, such as MovieLens, or both are files of events. Their events
    /// can have the same ids, so a cluster can hold only one of them.
    fn is_version_of(&self, other: &Self) -> bool {
        self.name.split(' ').next() == other.name.split(' ').next()
    }

    /// Returns whether loading this data set was interrupted, so that `wanted` can complete it.
    pub(super) fn can_be_completed_by(&self, wanted: &Self) -> bool {
        !self.is_complete && self.has_content_of(wanted)
    }

    pub(super) fn has_content_of(&self, other: &Self) -> bool {
        self.fingerprint.is_some() && self.fingerprint == other.fingerprint
    }

    /// Says how this data set, which the cluster holds, differs from the wanted one. Returns `None` if it does not, or
    /// if that is unknown.
    pub(super) fn describe_difference(&self, wanted: &Self) -> Option<String> {
        let name = &wanted.name;
        self.fingerprint.as_ref()?;
        if !self.has_content_of(wanted) {
            let held = if self.name == *name { "an earlier version of it" } else { &self.name };
            return Some(format!(
                "{name}: not loaded, because the cluster holds {held}. To replace that, add --fresh"
            ));
        }
        (self.users < wanted.users).then(|| {
            let held = self.users;
            let asked = wanted.users;
            format!(
                "{name}: the cluster holds {held} users, not {asked}. To load them, add --fresh"
            )
        })
    }
}

impl DatasetSummary {
    pub(super) fn read(layout: &StateLayout) -> Option<Self> {
        let text = fs::read(layout.dataset_summary_file()).ok()?;
        let mut summary: Self = serde_json::from_slice(&text).ok()?;
        if summary.loaded.is_empty() {
            let name = summary.data.clone();
            summary.loaded.push(LoadedDataset {
                name,
                fingerprint: None,
                users: 0,
                is_complete: true,
            });
        }
        Some(summary)
    }

    pub(super) fn write(&self, layout: &StateLayout) -> Result<(), DevError> {
        let text = serde_json::to_vec_pretty(self).unwrap_or_default();
        Ok(bailiwick_base::secret::replace_public_file(&layout.dataset_summary_file(), &text)?)
    }

    /// Returns the name of the data set to show, with its credit.
    pub(super) fn describe_source(&self) -> Option<String> {
        match (self.data.as_str(), self.credit.as_str()) {
            ("", _) => None,
            (data, "") => Some(data.to_owned()),
            (data, credit) => Some(format!("{data} ({credit})")),
        }
    }

    /// Names all data sets that the cluster holds.
    pub(super) fn list_names(&self) -> String {
        let name = |loaded: &LoadedDataset| {
            if loaded.is_complete {
                loaded.name.clone()
            } else {
                format!("a part of {}", loaded.name)
            }
        };
        self.loaded.iter().map(name).collect::<Vec<_>>().join(", ")
    }

    /// Returns the version of the wanted data set that the cluster holds.
    pub(super) fn find_version(&self, wanted: &LoadedDataset) -> Option<&LoadedDataset> {
        self.loaded.iter().find(|loaded| loaded.is_version_of(wanted))
    }

    /// Names the data sets that stay when `added` is added.
    pub(super) fn describe_others(&self, added: &LoadedDataset) -> Option<String> {
        let others = self.loaded.iter().filter(|loaded| !loaded.is_version_of(added));
        let names: Vec<&str> = others.map(|loaded| loaded.name.as_str()).collect();
        (!names.is_empty()).then(|| {
            format!("the cluster still holds {}. To remove that, add --fresh", names.join(", "))
        })
    }

    /// Returns the same data sets, with the examples of `data`.
    pub(super) fn show_examples_of(&self, data: &Dataset) -> Self {
        let example = |user: &DemoUser| {
            Some(ExampleUser {
                who: user.example_description.clone()?,
                subject: user.subject.clone(),
                home: user.home.clone(),
                age_band: user.age_band.to_string(),
            })
        };
        Self {
            data: data.name.clone(),
            credit: data.credit.into(),
            made_up: data.synthetic_notes.iter().map(|text| (*text).to_owned()).collect(),
            examples: order_examples(data.users.iter().filter_map(example).collect()),
            loaded: self.loaded.clone(),
        }
    }

    /// Adds a data set that is loaded completely, or that starts to be loaded.
    pub(super) fn with_loaded(mut self, loaded: &LoadedDataset, is_complete: bool) -> Self {
        self.loaded.retain(|other| !other.is_version_of(loaded));
        self.loaded.push(LoadedDataset { is_complete, ..loaded.clone() });
        self
    }
}

/// Puts examples from Germany and California first, since only the first three get a whole curl command.
fn order_examples(mut examples: Vec<ExampleUser>) -> Vec<ExampleUser> {
    let rank = |example: &ExampleUser| match example.home.as_str() {
        "EU-DE" => 0,
        "US-CA" => 1,
        _ => 2,
    };
    examples.sort_by_key(rank);
    examples
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::{DatasetSource, load};

    fn events(folder: &tempfile::TempDir, file: &str, text: &str) -> Dataset {
        let path = folder.path().join(file);
        fs::write(&path, text).unwrap();
        load(&DatasetSource::Events(path), None).unwrap()
    }

    #[test]
    fn a_changed_data_set_is_noticed() {
        let folder = tempfile::tempdir().unwrap();
        let first = events(&folder, "a.csv", "user,item\nu1,i1\nu2,i1\n");
        let loaded = LoadedDataset::new(&first, 1);
        let summary = DatasetSummary::default().with_loaded(&loaded, true);
        let compare = |data: &Dataset, users| {
            let wanted = LoadedDataset::new(data, users);
            summary.find_version(&wanted).unwrap().describe_difference(&wanted).unwrap_or_default()
        };
        // The same content in another form is no change.
        assert_eq!(compare(&events(&folder, "a.csv", "item;user\r\ni1;u1\r\ni1;u2"), 1), "");
        assert!(compare(&first, 5).contains("holds 1 users, not 2"), "{}", compare(&first, 5));
        let longer = "user,item\nu1,i1\nu2,i1\nu3,i1\n";
        let changed = compare(&events(&folder, "a.csv", longer), 1);
        assert!(changed.contains("events of a.csv: not loaded") && changed.contains("--fresh"));
        let other = compare(&events(&folder, "b.csv", longer), 1);
        assert!(other.contains("the cluster holds events of a.csv"), "{other}");
        let films = load(&DatasetSource::MovieLens, None).unwrap();
        assert!(summary.find_version(&LoadedDataset::new(&films, 1)).is_none());
    }

    #[test]
    fn an_interrupted_load_is_completed() {
        let folder = tempfile::tempdir().unwrap();
        let data = events(&folder, "a.csv", "user,item\nu,i\n");
        let other = events(&folder, "a.csv", "user,item\nu,j\n");
        let [data, other] = [data, other].map(|data| LoadedDataset::new(&data, 1));
        let started = DatasetSummary::default().with_loaded(&data, false);
        assert!(started.find_version(&data).unwrap().can_be_completed_by(&data));
        assert!(!started.find_version(&other).unwrap().can_be_completed_by(&other));
        assert_eq!(started.describe_others(&data), None);
        let ended = started.with_loaded(&data, true);
        assert!(!ended.find_version(&data).unwrap().can_be_completed_by(&data));
    }

    /// The first release wrote no fingerprint, so its data counts as unchanged.
    #[test]
    fn the_summary_of_the_first_release_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let layout = StateLayout::new(folder.path());
        let text = r#"{"data": "events of a file", "credit": "", "made_up": [], "examples": []}"#;
        fs::write(layout.dataset_summary_file(), text).unwrap();
        let summary = DatasetSummary::read(&layout).unwrap();
        let wanted = LoadedDataset::new(&events(&folder, "a.csv", "user,item\nu,i\n"), 10);
        assert_eq!(summary.find_version(&wanted).unwrap().describe_difference(&wanted), None);
    }
}
