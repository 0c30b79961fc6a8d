//! `bailiwick import events`.

use bailiwick_core::places::place_to_code;
use bailiwick_import::{
    ColumnRole, EventInput, EventOptions, EventRow, Interpretation, ItemFile, ReadSummary,
    RowReport,
};

use super::args::EventArgs;
use super::batches::{BatchSender, break_on_error};
use super::dev_variants;
use super::error::ImportError;
use super::event_sink::EventSink;
use super::output::{FileRow, ImportOutcome, ImportOutput, StoredEvents};
use super::progress::{create_bar, with_spinner};
use super::retrying_client::ClusterClients;

pub(super) fn import_events(
    args: &EventArgs,
    output: &mut dyn ImportOutput,
) -> Result<(), ImportError> {
    let common = &args.common;
    let clients = (!common.dry_run).then(|| ClusterClients::connect(common)).transpose()?;
    let options = build_options(args)?;
    let has_variants = !options.variants.is_empty();
    let file = with_spinner(common, |progress| {
        let read = common.prepare_file(progress)?;
        EventInput::open(&common.file, &read, options)
            .map_err(ImportError::read_error(&common.file))
    })?;
    output.show_interpretation(&common.file, &interpret_file(&file, args, has_variants))?;
    match clients {
        Some(clients) => send_file(&file, args, clients, output),
        None => {
            let (mut summary, homeless) = visit_events(&file, args, |row| {
                output.count_home(&row);
                Ok(output.show_row(FileRow::Event(&row))?)
            })?;
            summary.notes.extend(homeless.to_sentences());
            output.show_summary(
                &summary,
                ImportOutcome::DryRun { linked_ids: Some(summary.respelled_ids) },
            )
        }
    }
}

fn build_options(args: &EventArgs) -> Result<EventOptions, ImportError> {
    let mut variants = dev_variants::load_variants(&args.common)?;
    if let Some(path) = &args.items {
        let options = args.common.prepare_other_file(path)?;
        ItemFile::open(path, &options)
            .map_err(ImportError::read_error(path))?
            .update_variants(&mut variants);
    }
    Ok(EventOptions {
        kinds: args.kinds.clone(),
        scale: args.scale,
        person: args.person.clone(),
        home: args.home.clone(),
        leaves_doubtful_out: true,
        currency: args.currency,
        shop: args.shop.clone(),
        lowers_addresses: args.lowercase_emails,
        variants,
        is_literal: false,
        gives_unowned: true,
        gives_undone: !args.common.dry_run,
    })
}

/// Adds to the file's interpretation what the flags and the law mean for it.
fn interpret_file(file: &EventInput, args: &EventArgs, has_variants: bool) -> Interpretation {
    let mut interpretation = file.interpretation();
    let EventInput::Foreign(file) = file else { return interpretation };
    let lacks = |role| interpretation.columns.iter().all(|(found, _)| *found != role);
    let is_upload = args.common.browser.is_some();
    let notes = [
        (
            file.has_skus() && !has_variants && !is_upload,
            "The items are SKUs. Those that `import items` has not stored are in no catalog: name the product export with --items.",
        ),
        (
            !file.has_homes() && args.home.is_none(),
            if is_upload {
                "No row has a home. --home names it; else the home of your login applies."
            } else {
                "No row has a home. --home names it; else the home of a single --token applies."
            },
        ),
        (
            lacks(ColumnRole::Age) && args.age.is_none(),
            "No column has an age, and an unknown age can mean stricter rules. --age names it.",
        ),
        (
            lacks(ColumnRole::Consent),
            "No column has a consent. The consent that the cluster has stored applies, or else `none`.",
        ),
    ];
    interpretation
        .notes
        .extend(notes.into_iter().filter(|(holds, _)| *holds).map(|(_, note)| note.to_owned()));
    interpretation
}

