//! The blends from which a domain starts its search. They hold where it has too few cases.

use super::{Blend, BlendPart, Occasion, RelevanceScale, RelevanceScales};
use crate::math::add_scaled;

impl Blend {
    /// Returns the blend of a domain that has too few users to learn one.
    pub fn prior(occasion: Occasion) -> Self {
        use BlendPart::*;
        let weights = match occasion {
            Occasion::NoSeeds => {
                BlendPart::list_weights(&[(Popular, 0.5), (Rising, 0.35), (New, 0.15)])
            }
            Occasion::Profile => BlendPart::list_weights(&[
                (Model, 0.15),
                (Vectors, 0.3),
                (Together, 0.04),
                (Texts, 0.02),
                (RecentTexts, 0.17),
                (Next, 0.6),
                (Adjacent, 0.12),
                (Orders, 0.1),
                (Popular, 0.01),
                (Rising, 0.02),
                (New, 0.03),
            ]),
            Occasion::Session => BlendPart::list_weights(&[
                (Model, 0.1),
                (Vectors, 0.3),
                (RecentTexts, 0.17),
                (Next, 0.65),
                (Adjacent, 0.12),
                (Orders, 0.15),
                (Popular, 0.01),
                (Rising, 0.02),
                (New, 0.03),
            ]),
            Occasion::InView => BlendPart::list_weights(&[
                (Model, 0.1),
                (Vectors, 0.3),
                (RecentTexts, 0.15),
                (Next, 0.2),
                (Adjacent, 0.6),
                (Orders, 0.3),
                (Baskets, 0.2),
                (Popular, 0.02),
                (Rising, 0.02),
                (New, 0.03),
            ]),
            Occasion::Together | Occasion::Cart => return Self::for_baskets(occasion, 0.0),
            Occasion::Again => return Self::for_repeats(),
            Occasion::NextOrder => return Self::prior(Occasion::Profile).with_repeats(),
        };
        Self { weights, stale: 1.0, powers: RelevanceScales::default() }.normalized()
    }

    fn for_repeats() -> Self {
        let weights = BlendPart::list_weights(&[(BlendPart::Repeats, 1.0)]);
        let powers = RelevanceScales::default()
            .with(RelevanceScale::Sales, 0.15)
            .with(RelevanceScale::Momentum, 0.2);
        Self { weights, stale: 1.0, powers }
    }

    /// Returns the prior where items are wanted for a day or two, as on a news site. Their lists come too late to lead.
    pub fn for_short_lives(occasion: Occasion) -> Self {
        use BlendPart::*;
        const LASTING_SHARE: f32 = 0.5;
        let lasting = Self::prior(occasion);
        let mut weights = BlendPart::list_weights(&[(Rising, 0.3), (New, 0.4)]);
        add_scaled(&mut weights, &lasting.weights, LASTING_SHARE);
        Self { weights, stale: 0.1, ..lasting }.normalized()
    }

    /// Returns the blend for histories whose order says nothing.
    pub fn for_taste() -> Self {
        use BlendPart::*;
        let weights = BlendPart::list_weights(&[
            (Model, 1.0),
            (Vectors, 0.3),
            (Together, 0.25),
            (Texts, 0.15),
            (Orders, 0.1),
            (New, 0.03),
        ]);
        Self { weights, stale: 1.0, powers: RelevanceScales::default() }.normalized()
    }

    /// Returns the blend of `together` or `cart` that the counts of orders suggest. Pairs lead, and kinds fill the rest.
    ///
    /// `likeness` is 1 if customers buy items that resemble each other, such as one mug in three colors. It is 0 if
    /// they buy items that complete each other, such as a tent and a stove.
    pub fn for_baskets(occasion: Occasion, likeness: f32) -> Self {
        use BlendPart::*;
        let is_cart = occasion == Occasion::Cart;
        let weights = BlendPart::list_weights(&[
            (Orders, if is_cart { 0.1 } else { 1.0 }),
            (Baskets, if is_cart { 1.0 } else { 0.15 }),
            (Kinds, 0.1 - 0.09 * likeness),
            (RecentTexts, 0.005 + likeness * if is_cart { 0.6 } else { 0.4 }),
            (Vectors, 0.005 + likeness * 0.1),
            (Sales, 0.005 + likeness * if is_cart { 0.03 } else { 0.2 }),
            (Repeats, 0.03),
            (Model, 0.005),
            (Next, 0.01),
            (Adjacent, 0.03),
            (Popular, 0.002),
            (Rising, 0.001),
            (New, 0.001),
        ]);
        let powers = RelevanceScales::default()
            .with(RelevanceScale::Sales, 0.1)
            .with(RelevanceScale::Variety, 1.0 - likeness);
        Self { weights, stale: 1.0, powers }.normalized()
    }

    /// Returns the blend of `together` or `cart` where kinds and texts say little, as in a grocer's. Best sellers follow
    /// the pairs.
    pub fn for_best_sellers(occasion: Occasion) -> Self {
        use BlendPart::*;
        let is_cart = occasion == Occasion::Cart;
        let weights = BlendPart::list_weights(&[
            (Orders, if is_cart { 0.2 } else { 1.0 }),
            (Baskets, if is_cart { 1.0 } else { 0.15 }),
            (Sales, 0.5),
            (Repeats, 0.03),
        ]);
        Self {
            weights,
            stale: 1.0,
            powers: RelevanceScales::default().with(RelevanceScale::Sales, 0.35),
        }
        .normalized()
    }

    /// Returns the blend for histories that consist of whole orders.
    pub fn for_customers() -> Self {
        use BlendPart::*;
        let weights = BlendPart::list_weights(&[
            (Together, 0.55),
            (Texts, 0.2),
            (Vectors, 0.1),
            (Model, 0.05),
            (RecentTexts, 0.02),
            (Next, 0.02),
            (Orders, 0.02),
            (Sales, 0.12),
            (Popular, 0.005),
            (Rising, 0.005),
            (New, 0.01),
        ]);
        let powers = RelevanceScales::default().with(RelevanceScale::Momentum, 0.5);
        Self { weights, stale: 1.0, powers }.normalized()
    }

    /// Returns the blend of a whole next order, from that of its new items.
    #[must_use]
    pub fn with_repeats(self) -> Self {
        const NEW_ITEMS_SHARE: f32 = 0.3;
        let again = Self::prior(Occasion::Again);
        let weights =
            BlendPart::ALL.map(|part| NEW_ITEMS_SHARE * self.weight(part) + again.weight(part));
        Self { weights, ..again }.normalized()
    }
}
