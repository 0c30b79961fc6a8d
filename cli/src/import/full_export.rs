//! The changes that `--hide-missing` implies for the items that a file lacks.

use bailiwick_import::{ItemFile, VariantIndex};
use bailiwick_proto::v1;
use bailiwick_proto::validate::mark_present;
use http::Method;

use super::args::ItemArgs;
use super::error::ImportError;
use super::items::ITEMS_PATH;
use super::retrying_client::RetryingClient;

/// The attribute that keeps the name from `--source`.
pub(super) const SOURCE_ATTRIBUTE: &str = "import_source";
/// The share of the available items that a file may hide by default.
const HIDDEN_PERCENT_MAX: u64 = 20;
/// The number of items that it may hide in a catalog of any size.
const HIDDEN_ITEMS_FREE: u64 = 3;

/// Returns whether a full export covers an item. Without `--source`, it covers those that have none.
pub(super) fn is_covered(item: &v1::Item, flags: &ItemArgs) -> bool {
    item.attributes.get(SOURCE_ATTRIBUTE) == flags.source.as_ref()
}

fn is_missing(item: &v1::Item, file: &ItemFile) -> bool {
    !item.skus.iter().chain([&item.item]).any(|id| file.has_id(id))
}

/// Refuses a file that would hide too many items. A table has no closing mark, so a cut one can look whole.
pub(super) async fn check_missing_share(
    router: &RetryingClient,
    file: &ItemFile,
    flags: &ItemArgs,
) -> Result<(), ImportError> {
    let mut available = 0;
    let mut missing = 0;
    let mut after = Some(String::new());
    while let Some(last) = after {
        let page = router.list_items(&last).await?;
        for item in page
            .items
            .iter()
            .filter(|item| item.available != Some(false) && is_covered(item, flags))
        {
            available += 1;
            missing += u64::from(is_missing(item, file));
        }
        after = page.next;
    }
    let default_max = if file.has_broken_end() {
        0
    } else {
        HIDDEN_ITEMS_FREE.max(available * HIDDEN_PERCENT_MAX / 100)
    };
    if missing > flags.hide_at_most.unwrap_or(default_max) {
        return Err(ImportError::TooManyMissing { missing, available });
    }
    Ok(())
}

/// Takes from each item the SKUs that the file gives to another, as after a product got a new handle.
pub(super) async fn release_moved_skus(
    router: &RetryingClient,
    file: &ItemFile,
    flags: &ItemArgs,
) -> Result<u64, ImportError> {
    let mut owners = VariantIndex::default();
    file.update_variants(&mut owners);
    let release = |item: &v1::Item| {
        let stays =
            |sku: &&String| owners.find_item(sku, false).is_none_or(|owner| owner == item.item);
        let skus: Vec<_> = item.skus.iter().filter(stays).cloned().collect();
        (skus.len() < item.skus.len() && is_covered(item, flags))
            .then(|| v1::PatchItemRequest { skus: mark_present(skus), ..Default::default() })
    };
    patch_catalog(router, release).await
}

/// Hides the items of which a full export has neither the id nor a SKU. Returns their number.
pub(super) async fn hide_missing_items(
    router: &RetryingClient,
    file: &ItemFile,
    flags: &ItemArgs,
) -> Result<u64, ImportError> {
    let hide = |item: &v1::Item| {
        (is_covered(item, flags) && is_missing(item, file) && item.available != Some(false))
            .then(|| v1::PatchItemRequest { available: Some(false), ..Default::default() })
    };
    patch_catalog(router, hide).await
}

/// Sends the change that `choose` returns for each item of the catalog. Returns the number of changes.
pub(super) async fn patch_catalog(
    router: &RetryingClient,
    mut choose: impl FnMut(&v1::Item) -> Option<v1::PatchItemRequest>,
) -> Result<u64, ImportError> {
    let mut changed = 0;
    let mut after = Some(String::new());
    while let Some(last) = after {
        let page = router.list_items(&last).await?;
        let patches = page.items.iter().filter_map(|item| {
            Some(v1::PatchItemRequest { item: item.item.clone(), ..choose(item)? })
        });
        let answer: v1::PutItemsResponse =
            router.send_lines(Method::PATCH, ITEMS_PATH, patches).await?;
        changed += u64::from(answer.upserted);
        after = page.next;
    }
    Ok(changed)
}