fn send_file(
    file: &EventInput,
    args: &EventArgs,
    clients: ClusterClients,
    output: &mut dyn ImportOutput,
) -> Result<(), ImportError> {
    if !file.has_homes() && args.home.is_none() && !clients.others.is_empty() {
        return Err(ImportError::NoHome);
    }
    let bar = create_bar(file.row_count(), &args.common);
    let roles = file.interpretation().columns.into_iter().map(|(role, _)| role).collect();
    let connect = EventSink::connect(clients, args, file.row_count(), roles, bar.clone());
    let mut sender = BatchSender::start(connect, &args.common)?;
    let (mut summary, homeless) = visit_events(file, args, |row| {
        output.count_home(&row);
        sender.add_row(row.line, row)
    })?;
    let mut sink = sender.finish()?;
    sink.left_out.add_report(homeless);
    bar.finish_and_clear();
    summary.notes.extend(sink.catalog.to_notes());
    let sent = StoredEvents { left_out: sink.left_out.row_count(), ..sink.stored };
    summary.reported.add_report(sink.left_out);
    let shown = output.show_summary(&summary, ImportOutcome::Events(sent));
    if sink.unsent_refusals.row_count() > 0 {
        return Err(ImportError::UnsentRefusals(sink.unsent_refusals.to_sentences().join("; ")));
    }
    shown
}

/// Visits the events with their homes as codes, and with the defaults of the flags.
///
/// Also returns the rows without a usable home. A dry run visits them whole, since it needs no `--home`. Otherwise only
/// their refusals are visited.
fn visit_events(
    file: &EventInput,
    args: &EventArgs,
    mut visit: impl FnMut(EventRow) -> Result<(), ImportError>,
) -> Result<(ReadSummary, RowReport), ImportError> {
    let mut outcome = Ok(());
    let mut homeless = RowReport::default();
    let mut future = RowReport::default();
    let now = jiff::Timestamp::now().to_string();
    let summary = file.read_events(|row| {
        let home = decide_home(&row, file, args);
        // The reader has reported a line of which only the refusals remain.
        let is_reported =
            row.undone_state.is_some() || row.kind == EventRow::CHOICES && row.exported.is_none();
        if let (Err(reason), false) = (&home, is_reported) {
            homeless.add_row(row.line, reason);
        }
        if args.common.dry_run && row.at.as_ref().is_some_and(|at| *at > now) {
            future.add_row(row.line, "the time is in the future; check --dates and --time-zone");
        }
        let result = match home {
            Err(_) if !args.common.dry_run => {
                let home = Some(EventRow::UNKNOWN_HOME.to_owned());
                EventRow { home, ..row }.into_restrictions().map_or(Ok(()), &mut visit)
            }
            home => visit(EventRow {
                home: home.unwrap_or_default(),
                region: None,
                age_band: row.age_band.or(args.age),
                ..row
            }),
        };
        break_on_error(result, &mut outcome)
    });
    let mut summary = summary.map_err(ImportError::read_error(&args.common.file))?;
    summary.notes.extend(future.to_sentences());
    outcome.map(|()| (summary, homeless))
}

fn decide_home(
    row: &EventRow,
    file: &EventInput,
    args: &EventArgs,
) -> Result<Option<String>, &'static str> {
    match &row.home {
        Some(home) => place_to_code(home, row.region.as_deref()).map(Some).ok_or(
            "not sent, because the home is not a known jurisdiction; write a code such as DE or US-CA",
        ),
        // In a file of several countries, the token's home would be a guess.
        None if file.has_homes() && args.home.is_none() => {
            Err("not sent without a home; --home names one")
        }
        None => Ok(args.home.clone()),
    }
}

pub(super) fn format_row(row: &EventRow) -> String {
    let value = row.value.map(|value| value.to_string());
    let amount = row
        .price
        .zip(row.currency)
        .map(|(price, currency)| format!("{} × {price:.2} {currency}", row.quantity.unwrap_or(1)));
    let parts = [
        Some(if row.person.is_empty() { "(no customer)" } else { row.person.as_str() }),
        Some(row.kind),
        Some(&row.item),
        value.as_deref(),
        amount.as_deref(),
        row.at.as_deref(),
        row.title.as_deref(),
    ];
    format!("line {}: {}", row.line, parts.into_iter().flatten().collect::<Vec<_>>().join(" | "))
}
