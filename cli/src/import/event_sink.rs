//! Splits events by home, and sends each to the router of its own domain.

use std::collections::{BTreeMap, HashMap, HashSet};

use bailiwick_core::policy::AgeBand;
use bailiwick_import::{EventRow, RowReport};
use bailiwick_proto::v1;
use http::Method;
use indicatif::ProgressBar;
use sha2::{Digest as _, Sha256};

use super::args::EventArgs;
use super::batches::{BatchSink, find_file_line};
use super::catalog_check::CatalogCheck;
use super::error::{ImportError, ResumePoint};
use super::event_spool::{EventSpool, NumberedEvent, name_buyer};
use super::homes::{EVENTS_PATH, HomeDirectory};
use super::output::StoredEvents;
use super::retrying_client::{ClusterClients, RetryingClient};

/// The most rows of one call. They stay far below the limit of 64 MiB.
const CALL_ROWS_MAX: usize = 5000;
/// A call of this size that times out is repeated as it is: its size is not the cause.
const CALL_ROWS_MIN: usize = 100;
/// A timeout divides the size by this. Halving would not help, since a router passes on 1,000 rows at a time.
const SHRINK_FACTOR: usize = 8;
/// Each answer adds this many rows again, so one election does not slow the whole import.
const GROWTH_ROWS: usize = 10;
const SEVERAL_HOMES: &str = "the person's rows name homes in several domains; correct them, or use `--column home=` and --home";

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
        let spool = (part_count > 1)
            .then(|| EventSpool::new(part_count, args.from_part, args.common.browser.as_ref()));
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

    /// Leaves out the people whose rows name homes in several domains. Such a country is that of a trip or of a parcel.
    fn keep_one_home(&mut self, events: &mut Vec<NumberedEvent>) {
        let mut is_kept = Vec::with_capacity(events.len());
        for rows in events.chunk_by(|(_, a), (_, b)| name_buyer(a) == name_buyer(b)) {
            let mut domains =
                rows.iter().filter_map(|(_, own)| self.homes.find_domain(own.home.as_ref()));
            let first = domains.next();
            let has_one = domains.all(|domain| Some(domain) == first);
            for (line, _) in rows.iter().filter(|(_, own)| !has_one && own.of.is_none()) {
                self.left_out.add_row(*line, SEVERAL_HOMES);
            }
            is_kept.extend(rows.iter().map(|_| has_one));
        }
        let mut is_kept = is_kept.into_iter();
        events.retain(|_| is_kept.next() == Some(true));
    }

    async fn send_by_domain(&mut self, mut events: Vec<NumberedEvent>) -> Result<(), ImportError> {
        let homes = events.iter().filter_map(|(_, event)| event.home.as_ref());
        self.homes.resolve_homes(homes.collect()).await?;
        events.sort_by(|(_, a), (_, b)| name_buyer(a).cmp(&name_buyer(b)));
        self.keep_one_home(&mut events);
        events
            .chunk_by_mut(|(_, a), (_, b)| name_buyer(a) == name_buyer(b))
            .for_each(spread_strictest);
        part_shared_orders(&mut events, |event| event.order.as_mut());
        part_shared_orders(&mut events, |event| event.former.as_mut()?.order.as_mut());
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
            self.stored.conflicts += u64::from(answer.conflicts);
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
        events.try_for_each(|(line, event)| {
            if !spool.add_event(line, &event).map_err(ImportError::Spool)? {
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

/// Writes the youngest age and any refusal into all rows of one person, since they may need several calls.
fn spread_strictest(rows: &mut [NumberedEvent]) {
    let ages = rows.iter().filter_map(|(_, own)| own.age_band.as_deref()?.parse::<AgeBand>().ok());
    let youngest = ages.filter(|age| *age != AgeBand::Unknown).min_by_key(|age| age.lower_bound());
    let mut consents = rows.iter().filter_map(|(_, own)| own.consent.clone());
    let refusal = consents.rfind(|consent| matches!(consent.as_str(), "refused" | "withdrawn"));
    for (_, own) in rows {
        own.age_band = youngest.map(|age| age.to_string()).or(own.age_band.take());
        own.consent = refusal.clone().or(own.consent.take());
    }
}

/// Makes the numbers unique that several people have, as in a file that counts each customer's orders from 1. The cluster
/// would take them for one order.
fn part_shared_orders(
    events: &mut [NumberedEvent],
    select_number: fn(&mut v1::ImportedEvent) -> Option<&mut String>,
) {
    let mut first_people = HashMap::new();
    let mut shared = HashSet::new();
    for (_, event) in events.iter_mut().filter(|(_, event)| !event.person.is_empty()) {
        let Some(order) = select_number(event).cloned() else { continue };
        if *first_people.entry(order.clone()).or_insert(&event.person) != &event.person {
            shared.insert(order);
        }
    }
    for (_, event) in events {
        let person = event.person.clone();
        if let Some(order) = select_number(event).filter(|order| shared.contains(*order)) {
            let hash = Sha256::digest(format!("{order}\0{person}"));
            *order = hash.iter().take(16).map(|byte| format!("{byte:02x}")).collect();
        }
    }
}

/// Returns the answer to each call, and its left-out rows by their lines in the file.
async fn send_events(
    router: &RetryingClient,
    events: Vec<NumberedEvent>,
    progress: &ProgressBar,
) -> Result<Vec<(v1::ImportEventsResponse, RowReport)>, ImportError> {
    let mut answers = Vec::new();
    let mut rows_max = CALL_ROWS_MAX;
    let mut unsent = events.as_slice();
    while !unsent.is_empty() {
        let (call, rest) = unsent.split_at(find_call_end(unsent, rows_max));
        let rows = call.iter().map(|(_, event)| event);
        let answer: Option<v1::ImportEventsResponse> = if call.len() > CALL_ROWS_MIN {
            router.offer_lines(EVENTS_PATH, rows).await?
        } else {
            Some(router.send_lines(Method::POST, EVENTS_PATH, rows).await?)
        };
        let Some(answer) = answer else {
            rows_max = CALL_ROWS_MIN.max(call.len() / SHRINK_FACTOR);
            continue;
        };
        rows_max = CALL_ROWS_MAX.min(rows_max + GROWTH_ROWS);
        unsent = rest;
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

/// Returns the number of rows of the next call. If it can, a call ends with a person, or else with an order.
fn find_call_end(events: &[NumberedEvent], rows_max: usize) -> usize {
    let Some((call, [(_, next), ..])) = events.split_at_checked(rows_max) else {
        return events.len();
    };
    let last = call.iter().rposition(|(_, own)| own.person != next.person);
    let last = last.or_else(|| call.iter().rposition(|(_, own)| own.order != next.order));
    last.map_or(rows_max, |last| last + 1)
}

fn row_to_message(row: EventRow) -> v1::ImportedEvent {
    let EventRow { person, home, id, item, value, at, order, price, quantity, .. } = row;
    let age_band = row.age_band.map(str::to_owned);
    let consent = row.consent.map(str::to_owned);
    let event = v1::ImportedEvent {
        of: None,
        event: None,
        former: row
            .former
            .map(|former| v1::FormerIdentity { ids: former.ids, order: former.order }),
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
        price,
        quantity,
        currency: row.currency.map(str::to_owned),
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
