//! Item vectors for a catalog whose items come without vectors. Learning them takes seconds.

use bailiwick_core::policy::SupportFloor;

use super::{
    InteractionMatrix, ItemSupport, LearningError, Matrix, QuantizationStep, RoundTask,
    TrainingOptions, TrainingRound, sum_updates,
};
use crate::training::spectral::PowerIteration;

/// Number of power iterations. More of them hardly change the order of recommendations.
const ITERATIONS: u32 = 8;

/// Learns a vector of `dimensions` values for each item, with the spectral part of a training alone. Items with the
/// same users get vectors of high cosine similarity. An item below the built-in floor gets a vector of zeros.
///
/// # Errors
/// [`LearningError::NoUpdates`] without a domain, [`LearningError::ShapeMismatch`] if the domains' catalogs differ.
pub fn learn_item_vectors(
    domains: &[InteractionMatrix],
    dimensions: usize,
) -> Result<Matrix, LearningError> {
    let items = domains.first().ok_or(LearningError::NoUpdates)?.item_count();
    let support = ItemSupport::from_domains(domains);
    let floor = SupportFloor::default();
    let is_supported = |item| support.is_supported(item, floor.item_min);
    let domains = &domains.iter().map(|users| users.retain_items(is_supported)).collect::<Vec<_>>();
    let TrainingOptions { seed, contrastive, .. } = TrainingOptions::default();
    let round = TrainingRound {
        seed,
        sampling_rate: 1.0,
        groups: 1,
        contrastive,
        task: RoundTask::Spectral,
        holdout: None,
        quantization_steps: [QuantizationStep::default(); 2],
    };
    let mut spectrum = PowerIteration::start(items, dimensions, seed);
    for _ in 0..ITERATIONS {
        spectrum.apply_update(&sum_updates(domains, &round, &spectrum.model_for_round()?)?)?;
    }
    Ok(spectrum.item_vectors())
}
