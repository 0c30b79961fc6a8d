//! Gathers the decisions about one user from the logs of all nodes of the domain.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::VerifiedToken;
use bailiwick_core::ids::{NodeId, UnixMillis};
use bailiwick_core::policy::LimitKind;
use bailiwick_core::time::DAY_MS;
use bailiwick_net::{Mesh, rpc};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::decision_log::{FOUND_RECORDS_MAX, find_decisions};
use bailiwick_node_users::read::read_decision_subjects;
use bailiwick_node_users::{DataDisposition, DataOrigin, DataSource, UserPrivacyState};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{DecidedPack, DecisionRecord, DecisionSearch, FoundDecisions};
use bailiwick_proto::v1;
use tokio::time::{Instant, timeout};

use super::ScanQueue;
use crate::backup::BackupStore;
use crate::join::join_all;
use crate::keys::ClusterKeyRing;
use crate::service::UserAccess;
use crate::service::user::access::LocalUser;
use crate::service::user::person::CONCURRENT_GUESTS;
use crate::service::user_controls::time_to_rfc3339;

/// A node begins no further file of its log after this time.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Searches the decision logs of this domain.
pub(crate) struct DecisionFinder {
    pub(crate) users: Arc<UserAccess>,
    pub(crate) mesh: Arc<Mesh>,
    pub(crate) control: Arc<ControlState>,
    pub(crate) dir: PathBuf,
    pub(crate) scans: ScanQueue,
    /// The length that each file had when it was last sealed.
    pub(crate) sealed_lengths: tokio::sync::Mutex<BTreeMap<String, u64>>,
    pub(crate) backup: Option<BackupStore>,
    /// The logs of former members that need no further search in the backup.
    pub(crate) settled_logs: tokio::sync::Mutex<BTreeSet<String>>,
}

impl DecisionFinder {
    pub(super) async fn add_decisions(
        &self,
        token: &VerifiedToken,
        user: &LocalUser,
        guests: &[LocalUser],
        before: Option<UnixMillis>,
        export: &mut v1::ExportResponse,
    ) -> Result<(), Failure> {
        let search = DecisionSearch {
            row_key: user.key.as_bytes().to_vec(),
            before_ms: before.map_or(i64::MAX, |at| at.0),
            guests: guests.iter().map(|guest| guest.key.as_bytes().to_vec()).collect(),
        };
        let mut nodes = self.users.remote_domains.domain_nodes(self.users.context.domain());
        nodes.sort();
        let searches: Vec<_> = nodes.iter().map(|node| self.search_node(node, &search)).collect();
        let parts = join_all(searches).await;
        let mut records = Vec::new();
        let mut since_ms = 0;
        let mut members = BTreeSet::new();
        for (node, part) in nodes.iter().zip(parts) {
            let Some(part) = part else {
                export.missing_nodes.push(node.name.to_string());
                continue;
            };
            since_ms = part.since_ms.max(since_ms);
            members.extend(part.members);
            records.extend(part.records.into_iter().map(|record| (node, record)));
        }
        export.lost_logs = self.list_lost_logs(&members);
        export.missing_nodes.retain(|node| !export.lost_logs.contains(node));
        export.missing_nodes.extend(export.lost_logs.iter().cloned());
        let own = self.users.read_known(user)?;
        let of_guests = self.index_guests(guests)?;
        records.retain(|(_, record)| {
            let at = UnixMillis(record.at_ms);
            let guest = of_guests.get(&record.row_key);
            own.check_access(DataOrigin { at, source: DataSource::OwnDecision }).disposition
                == DataDisposition::Kept
                && guest.is_none_or(|guest| {
                    guest
                        .check_access(DataOrigin { at, source: DataSource::AccountExport })
                        .disposition
                        == DataDisposition::Kept
                })
        });
        // While a log is handed over, two nodes have it.
        records.sort_by(|(_, one), (_, other)| {
            (one.at_ms, &one.log_id).cmp(&(other.at_ms, &other.log_id))
        });
        records.dedup_by(|(_, one), (_, other)| one.log_id == other.log_id);
        if let Some((_, dropped)) = records.iter().nth_back(FOUND_RECORDS_MAX) {
            since_ms = since_ms.max(dropped.at_ms + 1);
        }
        // A user without rows has no stored home that could keep another issuer out.
        let is_allowed = |home: &str| {
            !token.names_only_some_users()
                || home.parse().is_ok_and(|home| token.may_speak_for(&home))
        };
        records.retain(|(_, record)| record.at_ms >= since_ms && is_allowed(&record.home));
        export.decisions = records
            .into_iter()
            .map(|(node, record)| decision_to_proto(node, record, &self.users.context.keys.cluster))
            .collect();
        export.decisions_since =
            if since_ms > 0 { time_to_rfc3339(UnixMillis(since_ms)) } else { None };
        Ok(())
    }

