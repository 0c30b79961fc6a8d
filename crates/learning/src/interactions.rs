//! The items that the users of one domain took.

use bailiwick_core::policy::SupportFloor;

use crate::LearningError;

/// The users of one domain and the items they took, as compressed rows with one row per user. It never leaves home.
#[derive(Clone)]
pub struct InteractionMatrix {
    items: usize,
    starts: Vec<usize>,
    taken: Vec<u32>,
    tags: Vec<u64>,
    /// Empty if all users weigh 1.
    weights: Vec<f32>,
    support_floor: SupportFloor,
}

impl std::fmt::Debug for InteractionMatrix {
    /// Shows sizes alone, since the items of users are personal data.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("InteractionMatrix")
            .field("items", &self.items)
            .field("people", &self.user_count())
            .field("pairs", &self.taken.len())
            .finish()
    }
}

impl InteractionMatrix {
    /// Creates a matrix without users, for a catalog of `items`.
    pub fn new(items: usize) -> Self {
        let (taken, tags, weights, support_floor) = Default::default();
        Self { items, starts: vec![0], taken, tags, weights, support_floor }
    }

    /// Adds one user by the indices of their items, oldest first. An item counts once. Only the newest `most` items
    /// count, so that no user weighs more in a sum than the bound allows.
    ///
    /// # Errors
    /// [`LearningError::ItemOutOfRange`] if an index is not below the number of items. Then nothing is added.
    pub fn push(&mut self, taken: &[u32], most: usize) -> Result<(), LearningError> {
        self.push_with_tag(self.user_count() as u64, taken, most)
    }

    /// The same as [`InteractionMatrix::push`], for a user whose random draws follow from `tag`. The same tag gives
    /// the same draws in every domain, with any other users. A tag must not leave home.
    ///
    /// # Errors
    /// The errors of [`InteractionMatrix::push`].
    pub fn push_with_tag(
        &mut self,
        tag: u64,
        taken: &[u32],
        most: usize,
    ) -> Result<(), LearningError> {
        if let Some(&item) = taken.iter().find(|&&item| item as usize >= self.items) {
            return Err(LearningError::ItemOutOfRange { item, items: self.items });
        }
        let mut newest: Vec<u32> = Vec::with_capacity(taken.len().min(most));
        let mut seen = std::collections::BTreeSet::new();
        newest.extend(taken.iter().rev().filter(|item| seen.insert(**item)).take(most));
        newest.sort_unstable();
        self.taken.append(&mut newest);
        self.starts.push(self.taken.len());
        self.tags.push(tag);
        Ok(())
    }

    /// Returns the same users at the same positions, with fewer items. `keep` gets a user's tag and items, and
    /// returns the items to keep, ascending.
    pub(crate) fn filter_items(&self, keep: impl Fn(u64, &[u32]) -> Vec<u32>) -> Self {
        let mut kept = Self {
            tags: self.tags.clone(),
            weights: self.weights.clone(),
            support_floor: self.support_floor,
            ..Self::new(self.items)
        };
        for (tag, taken) in self.tagged_rows() {
            kept.taken.extend(keep(tag, taken));
            kept.starts.push(kept.taken.len());
        }
        kept
    }

    /// Returns the same users with only the items that `keep` accepts.
    pub fn retain_items(&self, keep: impl Fn(u32) -> bool) -> Self {
        self.filter_items(|_, taken| taken.iter().copied().filter(|item| keep(*item)).collect())
    }

    /// Returns the number of users of each item.
    #[expect(
        clippy::indexing_slicing,
        reason = "`push_with_tag` refuses items outside the catalog"
    )]
    pub fn count_item_users(&self) -> Vec<u32> {
        let mut counts = vec![0; self.items];
        for &item in &self.taken {
            counts[item as usize] += 1;
        }
        counts
    }

    /// The items of one user, ascending. Empty outside the matrix.
    #[expect(clippy::indexing_slicing, reason = "the starts ascend, up to the number of pairs")]
    pub fn row(&self, person: usize) -> &[u32] {
        let end = person.checked_add(1).and_then(|next| self.starts.get(next));
        match (self.starts.get(person), end) {
            (Some(&start), Some(&end)) => &self.taken[start..end],
            _ => &[],
        }
    }

    /// Sets the weight of each user, from 1/4 to 4.
    #[must_use]
    pub fn with_user_weights(self, weights: Vec<f32>) -> Self {
        Self { weights, ..self }
    }

    /// Sets the floor of the lists that are built from these users. Without this, the built-in floor holds.
    #[must_use]
    pub fn with_support_floor(self, support_floor: SupportFloor) -> Self {
        Self { support_floor, ..self }
    }

    pub(crate) fn support_floor(&self) -> SupportFloor {
        self.support_floor
    }

    /// The weight of one user in training.
    pub fn user_weight(&self, person: usize) -> f32 {
        self.weights.get(person).copied().unwrap_or(1.0)
    }

    #[expect(clippy::indexing_slicing, reason = "callers name users of this matrix")]
    pub(crate) fn tag(&self, person: usize) -> u64 {
        self.tags[person]
    }

    /// Tag and items of each user.
    pub fn tagged_rows(&self) -> impl Iterator<Item = (u64, &[u32])> {
        self.tags.iter().copied().zip(self.rows())
    }

    /// Number of users.
    pub fn user_count(&self) -> usize {
        self.starts.len().saturating_sub(1)
    }

    /// Number of items in the catalog.
    pub fn item_count(&self) -> usize {
        self.items
    }

    /// Items of each user, ascending.
    #[expect(clippy::indexing_slicing, reason = "the starts ascend, up to the number of pairs")]
    pub fn rows(&self) -> impl Iterator<Item = &[u32]> {
        self.starts
            .iter()
            .zip(self.starts.iter().skip(1))
            .map(|(&start, &end)| &self.taken[start..end])
    }
}
