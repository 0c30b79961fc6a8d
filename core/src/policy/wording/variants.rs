//! The words for each variant, for staff and for users.

use crate::policy::AlgorithmVariant;

/// The words for one variant.
#[derive(Debug, Clone, Copy)]
pub struct VariantWords {
    /// The name in the console's tables and on its map.
    pub name: &'static str,
    /// The part of a sentence about a rule that allows at most this variant.
    pub in_rule: &'static str,
    /// The sentence that tells a user how the list was made.
    pub for_user: &'static str,
}

/// Returns the words for a variant.
pub fn describe_variant(variant: AlgorithmVariant) -> VariantWords {
    let (name, in_rule, for_user) = match variant {
        AlgorithmVariant::ProfileFull => (
            "Whole profile",
            "a list may use the whole profile, sensitive attributes too",
            "Ranked by what you liked and did.",
        ),
        AlgorithmVariant::ProfileStandard => (
            "Profile",
            "a list may use the profile, but no sensitive attributes",
            "Ranked by what you liked and did.",
        ),
        AlgorithmVariant::ExplicitOnly => (
            "Own choices",
            "a list may use only the person's own choices",
            "Ranked by your own choices, not by your behaviour.",
        ),
        AlgorithmVariant::Following => (
            "Followed sources",
            "a list may use only the followed sources",
            "The newest from the creators you follow.",
        ),
        AlgorithmVariant::SessionOnly => {
            ("Session only", "a list may use the session only", "Ranked by this visit alone.")
        }
        AlgorithmVariant::Contextual => {
            ("Context only", "a list may use the context only", "Ranked without your profile.")
        }
        AlgorithmVariant::PopularK => {
            ("Popular items", "a list shows only popular items", "Ranked without your profile.")
        }
        AlgorithmVariant::Editorial => (
            "Editors' choice",
            "a list shows only the editors' choice",
            "The editors' choice, the same for everybody.",
        ),
        AlgorithmVariant::Silent => {
            ("Nothing is sent", "nothing is sent", "The law allows no list now.")
        }
    };
    VariantWords { name, in_rule, for_user }
}
