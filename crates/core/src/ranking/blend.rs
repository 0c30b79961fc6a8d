//! The blend: the weights with which different kinds of evidence add up to an item's score.
//!
//! The best weights depend on what is asked, such as the next item of a session or the rest of an order. So each domain
//! learns one [`Blend`] for each [`Occasion`].

#![expect(clippy::indexing_slicing, reason = "each array has a value for each variant of its enum")]

/// The share of its prior weight that a part keeps in any blend.
const PRIOR_SHARE_MIN: f32 = 0.1;
/// The largest factor by which scales may raise an item's relevance, so that a text query still outweighs it.
const SCALE_FACTOR_MAX: f32 = 2.0;

/// A kind of evidence for an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlendPart {
    /// The similarity of the embeddings that the model has learned.
    Model,
    /// The similarity of the embeddings that were uploaded with the items.
    Vectors,
    /// The items that the same users interact with (collaborative filtering), over the whole history.
    Together,
    /// The similarity of the items' texts, over the whole history.
    Texts,
    /// The similarity of the items' texts, over the last few items.
    RecentTexts,
    /// The items that users interact with soon after the last ones.
    Next,
    /// The items that users interact with right before or after the very last one.
    Adjacent,
    /// The items that users buy in one order with the last ones.
    Orders,
    /// The popularity over weeks.
    Popular,
    /// The popularity over hours.
    Rising,
    /// The novelty of the item.
    New,
    /// The items that complete a whole basket, by the model of baskets.
    Baskets,
    /// The kinds of item that users buy together with the kinds of the seeds.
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

    /// Returns the weights of a blend, in the order of [`Self::ALL`]. A part that is not named has the weight 0.
    pub fn list_weights(named: &[(Self, f32)]) -> [f32; Self::ALL.len()] {
        Self::ALL.map(|part| match named.iter().find(|(named_part, _)| *named_part == part) {
            Some(&(_, weight)) => weight,
            None => 0.0,
        })
    }

    /// Returns the part's name, as the learning status reports it.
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

    /// Returns whether the part reads a whole history or searches the model. Such a part has no minimum weight, so a
    /// blend can skip its work.
    pub(super) fn is_slow(self) -> bool {
        matches!(self, Self::Model | Self::Together | Self::Texts)
    }

    /// Returns whether the part counts as relevance, which is discounted for stale items and multiplied by their scales.
    ///
    /// Popularity counts, because an article stays popular in the counts after readers have moved on. The excluded parts
    /// already measure the present.
    pub fn is_relevance(self) -> bool {
        !matches!(self, Self::Rising | Self::New | Self::Sales)
    }
}

/// A property of an item that multiplies its relevance. A blend has an exponent for each scale.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RelevanceScale {
    /// The recent sales.
    Sales,
    /// The recent sales relative to the all-time number of buyers. It is high while an item is in season.
    Momentum,
    /// The need for a second item of a kind that the seeds have.
    Variety,
}

impl RelevanceScale {
    /// All scales, in the order of [`RelevanceScales`].
    pub const ALL: [Self; 3] = [Self::Sales, Self::Momentum, Self::Variety];

    /// Returns the scale's name, as the learning status reports it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Sales => "sales",
            Self::Momentum => "momentum",
            Self::Variety => "variety",
        }
    }
}

/// A value for each [`RelevanceScale`]: the logarithms of an item's scales, or a blend's exponents.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct RelevanceScales(pub [f32; RelevanceScale::ALL.len()]);

impl RelevanceScales {
    /// Returns the value for a scale.
    pub fn get(&self, scale: RelevanceScale) -> f32 {
        self.0[scale as usize]
    }

    /// Replaces the value for a scale.
    #[must_use]
    pub fn with(mut self, scale: RelevanceScale, value: f32) -> Self {
        self.0[scale as usize] = value;
        self
    }
}

/// The question that a slate answers. The first four ask for the next item, and are named after their seeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    /// No items: nothing is known of the user. The learning status calls it `guest`.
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
    /// The items that the user will buy again in the next order.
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

    /// Returns the occasion's name, as the learning status reports it.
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
/// ```text
/// score = (stale + (1 - stale) * currency) * scales^powers * sum of the weighted relevance parts
///       + sum of the other weighted parts
/// ```
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Blend {
    /// The weight of each part, in the order of [`BlendPart::ALL`]. They sum to 1.
    pub weights: [f32; BlendPart::ALL.len()],
    /// The share of its relevance that an old item without recent events keeps. It is 1 unless items are short-lived, as
    /// on a news site.
    pub stale: f32,
    /// The exponent of each of an item's scales.
    pub powers: RelevanceScales,
}

impl Blend {
    /// Raises the weight of each cheap part to at least a share of its prior weight.
    ///
    /// The training data may have had no rare item, no new item or no order. The part that finds such items would then
    /// learn the weight 0, although it is needed today.
    #[must_use]
    pub fn with_minimums(mut self, prior: &Self) -> Self {
        for part in BlendPart::ALL {
            if !part.is_slow() {
                let weight_min = PRIOR_SHARE_MIN * prior.weight(part);
                self.weights[part as usize] = self.weight(part).max(weight_min);
            }
        }
        self.normalized()
    }

    /// Returns the weight of a part.
    pub fn weight(&self, part: BlendPart) -> f32 {
        self.weights[part as usize]
    }

    /// Returns the factor that discounts the relevance of a stale item. `currency` is 1 for an item that is new or has
    /// events right now, and 0 for a stale one.
    #[inline]
    pub fn relevance_factor(&self, currency: f32) -> f32 {
        self.stale + (1.0 - self.stale) * currency
    }

    /// Returns whether any scale has an exponent other than 0.
    #[inline]
    pub fn has_powers(&self) -> bool {
        self.powers != RelevanceScales::default()
    }

    /// Returns the factor by which an item's scales multiply its relevance, given their logarithms.
    #[inline]
    pub fn scale_factor(&self, logarithms: RelevanceScales) -> f32 {
        let log_factor: f32 = RelevanceScale::ALL
            .into_iter()
            .map(|scale| self.powers.get(scale) * logarithms.get(scale))
            .sum();
        log_factor.exp().min(SCALE_FACTOR_MAX)
    }

    /// Scales the weights to a sum of 1.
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
