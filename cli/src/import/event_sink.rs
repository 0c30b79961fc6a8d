//! Splits events by home, and sends each to the router of its own domain.

use std::collections::BTreeMap;

use bailiwick_core::policy::AgeBand;
use bailiwick_import::{ColumnRole, EventRow, RowReport};
use bailiwick_proto::v1;
use bailiwick_proto::validate::read_json;
use http::Method;
use indicatif::ProgressBar;

use super::args::EventArgs;
use super::batches::{BatchSink, find_file_line};
use super::call_size::CallSize;
use super::catalog_check::CatalogCheck;
use super::error::{ImportError, ResumePoint};
use super::event_part::{EventPart, PART_ROWS_MAX, SharedOrders};
use super::event_spool::{EventSpool, NumberedEvent};
use super::homes::{EVENTS_PATH, HomeDirectory};
use super::output::StoredEvents;
use super::retrying_client::{ClusterClients, RetryingClient};

/// The most rows of one call. They stay far below the limit of 64 MiB.
const CALL_ROWS_MAX: usize = 5000;
const CALL_ROWS_MIN: usize = 100;
const SEVERAL_HOMES: &str = "the person's rows name homes in several domains; correct them, or use `--column home=` and --home";
const REFUSAL_WITHOUT_HOME: &str = "a refusal or a child's age can only go to the person's home domain, so give all rows of that person one home";

pub(super) struct EventSink {
    homes: HomeDirectory,
    /// The roles of the file's columns.
    roles: Vec<ColumnRole>,
    progress: ProgressBar,
    /// The rows of a file that is larger than a part. They are sent after the last batch.
    spool: Option<EventSpool>,
    /// `None` for a file without parts.
    first_unsent_part: Option<u64>,
    part: EventPart,
    /// The first line of `part`, until all of it is sent.
    first_unsent_line: Option<u64>,
    call_size: CallSize,
    pub(super) catalog: CatalogCheck,
    pub(super) stored: StoredEvents,
    pub(super) left_out: RowReport,
    /// The rows with a refusal that could not be sent to its person's domain.
    pub(super) unsent_refusals: RowReport,
}

impl EventSink {
    pub(super) async fn connect(
        clients: ClusterClients,
        args: &EventArgs,
        row_count: u64,
        roles: Vec<ColumnRole>,
        progress: ProgressBar,
    ) -> Result<Self, ImportError> {
        let part_count = EventSpool::count_parts(row_count, PART_ROWS_MAX as u64);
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
            roles,
            progress,
            spool,
            first_unsent_part: (part_count > 1).then_some(args.from_part),
            part: EventPart::default(),
            first_unsent_line: None,
            call_size: CallSize::new(CALL_ROWS_MIN..=CALL_ROWS_MAX),
            catalog,
            stored: StoredEvents::default(),
            left_out: RowReport::default(),
            unsent_refusals: RowReport::default(),
        })
    }

    /// Returns whether a buyer's rows name homes in several domains. Such a country is that of a trip or of a parcel.
    fn has_several_homes(&self, rows: &[NumberedEvent]) -> bool {
        let mut domains =
            rows.iter().filter_map(|(_, own)| self.homes.find_domain(own.home.as_ref()));
        let first = domains.next();
        domains.any(|domain| Some(domain) != first)
    }

    /// Reports the rows of a buyer whose domain is not known. Even the id must not go to a wrong one.
    fn leave_out_buyer(&mut self, rows: &[NumberedEvent]) {
        for (line, event) in rows {
            if event.of.is_none() && !lacks_home(event) {
                self.left_out.add_row(*line, SEVERAL_HOMES);
            }
            if event.has_restriction() {
                self.unsent_refusals.add_row(*line, REFUSAL_WITHOUT_HOME);
            }
        }
    }

    async fn collect_events(&mut self, events: Vec<NumberedEvent>) -> Result<(), ImportError> {
        for (line, event) in events {
            self.first_unsent_line.get_or_insert(line);
            self.part.add_event(line, event);
            if self.part.row_count >= PART_ROWS_MAX {
                self.send_part().await?;
            }
        }
        Ok(())
    }

    /// Sends the collected events, buyer by buyer. The cluster stores the rows of one person in one step.
    async fn send_part(&mut self) -> Result<(), ImportError> {
        let part = std::mem::take(&mut self.part);
        self.homes.resolve_homes(part.homes.iter().collect()).await?;
        let mut orders = SharedOrders::default();
        let mut former_orders = SharedOrders::default();
        let mut buyers = Vec::new();
        for buyer in part.buyers.into_values() {
            let rows = buyer.decode_events()?;
            if self.has_several_homes(&rows) || rows.iter().all(|(_, own)| lacks_home(own)) {
                self.leave_out_buyer(&rows);
                continue;
            }
            for (_, event) in rows.iter().filter(|(_, own)| !own.person.is_empty()) {
                let former = event.former.as_ref().and_then(|former| former.order.as_ref());
                orders.add_order(event.order.as_ref(), buyers.len());
                former_orders.add_order(former, buyers.len());
            }
            buyers.push(buyer);
        }
        let mut events = Vec::new();
        for buyer in buyers {
            let mut rows = buyer.decode_events()?;
            fill_in_homes(&mut rows);
            spread_strictest(&mut rows);
            for (_, event) in &mut rows {
                let former = event.former.as_mut().and_then(|former| former.order.as_mut());
                orders.make_unique(event.order.as_mut(), &event.person);
                former_orders.make_unique(former, &event.person);
            }
            events.extend(rows);
            if events.len() >= Self::BATCH_ROWS {
                self.send_by_domain(std::mem::take(&mut events)).await?;
            }
        }
        self.send_by_domain(events).await?;
        self.first_unsent_line = None;
        Ok(())
    }

    /// Reports the refusals of people whose domain runs, and gets no row for lack of a token.
    fn report_foreign_refusals(&mut self, events: &[NumberedEvent]) {
        for (line, event) in events.iter().filter(|(_, own)| own.has_restriction()) {
            if let Some(domain) = self.homes.find_missed_domain(event.home.as_ref()) {
                let reason = format!("the home is in the domain `{domain}`, so add its --token");
                self.unsent_refusals.add_row(*line, &reason);
            }
        }
    }

    async fn send_by_domain(&mut self, events: Vec<NumberedEvent>) -> Result<(), ImportError> {
        self.report_foreign_refusals(&events);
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
            .map(|(router, events)| send_events(router, events, &self.progress, &self.call_size));
        for CallResult { answer, left_out, unstored_refusals } in
            futures::future::try_join_all(sending).await?.into_iter().flatten()
        {
            self.stored.linked += u64::from(answer.linked);
            self.stored.counted += u64::from(answer.counted);
            self.stored.duplicates += u64::from(answer.duplicates);
            self.stored.undone += u64::from(answer.undone);
            self.stored.not_undone += u64::from(answer.not_undone);
            self.stored.choices += u64::from(answer.choices);
            self.stored.conflicts += u64::from(answer.conflicts);
            self.stored.linked_ids += u64::from(answer.linked_ids);
            self.left_out.add_report(left_out);
            self.unsent_refusals.add_report(unstored_refusals);
        }
        Ok(())
    }
}

