//! Adds lists and reactions to the cells of the reports.

use bailiwick_core::report::{
    PeopleSketch, RevenueTally, Tally, TallyKind, TrafficShare, day_to_month,
};
use bailiwick_core::rng::CounterRng;
use bailiwick_proto::store::{
    CensusRecord, ListLabel, RevenueChange, RevenueRecord, TallyChange, TallyRecord,
};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::exposure::add_exposure;
use super::orders::mark_sale;
use crate::crypto::DataKey;
use crate::records::command_batch::CommandBatch;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal, skip_damaged};
use crate::records::schema::UsersRecordKind;
use crate::records::tally::{
    ALL_KINDS, ListCells, StoredTally, TallyPeriod, census_key, census_to_record, label_to_cells,
    label_to_revenue_cells, numbers_to_counts, record_to_census, record_to_revenue,
    revenue_to_record, tally_key,
};

/// Counts one change in its day's cell, and in its experiment's. In the first, the salt chooses each person's bit, so the
/// bits mean nothing once the day has ended. An experiment must know a person again on a later day.
pub(super) fn add_tally(
    batch: &mut CommandBatch<'_, '_>,
    salt: &DataKey,
    change: &TallyChange,
) -> Result<(), ApplyError> {
    let malformed =
        || CommandRefusal::malformed("a tally needs a label with a day, and four counts");
    let label = change.label.clone().filter(|label| label.day > 0).ok_or_else(malformed)?;
    // A replica of an earlier release would skip the purpose.
    let has_purposes = batch.log_version() >= LogVersion::SALES;
    let label = ListLabel { purpose: if has_purposes { label.purpose } else { 0 }, ..label };
    let counts = numbers_to_counts(&change.counts);
    let has_feedback = batch.log_version() >= LogVersion::FEEDBACK;
    let is_known = match change.counts.len() {
        TallyKind::FIRST_KINDS => true,
        TallyKind::RELEASE_0_6_KINDS => batch.log_version() >= LogVersion::PLAY_TALLIES,
        length => length == ALL_KINDS && has_feedback,
    };
    if !is_known {
        return Err(malformed().into());
    }

    let respondent = change.reacting_person.filter(|_| TallyKind::Answer.pick_count(&counts) > 0);
    let add_counts = |tally: &mut Tally, bucket: u32, seed: u64| {
        tally.add_counts(bucket as usize, &counts);
        for person in &change.people {
            tally.people.add_person(CounterRng::new(seed).draw_u64((*person).into()));
        }
        if let Some(person) = respondent {
            tally.respondents.add_person(person.into());
        }
    };
    let ListCells { of_day, of_experiment } = label_to_cells(&label);
    if let Some(cell) = of_experiment {
        let chance = find_arm_chance(&label).filter(|_| has_feedback);
        change_tally(batch, tally_key(TallyPeriod::Experiment, &cell), label.day, |tally| {
            add_counts(tally, label.bucket, label.experiment.into());
            let Some(chance) = chance else { return };
            let weighted = tally.weighted.get_or_insert_default();
            weighted.add_counts(label.bucket as usize, &counts, chance);
            if let Some(person) = change.reacting_person.filter(|_| respondent.is_none()) {
                weighted.sums.people.add_person(person.into());
            }
        })?;
    }
    if let Some(exposure) = change.exposure.as_ref().filter(|_| has_feedback) {
        add_exposure(batch, exposure)?;
    }
    let seed = u128::from_le_bytes(salt.keyed_hash("people", &[])) as u64;
    let key = tally_key(TallyPeriod::Day(label.day), &of_day);
    change_tally(batch, key, label.day, |tally| add_counts(tally, 0, seed))
}

fn find_arm_chance(label: &ListLabel) -> Option<TrafficShare> {
    TrafficShare::from_thousandths(label.arm_chance?)
}

