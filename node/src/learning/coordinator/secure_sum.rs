//! Secure aggregation on the coordinator's side: it adds updates that it can't read.

use std::collections::BTreeSet;

use bailiwick_core::ids::DomainId;
use bailiwick_learning::{QuantizationStep, QuantizedUpdate};

use crate::learning::{AggregationError, RoundAttempt};

/// A domain's update under its masks. It reveals nothing but its shape.
#[derive(Debug, Clone)]
pub struct MaskedUpdate {
    sender: DomainId,
    attempt: RoundAttempt,
    update: QuantizedUpdate,
}

impl MaskedUpdate {
    /// Creates a masked update from data that arrived over the sender's own link.
    pub fn new(sender: DomainId, attempt: RoundAttempt, update: QuantizedUpdate) -> Self {
        Self { sender, attempt, update }
    }

    /// The domain that sent the update.
    pub fn sender(&self) -> &DomainId {
        &self.sender
    }

    /// The attempt that the update belongs to.
    pub fn attempt(&self) -> RoundAttempt {
        self.attempt
    }

    /// The masked data, as it is sent.
    pub fn update(&self) -> &QuantizedUpdate {
        &self.update
    }
}

/// The sum of one attempt. It is complete when all participants have sent their updates.
#[derive(Debug)]
pub struct SecureAggregator {
    attempt: RoundAttempt,
    participants: BTreeSet<DomainId>,
    pending: BTreeSet<DomainId>,
    sum: QuantizedUpdate,
}

impl SecureAggregator {
    /// Starts a sum of `items` x `dimensions` with these quantization steps. It expects one update from each
    /// participant.
    ///
    /// # Errors
    /// [`AggregationError::TooFewDomains`] with fewer than two participants.
    pub fn new(
        attempt: RoundAttempt,
        participants: BTreeSet<DomainId>,
        shape: (usize, usize),
        quantization_steps: [QuantizationStep; 2],
    ) -> Result<Self, AggregationError> {
        if participants.len() < 2 {
            return Err(AggregationError::TooFewDomains { domains: participants.len() });
        }
        let pending = participants.clone();
        let sum = QuantizedUpdate::zeros(shape, quantization_steps);
        Ok(Self { attempt, participants, pending, sum })
    }

    /// Domains whose update is missing.
    pub fn pending_domains(&self) -> &BTreeSet<DomainId> {
        &self.pending
    }

    /// Adds a domain's update.
    ///
    /// # Errors
    /// [`AggregationError::UnknownSender`], [`AggregationError::DuplicateUpdate`],
    /// [`AggregationError::OtherAttempt`], or [`AggregationError::InvalidUpdate`] for another shape. Then nothing is
    /// added.
    pub fn add_update(&mut self, masked: &MaskedUpdate) -> Result<(), AggregationError> {
        let from = || masked.sender.clone();
        if masked.attempt != self.attempt {
            let found = masked.attempt;
            let expected = self.attempt;
            return Err(AggregationError::OtherAttempt { from: from(), found, expected });
        }
        if !self.participants.contains(&masked.sender) {
            return Err(AggregationError::UnknownSender { from: from() });
        }
        if !self.pending.contains(&masked.sender) {
            return Err(AggregationError::DuplicateUpdate { from: from() });
        }
        self.sum.add(&masked.update)?;
        self.pending.remove(&masked.sender);
        Ok(())
    }

    /// The sum, in which the masks cancel. It is not trusted yet:
    /// [`TrainingRun`](bailiwick_learning::TrainingRun) checks the number of users and the bounds before it
    /// takes a step.
    ///
    /// # Errors
    /// [`AggregationError::MissingUpdates`] if an update is missing.
    pub fn into_sum(self) -> Result<QuantizedUpdate, AggregationError> {
        match self.pending.first() {
            None => Ok(self.sum),
            Some(first) => Err(AggregationError::MissingUpdates {
                missing: self.pending.len(),
                of: self.participants.len(),
                first: first.clone(),
            }),
        }
    }
}
