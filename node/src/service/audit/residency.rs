//! Looks for the made-up persons of other domains: in each node's files, log, metrics and users, and in what it receives.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::marker_watch::{LOG_WATCH, MarkerWatch};
use bailiwick_core::ids::{DomainId, Jurisdiction, NodeId};
use bailiwick_net::{NetMetrics, rpc};
use bailiwick_node_users::DeclaredInterests;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::has_records;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest as _;
use bailiwick_proto::v1;
use memchr::memmem;

use super::AuditService;
use super::probe::MadeUpPerson;
use crate::join::join_all;
use crate::metrics::NodeMetrics;
use crate::service::user::access::LocalUser;

const CALL_TIMEOUT: Duration = Duration::from_secs(50);
const PART_BYTES: u64 = 1 << 20;
/// The bytes that two parts of a file share. No trace is longer.
const OVERLAP_BYTES: usize = 64;
const PLANTED_FILE: &str = "audit-self-test";

/// Returns the numbers of the traces that a file has.
fn search_file(path: &Path, traces: &[Vec<u8>]) -> io::Result<Vec<usize>> {
    let file = File::open(path)?;
    let mut part = Vec::new();
    let mut found = vec![false; traces.len()];
    while (&file).take(PART_BYTES).read_to_end(&mut part)? > 0 {
        for (is_found, trace) in found.iter_mut().zip(traces) {
            *is_found |= memmem::find(&part, trace).is_some();
        }
        part.drain(..part.len().saturating_sub(OVERLAP_BYTES));
    }
    Ok((0..).zip(found).filter_map(|(number, is_found)| is_found.then_some(number)).collect())
}

/// Returns each file below a folder that has a trace, with the trace's number.
fn search_folder(dir: &Path, traces: &[Vec<u8>]) -> io::Result<Vec<(PathBuf, usize)>> {
    let mut hits = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let found = match (path.is_dir(), path.is_file()) {
            (true, _) => search_folder(&path, traces),
            (_, true) => search_file(&path, traces)
                .map(|found| found.into_iter().map(|at| (path.clone(), at)).collect::<Vec<_>>()),
            _ => Ok(Vec::new()),
        };
        match found {
            // The node deletes files meanwhile, and `lost+found` is not its own.
            Err(error)
                if error.kind() == io::ErrorKind::NotFound || path.ends_with("lost+found") => {}
            found => hits.extend(found?),
        }
    }
    Ok(hits)
}

