//! Splits events by home, and sends each to the router of its own domain.

use std::collections::BTreeMap;

use bailiwick_import::{EventRow, RowReport};
use bailiwick_proto::v1;
use http::Method;
use indicatif::ProgressBar;

use super::args::EventArgs;
use super::batches::{BatchSink, find_file_line};
use super::catalog_check::CatalogCheck;
use super::error::{ImportError, ResumePoint};
use super::event_spool::{EventSpool, NumberedEvent};
use super::homes::{EVENTS_PATH, HomeDirectory};
use super::output::StoredEvents;
use super::retrying_client::{ClusterClients, RetryingClient};

/// The rows of one call. They stay far below the limit of 64 MiB.
const CALL_ROWS: usize = 5000;

pub(super) struct EventSink {
    homes: HomeDirectory,
    progress: ProgressBar,
    /// The rows of a file that is larger than a batch. They are sent after the last batch.
    spool: Option<EventSpool>,
    /// `None` for a file without parts.
    first_unsent_part: Option<u64>,
    pub(super) catalog: CatalogCheck,
    pub(super) stored: StoredEvents,
    pub(super) left_out: RowReport,
}

impl EventSink {
    pub(super) async fn connect(
        clients: ClusterClients,
        args: &EventArgs,
        row_count: u64,
        progress: ProgressBar,
    ) -> Result<Self, ImportError> {
        let part_count = EventSpool::count_parts(row_count, Self::BATCH_ROWS as u64);
        if args.from_part > part_count {
            return Err(ImportError::NoSuchPart(part_count));
        }
        let spool = (part_count > 1).then(|| EventSpool::new(part_count, args.from_part));
        let spool = spool.transpose().map_err(ImportError::Spool)?;
        let mut homes = HomeDirectory::connect(&clients).await?;
        if let Some(home) = &args.home {
            homes.resolve_homes([home].into()).await?;
            homes
                .find_router(Some(home))
                .map_err(|reason| ImportError::UnusableHome { home: home.clone(), reason })?;
        }
        let catalog = CatalogCheck::new(clients.first, args.add_items);
        Ok(Self {
            homes,
            progress,
            spool,
            first_unsent_part: (part_count > 1).then_some(args.from_part),
            catalog,
            stored: StoredEvents::default(),
            left_out: RowReport::default(),
        })
    }

    async fn send_by_domain(&mut self, events: Vec<NumberedEvent>) -> Result<(), ImportError> {
        let homes = events.iter().filter_map(|(_, event)| event.home.as_ref());
        self.homes.resolve_homes(homes.collect()).await?;
        let mut by_domain = BTreeMap::new();
        for (line, event) in events {
            match self.homes.find_router(event.home.as_ref()) {
                Ok((domain, router)) => {
                    by_domain.entry(domain).or_insert((router, Vec::new())).1.push((line, event))
                }
                Err(_) if event.of.is_some() => {}
                Err(reason) => self.left_out.add_row(line, &reason),
            }
        }
        let sending = by_domain
            .into_values()
            .map(|(router, events)| send_events(router, events, &self.progress));
        for (answer, left_out) in
            futures::future::try_join_all(sending).await?.into_iter().flatten()
        {
            self.stored.linked += u64::from(answer.linked);
            self.stored.counted += u64::from(answer.counted);
            self.stored.duplicates += u64::from(answer.duplicates);
            self.stored.undone += u64::from(answer.undone);
            self.stored.not_undone += u64::from(answer.not_undone);
            self.left_out.add_report(left_out);
        }
        Ok(())
    }
}

impl BatchSink for EventSink {
    type Row = EventRow;
    /// A large batch brings more rows of one person together. The cluster stores them in one step.
    const BATCH_ROWS: usize = 350_000;

    async fn send_batch(&mut self, rows: Vec<(u64, EventRow)>) -> Result<(), ImportError> {
        self.catalog.check_items(&rows).await?;
        let mut events = rows.into_iter().map(|(line, row)| (line, row_to_message(row)));
        let Some(spool) = &mut self.spool else {
            return self.send_by_domain(events.collect()).await;
        };
        events.try_for_each(|event| {
            if !spool.add_event(&event).map_err(ImportError::Spool)? {
                self.progress.dec_length(1);
            }
            Ok(())
        })
    }

    async fn send_rest(&mut self) -> Result<(), ImportError> {
        let Some(mut spool) = self.spool.take() else { return Ok(()) };
        while let Some(mut part) = spool.take_part().map_err(ImportError::Spool)? {
            loop {
                let events = part.read_events(Self::BATCH_ROWS).map_err(ImportError::Spool)?;
                if events.is_empty() {
                    break;
                }
                self.send_by_domain(events).await?;
            }
            self.first_unsent_part = Some(part.number + 1);
        }
        Ok(())
    }

    fn find_resume_point(&self, line: u64) -> ResumePoint {
        self.first_unsent_part.map_or(ResumePoint::Line(line), ResumePoint::Part)
    }
}

/// Returns the answer to each call, and its left-out rows by their lines in the file.
async fn send_events(
    router: &RetryingClient,
    mut events: Vec<NumberedEvent>,
    progress: &ProgressBar,
) -> Result<Vec<(v1::ImportEventsResponse, RowReport)>, ImportError> {
    events.sort_by(|(_, a), (_, b)| a.person.cmp(&b.person));
    let mut answers = Vec::new();
    for call in events.chunks(CALL_ROWS) {
        let answer: v1::ImportEventsResponse = router
            .send_lines(Method::POST, EVENTS_PATH, call.iter().map(|(_, event)| event))
            .await?;
        let mut left_out = RowReport::default();
        for group in &answer.left_out {
            let lines = group.lines.iter().filter_map(|line| find_file_line(call, *line));
            left_out.add_rows(group.count.into(), lines, &group.reason);
        }
        answers.push((answer, left_out));
        progress.inc(call.len() as u64);
    }
    Ok(answers)
}

fn row_to_message(row: EventRow) -> v1::ImportedEvent {
    let EventRow { person, home, id, item, value, at, order, .. } = row;
    let (age_band, consent) = (row.age_band.map(str::to_owned), row.consent.map(str::to_owned));
    let event = v1::ImportedEvent {
        of: None,
        event: None,
        person,
        home,
        age_band,
        consent,
        id,
        item,
        kind: row.kind.to_owned(),
        value,
        at,
        order,
    };
    match row.undone_state {
        Some(_) => v1::ImportedEvent {
            id: format!("undo-{}", event.id),
            kind: "undo".to_owned(),
            of: Some(event.kind),
            event: Some(event.id),
            ..event
        },
        None => event,
    }
}
