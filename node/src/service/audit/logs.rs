//! Checks the decision logs of all nodes. This node fetches each file, so no other node vouches for its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bailiwick_core::ids::{NodeId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::decision_log::folder::{LogFileName, MEMBERS_FILE};
use bailiwick_node_users::decision_log::{check_file, count_sealed};
use bailiwick_node_users::read::read_log_heads;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::LogHeadRecord;
use bailiwick_proto::{v1, validate};
use data_encoding::HEXLOWER;
use futures::FutureExt as _;
use tokio::time::Instant;

use super::AuditService;
use super::replay::DecisionReplayer;
use crate::backup::BackupError;
use crate::join::join_all;
use crate::service::export::{PART_BYTES, RECOVERED_FILE, describe_head, parse_recovered};

/// An answer begins no further file after this time.
const PAGE_TIME: Duration = Duration::from_secs(10);
const PAGE_FILES_MAX: usize = 2000;

/// A file that a node or a head names. Files sort in the order of their chains.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AuditedFile {
    log: String,
    name: LogFileName,
    path: String,
}

impl AuditedFile {
    fn parse(path: &str) -> Option<Self> {
        let log = path.split_once('/')?.0.to_owned();
        let name = LogFileName::parse_records(path)?;
        Some(Self { log, name, path: path.to_owned() })
    }

    fn writer(&self) -> &str {
        self.log.rsplit_once('.').map_or("", |(node, _)| node)
    }

    fn has_series_of(&self, other: &Self) -> bool {
        (&self.log, self.name.log_days) == (&other.log, other.name.log_days)
    }
}

/// One answer under way.
struct LogPage {
    audit: v1::LogAudit,
    heads: BTreeMap<String, LogHeadRecord>,
    /// The nodes that answer, each with the lengths of its files.
    holders: Vec<(NodeId, BTreeMap<String, u64>)>,
    /// The logs of lost nodes, each with the lengths of the files that the backup had.
    lost_logs: BTreeMap<String, BTreeMap<String, u64>>,
    replayer: Option<DecisionReplayer>,
}

impl LogPage {
    fn has_file(&self, path: &str) -> bool {
        self.holders.iter().any(|(_, lengths)| lengths.contains_key(path))
    }

    /// Notes a loss, if the end of a lost node's file explains why it has only `length` of its sealed bytes.
    fn note_loss(&mut self, file: &AuditedFile, length: u64, sealed: u64) -> bool {
        let name = file.path.rsplit('/').next().unwrap_or_default();
        let saved = self.lost_logs.get(&file.log).map(|files| files.get(name).copied());
        let is_lost = length < sealed && saved.is_some_and(|saved| length >= saved.unwrap_or(0));
        let day = file.name.began.utc_date().unwrap_or_default().to_string();
        let loss = v1::LogLoss { node: file.writer().to_owned(), day };
        if is_lost && !self.audit.losses.contains(&loss) {
            self.audit.losses.push(loss);
        }
        is_lost
    }

    fn add_finding(&mut self, file: &str, problem: impl Into<String>) {
        self.audit.findings.push(v1::LogFinding { file: file.to_owned(), problem: problem.into() });
    }
}

impl AuditService {
    /// Checks the next files of a period. With a replayer, it also makes their decisions again.
    pub(super) async fn audit_logs(
        &self,
        request: &v1::LogAuditRequest,
        replayer: Option<DecisionReplayer>,
    ) -> Result<v1::LogAudit, Failure> {
        let days = validate::parse_period(request.from(), request.to())?;
        let after = AuditedFile::parse(request.after_file());
        if after.is_none() && !request.after_file().is_empty() {
            return Err(Failure::invalid_field(
                "after_file",
                "after_file must be the `next` of an answer",
            ));
        }
        let mut page = self.open_page(replayer).await?;
        let expiry = self.users.decisions.find_expiry();
        let listed = page.holders.iter().flat_map(|(_, lengths)| lengths.keys());
        let files = listed.chain(page.heads.keys()).filter_map(|path| AuditedFile::parse(path));
        let files: BTreeSet<_> = files
            .filter(|file| {
                u32::try_from(file.name.began.0 / DAY_MS).is_ok_and(|day| days.contains(&day))
                    && !expiry.has_expired(&file.path)
                    && Some(file) >= after.as_ref()
            })
            .collect();
        let began = Instant::now();
        let mut last = None::<(&AuditedFile, Option<Vec<u8>>)>;
        for (number, file) in files.iter().enumerate() {
            if number > 1 && (began.elapsed() > PAGE_TIME || number > PAGE_FILES_MAX) {
                page.audit.next = last.map(|(file, _)| file.path.clone());
                break;
            }
            // The last file of the page before is read again, for its last hash alone.
            let earlier = (Some(file) == after.as_ref()).then(|| page.audit.clone());
            let hashes = self.audit_file(&mut page, file).await?;
            page.audit = earlier.unwrap_or(page.audit);
            if let (Some((before, Some(end))), Some((start, _))) = (&last, &hashes)
                && before.has_series_of(file)
                && end != start
            {
                page.add_finding(
                    &file.path,
                    "it does not follow from the file before: records are missing between them",
                );
            }
            last = Some((file, hashes.and_then(|(_, end)| end)));
        }
        let ok = page.audit.findings.is_empty() && page.audit.missing_nodes.is_empty();
        Ok(v1::LogAudit { ok, ..page.audit })
    }

