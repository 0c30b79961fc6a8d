//! A domain's contribution to a session: updates from its users, always under masks.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::pinned::{LocalDomain, Pinned, PinnedError};
use bailiwick_learning::{EmbeddingModel, InteractionMatrix, RoundTask, TrainingRound};

use crate::learning::{
    AggregationError, Census, MaskedUpdate, PairMasks, PrivacyTerms, QuotaExceeded, RoundAttempt,
    UpdateQuota,
};

/// The largest squared length of a target vector under noise: 1, with room for its rounding to 16 bits.
const TARGET_SQUARE_MAX: f32 = 1.02;
/// The largest value of a history vector under noise. No run of 10,000 rounds comes near it.
const HISTORY_VALUE_MAX: f32 = 1e6;

/// Returns whether one user's part of an update stays within the bound that the noise is made for. Only the
/// contrastive task clips that part, and only while its numbers don't overflow.
fn has_bounded_parts(round: &TrainingRound, model: &EmbeddingModel) -> bool {
    let is_short = |row: &[f32]| row.iter().map(|v| v * v).sum::<f32>() <= TARGET_SQUARE_MAX;
    round.task == RoundTask::Contrastive
        && model.target_vectors().rows().all(is_short)
        && model.history_vectors().values().iter().all(|value| value.abs() <= HISTORY_VALUE_MAX)
}

/// The reason why a domain gave no update.
#[derive(Debug, thiserror::Error)]
pub enum ContributorError {
    /// The domain has not agreed on masks with the others yet.
    #[error("no masks are agreed on")]
    NoMasks,
    /// The users belong to another domain.
    #[error(transparent)]
    Pin(#[from] PinnedError),
    /// The ledger does not pay for another update.
    #[error(transparent)]
    Unpaid(#[from] QuotaExceeded),
    /// The round asks for other quantization steps. With noise the options fix them.
    #[error("the round's steps are not those of its noise")]
    StepMismatch,
    /// The round's task or model would let one user stand out from the noise.
    #[error("the noise would not hide single people in this round")]
    Unbounded,
    /// The update could not be made or masked.
    #[error(transparent)]
    Sum(#[from] AggregationError),
}

impl ContributorError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoMasks => ErrorKind::Invalid,
            Self::Pin(_) | Self::Unpaid(_) | Self::StepMismatch | Self::Unbounded => {
                ErrorKind::Refused
            }
            Self::Sum(error) => error.kind(),
        }
    }
}

/// A domain in a session. Everything that it sends about its users is masked.
#[derive(Debug)]
pub struct MaskedContributor {
    interactions: Pinned<InteractionMatrix>,
    local_domain: LocalDomain,
    terms: PrivacyTerms,
    quota: Option<UpdateQuota>,
    masks: Option<PairMasks>,
}

impl MaskedContributor {
    /// Creates a contributor with these users and terms. With a privacy budget it gives no update without a quota.
    pub fn new(
        interactions: Pinned<InteractionMatrix>,
        local_domain: LocalDomain,
        terms: PrivacyTerms,
        quota: Option<UpdateQuota>,
    ) -> Self {
        Self { interactions, local_domain, terms, quota, masks: None }
    }

    #[cfg(test)]
    pub(crate) fn with_interactions(self, interactions: Pinned<InteractionMatrix>) -> Self {
        Self { interactions, ..self }
    }

    /// Sets the masks agreed on with the other domains.
    pub fn set_masks(&mut self, masks: PairMasks) {
        self.masks = Some(masks);
    }

    /// Counts an update before it is made, if the run has a privacy budget.
    fn consume_quota(&self) -> Result<(), QuotaExceeded> {
        match (&self.quota, self.terms.cost()) {
            (Some(quota), Some(_)) => quota.consume(),
            (None, Some(_)) => Err(QuotaExceeded { given: 0, paid: 0 }),
            (_, None) => Ok(()),
        }
    }

    /// The counts of a census, masked.
    ///
    /// # Errors
    /// [`ContributorError`] if the domain may not or can't give it.
    pub fn take_census(
        &mut self,
        at: RoundAttempt,
        census: Census,
    ) -> Result<MaskedUpdate, ContributorError> {
        self.consume_quota()?;
        let masks = self.masks.as_mut().ok_or(ContributorError::NoMasks)?;
        let counts = self
            .terms
            .take_census(self.interactions.get_local(&self.local_domain)?, census)
            .map_err(AggregationError::from)?;
        Ok(masks.mask_update(at, counts.quantize(census.quantization_steps()))?)
    }

    /// The masked update of a round, where all domains together have `all` users. Computes for long.
    ///
    /// # Errors
    /// [`ContributorError`] if the domain may not or can't give it.
    pub fn compute_update(
        &mut self,
        at: RoundAttempt,
        round: &TrainingRound,
        model: &EmbeddingModel,
        all: u64,
    ) -> Result<MaskedUpdate, ContributorError> {
        if self
            .terms
            .options
            .noise_quantization_steps()
            .is_some_and(|own| own != round.quantization_steps)
        {
            return Err(ContributorError::StepMismatch);
        }
        if self.terms.options.budget.is_some() && !has_bounded_parts(round, model) {
            return Err(ContributorError::Unbounded);
        }
        self.consume_quota()?;
        let masks = self.masks.as_mut().ok_or(ContributorError::NoMasks)?;
        let interactions = self.interactions.get_local(&self.local_domain)?;
        let update = self
            .terms
            .compute_update(interactions, round, model, all)
            .map_err(AggregationError::from)?;
        let quantized = update.quantize(round.quantization_steps);
        // The memory is freed now, because masking takes a while. It is twice as large as the quantized update.
        drop(update);
        Ok(masks.mask_update(at, quantized)?)
    }
}
