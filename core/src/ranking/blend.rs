//! The blend: the weight of each kind of evidence in a score. Each domain learns one for each occasion.

use crate::ranking::ScoreWeights;

/// The share of its prior weight that a part keeps in any blend.
const PRIOR_SHARE_MIN: f32 = 0.1;

/// A kind of evidence for an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlendPart {
    /// The similarity by the model's vectors.
    Model,
    /// The similarity by the items' own vectors.
    Vectors,
    /// The items that the same users take, over the whole history.
    Together,
    /// The shared texts, over the whole history.
    Texts,
    /// The shared texts of the last few items.
    RecentTexts,
    /// The items that users take soon after the last ones.
    Next,
    /// The items that users take right before or after the very last one.
    Adjacent,
    /// The items that users buy in one order with the last ones.
    Orders,
    /// The popularity over weeks.
    Popular,
    /// The popularity over hours.
    Rising,
    /// The novelty.
    New,
}

impl BlendPart {
    /// All parts, in the order of a blend's weights.
    pub const ALL: [Self; 11] = [
        Self::Model,
        Self::Vectors,
        Self::Together,
        Self::Texts,
        Self::RecentTexts,
        Self::Next,
        Self::Adjacent,
        Self::Orders,
        Self::Popular,
        Self::Rising,
        Self::New,
    ];

    /// Returns the weights of a blend. A part that is not named weighs 0.
    pub fn list_weights(named: &[(Self, f32)]) -> [f32; Self::ALL.len()] {
        Self::ALL.map(|part| named.iter().find(|(own, _)| *own == part).map_or(0.0, |(_, it)| *it))
    }

    /// Returns the part's name in the status of learning.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Model => "model",
            Self::Vectors => "vectors",
            Self::Together => "together",
            Self::Texts => "texts",
            Self::RecentTexts => "recent_texts",
            Self::Next => "next",
            Self::Adjacent => "adjacent",
            Self::Orders => "orders",
            Self::Popular => "popular",
            Self::Rising => "rising",
            Self::New => "new",
        }
    }

    /// Returns whether the part reads a whole history or searches the model. A blend may do without it.
    pub(super) fn is_slow(self) -> bool {
        matches!(self, Self::Model | Self::Together | Self::Texts)
    }

    /// Returns whether the part measures how well an item fits other items. The rest are the same for everybody.
    pub fn is_fit(self) -> bool {
        !matches!(self, Self::Popular | Self::Rising | Self::New)
    }
}

/// The items that lead a slate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    /// No items: nothing is known of the user. The status of learning calls it `guest`.
    NoSeeds,
    /// The user's history.
    Profile,
    /// The items of this session.
    Session,
    /// The item in view.
    InView,
}

impl Occasion {
    /// All occasions.
    pub const ALL: [Self; 4] = [Self::NoSeeds, Self::Profile, Self::Session, Self::InView];

    /// Returns the occasion's name in the status of learning.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NoSeeds => "guest",
            Self::Profile => "profile",
            Self::Session => "session",
            Self::InView => "in_view",
        }
    }
}

/// The weights of one occasion.
///
/// `score = (stale + (1 - stale) * currency) * sum of the weighted fits + sum of the other weighted parts`
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Blend {
    /// The weight of each part, in the order of [`BlendPart::ALL`]. They sum to 1.
    pub weights: [f32; BlendPart::ALL.len()],
    /// The share of its fit that an item keeps if it is neither new nor taken lately. It is small for news.
    pub stale: f32,
}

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
                (Orders, 0.5),
                (Popular, 0.02),
                (Rising, 0.02),
                (New, 0.03),
            ]),
        };
        Self { weights, stale: 0.6 }.normalized()
    }

    /// Returns the blend for histories whose order says nothing. It has the weights that were learned with the model.
    pub fn for_taste(model: ScoreWeights) -> Self {
        use BlendPart::*;
        let weights = BlendPart::list_weights(&[
            (Model, model.embedding),
            (Vectors, 0.3),
            (Together, model.taken_together()),
            (Texts, model.texts),
            (Orders, 0.1),
            (New, 0.03),
        ]);
        Self { weights, stale: 0.9 }.normalized()
    }

    /// Raises the parts that can find an item today to a share of their prior weight. The cases that a blend was learned
    /// from may have had no rare item, no new one and no order.
    #[must_use]
    pub fn with_minimums(mut self, occasion: Occasion) -> Self {
        let parts = BlendPart::ALL.into_iter().zip(Self::prior(occasion).weights);
        for (weight, (part, prior)) in self.weights.iter_mut().zip(parts) {
            if !part.is_slow() {
                *weight = weight.max(PRIOR_SHARE_MIN * prior);
            }
        }
        self.normalized()
    }

    /// Returns the weight of a part.
    pub fn weight(&self, part: BlendPart) -> f32 {
        self.weights.get(part as usize).copied().unwrap_or_default()
    }

    /// Returns the factor of an item's fits. `currency` is 1 for an item that is new or taken right now, and 0 for a
    /// stale one.
    #[inline]
    pub fn fit_factor(&self, currency: f32) -> f32 {
        self.stale + (1.0 - self.stale) * currency
    }

    pub(super) fn normalized(self) -> Self {
        let total = self.weights.iter().sum::<f32>().max(f32::MIN_POSITIVE);
        Self { weights: self.weights.map(|weight| weight / total), ..self }
    }
}

/// The blends of all occasions, in the order of [`Occasion::ALL`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Blends(pub [Blend; Occasion::ALL.len()]);

impl Default for Blends {
    fn default() -> Self {
        Self(Occasion::ALL.map(Blend::prior))
    }
}

impl Blends {
    /// Returns the blend of an occasion.
    pub fn get(&self, occasion: Occasion) -> Blend {
        self.0.get(occasion as usize).copied().unwrap_or_else(|| Blend::prior(occasion))
    }
}
