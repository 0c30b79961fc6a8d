//! Adds the titles and the card's reason to complaints. A complaint stores neither, so it keeps no item that its user
//! has had deleted from the history.

use std::collections::BTreeMap;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::ranking::ItemLookup as _;
use bailiwick_node_users::UserEvent;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::ContestedCard;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use bailiwick_proto::validate::AttributeAccess;

use crate::service::UserService;
use crate::service::user::access::LocalUser;

impl UserService {
    /// Reads a user's complaints with their reasons, the newest first.
    pub(in crate::service) async fn list_explained_complaints(
        &self,
        user: &LocalUser,
    ) -> Result<Vec<v1::Complaint>, Failure> {
        let mut complaints = self.list_complaints(user).await?;
        self.explain_complaints(user, complaints.iter_mut().collect::<Vec<_>>()).await?;
        Ok(complaints)
    }

    /// Explains the complaints among `cases`. `users` has the user of each case.
    pub(super) async fn explain_cases(&self, users: &[UserKey], cases: &mut [v1::DeskCase]) {
        let mut by_user = BTreeMap::<UserKey, Vec<_>>::new();
        for (user, case) in users.iter().zip(cases) {
            if let Some(complaint) = &mut case.complaint {
                by_user.entry(*user).or_default().push(complaint);
            }
        }
        for (key, complaints) in by_user {
            let user = LocalUser { key, shard: self.users.shards.shard_of(&key) };
            // One user who can't be read must not hide the other cases.
            if let Err(failure) = self.explain_complaints(&user, complaints).await {
                tracing::warn!(%failure, "failed to read the reason of a complaint");
            }
        }
    }

    /// Reads the events of the user and of each guest once.
    async fn explain_complaints(
        &self,
        user: &LocalUser,
        mut complaints: Vec<&mut v1::Complaint>,
    ) -> Result<(), Failure> {
        let mut cards = Vec::new();
        for complaint in &mut complaints {
            cards.extend(self.complaint_to_card(complaint));
            complaint.item_title = self.find_item_title(complaint.item());
        }
        if cards.is_empty() {
            return Ok(());
        }
        let mut impressions = BTreeMap::<String, UserEvent>::new();
        user.shard.group.open().await?;
        let guests = self.users.list_guests(user).await?;
        for owner in std::iter::once(user).chain(&guests) {
            let cards = cards.clone();
            let found =
                self.scan_events(owner, move |events| events.find_impressions(&cards)).await?;
            for (id, event) in self.context.open_local(&found)? {
                if impressions.get(id).is_none_or(|other| other.at < event.at) {
                    impressions.insert(id.clone(), event.clone());
                }
            }
        }
        for complaint in complaints {
            if let Some(reason) = impressions.remove(&complaint.id).and_then(|event| event.reason) {
                complaint.reason = Some(reason.key.as_str().to_owned());
                complaint.reason_item = reason.item.map(|item| item.to_string());
                complaint.reason_title = self.find_item_title(complaint.reason_item());
            }
        }
        Ok(())
    }

    fn complaint_to_card(&self, complaint: &v1::Complaint) -> Option<ContestedCard> {
        let item = complaint.item().parse().ok()?;
        let catalog = self.events.catalog.view();
        Some(ContestedCard {
            complaint: complaint.id.clone(),
            item: catalog.find_sku_owner(&item).unwrap_or(&item).to_string(),
            log_id: complaint.log_id.clone(),
            contested_at: UnixMillis(
                complaint.at.parse::<jiff::Timestamp>().ok()?.as_millisecond(),
            ),
        })
    }

    fn find_item_title(&self, item: &str) -> Option<String> {
        let item = item.parse().ok()?;
        let catalog = self.events.catalog.view_for(AttributeAccess::Public, self.context.now());
        let row = catalog.find_index(&item)?;
        Some(catalog.metadata(row)?.title.to_string()).filter(|title| !title.trim().is_empty())
    }
}
