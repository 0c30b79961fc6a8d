//! Certificates: the identity that they prove, the roots that are trusted, and their signing and revocation.
//!
//! ```text
//! root key (with the operator) ─ signs ─> operators, invitations, long-lived certificates
//!                              └ signs ─> issuing key (on one node, 3 years) ─ signs ─> nodes, routers (180 days)
//! ```

pub(crate) mod authority;
mod credentials;
mod details;
mod file_stamps;
pub mod identity;
mod open_connections;
pub mod pki;
mod public_chain;
mod revocation_file;
mod signed_document;
#[cfg(test)]
mod tests;
pub mod trust;

pub use authority::{CertificateAuthority, NewKey, is_possession_proven};
pub use credentials::{CertificateCell, TlsCredentials, read_credentials, write_credentials};
pub(crate) use details::is_chain_ended;
pub use details::is_name_revoked;
pub use details::{CertificateDetails, hash_public_key};
pub use file_stamps::{FILE_CHECK_INTERVAL, FileStamps};
pub(crate) use open_connections::{ConnectionGuard, OpenConnections};
pub use public_chain::list_public_problems;
pub(crate) use revocation_file::read_revocations;
pub use revocation_file::write_revocations;
pub use signed_document::{DocumentError, DocumentSigner, verify_documents};
