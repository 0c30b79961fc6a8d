//! The changes that a full export implies for the items that it lacks: `--hide-missing`.

use bailiwick_import::{ItemFile, VariantIndex};
use bailiwick_proto::v1;
use bailiwick_proto::validate::mark_present;
use http::Method;

use super::error::ImportError;
use super::items::ITEMS_PATH;
use super::retrying_client::RetryingClient;

/// Takes from each item the SKUs that the file gives to another, as after a product got a new handle.
pub(super) async fn release_moved_skus(
    router: &RetryingClient,
    file: &ItemFile,
) -> Result<u64, ImportError> {
    let mut owners = VariantIndex::default();
    file.update_variants(&mut owners);
    let release = |item: &v1::Item| {
        let stays =
            |sku: &&String| owners.find_item(sku, false).is_none_or(|owner| owner == item.item);
        let skus = Vec::from_iter(item.skus.iter().filter(stays).cloned());
        (skus.len() < item.skus.len())
            .then(|| v1::PatchItemRequest { skus: mark_present(skus), ..Default::default() })
    };
    patch_catalog(router, release).await
}

/// Hides the available items that have neither their id nor a SKU in the file. Returns their number.
pub(super) async fn hide_missing(
    router: &RetryingClient,
    file: &ItemFile,
) -> Result<u64, ImportError> {
    let hide = |item: &v1::Item| {
        let is_missing = !item.skus.iter().chain([&item.item]).any(|id| file.has_id(id));
        (is_missing && item.available != Some(false))
            .then(|| v1::PatchItemRequest { available: Some(false), ..Default::default() })
    };
    patch_catalog(router, hide).await
}

/// Sends the change that `choose` returns for each item of the catalog. Returns the number of changes.
async fn patch_catalog(
    router: &RetryingClient,
    choose: impl Fn(&v1::Item) -> Option<v1::PatchItemRequest>,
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
