//! The part of the log that a restore to an earlier time still applies.

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::ChangeOrigin;
use bailiwick_proto::store::person_body::Change as Body;

use crate::rows::profile::trim_entry;
use crate::{CommandRefusal, ConsentPatch, EventKind, StoredRequestFacts};

/// The part of a log that a replica applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AppliedPart {
    /// Every command.
    #[default]
    All,
    /// After this time only erasures, resets, choices, blocks and new keys. A restore to an earlier time must not undo them.
    WishesAfter(UnixMillis),
}

/// Takes from a change after `until` what the restore undoes. Returns whether something is left.
pub(super) fn keep_wishes(body: &mut Body, origin: ChangeOrigin, until: UnixMillis) -> bool {
    match (body, origin) {
        // A wrong file is a main reason to go back. Only what it forbids stays.
        (Body::Consent(change), ChangeOrigin::Import) => {
            ConsentPatch::from_change(change).is_ok_and(|patch| !patch.has_permission())
        }
        (Body::Events(linked), ChangeOrigin::Import) => {
            linked.events.retain(|event| event.kind == EventKind::Block.as_str());
            linked.facts = linked.facts.take().filter(|facts| {
                StoredRequestFacts::from_proto::<CommandRefusal>(facts)
                    .is_ok_and(|it| it.is_minor())
            });
            !linked.events.is_empty() || linked.facts.is_some()
        }
        // The source of a transfer is erased, so this is the only copy of the earlier events.
        (Body::Events(linked), _) => {
            let is_instruction = |kind: &str| kind.parse().is_ok_and(EventKind::is_instruction);
            linked.events.retain(|event| {
                let is_earlier = origin == ChangeOrigin::Transfer && event.at_ms <= until.0;
                is_earlier || is_instruction(&event.kind) || is_instruction(&event.of)
            });
            true
        }
        (Body::Profile(moving), _) => {
            for part in [&mut moving.entries, &mut moving.follows, &mut moving.older] {
                part.retain_mut(|entry| {
                    entry.at_ms <= until.0 || trim_entry(entry, |at_ms| at_ms > until.0)
                });
            }
            true
        }
        _ => true,
    }
}
