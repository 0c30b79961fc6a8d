//! `bailiwick import items`.

use bailiwick_core::places::place_to_code;
use bailiwick_import::{ItemFile, ItemRow, ReadSummary, RowReport};
use bailiwick_proto::v1;
use bailiwick_proto::validate::validate_item;
use http::Method;
use indicatif::ProgressBar;

use super::args::ItemArgs;
use super::batches::{BatchSender, BatchSink, break_on_error, find_file_line};
use super::call_size::CallSize;
use super::dev_variants;
use super::drafts::{DraftItems, reserve_skus, send_patches};
use super::error::ImportError;
use super::full_export::{check_missing_share, hide_missing_items, release_moved_skus};
use super::item_patch::row_to_patch;
use super::output::{FileRow, ImportOutcome, ImportOutput};
use super::private_attributes::{FileAttributes, publish_attributes};
use super::progress::{create_bar, with_spinner};
use super::renames::Renames;
use super::retrying_client::{ClusterClients, RetryingClient};

pub(super) const ITEMS_PATH: &str = "/v1/items";
const CALL_ROWS_MIN: usize = 10;

pub(super) struct ItemSink {
    router: RetryingClient,
    progress: ProgressBar,
    replaces: bool,
    /// Only an export has the former ids, so a replaced item keeps them.
    renames: Renames,
    call_size: CallSize,
    pub(super) upserted: u64,
    pub(super) refused: RowReport,
    warnings: RowReport,
}

impl ItemSink {
    pub(super) fn new(router: RetryingClient, progress: ProgressBar, replaces: bool) -> Self {
        let (refused, warnings) = Default::default();
        let call_size = CallSize::new(CALL_ROWS_MIN..=Self::BATCH_ROWS);
        let renames = Renames::default();
        Self { router, progress, replaces, renames, call_size, upserted: 0, refused, warnings }
    }

    /// Publishes the replaced items that have no time of publication, because a `PUT` without one keeps a draft.
    async fn end_drafts(
        &self,
        rows: &[(u64, v1::PatchItemRequest)],
        answer: &v1::PutItemsResponse,
    ) -> Result<(), ImportError> {
        let stored =
            (1..).zip(rows).filter(|(at, _)| answer.errors.iter().all(|it| it.line != *at));
        let patches: Vec<_> = stored
            .filter(|(_, (_, row))| row.published_at.as_deref() == Some(""))
            .map(|(_, (_, row))| v1::PatchItemRequest {
                item: row.item.clone(),
                published_at: Some(String::new()),
                ..Default::default()
            })
            .collect();
        send_patches(&self.router, patches).await
    }

    /// Returns `None` if the call has timed out, and smaller ones should follow.
    async fn offer_rows(
        &self,
        rows: &[(u64, v1::PatchItemRequest)],
    ) -> Result<Option<v1::PutItemsResponse>, ImportError> {
        let patches = rows.iter().map(|(_, patch)| patch);
        if self.replaces {
            let items = patches.map(|patch| {
                let mut item = v1::Item::from(patch.clone());
                // Until an upgrade is finalized, a `PUT` without former ids removes them.
                let stored = self.renames.former_ids.get(&item.item);
                if let Some(stored) = stored.filter(|_| item.former_ids.is_empty()) {
                    item.former_ids.clone_from(stored);
                }
                item
            });
            let answer = self.router.offer_lines(Method::PUT, ITEMS_PATH, items, &self.call_size);
            let Some(answer) = answer.await? else { return Ok(None) };
            self.end_drafts(rows, &answer).await.map(|()| Some(answer))
        } else {
            self.router.offer_lines(Method::PATCH, ITEMS_PATH, patches, &self.call_size).await
        }
    }
}

impl BatchSink for ItemSink {
    type Row = v1::PatchItemRequest;
    /// Even the largest valid items stay below the 64 MiB of a call.
    const BATCH_ROWS: usize = 500;

    async fn send_batch(&mut self, rows: Vec<(u64, Self::Row)>) -> Result<(), ImportError> {
        let mut unsent = rows.as_slice();
        while !unsent.is_empty() {
            let (call, rest) = unsent.split_at(self.call_size.rows().min(unsent.len()));
            let Some(answer) = self.offer_rows(call).await? else { continue };
            unsent = rest;

            self.upserted += u64::from(answer.upserted);
            for (report, errors) in
                [(&mut self.refused, answer.errors), (&mut self.warnings, answer.warnings)]
            {
                for own in &errors {
                    report.add_rows(1, find_file_line(call, own.line), &own.error);
                }
            }
            self.progress.inc(call.len() as u64);
        }
        Ok(())
    }
}

