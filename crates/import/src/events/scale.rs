//! Finds the scale of a file's ratings, and converts them to 0.5 to 5 stars.

use std::str::FromStr;

use crate::ReadError;
use crate::values::number::parse_number;

/// The lowest and the highest rating of a file, written as `1..10`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RatingScale {
    min: f64,
    max: f64,
}

impl RatingScale {
    /// The cluster's own scale.
    pub const STARS: Self = Self { min: 0.5, max: 5.0 };
    const TEN_POINTS: Self = Self { min: 0.5, max: 10.0 };

    /// Returns the stars, or `None` for a 0 below the scale, which means "not rated".
    pub(super) fn rating_to_stars(self, rating: f64) -> Result<Option<f64>, String> {
        let Self { min, max } = self;
        let stars = match rating {
            0.0 if min > 0.0 => return Ok(None),
            _ if !(min..=max).contains(&rating) => {
                return Err(format!(
                    "the rating is outside {min} to {max}; --scale names another scale"
                ));
            }
            _ if self == Self::STARS => return Ok(Some(rating)),
            _ if min > 0.0 => (rating * 5.0 / max).max(0.5),
            _ => 0.5 + 4.5 * (rating - min) / (max - min),
        };
        Ok(Some((stars * 1000.0).round() / 1000.0))
    }

    pub(super) fn to_note(self) -> String {
        format!("Ratings go up to {}, which is 5 stars. --scale names another scale.", self.max)
    }
}

impl FromStr for RatingScale {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (min, max) =
            text.split_once("..").or_else(|| text.rsplit_once('-')).unwrap_or(("0.5", text));
        let ends = parse_number(min).zip(parse_number(max)).filter(|(min, max)| min < max);
        ends.map(|(min, max)| Self { min, max })
            .ok_or("write the lowest and the highest rating, as in 1..10")
    }
}

/// The ratings so far, counted by size. Zeros say nothing about the scale.
#[derive(Default)]
pub(super) struct ScaleSurvey {
    up_to_one: u64,
    up_to_five: u64,
    up_to_ten: u64,
    outliers: u64,
    first_line: Option<u64>,
    first_line_beyond_stars: Option<u64>,
}

impl ScaleSurvey {
    pub(super) fn add_rating(&mut self, line: u64, rating: f64) {
        *match rating {
            0.0 => return,
            0.0..=1.0 => &mut self.up_to_one,
            1.0..=5.0 => &mut self.up_to_five,
            5.0..=10.0 => &mut self.up_to_ten,
            _ => &mut self.outliers,
        } += 1;
        self.first_line.get_or_insert(line);
        if !(0.0..=5.0).contains(&rating) {
            self.first_line_beyond_stars.get_or_insert(line);
        }
    }

    /// Decides the scale. One slip of the finger must not halve all other ratings.
    ///
    /// Unless `is_named_rating`, the column can hold prices or counts. Then only stars are accepted.
    pub(super) fn decide_scale(
        &self,
        column: &str,
        is_named_rating: bool,
    ) -> Result<RatingScale, ReadError> {
        let stars = self.up_to_one + self.up_to_five;
        let total = stars + self.up_to_ten + self.outliers;
        let is_rare = |count: u64| count * 20 <= total || (count == 1 && total >= 5);
        let has_flags_only = total >= 3 && self.up_to_five + self.up_to_ten == 0;
        let has_few_outliers =
            is_rare(self.outliers) || (is_named_rating && self.outliers * 4 <= total);
        if has_few_outliers && !has_flags_only {
            if is_rare(self.up_to_ten) {
                return Ok(RatingScale::STARS);
            }
            if is_named_rating && self.up_to_ten * 4 >= total {
                return Ok(RatingScale::TEN_POINTS);
            }
        }
        let line = self.first_line_beyond_stars.or(self.first_line).unwrap_or(1);
        Err(ReadError::UnknownScale {
            column: column.to_owned(),
            line,
            is_mostly_stars: stars * 2 >= total,
        })
    }
}
