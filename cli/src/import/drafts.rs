//! Keeps drafts and private records from visitors, by a time of publication that never comes.

use std::collections::BTreeSet;

use bailiwick_import::ColumnRole::PublishedAt;
use bailiwick_import::{ItemFile, ItemRow, VariantIndex};
use bailiwick_proto::v1;
use http::Method;

use super::args::ItemArgs;
use super::batches::BatchSink as _;
use super::error::ImportError;
use super::full_export::patch_catalog;
use super::items::{ITEMS_PATH, ItemSink};
use super::retrying_client::RetryingClient;

/// [`ItemMetadata::DRAFT_DATE`](bailiwick_core::ranking::ItemMetadata::DRAFT_DATE), as the API writes it.
pub(super) const DRAFT_DATE: &str = "9999-01-01T00:00:00Z";

/// The drafts of a file, and those of the catalog.
#[derive(Default)]
pub(super) struct DraftItems {
    in_file: BTreeSet<String>,
    in_catalog: BTreeSet<String>,
    /// The private records that the catalog lacked. They become drafts that have only an id and SKUs.
    reserved_ids: BTreeSet<String>,
    /// Whether any row has a status, or changes a time of publication.
    has_publication: bool,
    /// The number of items that were on offer, and that the file keeps private.
    pub(super) withdrawn_count: u64,
}

impl DraftItems {
    pub(super) fn add_item(&mut self, patch: &v1::PatchItemRequest, is_published: Option<bool>) {
        self.has_publication |= is_published.is_some() || patch.published_at.is_some();
        if is_published == Some(false) {
            self.in_file.insert(patch.item.clone());
        }
    }

    /// Unpublishes the catalog's items that the file has as drafts or private records, and notes the other drafts.
    pub(super) async fn unpublish_stored(
        &mut self,
        router: &RetryingClient,
        file: &ItemFile,
        flags: &ItemArgs,
    ) -> Result<(), ImportError> {
        let changes_drafts = self.has_publication || flags.replace || flags.hide_missing;
        if !changes_drafts && file.restricted_ids().is_empty() {
            return Ok(());
        }
        // A file without titles may name SKUs, which must not become items.
        let mut unknown: BTreeSet<_> =
            if file.is_partial() { BTreeSet::new() } else { file.list_private_ids().collect() };
        patch_catalog(router, |item| {
            for id in item.skus.iter().chain(&item.former_ids).chain([&item.item]) {
                unknown.remove(id);
            }
            self.unpublish_item(item, file)
        })
        .await?;

        // Otherwise a feed without a status, or `--add-items`, would create them as public items.
        self.reserved_ids = unknown.into_iter().cloned().collect();
        let drafts = self.reserved_ids.iter().map(|id| v1::PatchItemRequest {
            item: id.clone(),
            create: true,
            ..build_draft_patch()
        });
        send_patches(router, drafts.collect()).await
    }

    /// Gives the reserved ids their SKUs, by which orders name them. It comes last, so that a public product keeps a SKU
    /// that both have.
    pub(super) async fn reserve_skus(
        &self,
        router: &RetryingClient,
        file: &ItemFile,
    ) -> Result<(), ImportError> {
        if self.reserved_ids.is_empty() {
            return Ok(());
        }
        let mut variants = VariantIndex::default();
        file.update_variants(&mut variants);
        let private = variants.list_aliases().filter(|(_, item)| self.reserved_ids.contains(*item));
        let patches = private.map(|(sku, item)| v1::PatchItemRequest {
            item: item.clone(),
            sku_details: [(sku.clone(), v1::SkuDetails::default())].into(),
            ..Default::default()
        });
        send_patches(router, patches.collect()).await
    }

    fn unpublish_item(&mut self, item: &v1::Item, file: &ItemFile) -> Option<v1::PatchItemRequest> {
        if item.published_at() == DRAFT_DATE {
            self.in_catalog.insert(item.item.clone());
            return None;
        }
        let is_restricted = file.restricted_ids().contains(&item.item);
        self.withdrawn_count += u64::from(is_restricted && item.available != Some(false));
        (is_restricted || self.in_file.contains(&item.item)).then(build_draft_patch)
    }

    /// Returns the `published_at` of a row's change, if a draft decides it. Only a status or a full export ends a draft.
    pub(super) fn choose_date(
        &self,
        row: &ItemRow,
        file: &ItemFile,
        flags: &ItemArgs,
    ) -> Option<String> {
        let is_draft = if row.is_published == Some(false) {
            // A file without titles may name a SKU, which has no date.
            if file.is_partial() && !file.has_column(PublishedAt) {
                return None;
            }
            true
        } else if self.in_catalog.contains(&row.item) {
            row.is_published.is_none() && !flags.hide_missing
        } else {
            return None;
        };
        Some(if is_draft {
            DRAFT_DATE.to_owned()
        } else {
            row.published_at.clone().unwrap_or_default()
        })
    }
}

fn build_draft_patch() -> v1::PatchItemRequest {
    v1::PatchItemRequest {
        available: Some(false),
        published_at: Some(DRAFT_DATE.to_owned()),
        ..Default::default()
    }
}

async fn send_patches(
    router: &RetryingClient,
    patches: Vec<v1::PatchItemRequest>,
) -> Result<(), ImportError> {
    for call in patches.chunks(ItemSink::BATCH_ROWS) {
        let _: v1::PutItemsResponse = router.send_lines(Method::PATCH, ITEMS_PATH, call).await?;
    }
    Ok(())
}
