//! Finds the products that a full export lists under a new id, so that they keep their history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bailiwick_import::ItemFile;
use bailiwick_proto::v1;
use bailiwick_proto::validate::mark_present;
use http::Method;

use super::args::ItemArgs;
use super::drafts::DRAFT_DATE;
use super::error::ImportError;
use super::full_export::is_covered;
use super::items::ITEMS_PATH;
use super::retrying_client::RetryingClient;

/// The former ids of the catalog's items, and the renames that an import has added.
#[derive(Default)]
pub(super) struct Renames {
    /// The former ids of each item that has some.
    pub(super) former_ids: BTreeMap<String, Vec<String>>,
    /// A sentence about each rename.
    pub(super) notes: Vec<String>,
}

impl Renames {
    /// Reads the former ids. With `--hide-missing`, it adds one where an item has vanished and a new one has exactly its SKUs.
    pub(super) async fn update(
        router: &RetryingClient,
        file: &ItemFile,
        flags: &ItemArgs,
    ) -> Result<Self, ImportError> {
        let mut renames = Self::default();
        let mut stored_ids = BTreeSet::new();
        let mut hidden_ids = BTreeSet::new();
        let mut vanished = BTreeMap::new();
        let mut after = Some(String::new());
        while let Some(last) = after {
            let page = router.list_items(&last).await?;
            for item in page.items {
                if !item.skus.is_empty() && !file.has_id(&item.item) && is_covered(&item, flags) {
                    vanished.insert(BTreeSet::from_iter(item.skus), item.item.clone());
                }
                if !item.former_ids.is_empty() {
                    renames.former_ids.insert(item.item.clone(), item.former_ids);
                }
                hidden_ids.extend((item.hidden == Some(true)).then(|| item.item.clone()));
                stored_ids.insert(item.item);
            }
            after = page.next;
        }
        if !flags.hide_missing || vanished.is_empty() {
            return Ok(renames);
        }

        let mut found = Vec::new();
        file.read_items(|row| {
            if let Some(old) = vanished.remove(&row.skus.into_keys().collect::<BTreeSet<_>>()) {
                found.push((old, row.item));
            }
            ControlFlow::Continue(())
        })
        .map_err(ImportError::read_error(&flags.common.file))?;

        for (old, new) in found {
            let has_returned = renames.former_ids.get(&old).is_some_and(|ids| ids.contains(&new));
            if has_returned || !stored_ids.contains(&new) {
                let new = v1::PatchItemRequest {
                    hidden: hidden_ids.contains(&old).then_some(true),
                    published_at: (!stored_ids.contains(&new)).then(|| DRAFT_DATE.to_owned()),
                    item: new,
                    ..Default::default()
                };
                renames.rename_item(router, old, new).await?;
            }
        }
        Ok(renames)
    }

    /// Hides `old`, and makes it a former id of the item that `start` creates. That stays hidden until the file's row
    /// arrives, so it is never shown without the limits that it inherits.
    async fn rename_item(
        &mut self,
        router: &RetryingClient,
        old: String,
        start: v1::PatchItemRequest,
    ) -> Result<(), ImportError> {
        let new = start.item.clone();
        let mut ids_of_old = self.former_ids.remove(&old).unwrap_or_default();
        ids_of_old.retain(|id| *id != new);
        let mut ids_of_new = self.former_ids.remove(&new).unwrap_or_default();
        ids_of_new.push(old.clone());
        let patch = |start, former_ids| v1::PatchItemRequest {
            create: true,
            available: Some(false),
            former_ids: mark_present(former_ids),
            ..start
        };

        let of_old = v1::PatchItemRequest { item: old.clone(), ..Default::default() };
        let patches = [patch(of_old, ids_of_old), patch(start, ids_of_new.clone())];
        let answer: v1::PutItemsResponse =
            router.send_lines(Method::PATCH, ITEMS_PATH, patches).await?;
        if let Some(refusal) = answer.errors.first() {
            self.notes.push(format!("`{new}` lacks the history of `{old}`: {}", refusal.error));
        } else {
            self.notes.push(format!("`{old}` is now `{new}`, which keeps its history."));
            self.former_ids.insert(new, ids_of_new);
        }
        Ok(())
    }
}
