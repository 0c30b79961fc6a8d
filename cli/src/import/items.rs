//! `bailiwick import items`.

use bailiwick_import::places::place_to_code;
use bailiwick_import::{ItemFile, ItemRow, ReadSummary, RowReport};
use bailiwick_proto::v1;
use bailiwick_proto::validate::validate_item;
use http::Method;
use indicatif::ProgressBar;

use super::args::FileArgs;
use super::batches::{BatchSender, BatchSink, break_on_error, find_file_line};
use super::dev_variants;
use super::error::ImportError;
use super::output::{ImportOutcome, ImportOutput};
use super::progress::{create_bar, with_spinner};
use super::retrying_client::{ClusterClients, RetryingClient};

pub(super) struct ItemSink {
    router: RetryingClient,
    progress: ProgressBar,
    pub(super) upserted: u64,
    pub(super) refused: RowReport,
}

impl ItemSink {
    pub(super) fn new(router: RetryingClient, progress: ProgressBar) -> Self {
        Self { router, progress, upserted: 0, refused: RowReport::default() }
    }
}

impl BatchSink for ItemSink {
    type Row = v1::Item;
    /// Even the largest valid items stay below the 64 MiB of a call.
    const BATCH_ROWS: usize = 500;

    async fn send_batch(&mut self, rows: Vec<(u64, v1::Item)>) -> Result<(), ImportError> {
        let answer: v1::PutItemsResponse = self
            .router
            .send_lines(Method::PUT, "/v1/items", rows.iter().map(|(_, item)| item))
            .await?;
        self.upserted += u64::from(answer.upserted);
        for error in &answer.errors {
            self.refused.add_rows(1, find_file_line(&rows, error.line), &error.error);
        }
        self.progress.inc(rows.len() as u64);
        Ok(())
    }
}

pub(super) fn import_items(
    args: &FileArgs,
    output: &mut ImportOutput<'_>,
) -> Result<(), ImportError> {
    let clients = (!args.dry_run).then(|| ClusterClients::connect(&args.cluster)).transpose()?;
    let file = with_spinner(|progress| ItemFile::open(&args.file, &args.to_options(progress)));
    let file = file.map_err(ImportError::read_error(&args.file))?;
    output.show_interpretation(&args.file, &file.interpretation())?;
    let Some(clients) = clients else {
        let summary =
            visit_items(&file, args, |row| Ok(output.show_row(&row, || format_row(&row))?))?;
        return output.show_summary(&summary, ImportOutcome::DryRun);
    };
    let mut variants = dev_variants::load_variants(&args.cluster)?;
    let bar = create_bar(file.row_count(), args.from_line);
    let mut sender = BatchSender::start(
        async { Ok(ItemSink::new(clients.first, bar.clone())) },
        args.from_line,
    )?;
    let mut summary =
        visit_items(&file, args, |row| sender.add_row(row.line, row_to_message(row)))?;
    let sink = sender.finish()?;
    bar.finish_and_clear();
    summary.reported.add_report(sink.refused);
    file.update_variants(&mut variants);
    if !dev_variants::save_variants(&args.cluster, &variants)? && !variants.is_empty() {
        summary.notes.push(
            "If your orders name SKUs, give this file to `import events` with --items.".to_owned(),
        );
    }
    output.show_summary(&summary, ImportOutcome::Items { upserted: sink.upserted })
}

/// Visits the items that pass the catalog's own checks, with their places as codes.
fn visit_items(
    file: &ItemFile,
    args: &FileArgs,
    mut visit: impl FnMut(ItemRow) -> Result<(), ImportError>,
) -> Result<ReadSummary, ImportError> {
    let (mut outcome, mut invalid, mut remarks) =
        (Ok(()), RowReport::default(), RowReport::default());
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
        let checked = validate_item(row_to_message(row.clone()))
            .inspect_err(|failure| invalid.add_row(row.line, &failure.message));
        break_on_error(checked.map_or(Ok(()), |_| visit(row)), &mut outcome)
    });
    let mut summary = summary.map_err(ImportError::read_error(&args.file))?;
    summary.items -= invalid.row_count();
    summary.reported.add_report(invalid);
    summary.notes.extend(remarks.to_sentences());
    outcome.map(|()| summary)
}

fn row_to_message(row: ItemRow) -> v1::Item {
    v1::Item {
        item: row.item,
        title: row.title,
        category: row.category,
        language: row.language,
        creator: row.creator,
        origin: row.origin,
        published_at: row.published_at,
        expires_at: row.expires_at,
        min_age: row.min_age,
        barred_in: row.barred_in,
        sensitive: row.sensitive,
        available: Some(row.available),
        vector: row.vector,
        attributes: row.attributes,
        editorial_rank: row.editorial_rank,
    }
}

fn format_row(row: &ItemRow) -> String {
    let state = if row.available { "available" } else { "not available" };
    format!(
        "line {}: {} | {} | {} | {state}",
        row.line,
        row.item,
        row.title,
        row.category.join(", ")
    )
}
