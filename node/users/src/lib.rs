//! A node's users: the state machine of a users group (`users-<domain>-<n>`), the functions that read its records, and
//! the other personal data of a node. The crate knows neither the catalog nor other nodes.
//!
//! ```text
//! service ─ CommandBuilder ──> sealed command ──> log ──> UsersMachine ──> sealed records ──> read::read_user
//!                                                        └──> ItemPopularity (in memory)
//! ```
//! INVARIANT: no command, key or value holds a user's subject, event id or item in plain text. Only an import's
//! number of buyers names its item, and so do counters from before log version 14.
//!
//! | module | job |
//! |---|---|
//! | `records` | the stored records. `schema` lists their kinds, and makes their keys |
//! | `commands` | `builder` seals a command, and `apply` runs it: events, orders, links, erasure, expiry |
//! | `machine`, `read` | the state machine, and all reads of its records |
//! | `last_choice` | a user's consent, age, reset and erasure: one rule merges them, and one function reads them |
//! | `release` | the one step from counts to what a ranking may read |
//! | `crypto` | the keys of epochs, users and records |
//! | `event_buffer` | events that wait for a quorum |
//! | `consent_receipt` | a user's choices, signed by their home |
//! | `decision_log` | the chained files of decisions |
//! | `training` | the users that a domain trains on |
//! | `shard_split` | divides a group, for a restore |

mod answers;
pub(crate) mod commands;
pub mod consent_receipt;
pub mod crypto;
pub mod decision_log;
pub mod event_buffer;
mod failures;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod last_choice;
mod machine;
pub mod read;
mod records;
mod release;
pub mod revision;
pub mod shard_split;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
pub mod training;

pub use answers::{AnswerMeaning, AnswerTimes, UserAnswer};
pub use commands::anonymous_events::{decode_anonymous_outcome, retry_time};
pub use commands::builder::{
    CommandBuildError, CommandBuilder, CommandTime, UserErasure, share_commands,
};
pub use commands::checks::check_command;
pub use commands::links::GUESTS_MAX;
pub use commands::orders::BuyerCensus;
pub use commands::outbox::{build_choices_record, build_erasure_record};
pub use commands::restored_part::AppliedPart;
pub use last_choice::{
    AccessVerdict, BEFORE_ANY_CHOICE, ChoicesInForce, DataDisposition, DataOrigin, DataSource,
    ImportClaim, ImportedChoices, PurposeSwitches, RecordChange, UserClaim, UserPrivacyState,
    is_younger,
};
pub use machine::{UserCache, UsersMachine};
pub use read::{
    BlockedItem, ErasureProgress, ProfileEntry, TrainingProfile, UserProfile, UserReadError,
    UserRecord,
};
pub use records::consent::{CarriedTimes, ConsentPatch, DeclaredInterests, PrivacyChoices};
pub use records::counters::{CountingPolicy, PlayWeighting};
pub use records::event::{EventKind, UserEvent, check_events};
pub use records::facts::StoredRequestFacts;
pub use records::head::RetentionLimits;
pub use records::outcome::{CommandOutcome, CommandRefusal};
pub use records::record_cipher::{NotUsersGroupError, RecordCipher};
pub use records::schema;
pub use records::tally::{ReportChanges, StoredTally, TallyPeriod};
pub use records::tally::{
    census_to_record, counts_to_change, label_to_cells, label_to_revenue_cells,
};
pub use release::{CountRelease, ItemPopularity, ListedItem, UnlinkedOrder, release_popular_items};