/// Changes a cell for a list of `day`.
fn change_tally(
    batch: &mut CommandBatch<'_, '_>,
    key: Vec<u8>,
    day: u32,
    change: impl FnOnce(&mut Tally),
) -> Result<(), ApplyError> {
    let stored = skip_damaged(batch.get_plain::<TallyRecord>(&key))?.flatten();
    let mut stored =
        stored.map_or_else(|| StoredTally { days: [day; 2], ..Default::default() }, Into::into);
    stored.days = [stored.days[0].min(day), stored.days[1].max(day)];
    change(&mut stored.tally);
    batch.put_plain(key, &stored.into_record())
}

/// Adds a purchase to the revenue of the day on which it was booked, or takes it back there.
pub(super) fn add_revenue(
    batch: &mut CommandBatch<'_, '_>,
    change: &RevenueChange,
) -> Result<(), ApplyError> {
    let malformed = || CommandRefusal::malformed("revenue needs a label, a price and a day");
    let (label, sale) = change.label.as_ref().zip(change.sale.as_ref()).ok_or_else(malformed)?;
    let day = sale.booked_day.ok_or_else(malformed)?;
    let has_claims = batch.log_version() >= LogVersion::ORDER_CLAIMS;
    if let Some(mark) = &change.sale_mark
        && has_claims
        && !mark_sale(batch, mark, day)?
    {
        return Ok(());
    }
    let amount = sale.price * f64::from(sale.quantity);
    let ListCells { of_day, of_experiment } = label_to_revenue_cells(label, &sale.currency);
    let of_experiment = of_experiment.map(|cell| (cell, label.bucket as usize));
    for (cell, bucket) in of_experiment.into_iter().chain([(of_day, 0)]) {
        let key = UsersRecordKind::Revenue.day_key(day, &cell.encode_to_vec());
        let stored = skip_damaged(batch.get_plain(&key))?.flatten();
        if change.is_refund && stored.is_none() {
            continue;
        }
        let stored: RevenueRecord = stored.unwrap_or_default();
        let buyers = if has_claims { Vec::new() } else { add_buyer(&stored.buyers, change, day) };
        let mut tally = record_to_revenue(stored);
        book_amount(&mut tally, change, bucket, amount);
        batch.put_plain(key, &RevenueRecord { buyers, ..revenue_to_record(tally) })?;
    }

    let chance = find_arm_chance(label).filter(|_| batch.log_version() >= LogVersion::FEEDBACK);
    let Some((chance, cell)) = chance.zip(label_to_cells(label).of_experiment) else {
        return Ok(());
    };
    change_tally(batch, tally_key(TallyPeriod::Experiment, &cell), label.day, |tally| {
        let revenue = &mut tally.weighted.get_or_insert_default().sums.revenue;
        let revenue = revenue.entry(sale.currency.clone()).or_default();
        book_amount(revenue, change, label.bucket as usize, amount / chance.to_probability());
    })
}

fn book_amount(tally: &mut RevenueTally, change: &RevenueChange, bucket: usize, amount: f64) {
    if change.is_refund {
        tally.refund_purchase(bucket, amount);
    } else {
        tally.add_purchase(bucket, amount);
    }
}

/// Returns the bits of a cell's buyers after a change. Only release 0.4 reads them.
fn add_buyer(stored: &[u64], change: &RevenueChange, day: u32) -> Vec<u64> {
    let mut buyers = PeopleSketch(stored.try_into().unwrap_or_default());
    if !change.is_refund {
        let month = CounterRng::new((*day_to_month(day).start()).into());
        buyers.add_person(month.draw_u64(change.buyer.into()));
    }
    buyers.0.into()
}

/// Adds a node's counts to the cells of the census.
pub(super) fn add_to_census(
    batch: &mut CommandBatch<'_, '_>,
    cells: &[CensusRecord],
) -> Result<CommandOutcome, ApplyError> {
    for (label, mut cell) in cells.iter().cloned().map(record_to_census) {
        let key = census_key(label.day, &label);
        if let Some(stored) = skip_damaged(batch.get_plain(&key))?.flatten() {
            cell.add_cell(&record_to_census(stored).1);
        }
        batch.put_plain(key, &census_to_record(label, cell))?;
    }
    Ok(CommandOutcome::default())
}
