//! The signals that a policy grants, and the algorithm variant that follows from them.

use crate::policy::closed_enum::{ClosedEnum, EnumSet, closed_enum};

closed_enum! {
    /// A kind of data that a ranking may read.
    pub Signal, "signal" {
        /// The catalog, and the items that editors put first.
        Catalog = "cat",
        /// Counts over at least `k_min` users.
        Aggregate = "agg",
        /// Data of this request: the item in view, query, language, approximate place and device class. It is not
        /// stored.
        Context = "ctx",
        /// Behavior in this session, in memory only.
        Session = "ses",
        /// The sources that the user follows.
        Follows = "fol",
        /// Declared interests and ratings.
        Explicit = "exp",
        /// Stored behavior, and interests inferred from it.
        Behavior = "beh",
        /// Third-party or cross-context data.
        ThirdParty = "xpt",
        /// Sensitive attributes.
        Sensitive = "sen",
    }
}

/// A set of signals.
pub type SignalSet = EnumSet<Signal>;

impl SignalSet {
    /// The stored signals: `fol`, `exp`, `beh`, `xpt` and `sen`.
    pub const STORED: Self = Self::from_bits(0b1_1111_0000);
    /// The signals that the user's switch always removes: the stored signals and `ses`.
    pub const PERSONALIZATION: Self = Self::from_bits(0b1_1111_1000);

    /// Returns the set without these signals.
    #[must_use]
    pub fn without(self, signals: &[Signal]) -> Self {
        self.difference(signals.iter().copied().collect())
    }
}

closed_enum! {
    /// A kind of ranking, by the data that it uses. The variant that uses the most comes first.
    pub AlgorithmVariant, "variant" {
        /// Uses all stored data, including sensitive attributes.
        ProfileFull = "profile_full",
        /// Uses stored behavior and choices.
        ProfileStandard = "profile_std",
        /// Uses only stored explicit choices.
        ExplicitOnly = "explicit_only",
        /// Lists followed sources, newest first, and then items as `contextual` does.
        Following = "following",
        /// Uses only this session.
        SessionOnly = "session_only",
        /// Uses only this request.
        Contextual = "contextual",
        /// Uses popularity among at least `k_min` users.
        PopularK = "popular_k",
        /// Shows the editors' choice.
        Editorial = "editorial",
        /// Sends nothing.
        Silent = "silent",
    }
}

impl AlgorithmVariant {
    /// Returns the signals that the variant needs.
    pub const fn required_signals(self) -> SignalSet {
        SignalSet::from_bits(match self {
            Self::ProfileFull => 0b1_0111_1111,
            Self::ProfileStandard => 0b0_0111_1111,
            Self::ExplicitOnly => 0b0_0011_0111,
            Self::Following => 0b0_0001_0111,
            Self::SessionOnly => 0b0_0000_1111,
            Self::Contextual => 0b0_0000_0111,
            Self::PopularK => 0b0_0000_0011,
            Self::Editorial => 0b0_0000_0001,
            Self::Silent => 0,
        })
    }

    /// Returns whether the variant reads the stored profile, or a part of it.
    pub fn reads_profile(self) -> bool {
        !self.required_signals().intersection(SignalSet::STORED).is_empty()
    }

    /// Returns the first variant whose signals are all granted.
    pub fn from_granted_signals(granted: SignalSet) -> Self {
        Self::ALL
            .iter()
            .copied()
            .find(|variant| variant.required_signals().is_subset(granted))
            .unwrap_or(Self::Silent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(text: &str) -> SignalSet {
        text.split_whitespace().map(|w| w.parse::<Signal>().unwrap()).collect()
    }

    #[test]
    fn the_table_of_variants() {
        for (variant, needs, reads) in [
            (AlgorithmVariant::ProfileFull, "cat agg ctx ses fol exp beh sen", true),
            (AlgorithmVariant::ProfileStandard, "cat agg ctx ses fol exp beh", true),
            (AlgorithmVariant::ExplicitOnly, "cat agg ctx fol exp", true),
            (AlgorithmVariant::Following, "cat agg ctx fol", true),
            (AlgorithmVariant::SessionOnly, "cat agg ctx ses", false),
            (AlgorithmVariant::Contextual, "cat agg ctx", false),
            (AlgorithmVariant::PopularK, "cat agg", false),
            (AlgorithmVariant::Editorial, "cat", false),
            (AlgorithmVariant::Silent, "", false),
        ] {
            assert_eq!(variant.required_signals(), set(needs), "{variant}");
            assert_eq!(variant.reads_profile(), reads, "{variant}");
        }
        assert_eq!(SignalSet::STORED, set("fol exp beh xpt sen"));
        assert_eq!(SignalSet::PERSONALIZATION, set("ses fol exp beh xpt sen"));
    }

    #[test]
    fn fewer_signals_only_move_down_the_table() {
        for bits in 0..512 {
            let granted = SignalSet::from_bits(bits);
            for less in Signal::ALL {
                let fewer = granted.difference(EnumSet::from_iter([*less]));
                assert!(
                    AlgorithmVariant::from_granted_signals(fewer)
                        >= AlgorithmVariant::from_granted_signals(granted),
                    "{granted} less {less}"
                );
            }
        }
    }
}