impl BatchSink for EventSink {
    type Row = EventRow;
    const BATCH_ROWS: usize = 3 * CALL_ROWS_MAX;

    async fn send_batch(&mut self, rows: Vec<(u64, EventRow)>) -> Result<(), ImportError> {
        self.catalog.check_items(&rows).await?;
        let mut events = Vec::with_capacity(rows.len());
        for (line, row) in rows {
            match row.exported.as_ref().map(|json| read_json(json.as_bytes())) {
                None => events.push((line, row_to_message(row, &self.roles))),
                Some(Ok(event)) => events.push((line, event)),
                Some(Err(failure)) => self.left_out.add_row(line, &failure.message),
            }
        }
        let Some(spool) = &mut self.spool else {
            return self.collect_events(events).await;
        };
        events.into_iter().try_for_each(|(line, event)| {
            if !spool.add_event(line, &event).map_err(ImportError::Spool)? {
                self.progress.dec_length(1);
            }
            Ok(())
        })
    }

    async fn send_rest(&mut self) -> Result<(), ImportError> {
        let Some(mut spool) = self.spool.take() else { return self.send_part().await };
        while let Some(mut part) = spool.take_part().map_err(ImportError::Spool)? {
            loop {
                let events = part.read_events(Self::BATCH_ROWS).map_err(ImportError::Spool)?;
                if events.is_empty() {
                    break;
                }
                self.collect_events(events).await?;
            }
            self.send_part().await?;
            self.first_unsent_part = Some(part.number + 1);
        }
        Ok(())
    }

    fn find_resume_point(&self, line: u64) -> ResumePoint {
        let line = self.first_unsent_line.unwrap_or(line);
        self.first_unsent_part.map_or(ResumePoint::Line(line), ResumePoint::Part)
    }
}

fn lacks_home(event: &v1::ImportedEvent) -> bool {
    event.home() == EventRow::UNKNOWN_HOME
}

fn is_refusal(consent: &str) -> bool {
    matches!(consent, "refused" | "withdrawn")
}

/// Sends the refusals from a person's rows without a home to the home of that person's other rows.
fn fill_in_homes(rows: &mut [NumberedEvent]) {
    let Some((_, located)) = rows.iter().find(|(_, own)| !lacks_home(own)) else { return };
    let home = located.home.clone();
    for (_, own) in rows.iter_mut().filter(|(_, own)| lacks_home(own)) {
        own.home.clone_from(&home);
    }
}

