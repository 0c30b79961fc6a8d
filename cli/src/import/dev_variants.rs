//! The SKUs of imported catalogs, which a development cluster remembers for the import of its orders.
//!
//! The catalog knows one SKU of each variant. This index also has their barcodes and row ids.

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_cli_client::RouterArgs;
use bailiwick_import::VariantIndex;

use super::error::ImportError;

const VARIANTS_FILE: &str = "skus.json";

/// Returns the SKUs that the development cluster remembers.
pub(super) fn load_variants(cluster: &RouterArgs) -> Result<VariantIndex, ImportError> {
    let file = cluster.dir.join(VARIANTS_FILE);
    if cluster.find_dev_router().is_none() || !file.exists() {
        return Ok(VariantIndex::default());
    }
    let bytes = std::fs::read(&file).map_err(ImportError::file_error(&file))?;
    serde_json::from_slice(&bytes).map_err(ImportError::file_error(&file))
}

/// Lets the development cluster remember SKUs. Any other cluster remembers none.
pub(super) fn save_variants(
    cluster: &RouterArgs,
    variants: &VariantIndex,
) -> Result<(), ImportError> {
    if cluster.find_dev_router().is_none() {
        return Ok(());
    }
    let file = cluster.dir.join(VARIANTS_FILE);
    let bytes = serde_json::to_vec(variants).map_err(ImportError::file_error(&file))?;
    durable::replace_file(&file, FileAccess::Private, &bytes)
        .map_err(ImportError::file_error(&file))
}