pub(super) fn import_items(
    flags: &ItemArgs,
    output: &mut dyn ImportOutput,
) -> Result<(), ImportError> {
    let args = &flags.common;
    let clients = (!args.dry_run).then(|| ClusterClients::connect(args)).transpose()?;
    let file = with_spinner(args, |progress| {
        let options = args.prepare_file(progress)?;
        ItemFile::open(&args.file, &options).map_err(ImportError::read_error(&args.file))
    })?;
    if flags.replace && file.is_partial() {
        return Err(ImportError::NoTitles);
    }
    output.show_interpretation(&args.file, &file.interpretation())?;
    let mut attributes = FileAttributes::default();
    let mut drafts = DraftItems::default();
    let mut summary = visit_items(&file, flags, |row| {
        if clients.is_none() {
            output.show_row(FileRow::Item(&row))?;
        }
        let is_published = row.is_published;
        let patch = row_to_patch(row, &file, flags);
        attributes.add_item(&patch, &file, flags);
        drafts.add_item(&patch, is_published);
        Ok(())
    })?;
    let Some(clients) = clients else {
        summary.notes.extend(attributes.to_notes(flags));
        return output.show_summary(&summary, ImportOutcome::DryRun { linked_ids: None });
    };

    let mut variants = dev_variants::load_variants(args)?;
    let bar = create_bar(file.row_count(), args);
    let prepare = async {
        if flags.hide_missing {
            check_missing_share(&clients.first, &file, flags).await?;
        }
        attributes.protect_new(&clients.first).await?;
        let mut sink = ItemSink::new(clients.first, bar.clone(), flags.replace);
        if flags.hide_missing || flags.replace {
            sink.renames = Renames::update(&sink.router, &file, flags).await?;
        }
        drafts.unpublish_stored(&sink.router, &file, flags).await?;
        if flags.hide_missing {
            release_moved_skus(&sink.router, &file, flags).await?;
        }
        Ok(sink)
    };
    let mut sender = BatchSender::start(prepare, args)?;
    let mut summary = visit_items(&file, flags, |row| {
        let line = row.line;
        let date = drafts.choose_date(&row, &file, flags);
        let mut patch = row_to_patch(row, &file, flags);
        patch.published_at = date.or(patch.published_at);
        attributes.drop_unprotected(&mut patch);
        sender.add_row(line, patch)
    })?;

    let mut hidden = (!file.restricted_ids().is_empty()).then_some(drafts.withdrawn_count);
    let sink = sender.finish_with(async |sink| {
        reserve_skus(&sink.router, &file).await?;
        // A file of which the catalog took nothing is the wrong file.
        if sink.upserted == 0 {
            return Ok(());
        }
        if flags.hide_missing {
            *hidden.get_or_insert(0) += hide_missing_items(&sink.router, &file, flags).await?;
        }
        publish_attributes(&sink.router, flags).await
    })?;
    bar.finish_and_clear();
    summary.reported.add_report(sink.refused);
    summary.notes.extend(attributes.to_notes(flags));
    summary.notes.extend(sink.renames.notes);
    summary.notes.extend(sink.warnings.to_sentences());
    if !file.is_partial() {
        file.update_variants(&mut variants);
        dev_variants::save_variants(args, &variants)?;
    }
    output.show_summary(&summary, ImportOutcome::Items { upserted: sink.upserted, hidden })
}

/// Visits the items that pass the catalog's own checks, with their places as codes.
fn visit_items(
    file: &ItemFile,
    flags: &ItemArgs,
    mut visit: impl FnMut(ItemRow) -> Result<(), ImportError>,
) -> Result<ReadSummary, ImportError> {
    let mut outcome = Ok(());
    let mut invalid = RowReport::default();
    let mut remarks = RowReport::default();
    let summary = file.read_items(|mut row| {
        if let Some(origin) = row.origin.take() {
            row.origin = place_to_code(&origin, None);
            if row.origin.is_none() {
                remarks.add_row(row.line, "the origin is no known country, and is left out");
            }
        }
        row.barred_in = row
            .barred_in
            .into_iter()
            .map(|place| place_to_code(&place, None).unwrap_or(place))
            .collect();
        let checked = validate_item(row_to_patch(row.clone(), file, flags).into())
            .inspect_err(|failure| invalid.add_row(row.line, &failure.message));
        break_on_error(checked.map_or(Ok(()), |_| visit(row)), &mut outcome)
    });
    let mut summary = summary.map_err(ImportError::read_error(&flags.common.file))?;
    summary.items -= invalid.row_count();
    summary.reported.add_report(invalid);
    summary.notes.extend(remarks.to_sentences());
    outcome.map(|()| summary)
}

pub(super) fn format_row(row: &ItemRow) -> String {
    let state = if row.available { "available" } else { "not available" };
    format!(
        "line {}: {} | {} | {} | {state}",
        row.line,
        row.item,
        row.title,
        row.category.join(", ")
    )
}
