//! The item catalog: its replicated rows, and its copy in each node's memory.

mod binding;
mod index_manifest;
mod inner;
mod machine;
mod proof_check;
mod rows;
mod vector_mean;
mod view;

pub use binding::RowBinding;
pub use index_manifest::check_catalog_proposal;
pub use machine::{CatalogMachine, decode_catalog_command};
pub use proof_check::ProofCheckingMachine;
pub use rows::{FORMAT, record_to_row, row_to_metadata, space_to_row};
pub use view::{CatalogView, ItemCatalog, ItemIndexError};

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
