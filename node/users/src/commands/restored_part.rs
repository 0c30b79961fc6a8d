//! The part of the log that a restore to an earlier time still applies.

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::person_body::Change as Body;
use bailiwick_proto::store::{ChangeOrigin, MergedRecord};
use bailiwick_raft::types::LogVersion;

use crate::records::profile::trim_entry;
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
pub(super) fn keep_wishes(
    body: &mut Body,
    origin: ChangeOrigin,
    until: UnixMillis,
    log_version: LogVersion,
) -> bool {
    match (body, origin) {
        // A wrong file is a main reason to go back. Only what it forbids stays.
        (Body::Consent(change), ChangeOrigin::Import) => {
            let patch = ConsentPatch::from_change(change).ok();
            let Some(refusals) = patch.and_then(ConsentPatch::select_refusals) else {
                return false;
            };
            *change = refusals.to_change();
            true
        }
        // The link by which another id has passed a permission on may be undone.
        (Body::Consent(change), ChangeOrigin::Link) => ConsentPatch::from_change(change)
            .is_ok_and(|patch| patch.carried_times.is_some() || patch.only_refuses()),
        (Body::Merged(link), _) => !is_of_rename(link, origin, log_version),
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
            for part in moving.parts_mut() {
                part.retain_mut(|entry| {
                    entry.at_ms <= until.0 || trim_entry(entry, |at_ms| at_ms > until.0)
                });
            }
            true
        }
        (
            Body::Consent(_)
            | Body::Interests(_)
            | Body::Slice(_)
            | Body::Complaint(_)
            | Body::ResidentHome(_),
            _,
        ) => true,
    }
}

/// Returns whether a change of links is a step of an import's rename, or rests on an unchecked one.
fn is_of_rename(link: &MergedRecord, origin: ChangeOrigin, log_version: LogVersion) -> bool {
    match origin {
        ChangeOrigin::Import => true,
        // A guest follows its renamed account, or a renamed id begins to count there. A change with both flags only
        // moves an id from a stranger to its own other spelling.
        ChangeOrigin::Link => link.replaces_links != link.is_renamed,
        // Release 0.6 gave the step of the former id no origin. It gave a guest who logged in under a renamed id to the
        // newest one, without that id's name, although that may be a stranger.
        _ => {
            let is_for_other_id = !link.guests.is_empty() && link.name.is_none();
            link.replaces_links || is_for_other_id && log_version == LogVersion::RELEASE_0_6
        }
    }
}
