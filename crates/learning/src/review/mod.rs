//! The review of a model at home: it is compared with another one, over all users and by group.

mod comparison;
mod groups;
mod test_items;

pub use comparison::{
    GROUP_USERS_MIN, GroupComparison, RankingQuality, UserComparison, compare_by_group,
};
pub use groups::TasteGroups;
pub use test_items::{HistorySplit, LanguageShares, ProbeSampler};

#[cfg(test)]
mod tests;
