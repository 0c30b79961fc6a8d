//! The part of an account's export that stands under the ids of its guests. The app has dropped those ids.

use bailiwick_core::ids::DomainId;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use prost::Message as _;

use super::{facts_to_proto, profile_to_proto};
use crate::service::UserService;
use crate::service::user::access::LocalUser;
use crate::service::user_controls::interests_to_proto;

/// The bytes of all guests' events on the first page.
const GUEST_EVENT_BYTES_MAX: usize = 2 << 20;

impl UserService {
    /// Reads the events of each guest. `None` if they need pages of their own.
    pub(super) async fn read_guest_events(
        &self,
        guests: &[LocalUser],
    ) -> Result<Option<Vec<Vec<v1::Event>>>, Failure> {
        let mut all = Vec::new();
        let mut bytes = 0;
        for guest in guests {
            let (events, next) =
                self.read_event_page(guest, true, None, GUEST_EVENT_BYTES_MAX).await?;
            bytes += events.iter().map(|event| event.encoded_len()).sum::<usize>();
            if next.is_some() || bytes > GUEST_EVENT_BYTES_MAX {
                return Ok(None);
            }
            all.push(events);
        }
        Ok(Some(all))
    }

    pub(super) fn export_guests(
        &self,
        guests: &[LocalUser],
        events: Vec<Vec<v1::Event>>,
    ) -> Result<Vec<v1::GuestExport>, Failure> {
        let mut events = events.into_iter();
        let export_guest = |guest: &LocalUser| {
            let record = guest.shard.read_user(&guest.key)?;
            let record = self.context.open_local(&record)?.trim_for_account();
            Ok(v1::GuestExport {
                consent: Some(record.known.to_consent()),
                interests: Some(interests_to_proto(record.interests.clone(), None)),
                events: events.next().unwrap_or_default(),
                blocked: record.blocked_items.iter().map(|block| block.item.to_string()).collect(),
                visitor_slices: record.slices.iter().map(DomainId::to_string).collect(),
                facts: record.known.facts().map(facts_to_proto),
                profile: profile_to_proto(&record.profile),
                complaints: Vec::new(),
            })
        };
        guests.iter().map(export_guest).collect()
    }
}
