//! Keeps drafts and private records from visitors, by a time of publication that never comes. It also keeps a file from
//! publishing an item before its launch.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_import::ColumnRole::PublishedAt;
use bailiwick_import::{ItemFile, ItemRow, VariantIndex};
use bailiwick_proto::v1;
use http::Method;
use jiff::Timestamp;

use super::args::ItemArgs;
use super::batches::BatchSink as _;
use super::error::ImportError;
use super::full_export::{is_covered, patch_catalog};
use super::items::{ITEMS_PATH, ItemSink};
use super::retrying_client::RetryingClient;

/// [`ItemMetadata::DRAFT_DATE`](bailiwick_core::ranking::ItemMetadata::DRAFT_DATE), as the API writes it.
pub(super) const DRAFT_DATE: &str = "9999-01-01T00:00:00Z";
/// The date of a draft that only a status ends, such as a private record.
const PRIVATE_DATE: &str = "9999-01-02T00:00:00Z";

/// The reason why visitors don't see a stored item.
enum UnpublishedState {
    /// A draft of the file's own source. A full export ends it too.
    OwnDraft,
    /// A private record, or another source's draft, with its next date. Only a status ends it.
    OtherDraft(&'static str),
    /// The item has this time of publication, which is still to come.
    Launch(String),
}

/// The drafts of a file, and the unpublished items of the catalog.
#[derive(Default)]
pub(super) struct DraftItems {
    in_file: BTreeSet<String>,
    in_catalog: BTreeMap<String, UnpublishedState>,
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

    /// Unpublishes the catalog's items that the file has as drafts or private records, and notes the other unpublished ones.
    pub(super) async fn unpublish_stored(
        &mut self,
        router: &RetryingClient,
        file: &ItemFile,
        flags: &ItemArgs,
    ) -> Result<(), ImportError> {
        let changes_drafts =
            self.has_publication || flags.replace || flags.hide_missing || flags.source.is_some();
        if !changes_drafts && file.restricted_ids().is_empty() {
            return Ok(());
        }
        let mut unknown = list_private_items(file);
        patch_catalog(router, |item| {
            for id in item.skus.iter().chain(&item.former_ids).chain([&item.item]) {
                unknown.remove(id);
            }
            self.unpublish_item(item, file, flags)
        })
        .await?;

        // A private record becomes a draft with only its id. Otherwise a feed without a status, or `--add-items`, would
        // create it as a public item.
        let drafts = unknown.into_iter().map(|id| v1::PatchItemRequest {
            item: id.clone(),
            create: true,
            ..build_draft_patch(PRIVATE_DATE)
        });
        send_patches(router, drafts.collect()).await
    }

    fn unpublish_item(
        &mut self,
        item: &v1::Item,
        file: &ItemFile,
        flags: &ItemArgs,
    ) -> Option<v1::PatchItemRequest> {
        let date = item.published_at();
        let is_ahead = date.parse().is_ok_and(|at: Timestamp| at > Timestamp::now());
        if date != PRIVATE_DATE && file.restricted_ids().contains(&item.item) {
            self.withdrawn_count += u64::from(item.available != Some(false));
            return Some(build_draft_patch(match file.is_only_doubtful(&item.item) {
                true if is_ahead => date,
                true => DRAFT_DATE,
                false => PRIVATE_DATE,
            }));
        }

        // The new id of a renamed item starts as a draft without a title or a source.
        let is_own = is_covered(item, flags) || item.title.is_empty();
        let reason = match date {
            DRAFT_DATE if is_own => UnpublishedState::OwnDraft,
            DRAFT_DATE if flags.source.is_none() && !flags.replace => {
                UnpublishedState::OtherDraft(DRAFT_DATE)
            }
            // A file that takes over another source's draft must not end it the next time.
            DRAFT_DATE | PRIVATE_DATE => UnpublishedState::OtherDraft(PRIVATE_DATE),
            _ if self.in_file.contains(&item.item) => return Some(build_draft_patch(DRAFT_DATE)),
            _ if is_ahead => UnpublishedState::Launch(date.to_owned()),
            _ => return None,
        };
        self.in_catalog.insert(item.item.clone(), reason);
        None
    }

    /// Returns the `published_at` of a row's change, if a draft or a launch decides it.
    pub(super) fn choose_date(
        &self,
        row: &ItemRow,
        file: &ItemFile,
        flags: &ItemArgs,
    ) -> Option<String> {
        if row.is_published == Some(false) {
            // A file without titles may name a SKU, which has no date.
            let may_be_sku = file.is_partial() && !file.has_column(PublishedAt);
            return (!may_be_sku).then(|| DRAFT_DATE.to_owned());
        }

        let own_date = row.published_at.clone();
        Some(match self.in_catalog.get(&row.item)? {
            UnpublishedState::Launch(date) => own_date.unwrap_or_else(|| date.clone()),
            _ if row.is_published.is_some() => own_date.unwrap_or_default(),
            UnpublishedState::OwnDraft if flags.hide_missing => own_date.unwrap_or_default(),
            UnpublishedState::OwnDraft => DRAFT_DATE.to_owned(),
            UnpublishedState::OtherDraft(date) => (*date).to_owned(),
        })
    }
}

/// Gives the private records their SKUs, by which orders name them. It comes last, so that a public product keeps a SKU that
/// both have.
pub(super) async fn reserve_skus(
    router: &RetryingClient,
    file: &ItemFile,
) -> Result<(), ImportError> {
    let private = list_private_items(file);
    if private.is_empty() {
        return Ok(());
    }
    let mut variants = VariantIndex::default();
    file.update_variants(&mut variants);
    let skus = variants.list_aliases().filter(|(_, item)| private.contains(item));
    let patches = skus.map(|(sku, item)| v1::PatchItemRequest {
        item: item.clone(),
        sku_details: [(sku.clone(), v1::SkuDetails::default())].into(),
        ..Default::default()
    });
    send_patches(router, patches.collect()).await
}

/// A file without titles may name SKUs, which must not become items.
fn list_private_items(file: &ItemFile) -> BTreeSet<&String> {
    if file.is_partial() { BTreeSet::new() } else { file.list_private_ids().collect() }
}

fn build_draft_patch(date: &str) -> v1::PatchItemRequest {
    v1::PatchItemRequest {
        available: Some(false),
        published_at: Some(date.to_owned()),
        ..Default::default()
    }
}

pub(super) async fn send_patches(
    router: &RetryingClient,
    patches: Vec<v1::PatchItemRequest>,
) -> Result<(), ImportError> {
    for call in patches.chunks(ItemSink::BATCH_ROWS) {
        let _: v1::PutItemsResponse = router.send_lines(Method::PATCH, ITEMS_PATH, call).await?;
    }
    Ok(())
}
