//! Learning in circles of domains. `circles.rs` says who learns together. In a circle of several domains, secure
//! aggregation shows the coordinator the sum of all updates, but no single update.
//!
//! # Masks
//!
//! Before a run each two domains agree on a secret ([`KeyExchange`]). From it, both derive the same random stream for
//! every attempt at a round. One domain adds the stream to its update, and the other subtracts it ([`PairMasks`]).
//! Without the secrets a masked update looks uniformly random.
//!
//! In the sum of all updates the masks cancel ([`SecureAggregator`]). The sum is exact, since updates are in fixed
//! point and are added modulo 2^32 and 2^64.
//!
//! The method is that of Bonawitz et al. (Practical Secure Aggregation, CCS 2017), without its recovery. A domain
//! that drops out leaves masks that nothing cancels. The remaining domains then repeat the round as a new attempt.
//!
//! # Threat model
//!
//! The coordinator and a tap on any link learn nothing but the sum. Certificates prove which domain is at the other
//! end of a link. Keys must come over such links, or be signed. A coordinator that could replace them with its own
//! would read every update.
//!
//! All other domains together can compute the update of the remaining one. So the minimum number of users applies to
//! every sum, not to every update.
//!
//! # A run
//!
//! [`coordinate_training`] runs on the node that claimed the circle's run. [`FederatedLearning::serve_session`] runs on
//! one node of each other domain of the circle. [`supervise_models`] reviews the model on one node of each domain.
//!
//! ```text
//! coordinate_training
//!   ├─ ParticipantClient ── direct call ────────────> Participant ─> MaskedContributor ─> MaskedUpdate
//!   ├─ ParticipantClient ── stream, serve_session ──> Participant ─> MaskedContributor ─> MaskedUpdate
//!   │
//!   ├─ SecureAggregator: the sum of all updates ─> bailiwick_learning::TrainingRun
//!   ├─ checkpoint ─> control: NoteCheckpoint ─> the next coordinator, if this one is lost
//!   └─ ModelFile ──> control: finish ──> review at home ──> control: adopt ──> maintain_served_model
//! ```

pub mod checkpoint;
pub(crate) mod circles;
pub(crate) mod coordinator;
mod error;
mod learner;
mod lists;
mod participant;
mod release;
mod settings;
mod sharing;
mod wire;

pub use coordinator::schedule::RetrainingSchedule;
pub use coordinator::secure_sum::{MaskedUpdate, SecureAggregator};
pub use coordinator::task::coordinate_training;
pub use error::AggregationError;
pub use learner::{FederatedLearning, KeyOffers};
pub use lists::maintain_lists;
pub use model_sync::maintain_served_model;
pub use participant::contributor::{ContributorError, MaskedContributor};
pub use participant::key_exchange::{KeyExchange, RunId};
pub use participant::masks::{PairMasks, RoundAttempt};
pub(crate) use participant::terms::privacy_budget;
pub use participant::terms::{Census, PrivacyTerms, training_options};
pub use participant::update_quota::{QuotaExceeded, UpdateCounter, UpdateQuota};
pub use release::supervise_models;
pub use settings::LearningSettings;
pub use sharing::{SharingState, share_learning};

pub(crate) mod model_sync;
pub(crate) mod model_transfer;
#[cfg(test)]
mod tests;
