//! The ledger: signed statements about packs, keys and nodes, and the state that follows from them.
//!
//! Raft gives statements their order, and signatures give them their authority. The nodes of a domain sign for its
//! machines ([`DomainSigner`]). Its staff sign for its law ([`StaffStatement`]), with keys that no node holds.
//!
//! [`Ledger::judge`] decides by the earlier statements alone. It reads no file and no clock, so every replica comes to
//! the same result. A leader of another domain can hold a statement back, but can't make one.
//!
//! | module | job |
//! |---|---|
//! | `ledger` | the chain of statements, and the state that follows from it |
//! | `signing` | keys, and the texts that they sign |
//! | `changes` | the life of a change: its checks, its approvals, and the wait before a looser law |
//! | `packs`, `draft`, `owners` | all versions of all packs, their drafts, and the domain that owns each place |
//! | `retention` | the times by which data may be deleted |
//! | `staff`, `receipt_keys` | the keys of a domain's staff, and those of its consent receipts |
//! | `registry`, `machines`, `closing` | a domain's nodes, their drain and removal, and its last statement |
//! | `edges` | the public addresses of a domain and of its routers |
//! | `sharing` | whether a domain sends its counts and its model, and whose it refuses |
//! | `report` | the ledger in the messages of the public interface |

mod changes;
mod closing;
mod default_packs;
mod draft;
mod edges;
mod ledger;
mod machines;
mod owners;
mod packs;
mod receipt_keys;
mod refusal;
mod registry;
mod report;
mod retention;
mod sharing;
mod signing;
mod staff;
#[cfg(test)]
mod tests;

pub use default_packs::{DEFAULT_PACK_FILES, default_packs};
pub use ledger::Ledger;
pub use receipt_keys::{DomainKey, KeyChange, describe_later_key, read_stated_key};
pub use refusal::LedgerRefusal;
pub use registry::{DomainRecord, FormerGroups, NodeRecord};
pub use report::guarantees::guarantee_to_proto;
pub use retention::RetentionLaw;
pub use signing::domain::{DomainSigner, ProvenBytes};
pub use signing::keys::{PublicKey, SigningKey, sha256_hex};
pub use signing::owners_file::{DomainOwners, OWNERS_FILE, OwnersFile, has_only_hosts};
pub use signing::statement::{
    DraftChange, KeyGrant, STATEMENT_PREFIX, StaffAction, StaffRole, StaffStatement,
};