/// Writes the youngest age and any refusal into all rows of one person, since they may need several calls.
fn spread_strictest(rows: &mut [NumberedEvent]) {
    let ages = rows.iter().filter_map(|(_, own)| own.age_band.as_deref()?.parse::<AgeBand>().ok());
    let youngest = ages.filter(|age| *age != AgeBand::Unknown).min_by_key(|age| age.lower_bound());
    let mut consents = rows.iter().filter_map(|(_, own)| own.consent.clone());
    let refusal = consents.rfind(|consent| is_refusal(consent));
    let is_any = |has: fn(&v1::ImportedEvent) -> bool| rows.iter().any(|(_, own)| has(own));
    let is_switched_off = is_any(|own| own.toggle() == "off");
    let refuses_sensitive = is_any(|own| own.sensitive() == "no");
    let refuses_ads = is_any(|own| own.purposes.iter().any(|it| it.advertising() == "off"));
    let refuses_mail = is_any(|own| own.purposes.iter().any(|it| it.notification() == "off"));
    for (_, own) in rows {
        if refuses_ads {
            own.purposes.get_or_insert_default().advertising = Some("off".to_owned());
        }
        if refuses_mail {
            own.purposes.get_or_insert_default().notification = Some("off".to_owned());
        }
        own.toggle = is_switched_off.then(|| "off".to_owned()).or(own.toggle.take());
        own.sensitive = refuses_sensitive.then(|| "no".to_owned()).or(own.sensitive.take());
        own.age_band = youngest.map(|age| age.to_string()).or(own.age_band.take());
        own.consent = refusal.clone().or(own.consent.take());
    }
}

/// The answer to a call, with its reports by the lines of the file.
struct CallResult {
    answer: v1::ImportEventsResponse,
    left_out: RowReport,
    unstored_refusals: RowReport,
}

fn groups_to_report(groups: &[v1::LeftOutRows], call: &[NumberedEvent]) -> RowReport {
    let mut report = RowReport::default();
    for group in groups {
        let lines = group.lines.iter().filter_map(|line| find_file_line(call, *line));
        report.add_rows(group.count.into(), lines, &group.reason);
    }
    report
}

async fn send_events(
    router: &RetryingClient,
    events: Vec<NumberedEvent>,
    progress: &ProgressBar,
    size: &CallSize,
) -> Result<Vec<CallResult>, ImportError> {
    let mut answers = Vec::new();
    let mut unsent = events.as_slice();
    while !unsent.is_empty() {
        let (call, rest) = unsent.split_at(find_call_end(unsent, size.rows()));
        let rows = call.iter().map(|(_, event)| event);
        let answer: Option<v1::ImportEventsResponse> =
            router.offer_lines(Method::POST, EVENTS_PATH, rows, size).await?;
        let Some(answer) = answer else { continue };
        unsent = rest;
        answers.push(CallResult {
            left_out: groups_to_report(&answer.left_out, call),
            unstored_refusals: groups_to_report(&answer.unstored_refusals, call),
            answer,
        });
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

/// The columns of a file, and the switches that one of its rows turns off.
struct FileSwitches<'a> {
    roles: &'a [ColumnRole],
    switched_off: &'a [ColumnRole],
}

impl FileSwitches<'_> {
    fn to_answer(&self, role: ColumnRole, refusal: &str) -> Option<String> {
        let word = if self.switched_off.contains(&role) { refusal } else { "unset" };
        self.roles.contains(&role).then(|| word.to_owned())
    }
}

/// A column that refuses nothing is sent as an open question. So the node can tell when the file changes to a refusal.
fn row_to_message(row: EventRow, roles: &[ColumnRole]) -> v1::ImportedEvent {
    let EventRow { person, home, id, item, value, at, order, price, quantity, .. } = row;
    let age_band = row.age_band.map(str::to_owned);
    let open_consent = roles.contains(&ColumnRole::Consent).then_some("none");
    let consent = row.consent.or(open_consent).map(str::to_owned);
    let switches = FileSwitches { roles, switched_off: &row.switched_off };
    let purposes = v1::PurposeSwitches {
        advertising: switches.to_answer(ColumnRole::Advertising, "off"),
        notification: switches.to_answer(ColumnRole::Notification, "off"),
    };
    let event = v1::ImportedEvent {
        toggle: switches.to_answer(ColumnRole::Toggle, "off"),
        sensitive: switches.to_answer(ColumnRole::SensitiveConsent, "no"),
        purposes: (purposes != v1::PurposeSwitches::default()).then_some(purposes),
        former: row.former.map(|former| v1::FormerIdentity {
            ids: former.ids,
            order: former.order,
            person: former.person,
        }),
        person,
        home,
        age_band,
        consent,
        id,
        item,
        kind: if row.kind == EventRow::CHOICES { "" } else { row.kind }.to_owned(),
        value,
        at,
        order,
        price,
        quantity,
        currency: row.currency.map(str::to_owned),
        progress: row.progress,
        ..v1::ImportedEvent::default()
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
