//! Forwarding addresses. A new home leaves one with the former home, for the account and each guest. It brings their
//! later refusals to the account, although the former home keeps no id and a guest's id never leaves.

use std::collections::BTreeMap;

use bailiwick_auth::VerifiedToken;
use bailiwick_core::ids::UnixMillis;
use bailiwick_node_users::read::{has_records, read_forwarding};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::PassedRefusals;
use bailiwick_proto::peer::home_notice::Content;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{ForwardingAddress, ForwardingChange, Sealed};
use prost::Message as _;

use super::notices::HOPS_MAX;
use super::{NoticeSource, parse_user_key};
use crate::service::UserAccess;
use crate::service::user::access::LocalUser;

const ADDRESS_PURPOSE: &str = "address";

impl UserAccess {
    /// Returns the address of a user who moves here. Only this domain can open it.
    pub(in crate::service) fn seal_address(&self, user: &LocalUser) -> Result<Vec<u8>, Failure> {
        Ok(self.seal_for_domain(ADDRESS_PURPOSE, &user.key.as_bytes().to_vec())?.encode_to_vec())
    }

    /// Stores the address of a user who moves away. A new home of release 0.4 sends none.
    pub(in crate::service) async fn begin_forwarding(
        &self,
        user: &LocalUser,
        token: &VerifiedToken,
        sealed_key: Option<Vec<u8>>,
    ) -> Result<(), Failure> {
        let Some(sealed_key) = sealed_key else { return self.end_forwarding(user).await };
        let address = ForwardingAddress {
            domain: self.find_owner(&token.home).to_string(),
            sealed_key,
            home: Some(token.home.to_string()),
            moved_ms: Some(self.context.now().0),
        };
        Box::pin(self.store_forwarding(user, Some(address))).await
    }

    /// Returns whether a resident's address leads to a token's home. A user who had no rows at their move has no other
    /// link, and late events may have made rows since.
    pub(in crate::service) fn is_forwarded(
        &self,
        token: &VerifiedToken,
        resident: &LocalUser,
    ) -> Result<bool, Failure> {
        let address = read_forwarding(resident.shard.group.reader(), &resident.key)?;
        Ok(address.is_some_and(|it| it.domain == self.find_owner(&token.home).as_str()))
    }

    /// Deletes the address of a user who has moved back, or is erased.
    pub(in crate::service) async fn end_forwarding(&self, user: &LocalUser) -> Result<(), Failure> {
        if read_forwarding(user.shard.group.reader(), &user.key)?.is_some() {
            Box::pin(self.store_forwarding(user, None)).await?;
        }
        Ok(())
    }

    async fn store_forwarding(
        &self,
        account: &LocalUser,
        address: Option<ForwardingAddress>,
    ) -> Result<(), Failure> {
        let mut by_group = BTreeMap::new();
        for LocalUser { key, shard } in self.list_other_ids(account).await? {
            let (_, keys) = by_group.entry(shard.group.id().clone()).or_insert((shard, Vec::new()));
            keys.push(key.as_bytes().to_vec());
        }
        // The account comes last, so a second try still sees that work is left.
        let own = (account.shard.clone(), vec![account.key.as_bytes().to_vec()]);
        for (shard, row_keys) in by_group.into_values().chain([own]) {
            if shard.has_outbox() {
                let change = ForwardingChange { row_keys, address: address.clone() };
                self.commit_plain(&shard, Change::Forwarding(change)).await?;
            }
        }
        Ok(())
    }

    /// Queues refusals for the user's address. Returns whether there is one.
    pub(in crate::service) async fn forward_refusals(
        &self,
        user: &LocalUser,
        refusals: &PassedRefusals,
        requested_at: UnixMillis,
    ) -> Result<bool, Failure> {
        let Some(address) = read_forwarding(user.shard.group.reader(), &user.key)? else {
            return Ok(false);
        };
        if refusals.hops < HOPS_MAX {
            let domain = address.domain.parse().map_err(Failure::broken)?;
            let refusals = PassedRefusals {
                hops: refusals.hops + 1,
                address: Some(address.sealed_key),
                ..refusals.clone()
            };
            let nameless = NoticeSource { user, name: Sealed::default(), requested_at };
            self.queue_notice(&nameless, &[domain], Content::Refusals(refusals)).await?;
        }
        Ok(true)
    }

    /// Returns the user of an address, as the leader has them. One that this domain has not sealed names no user.
    pub(in crate::service) async fn locate_address(
        &self,
        address: &[u8],
    ) -> Result<Option<LocalUser>, Failure> {
        let sealed = Sealed::decode(address).unwrap_or_default();
        let Ok(key) = self.open_for_domain::<Vec<u8>>(ADDRESS_PURPOSE, &sealed) else {
            return Ok(None);
        };
        let user = self.locate_key(parse_user_key(&key)?).await?;
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        Ok(Some(user))
    }

    /// Stores refusals that have come to an address.
    pub(super) async fn receive_forwarded(
        &self,
        refusals: &PassedRefusals,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        let Some(user) = self.locate_address(refusals.address()).await? else { return Ok(()) };
        let has_moved_on = self.forward_refusals(&user, refusals, requested_at).await?;
        if has_moved_on && !has_records(user.shard.group.reader(), &user.key)? {
            return Ok(());
        }
        self.store_refusals(&user, refusals, requested_at).await?;
        self.share_choices(&user).await
    }
}
