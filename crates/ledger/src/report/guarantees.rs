//! Checks the guarantees of a domain under all packs that held in a period.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{PackSet, PolicyGuarantee, list_guarantees};
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::v1;
use jiff::civil::Date;

use crate::Ledger;
use crate::ledger::open_statement;

/// A new domain states its files one by one while its first node starts. Those within this time count as one change.
pub(super) const FOUNDING_MS: i64 = 60_000;

/// The packs that held for some time, and the days which that time touches.
struct LawPeriod {
    packs: PackSet,
    days: RangeInclusive<Date>,
}

/// Returns the message of a guarantee that was checked.
pub fn guarantee_to_proto(
    guarantee: &PolicyGuarantee,
    counterexample: Option<String>,
) -> v1::GuaranteeCheck {
    v1::GuaranteeCheck {
        id: guarantee.format_id(),
        place: guarantee.place.to_string(),
        claim: guarantee.describe_claim(),
        citation: guarantee.citation.to_owned(),
        holds: counterexample.is_none(),
        counterexample,
    }
}

impl Ledger {
    /// Checks the guarantees of the places that a domain stores, or those about one place. A suspension saves none.
    pub fn check_guarantees(
        &self,
        domain: &DomainId,
        place: Option<&Jurisdiction>,
        period: RangeInclusive<UnixMillis>,
    ) -> Vec<v1::GuaranteeCheck> {
        let laws = self.list_law_periods(domain, &period);
        let mut guarantees = BTreeSet::new();
        for LawPeriod { packs, days } in &laws {
            guarantees.extend(list_guarantees(packs).into_iter().filter(|guarantee| {
                place.is_none_or(|place| guarantee.is_about(place))
                    && guarantee.is_owed_by(domain, packs, days)
            }));
        }
        let laws: Vec<_> = laws.iter().map(|law| (&law.packs, &law.days)).collect();
        let check = |guarantee: &PolicyGuarantee| {
            guarantee_to_proto(guarantee, guarantee.find_counterexample(&laws))
        };
        guarantees.iter().map(check).collect()
    }

    fn list_law_periods(
        &self,
        domain: &DomainId,
        period: &RangeInclusive<UnixMillis>,
    ) -> Vec<LawPeriod> {
        let mut laws = Vec::<LawPeriod>::new();
        let last_day = period.end().utc_date().unwrap_or(Date::MAX);
        for at in self.list_change_times(domain, period) {
            let packs = self.restore_law(at).with_suspensions(&[]);
            let day = at.utc_date().unwrap_or(Date::MIN);
            if let Some(previous) = laws.last_mut() {
                if previous.packs == packs {
                    continue;
                }
                previous.days = *previous.days.start()..=day;
            }
            laws.push(LawPeriod { packs, days: day..=last_day });
        }
        laws
    }

    /// Returns the domain's first time in the period, and each later one at which the packs may have changed. A
    /// tightening counts from the time when all nodes had it.
    fn list_change_times(
        &self,
        domain: &DomainId,
        period: &RangeInclusive<UnixMillis>,
    ) -> BTreeSet<UnixMillis> {
        let is_older_than_ledger = self.first_packs.iter().next().is_some();
        let mut first = *period.start();
        let mut founded_by = None;
        let mut times = BTreeSet::new();
        for (statement, at) in self.list_statements(0).zip(self.list_statement_times()) {
            let Ok((origin, Some(content))) = open_statement(statement) else { continue };
            match content {
                Content::Join(_) if origin.domain == *domain && !is_older_than_ledger => {
                    founded_by = Some(at.plus_ms(FOUNDING_MS));
                    first = first.max(at);
                }
                Content::PackFile(_) if origin.domain == *domain && Some(at) <= founded_by => {
                    first = first.max(at)
                }
                Content::PackFile(_)
                | Content::FirstStaff(_)
                | Content::Start(_)
                | Content::Settle(_)
                | Content::SettleStatement(_) => {
                    times.insert(at);
                }
                Content::Join(_)
                | Content::Settings(_)
                | Content::Node(_)
                | Content::Machine(_)
                | Content::Staff(_) => {}
            }
        }
        times.insert(first);
        times.retain(|at| (first..=*period.end()).contains(at));
        times
    }
}
