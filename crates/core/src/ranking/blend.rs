//! The blend: the weight of each kind of evidence in a score. Each domain learns one for each occasion.

#![expect(clippy::indexing_slicing, reason = "each array has a value for each variant of its enum")]

/// The share of its prior weight that a part keeps in any blend.
const PRIOR_SHARE_MIN: f32 = 0.1;
/// The largest factor by which scales raise a fit. The words of a search must still outweigh it.
const SCALE_FACTOR_MAX: f32 = 2.0;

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
    /// The items that complete a whole basket, by the model of baskets.
    Baskets,
    /// The kinds that users buy with those of the seeds.
    Kinds,
    /// The number of the user's own purchases. Those of the last weeks count more.
    Repeats,
    /// The sales of the last weeks.
    Sales,
}

impl BlendPart {
    /// All parts, in the order of a blend's weights.
    pub const ALL: [Self; 15] = [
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
        Self::Baskets,
        Self::Kinds,
        Self::Repeats,
        Self::Sales,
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
            Self::Baskets => "baskets",
            Self::Kinds => "kinds",
            Self::Repeats => "repeats",
            Self::Sales => "sales",
        }
    }

    /// Returns whether the part reads a whole history or searches the model. A blend may do without it.
    pub(super) fn is_slow(self) -> bool {
        matches!(self, Self::Model | Self::Together | Self::Texts)
    }

    /// Returns whether the part counts as a fit, which an item's currency and scales multiply. Popularity does, since it
    /// outlasts an article. The other parts are about the present already.
    pub fn is_relevance(self) -> bool {
        !matches!(self, Self::Rising | Self::New | Self::Sales)
    }
}

/// A fact about an item that multiplies its fits. A blend has a power for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RelevanceScale {
    /// The recent sales.
    Sales,
    /// The recent sales per buyer of all times. It is high in an item's season.
    Momentum,
    /// The need for a second item of a kind that the seeds have.
    Variety,
}

impl RelevanceScale {
    /// All scales, in the order of [`RelevanceScales`].
    pub const ALL: [Self; 3] = [Self::Sales, Self::Momentum, Self::Variety];

    /// Returns the scale's name in the status of learning.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Sales => "sales",
            Self::Momentum => "momentum",
            Self::Variety => "variety",
        }
    }
}

/// A number for each [`RelevanceScale`]: the logarithms of an item's scales, or a blend's powers.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct RelevanceScales(pub [f32; RelevanceScale::ALL.len()]);

impl RelevanceScales {
    /// Returns the number of a scale.
    pub fn get(&self, scale: RelevanceScale) -> f32 {
        self.0[scale as usize]
    }

    /// Replaces the number of a scale.
    #[must_use]
    pub fn with(mut self, scale: RelevanceScale, value: f32) -> Self {
        self.0[scale as usize] = value;
        self
    }
}

/// The question that a slate answers. The first four ask for the next item, and are named after their seeds.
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
    /// The rest of an order with the item in view.
    Together,
    /// The item that a cart lacks.
    Cart,
    /// The user's own items that the next order has.
    Again,
    /// All of the user's next order.
    NextOrder,
}

impl Occasion {
    /// All occasions.
    pub const ALL: [Self; 8] = [
        Self::NoSeeds,
        Self::Profile,
        Self::Session,
        Self::InView,
        Self::Together,
        Self::Cart,
        Self::Again,
        Self::NextOrder,
    ];

    /// Returns the occasion's name in the status of learning.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NoSeeds => "guest",
            Self::Profile => "profile",
            Self::Session => "session",
            Self::InView => "in_view",
            Self::Together => "together",
            Self::Cart => "cart",
            Self::Again => "again",
            Self::NextOrder => "next_order",
        }
    }
}

/// The weights of one occasion.
///
/// `score = (stale + (1 - stale) * currency) * scales^powers * sum of the weighted fits + sum of the other weighted parts`
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Blend {
    /// The weight of each part, in the order of [`BlendPart::ALL`]. They sum to 1.
    pub weights: [f32; BlendPart::ALL.len()],
    /// The share of its fit that an item keeps if it is neither new nor taken lately. It is 1 unless items are short-lived.
    pub stale: f32,
    /// The power of each of an item's scales.
    pub powers: RelevanceScales,
}

impl Blend {
    /// Raises the parts that can find an item today to a share of their prior weight. The cases that a blend was learned
    /// from may have had no rare item, no new one and no order.
    #[must_use]
    pub fn with_minimums(mut self, prior: &Self) -> Self {
        let parts = BlendPart::ALL.into_iter().zip(prior.weights);
        for (weight, (part, prior)) in self.weights.iter_mut().zip(parts) {
            if !part.is_slow() {
                *weight = weight.max(PRIOR_SHARE_MIN * prior);
            }
        }
        self.normalized()
    }

    /// Returns the weight of a part.
    pub fn weight(&self, part: BlendPart) -> f32 {
        self.weights[part as usize]
    }

    /// Returns the factor of an item's fits. `currency` is 1 for an item that is new or taken right now, and 0 for a
    /// stale one.
    #[inline]
    pub fn relevance_factor(&self, currency: f32) -> f32 {
        self.stale + (1.0 - self.stale) * currency
    }

    /// Returns whether any scale counts.
    #[inline]
    pub fn has_powers(&self) -> bool {
        self.powers != RelevanceScales::default()
    }

    /// Returns the further factor of an item's fits, from the logarithms of its scales.
    #[inline]
    pub fn scale_factor(&self, logarithms: RelevanceScales) -> f32 {
        let terms = self.powers.0.into_iter().zip(logarithms.0).map(|(power, own)| power * own);
        terms.sum::<f32>().exp().min(SCALE_FACTOR_MAX)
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
        self.0[occasion as usize]
    }

    /// Replaces the blend of an occasion.
    pub fn set(&mut self, occasion: Occasion, blend: Blend) {
        self.0[occasion as usize] = blend;
    }
}
