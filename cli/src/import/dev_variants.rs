//! The SKUs of imported catalogs, which the folder of `dev` or `serve` remembers for the import of its orders.
//!
//! The catalog knows one SKU of each variant. This index also has their barcodes and row ids. For uploads, the
//! browser keeps it.

use std::path::PathBuf;

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_cli_client::RouterArgs;
use bailiwick_import::VariantIndex;

use super::args::FileArgs;
use super::error::ImportError;

const VARIANTS_FILE: &str = "skus.json";

fn find_file(cluster: &RouterArgs) -> Option<PathBuf> {
    let served = cluster.find_serve_folder().map(|folder| folder.keys_dir());
    let dir = served.or_else(|| cluster.find_dev_router().map(|_| cluster.dir.clone()))?;
    Some(dir.join(VARIANTS_FILE))
}

/// Returns the SKUs that the folder remembers.
pub(super) fn load_variants(args: &FileArgs) -> Result<VariantIndex, ImportError> {
    if let Some(browser) = &args.browser {
        return Ok(browser.load_variants()?);
    }
    let Some(file) = find_file(&args.cluster).filter(|file| file.exists()) else {
        return Ok(VariantIndex::default());
    };
    let bytes = std::fs::read(&file).map_err(ImportError::file_error(&file))?;
    serde_json::from_slice(&bytes).map_err(ImportError::file_error(&file))
}

/// Lets the folder remember SKUs. Any other cluster remembers none.
pub(super) fn save_variants(args: &FileArgs, variants: &VariantIndex) -> Result<(), ImportError> {
    if let Some(browser) = &args.browser {
        return Ok(browser.save_variants(variants)?);
    }
    let Some(file) = find_file(&args.cluster) else { return Ok(()) };
    let bytes = serde_json::to_vec(variants).map_err(ImportError::file_error(&file))?;
    durable::replace_file(&file, FileAccess::Private, &bytes)
        .map_err(ImportError::file_error(&file))
}