    /// Each node seals its files when it lists them. The heads are read after that, and the files after the heads.
    async fn open_page(&self, replayer: Option<DecisionReplayer>) -> Result<LogPage, Failure> {
        self.context.require_policy_lease()?;
        let recovery = self.users.decisions.recover_logs().boxed().await;
        let nodes = self.list_nodes();
        let shard = self.parts.users.shards.first();
        let lists = nodes.iter().map(|node| self.users.decisions.fetch_lengths(node));
        let lists = join_all(lists).await;
        shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let heads =
            shard.group.scan(|rows| self.scans.try_scan(move || read_log_heads(&rows, ""))).await?;
        let domain = self.context.domain().to_string();
        let checked_by = self.context.identity.name.to_string();
        let audit = v1::LogAudit { domain, checked_by, ..Default::default() };
        let mut page =
            LogPage { audit, heads, holders: Vec::new(), lost_logs: BTreeMap::new(), replayer };
        for (node, list) in nodes.into_iter().zip(lists) {
            match list {
                Ok(lengths) => page.holders.push((node, lengths)),
                Err(_) => page.audit.missing_nodes.push(node.name.to_string()),
            }
        }
        self.find_lost_logs(&mut page).await;
        match recovery {
            Err(BackupError::Damaged { name, what }) => page.add_finding(
                &name,
                format!("its copy in the backup {what}: put the original object back"),
            ),
            Err(error) => tracing::warn!(%error, "the audit can't read the backup"),
            Ok(()) => {}
        }
        let expired_ms = page.heads.get("").map_or(0, |row| row.expires_ms);
        if expired_ms > self.context.now().0 + DAY_MS {
            page.add_finding(
                "",
                "heads were deleted before their time: a node has had a wrong clock, or lies",
            );
        }
        Ok(page)
    }

    /// Finds the former members whose log is on no node, or has come from the backup.
    async fn find_lost_logs(&self, page: &mut LogPage) {
        for log in self.users.decisions.list_retired_logs(UnixMillis(0)) {
            let recovered = format!("{log}/{RECOVERED_FILE}");
            if page.has_file(&recovered) {
                let lines = self.fetch_file(page, &recovered).await.unwrap_or_default();
                page.lost_logs.insert(log, parse_recovered(&lines));
            } else if !page.has_file(&format!("{log}/{MEMBERS_FILE}")) {
                page.lost_logs.insert(log, BTreeMap::new());
            }
        }
    }

    /// Fetches the longest copy of a file.
    async fn fetch_file(&self, page: &LogPage, path: &str) -> Option<Vec<u8>> {
        let mut holders: Vec<_> = page.holders.iter().collect();
        holders.sort_by_key(|(_, lengths)| std::cmp::Reverse(lengths.get(path).copied()));
        for (node, _) in holders {
            let mut bytes = Vec::new();
            while let Ok(part) =
                self.users.decisions.fetch_part(node, path, bytes.len() as u64).await
            {
                bytes.extend(&part);
                if part.len() < PART_BYTES {
                    return Some(bytes);
                }
            }
        }
        None
    }

    /// Returns the first hash of an intact file, and its last one unless its end is lost.
    async fn audit_file(
        &self,
        page: &mut LogPage,
        file: &AuditedFile,
    ) -> Result<Option<(Vec<u8>, Option<Vec<u8>>)>, Failure> {
        let path = &file.path;
        let mut heads = page.heads.remove(path).unwrap_or_default();
        let sealed = count_sealed(&heads);
        let mut is_cut = heads.lost_bytes > 0;
        page.audit.lost_bytes += heads.lost_bytes;
        let Some(bytes) = self.fetch_file(page, path).await else {
            let is_lost = is_cut && heads.lengths.is_empty();
            let silent = &page.audit.missing_nodes;
            // Any node may have taken a former member's log over.
            let is_on_silent_node = silent.iter().any(|node| node == file.writer())
                || !silent.is_empty() && page.lost_logs.contains_key(&file.log);
            if !is_lost && !is_on_silent_node && !page.note_loss(file, 0, sealed) {
                page.add_finding(path, "no node hands out this file");
            }
            return Ok(None);
        };
        page.audit.files += 1;
        if page.note_loss(file, bytes.len() as u64, sealed) {
            // The digest covers bytes that are gone. The chain and the backup's key vouch for the rest.
            heads = LogHeadRecord::default();
            is_cut = true;
        }
        self.check_signature(page, path, &heads);
        let mut replayer = page.replayer.take();
        let check = move || {
            let replay = |record: bailiwick_node_users::decision_log::LoggedRecord<'_>| {
                if let Some(replayer) = &mut replayer {
                    replayer.replay(record);
                }
            };
            (check_file(&bytes, &heads, replay), replayer)
        };
        let checked;
        (checked, page.replayer) = self.scans.run_scan(check).await?;
        if let Some(replayer) = &mut page.replayer {
            replayer.finish_file(path, &mut page.audit);
        }
        let Ok(intact) = checked.map_err(|problem| page.add_finding(path, problem)) else {
            return Ok(None);
        };
        page.audit.records += intact.records;
        page.audit.unsealed_bytes += intact.unsealed_bytes;
        let [start, end] = intact.hashes;
        Ok((!start.is_empty()).then(|| (start, (!is_cut).then_some(end))))
    }

    fn check_signature(&self, page: &mut LogPage, path: &str, heads: &LogHeadRecord) {
        let length = count_sealed(heads);
        let ledger = self.context.policy.read_ledger();
        if length == 0 {
            return;
        }
        let text = describe_head(path, length, &heads.digest);
        if !ledger.has_signed(self.context.domain(), &[text.as_bytes()], &heads.signature) {
            page.add_finding(path, "the domain has not signed its head");
        }
        let [digest, signature] = [&heads.digest, &heads.signature].map(|it| HEXLOWER.encode(it));
        page.audit.heads.push(v1::SignedLogHead {
            file: path.to_owned(),
            length,
            digest,
            signature,
        });
    }
}
