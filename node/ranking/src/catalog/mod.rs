//! The item catalog: its replicated rows, and its copy in each node's memory.

mod attribute_mask;
mod attribute_names;
mod binding;
mod columns;
mod dated_items;
pub mod domain_keys;
mod former_ids;
pub mod generation;
mod hiding;
mod index_manifest;
mod inner;
mod item_changes;
mod item_rows;
mod item_table;
mod item_vectors;
mod key;
mod lasting_marks;
mod machine;
mod number_column;
mod passing;
mod private_attributes;
pub mod read;
mod recency;
mod records;
mod renames;
mod saved;
pub(crate) mod series;
mod shared_names;
mod skus;
mod unchanged;
mod vector_mean;
mod vector_share;
mod view;

pub use attribute_mask::AttributeMask;
pub use attribute_names::NewAttributeNames;
pub use binding::CatalogBinding;
pub use columns::AttributeCounts;
pub use former_ids::FormerIds;
pub use hiding::hide_by_date;
pub use index_manifest::check_catalog_proposal;
pub use item_changes::NO_SUCH_ITEM;
pub use machine::{CatalogMachine, decode_catalog_command};
pub use passing::PassingItems;
pub use read::read_item;
pub(crate) use recency::is_of_unknown_age;
pub use records::{FORMAT, item_to_stored, patch_to_command, space_to_record, stored_to_metadata};
pub use saved::IndexFolder;
pub use unchanged::find_unchanged_lines;
pub use view::{CatalogView, ItemCatalog, VectorIndexError};

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
