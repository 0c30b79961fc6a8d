//! The bounds of what staff may add. Every node keeps the whole ledger in memory.
//!
//! The node that takes a statement checks them, and replicas don't. So the statements of earlier releases still count.

use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{Suspension, SuspensionScope};
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::StaffSignature;
use bailiwick_proto::store::statement_body::Content;

use super::parse_suspension;
use crate::draft::{DraftPhase, LawChange, SuspensionPhase};
use crate::ledger::open_statement;
use crate::refusal::require;
use crate::{Ledger, LedgerRefusal, StaffAction, StaffStatement};

/// The most suspensions of single places in a domain. The whole domain can always be suspended.
const PLACE_SUSPENSIONS_MAX: usize = 32;
const STATEMENTS_PER_DAY_MAX: usize = 200;
const SOURCE_BYTES_PER_DAY_MAX: usize = 1 << 20;

impl Ledger {
    /// Checks that a person's statement stays within the bounds.
    ///
    /// # Errors
    /// [`LedgerRefusal::Conflict`], with what to do instead.
    pub fn check_bounds(
        &self,
        domain: &DomainId,
        signed: &StaffSignature,
        now: UnixMillis,
    ) -> Result<(), LedgerRefusal> {
        match StaffStatement::parse(&signed.statement)?.action {
            StaffAction::Suspend { place, target, .. } => {
                let place = place.as_ref().map(Jurisdiction::to_canonical);
                self.check_room_for_suspension(
                    domain,
                    &parse_suspension(domain, place.as_ref(), &target)?,
                )
            }
            // A key can be revoked only once, and that must never wait.
            StaffAction::RevokeKey { .. } => Ok(()),
            _ => self.check_daily_share(signed, now),
        }
    }

    fn check_room_for_suspension(
        &self,
        domain: &DomainId,
        new: &Suspension,
    ) -> Result<(), LedgerRefusal> {
        let is_ending = |id: &String| {
            let mut activated = self.drafts.values().filter(|draft| {
                matches!(draft.phase, DraftPhase::Scheduled | DraftPhase::Spreading(_))
            });
            activated.any(|draft| matches!(&draft.change, LawChange::Lift(lifted) if lifted == id))
        };
        let holding = self.suspensions.iter().filter(|(id, own)| {
            own.domain == *domain && own.phase != SuspensionPhase::Lifted && !is_ending(id)
        });
        let mut place_count = 0;
        for (id, own) in holding {
            let scope = match &own.rule.scope {
                SuspensionScope::Place(place) => SuspensionScope::Place(place.to_canonical()),
                whole => whole.clone(),
            };
            place_count += usize::from(matches!(scope, SuspensionScope::Place(_)));
            let message = format!("this suspension holds already, as {id:.12}");
            require(
                (&scope, own.rule.target) != (&new.scope, new.target),
                LedgerRefusal::Conflict(message),
            )?;
        }
        let message = format!(
            "{PLACE_SUSPENSIONS_MAX} suspensions of jurisdictions are in force in {domain}; suspend the whole domain, or lift one"
        );
        let is_whole = matches!(new.scope, SuspensionScope::Domain(_));
        require(is_whole || place_count < PLACE_SUSPENSIONS_MAX, LedgerRefusal::Conflict(message))
    }

    fn check_daily_share(
        &self,
        signed: &StaffSignature,
        now: UnixMillis,
    ) -> Result<(), LedgerRefusal> {
        let source_bytes = |own: &StaffSignature| own.source.as_ref().map_or(0, String::len);
        let mut count = 1;
        let mut bytes = source_bytes(signed);
        let statements = self.entries.iter().rev().filter_map(|own| own.entry.statement.as_ref());
        for (origin, content) in statements.filter_map(|own| open_statement(own).ok()) {
            match content {
                Some(Content::Staff(own)) if own.key == signed.key => {
                    if origin.at < now.plus_ms(-DAY_MS) {
                        break;
                    }
                    count += 1;
                    bytes += source_bytes(&own);
                }
                _ => {}
            }
        }
        let message = format!(
            "a key may sign {STATEMENTS_PER_DAY_MAX} statements and 1 MiB of packs in 24 hours; wait, or ask a colleague"
        );
        let fits = count <= STATEMENTS_PER_DAY_MAX && bytes <= SOURCE_BYTES_PER_DAY_MAX;
        require(fits, LedgerRefusal::Conflict(message))
    }
}
