//! The attention that creators get in a row, against what is due to them (FairCo: Morik and others, 2020).
//!
//! An item at position `p` gets `1 / log2(p + 1)` of attention. A creator's due is its share of the users of all items.

use std::collections::BTreeMap;

/// The attention that one person is taken to give a creator at most. A result often has several items of one creator.
const PERSON_ATTENTION_MAX: f64 = 1.0;
/// The debt that counts in full, in standard deviations of a creator's attention.
const DEBT_MAX: f64 = 10.0;

/// Returns the attention of a position, which is counted from 1.
pub fn position_to_attention(position: u32) -> f64 {
    f64::from(position + 1).log2().recip()
}

/// One creator in one row.
#[derive(Debug, Clone, Copy)]
pub struct CreatorExposure<'a> {
    /// The creator's name.
    pub creator: &'a str,
    /// Its share of all users.
    pub due_share: f64,
    /// Its attention, if `k_min` people were shown it.
    pub attention: Option<f64>,
}

/// The released attention of one row.
#[derive(Debug, Clone)]
pub struct RowExposure<'a> {
    /// The creators with a due, or with released attention.
    pub creators: Vec<CreatorExposure<'a>>,
    /// The attention of all creators, with those below the threshold. It is above 0.
    pub attention: f64,
}

/// The attention that a row owes each creator, from -1 to 1.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CreatorDebts(BTreeMap<String, f32>);

impl CreatorDebts {
    /// Returns the debt to a creator.
    pub fn find_debt(&self, creator: &str) -> f64 {
        self.0.get(creator).copied().map_or(0.0, f64::from)
    }
}

impl RowExposure<'_> {
    /// Returns the debts. A creator below the threshold is taken to have got its due, as far as so few people could give it.
    pub fn compute_debts(&self, k_min: u32) -> CreatorDebts {
        let hidden_max = f64::from(k_min.saturating_sub(1)) * PERSON_ATTENTION_MAX;
        let mut debts = BTreeMap::new();
        for own in &self.creators {
            let due = own.due_share * self.attention;
            let given = own.attention.unwrap_or(due.min(hidden_max));
            let debt = ((due - given) / (due + 1.0).sqrt() / DEBT_MAX).clamp(-1.0, 1.0);
            if debt != 0.0 {
                debts.insert(own.creator.to_owned(), debt as f32);
            }
        }
        CreatorDebts(debts)
    }

    /// Returns the share of attention that would have to move for each creator to get its due. The creators below the
    /// threshold count as one, so the true share can be higher.
    pub fn measure_misplaced(&self) -> f64 {
        let surpluses = self
            .creators
            .iter()
            .filter_map(|own| Some(own.attention? / self.attention - own.due_share));
        let hidden_surplus = -surpluses.clone().sum::<f64>();
        (surpluses.map(f64::abs).sum::<f64>() + hidden_surplus.abs()) / 2.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_creator_is_owed_what_it_lacks_and_a_hidden_one_only_what_it_must_lack() {
        let creators = [
            ("favored", 0.2, Some(700.0)),
            ("neglected", 0.6, Some(295.0)),
            ("hidden and large", 0.195, None),
            ("hidden and small", 0.005, None),
        ];
        let creators = creators.map(|(creator, due_share, attention)| CreatorExposure {
            creator,
            due_share,
            attention,
        });
        let row = RowExposure { creators: creators.into(), attention: 1000.0 };

        let debts = row.compute_debts(20);
        assert_eq!(creators.map(|own| debts.find_debt(own.creator)), [-1.0, 1.0, 1.0, 0.0]);
        assert!((row.measure_misplaced() - 0.5).abs() < 1e-9);
    }
}