fn list_watches(net: &NetMetrics) -> [(&'static str, &MarkerWatch); 2] {
    [("log", &LOG_WATCH), ("received", &net.received_markers)]
}

impl AuditService {
    /// Lets each node of this domain watch or search.
    pub(super) async fn search_domain(
        &self,
        request: &v1::ResidencyRequest,
    ) -> Result<v1::ResidencyFindings, Failure> {
        request.check()?;
        let mut planted = self.open_probes(&request.probes)?;
        let nodes = self.list_nodes();
        planted.retain(|person| request.search && request.leaked_markers.contains(&person.marker));
        for person in &planted {
            self.plant_rows(person).await?;
        }
        let parts =
            join_all(nodes.iter().map(|node| self.search_node(node, request)).collect::<Vec<_>>())
                .await;
        for person in &planted {
            self.erase_rows(person.local_key).await?;
        }
        let mut findings = v1::ResidencyFindings {
            domain: self.context.domain().to_string(),
            ..Default::default()
        };
        for (node, part) in nodes.iter().zip(parts) {
            let names =
                if part.is_some() { &mut findings.nodes } else { &mut findings.missing_nodes };
            names.push(node.name.to_string());
            findings.hits.extend(part.unwrap_or_default().hits);
        }
        Ok(findings)
    }

    async fn search_node(
        &self,
        node: &NodeId,
        request: &v1::ResidencyRequest,
    ) -> Option<v1::ResidencyFindings> {
        if *node == self.context.identity.node_id() {
            return tokio::time::timeout(CALL_TIMEOUT, self.search_here(request)).await.ok()?.ok();
        }
        self.parts.mesh.call::<rpc::ResidencySearch>(node, request, CALL_TIMEOUT).await.ok()
    }

    pub(crate) async fn search_here(
        &self,
        request: &v1::ResidencyRequest,
    ) -> Result<v1::ResidencyFindings, Failure> {
        let people = self.open_probes(&request.probes)?;
        if !request.search {
            self.watch_people(&people);
            return Ok(v1::ResidencyFindings::default());
        }
        let planted =
            people.iter().filter(|person| request.leaked_markers.contains(&person.marker));
        self.plant_leaks(&planted.collect::<Vec<_>>())?;
        let hits = self.find_hits(&people).await;
        self.plant_leaks(&[])?;
        Ok(v1::ResidencyFindings { hits: hits?, ..Default::default() })
    }

    pub(super) fn watch_people(&self, people: &[MadeUpPerson]) {
        for (_, trace) in people.iter().flat_map(MadeUpPerson::list_traces) {
            for (_, watch) in &list_watches(&self.parts.mesh.metrics()) {
                watch.watch_for(&trace);
            }
        }
    }

    pub(super) async fn find_hits(
        &self,
        people: &[MadeUpPerson],
    ) -> Result<Vec<v1::ResidencyHit>, Failure> {
        let to_hit = |person: &MadeUpPerson, what: &str, store: &str| v1::ResidencyHit {
            node: self.context.identity.name.to_string(),
            home: person.home.to_string(),
            what: what.to_owned(),
            store: store.to_owned(),
            file: None,
        };
        let registry =
            NodeMetrics::new(Arc::clone(&self.parts), Arc::clone(&self.cluster)).into_registry();
        let mut metrics = String::new();
        let mut hits = Vec::new();
        let mut names = Vec::new();
        let mut traces = Vec::new();
        prometheus_client::encoding::text::encode(&mut metrics, &registry)
            .map_err(Failure::broken)?;
        for person in people {
            let LocalUser { key, shard } = self.parts.users.locate_key(person.local_key).await?;
            shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
            hits.extend(
                has_records(shard.group.reader(), &key)?.then(|| to_hit(person, "rows", "users")),
            );
            if self.has_unlawful_tables(&person.home) {
                hits.push(to_hit(person, "tables", "memory"));
            }
            for (what, trace) in person.list_traces() {
                for (store, watch) in list_watches(&self.parts.mesh.metrics()) {
                    // A node that has started meanwhile has not watched, so it proves nothing.
                    let was_seen =
                        watch.was_seen(&trace).ok_or_else(|| Failure::unavailable("no watch"))?;
                    hits.extend(was_seen.then(|| to_hit(person, what, store)));
                }
                hits.extend(
                    memmem::find(metrics.as_bytes(), &trace)
                        .map(|_| to_hit(person, what, "metrics")),
                );
                names.push(to_hit(person, what, "files"));
                traces.push(trace);
            }
        }
        let data_dir = &self.parts.machine.config.data_dir;
        let dir = data_dir.clone();
        for (path, number) in self
            .scans
            .run_scan(move || search_folder(&dir, &traces))
            .await?
            .map_err(Failure::broken)?
        {
            let file = Some(path.strip_prefix(data_dir).unwrap_or(&path).display().to_string());
            hits.extend(names.get(number).cloned().map(|hit| v1::ResidencyHit { file, ..hit }));
        }
        Ok(hits)
    }

    /// Returns whether this node has counts of a domain that may not send them here. It reads the packs by itself, so that
    /// it does not share a fault with the code that sends and deletes.
    fn has_unlawful_tables(&self, sender: &DomainId) -> bool {
        let policy = &self.context.policy;
        let now = self.context.now();
        let is_reached = |home: &Jurisdiction| {
            policy.resolve_last_known(home, home, now).home.reach.contains(self.context.domain())
        };
        let homes = policy.list_homes(sender, now);
        let is_lawful = policy.read_ledger().is_sharing(sender)
            && !homes.is_empty()
            && homes.iter().all(is_reached);
        self.parts.learning.has_release_of(sender) && !is_lawful
    }

    /// Leaks persons into a file, the log and the metrics. Without persons, it removes the file and the label again.
    fn plant_leaks(&self, people: &[&MadeUpPerson]) -> Result<(), Failure> {
        let machine = &self.parts.machine;
        *machine.audit.leaked_markers.lock() = people.iter().map(|it| it.marker.clone()).collect();
        for person in people {
            tracing::error!(person = %person.id, "the self-test of an audit logs a made-up person");
        }
        let path = machine.config.data_dir.join(PLANTED_FILE);
        let traces = people.iter().flat_map(|it| it.list_traces()).flat_map(|(_, trace)| trace);
        match people.is_empty() {
            true if !path.exists() => Ok(()),
            true => fs::remove_file(path).map_err(Failure::broken),
            false => fs::write(path, traces.collect::<Vec<_>>()).map_err(Failure::broken),
        }
    }

    async fn plant_rows(&self, person: &MadeUpPerson) -> Result<(), Failure> {
        let LocalUser { key, shard } = self.parts.users.locate_key(person.local_key).await?;
        let interests = DeclaredInterests::default();
        let build = || {
            shard.builder.put_interests(shard.group.reader(), &key, &interests, self.context.now())
        };
        self.parts.users.propose_with_retry(&shard, &build).await?;
        Ok(())
    }

    pub(super) async fn erase_rows(&self, key: UserKey) -> Result<(), Failure> {
        let user = self.parts.users.locate_key(key).await?;
        self.users.erasures.erase_unreported(self.context.domain(), &user, self.context.now()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_is_found_where_two_parts_of_a_file_meet() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("inner/file");
        fs::create_dir(dir.path().join("inner")).unwrap();
        fs::write(&path, [&vec![0; PART_BYTES as usize - 3][..], b"marker"].concat()).unwrap();
        let traces = [b"absent".to_vec(), b"marker".to_vec()];
        assert_eq!(search_folder(dir.path(), &traces).unwrap(), [(path, 1)]);
    }
}