    /// Returns the record of each guest, by the names under which the log may know it.
    fn index_guests(
        &self,
        guests: &[LocalUser],
    ) -> Result<BTreeMap<Vec<u8>, UserPrivacyState>, Failure> {
        let mut index = BTreeMap::new();
        for guest @ LocalUser { key, shard } in guests {
            let known = self.users.read_known(guest)?;
            let names = read_decision_subjects(shard.group.reader(), &shard.cipher, key)?;
            for name in [&names.current[..], &names.unstored, key.as_bytes()] {
                index.insert(name.to_vec(), known.clone());
            }
        }
        Ok(index)
    }

    /// Returns the names of former members whose logs no node has, unless these would have expired by now.
    fn list_lost_logs(&self, searched: &BTreeSet<u64>) -> Vec<String> {
        let context = &self.users.context;
        let ledger = Arc::clone(&self.control.view().ledger);
        let days = context.policy.find_longest_days(LimitKind::LogDays, context.now());
        let retired = ledger.list_retired_since(context.now().plus_ms(-i64::from(days) * DAY_MS));
        let lost =
            retired.filter(|(id, node)| node.domain == *context.domain() && !searched.contains(id));
        lost.map(|(_, node)| node.name.to_string()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    async fn search_node(&self, node: &NodeId, search: &DecisionSearch) -> Option<FoundDecisions> {
        if *node == self.users.context.identity.node_id() {
            return timeout(CALL_TIMEOUT, self.search_own_log(search.clone())).await.ok()?.ok();
        }
        self.mesh.call::<rpc::DecisionSearch>(node, search, CALL_TIMEOUT).await.ok()
    }

    /// Returns the names under which the log may know a user.
    async fn list_subjects(&self, row_key: &[u8]) -> Result<[Vec<u8>; 3], Failure> {
        let user = row_key.try_into().map(UserKey::from_bytes);
        let user =
            user.map_err(|_| Failure::invalid_field("row_key", "a user key has 32 bytes"))?;
        let shard = self.users.shards.shard_of(&user);
        // The user may have got a key a moment ago. Without a quorum, this replica's rows must do.
        let _ = shard.group.read_barrier(self.users.context.time_limits.read_timeout).await;
        let names =
            shard.group.read(|rows| read_decision_subjects(rows, &shard.cipher, &user)).await?;
        Ok([names.current.into(), names.unstored.into(), row_key.into()])
    }

    pub(crate) async fn search_own_log(
        &self,
        search: DecisionSearch,
    ) -> Result<FoundDecisions, Failure> {
        let dir = self.dir.clone();
        let deadline = Instant::now() + SEARCH_TIME_MAX;
        self.users.context.decision_log.wait_for_queue().await;
        let mut subjects = Vec::new();
        let keys = [search.guests, vec![search.row_key]].concat();
        for keys in keys.chunks(CONCURRENT_GUESTS) {
            for names in
                join_all(keys.iter().map(|key| self.list_subjects(key)).collect::<Vec<_>>()).await
            {
                subjects.extend(names?);
            }
        }
        let scan =
            move || find_decisions(&dir, &subjects, search.before_ms, || Instant::now() < deadline);
        self.scans.run_scan(scan).await?.map_err(|error| {
            tracing::warn!(%error, "the decision log can't be searched");
            Failure::broken(error)
        })
    }
}

fn decision_to_proto(
    node: &NodeId,
    record: DecisionRecord,
    ring: &ClusterKeyRing,
) -> v1::LoggedDecision {
    let id = &record.log_id;
    let label = &record.label;
    let log_id = ring.open_stored(|keys| {
        keys.log_ids.has_made(id, label).then(|| keys.log_ids.format_id(id, label))
    });
    let pack_to_proto = |DecidedPack { pack, version, hash }| v1::PackRef { pack, version, hash };
    v1::LoggedDecision {
        at: time_to_rfc3339(UnixMillis(record.at_ms)).unwrap_or_default(),
        // A decision about events has a random id, and no label.
        log_id: log_id.unwrap_or_else(|| ring.first.log_ids.format_id(id, label)),
        node: node.name.to_string(),
        operation: record.operation,
        facts: Some(v1::AppFacts {
            home: record.home,
            service: record.service,
            age_band: record.age_band,
            gpc: record.gpc,
            age_assurance: record.age_assurance.unwrap_or_else(|| "declared".into()),
        }),
        location: record.location,
        purpose: record.purpose.unwrap_or_else(|| "feed".into()),
        local_hour: record.local_hour,
        consent: Some(v1::Consent {
            consent: record.consent,
            sensitive: record.sensitive,
            toggle: record.toggle,
            ..v1::Consent::default()
        }),
        variant: record.variant,
        profile_read: record.profile_read,
        event_store: record.event_store,
        reason_codes: record.reason_codes,
        packs: record.packs.into_iter().map(pack_to_proto).collect(),
    }
}
