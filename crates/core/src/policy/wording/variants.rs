//! The words for each variant, for staff. The language files have those for users.

use crate::policy::AlgorithmVariant;

/// The words for one variant.
#[derive(Debug, Clone, Copy)]
pub struct VariantWords {
    /// The name in the console's tables and on its map.
    pub name: &'static str,
    /// The part of a sentence about a rule that allows at most this variant.
    pub in_rule: &'static str,
}

/// Returns the words for a variant.
pub fn describe_variant(variant: AlgorithmVariant) -> VariantWords {
    let (name, in_rule) = match variant {
        AlgorithmVariant::ProfileFull => {
            ("Whole profile", "recommendations may use the whole profile, sensitive attributes too")
        }
        AlgorithmVariant::ProfileStandard => {
            ("Profile", "recommendations may use the profile, but no sensitive attributes")
        }
        AlgorithmVariant::ExplicitOnly => {
            ("Own choices", "recommendations may use only the person's own choices")
        }
        AlgorithmVariant::Following => {
            ("Followed sources", "recommendations may use only the followed sources")
        }
        AlgorithmVariant::SessionOnly => {
            ("Session only", "recommendations may use the session only")
        }
        AlgorithmVariant::Contextual => {
            ("Context only", "recommendations may use the context only")
        }
        AlgorithmVariant::PopularK => ("Popular items", "recommendations show only popular items"),
        AlgorithmVariant::Editorial => {
            ("Editors' choice", "recommendations show only the editors' choice")
        }
        AlgorithmVariant::Silent => ("Nothing is sent", "nothing is sent"),
    };
    VariantWords { name, in_rule }
}
