//! The number of users of each item in all domains of a run. A run without noise sums it first, and then learns only
//! the items that reach the floor.

use crate::{DomainUpdate, FixedPointMatrix, InteractionMatrix, LearningError, QuantizationStep};

/// The number of users of each item. A user with a single item teaches nothing, and does not count.
#[derive(Clone, PartialEq, Eq)]
pub struct ItemSupport(Vec<u32>);

impl ItemSupport {
    /// The steps in which the counts are sent. They leave room for 2^27 users.
    pub const QUANTIZATION_STEPS: [QuantizationStep; 2] = [QuantizationStep::COARSEST; 2];

    /// Counts the users of these domains.
    pub fn from_domains(domains: &[InteractionMatrix]) -> Self {
        let mut counts = vec![0; domains.first().map_or(0, InteractionMatrix::item_count)];
        let users = domains.iter().flat_map(InteractionMatrix::rows);
        for &item in users.filter(|taken| taken.len() > 1).flatten() {
            if let Some(count) = counts.get_mut(item as usize) {
                *count += 1;
            }
        }
        Self(counts)
    }

    /// Converts to an update of items x 1, which can be masked and summed like that of a round.
    ///
    /// # Errors
    /// This never fails, since the shapes always fit.
    pub fn to_update(&self) -> Result<DomainUpdate, LearningError> {
        let zeros = || FixedPointMatrix::zeros(self.0.len(), 1);
        let mut counts = zeros();
        for (item, users) in self.0.iter().enumerate() {
            counts.add_integer(item, *users as usize);
        }
        DomainUpdate::new(counts, zeros(), FixedPointMatrix::zeros(1, 3))
    }

    /// Reads the counts from a sum of such updates.
    pub fn from_update(total: &DomainUpdate) -> Self {
        let [counts, _, _] = total.matrices();
        Self(
            (0..total.shape().0)
                .map(|item| counts.integer_part(item).unwrap_or_default() as u32)
                .collect(),
        )
    }

    /// Returns whether at least `users_min` users took an item.
    pub fn is_supported(&self, item: u32, users_min: u32) -> bool {
        self.0.get(item as usize).is_some_and(|users| *users >= users_min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_users_here_and_two_there_reach_the_floor() {
        let count = |users: &[&[u32]]| {
            let mut matrix = InteractionMatrix::new(3);
            for taken in users {
                matrix.push(taken, 9).unwrap();
            }
            let update = ItemSupport::from_domains(&[matrix]).to_update().unwrap();
            update.quantize(ItemSupport::QUANTIZATION_STEPS)
        };
        let mut total = count(&[&[0, 1], &[0, 1], &[0, 1], &[1], &[1]]);
        total.add(&count(&[&[0, 2], &[0, 1]])).unwrap();
        let support = ItemSupport::from_update(&total.dequantize().unwrap());
        assert_eq!(
            [0, 1, 2, 3].map(|item| support.is_supported(item, 5)),
            [true, false, false, false]
        );
    }
}
