//! Looks up the items of events in the catalog. An item that is not there is never recommended.

use std::collections::HashSet;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_import::{EventRow, FeeDetector, RowReport};
use bailiwick_proto::v1;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;

use super::batches::BatchSink as _;
use super::error::ImportError;
use super::items::ItemSink;
use super::order_titles::OrderTitles;
use super::retrying_client::RetryingClient;

/// The most items that are looked up for a warning. They show whether two exports use the same ids.
const CHECKED_ITEMS_MAX: usize = 500;
const CONCURRENT_LOOKUPS: usize = 8;
const SKU_ADVICE: &str = " If the ids are SKUs, name the product export with --items.";
const FEE_REASON: &str =
    "the item seems to be postage or a fee, and is not added; `import items` adds any item";

pub(super) struct CatalogCheck {
    router: RetryingClient,
    /// The sink for the missing items, if they are to be added.
    additions: Option<ItemSink>,
    added_count: u64,
    titles: OrderTitles,
    checked: HashSet<String>,
    missing_count: usize,
    first_missing_line: Option<u64>,
    is_refused: bool,
    /// The first line of each missing item that is no product.
    fees: RowReport,
}

impl CatalogCheck {
    pub(super) fn new(router: RetryingClient, adds_items: bool) -> Self {
        let additions =
            adds_items.then(|| ItemSink::new(router.clone(), ProgressBar::hidden(), true));
        Self {
            router,
            additions,
            added_count: 0,
            titles: OrderTitles::default(),
            checked: HashSet::new(),
            missing_count: 0,
            first_missing_line: None,
            is_refused: false,
            fees: RowReport::default(),
        }
    }

    pub(super) async fn check_items(
        &mut self,
        rows: &[(u64, EventRow)],
    ) -> Result<(), ImportError> {
        let room = if self.additions.is_some() {
            usize::MAX
        } else {
            CHECKED_ITEMS_MAX - self.checked.len()
        };
        let new = rows
            .iter()
            .map(|(_, row)| row)
            .filter(|row| !row.item.is_empty())
            .filter(|row| row.undone_state.is_none() && self.checked.insert(row.item.clone()))
            .take(room);
        let missing = match find_missing_items(&self.router, new).await {
            Err(ImportError::Client(error))
                if error.kind() == ErrorKind::Refused && self.additions.is_none() =>
            {
                self.is_refused = true;
                return Ok(());
            }
            missing => missing?,
        };
        self.missing_count += missing.len();
        self.first_missing_line = self.first_missing_line.or(missing.first().map(|row| row.line));
        if let Some(sink) = &mut self.additions {
            let detector = FeeDetector::from_ids(self.checked.iter().map(String::as_str));
            let (fees, products): (Vec<&EventRow>, Vec<&EventRow>) =
                missing.into_iter().partition(|row| {
                    row.kind == "purchase" && detector.is_fee(&row.item, row.title.as_deref())
                });
            for row in &fees {
                self.fees.add_row(row.line, FEE_REASON);
            }
            let before = sink.upserted;
            for row in &products {
                self.titles.add_item(&row.item);
            }
            send_items(sink, products.iter().map(|row| name_item(row, &row.item)).collect())
                .await?;
            self.added_count += sink.upserted - before;

            let titled = rows
                .iter()
                .filter_map(|(_, row)| Some(name_item(row, self.titles.confirm_title(row)?)));
            send_items(sink, titled.collect()).await?;
        }
        Ok(())
    }

    pub(super) fn to_notes(&self) -> Vec<String> {
        let missing = self.missing_count;
        let checked = self.checked.len();
        match (&self.additions, self.first_missing_line) {
            _ if self.is_refused => vec![
                "The token may not read the catalog, so the items were not looked up.".to_owned(),
            ],
            (Some(sink), _) => [
                vec![format!("Items added to the catalog: {}", self.added_count)],
                sink.refused.to_sentences(),
                self.fees.to_sentences(),
            ]
            .concat(),
            (None, Some(line)) => vec![format!(
                "{missing} of {checked} checked items are in no catalog, the first in line {line}. They are never recommended. \
                Run `import items`, or repeat this with --add-items.{}",
                if self.router.is_upload() { "" } else { SKU_ADVICE }
            )],
            (None, None) => Vec::new(),
        }
    }
}

async fn find_missing_items<'a>(
    router: &RetryingClient,
    rows: impl Iterator<Item = &'a EventRow>,
) -> Result<Vec<&'a EventRow>, ImportError> {
    let lookups = stream::iter(rows).map(async |row| {
        router.has_item(&row.item).await.map(|is_known| (!is_known).then_some(row))
    });
    lookups.buffered(CONCURRENT_LOOKUPS).try_filter_map(futures::future::ok).try_collect().await
}

/// Returns the item of a row, after the row's line.
fn name_item(row: &EventRow, title: &str) -> (u64, v1::PatchItemRequest) {
    let title = Some(title.to_owned());
    (row.line, v1::PatchItemRequest { item: row.item.clone(), title, ..Default::default() })
}

async fn send_items(
    sink: &mut ItemSink,
    items: Vec<(u64, v1::PatchItemRequest)>,
) -> Result<(), ImportError> {
    for part in items.chunks(ItemSink::BATCH_ROWS) {
        sink.send_batch(part.to_vec()).await?;
    }
    Ok(())
}
