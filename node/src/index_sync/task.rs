//! The background task that maintains the catalog's indexes. It imports a due generation if another node has built it,
//! and builds it otherwise. It also saves the index of texts.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bailiwick_ann::{AnnError, LiveIndex, MergeReport};
use bailiwick_base::TaskSupervisor;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, NodeName};
use bailiwick_ledger::DomainSigner;
use bailiwick_net::RpcMethod;
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_node_ranking::blobs::BlobId;
use bailiwick_node_ranking::catalog::generation::GenerationError;
use bailiwick_node_ranking::catalog::{FORMAT, generation};
use bailiwick_node_ranking::models::tune_index;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::store::{CatalogCommand, CatalogOutcome, GenerationManifest, NameGeneration};
use prost::Message as _;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::plan::{self, AttemptOutcome, IndexStatus, PublishedGeneration, SyncAction};
use super::{GenerationEvent, IndexSync};

/// The time between two checks of the index.
const SYNC_INTERVAL: Duration = Duration::from_millis(500);
/// With this many changed items between two checks, an upload is under way. It has ended after this pause.
const UPLOAD_ITEMS_MIN: usize = 250;
const UPLOAD_PAUSE_MAX: Duration = Duration::from_secs(2);
/// The time for which an unreachable generation is requested again. After a start, peers come up one by one.
const FETCH_RETRY_MAX: Duration = Duration::from_secs(10);
/// The least time between two saves of the index of texts, also if one fails.
const TEXTS_INTERVAL_MIN: Duration = Duration::from_secs(60);
/// The timeout for publishing a generation.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(5);

/// Maintains the index. Searches and writes continue in the meantime.
pub async fn maintain_index(index_sync: Arc<IndexSync>, tasks: TaskSupervisor) {
    let mut state = SyncState::default();
    let mut uploads = UploadDetector::new(index_sync.catalog.view().change_count());
    let mut texts_due_at = Instant::now();
    let mut ticks = interval(SYNC_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        ticks.tick().await;
        state.is_uploading = uploads.observe_changes(index_sync.catalog.view().change_count());
        // The texts come first, because their save frees memory for a merge.
        if !state.is_uploading
            && Instant::now() >= texts_due_at
            && index_sync.folder.has_outdated_texts(&index_sync.catalog)
        {
            index_sync.save_texts(&tasks).await;
            texts_due_at = Instant::now() + TEXTS_INTERVAL_MIN;
            continue;
        }

        let Some(index) = index_sync.catalog.vector_index() else { continue };
        // A merge that panicked would panic again.
        if let Err(MergeAborted) = index_sync.sync_once(&index, &mut state, &tasks).await {
            return;
        }
    }
}

/// A merge was canceled or panicked.
struct MergeAborted;

/// Tells whether many items are changing, so that more will probably follow.
struct UploadDetector {
    change_count: usize,
    /// The last check that found many changes.
    uploaded_at: Option<Instant>,
}

impl UploadDetector {
    fn new(change_count: usize) -> Self {
        Self { change_count, uploaded_at: None }
    }

    /// Returns whether an upload is under way.
    fn observe_changes(&mut self, change_count: usize) -> bool {
        if change_count.abs_diff(self.change_count) >= UPLOAD_ITEMS_MIN {
            self.uploaded_at = Some(Instant::now());
        }
        self.change_count = change_count;
        self.uploaded_at.is_some_and(|at| at.elapsed() < UPLOAD_PAUSE_MAX)
    }
}

/// The attempts so far.
#[derive(Default)]
struct SyncState {
    /// The index that the attempts were for. A reloaded catalog has another index.
    index: Weak<LiveIndex>,
    /// The hash of the latest generation, and the outcome of its import.
    latest: Option<(Vec<u8>, Option<AttemptOutcome>)>,
    /// The time since which another node's generation is awaited.
    waiting_since: Option<Instant>,
    is_uploading: bool,
}

impl SyncState {
    /// Takes note of the catalog's index. Returns whether it is new.
    fn observe_index(&mut self, index: &Arc<LiveIndex>) -> bool {
        let is_new = !std::ptr::eq(self.index.as_ptr(), Arc::as_ptr(index));
        if is_new {
            self.index = Arc::downgrade(index);
            self.latest = None;
            self.waiting_since = None;
        }
        is_new
    }

    /// Takes note of the published generation. Returns whether it is new.
    fn observe_generation(&mut self, published: Option<&GenerationManifest>) -> bool {
        let latest = self.latest.as_ref().map(|(sha256, _)| sha256);
        let Some(published) = published.filter(|published| latest != Some(&published.sha256))
        else {
            return false;
        };
        // The node that published this generation will probably publish the next one too. So the wait starts
        // again.
        self.latest = Some((published.sha256.clone(), None));
        self.waiting_since = None;
        true
    }

    fn record_outcome(&mut self, outcome: AttemptOutcome) {
        if let Some((_, latest_outcome)) = &mut self.latest {
            *latest_outcome = Some(outcome);
        }
        self.waiting_since = None;
    }

    fn status(&mut self, index: &LiveIndex, is_leader: bool, rows: Option<u64>) -> IndexStatus {
        let is_merge_due = index.needs_merge();
        self.waiting_since = is_merge_due.then(|| self.waiting_since.unwrap_or_else(Instant::now));
        let outcome = self.latest.as_ref().and_then(|(_, outcome)| *outcome);
        let rows = rows.map(|rows| usize::try_from(rows).unwrap_or(usize::MAX));
        IndexStatus {
            is_merge_due,
            is_uploading: self.is_uploading,
            unmerged_changes: index.unmerged_changes(),
            live_rows: index.len(),
            unmerged_values: index.unmerged_len() * index.space().dimensions,
            is_leader,
            published: rows.map(|rows| PublishedGeneration { rows, outcome }),
            waited: self.waiting_since.map_or(Duration::ZERO, |since| since.elapsed()),
        }
    }
}

impl IndexSync {
    fn catalog_group(&self) -> Option<Arc<RaftGroup>> {
        self.groups.get(&GroupId::Catalog(0))
    }

    async fn sync_once(
        self: &Arc<Self>,
        index: &Arc<LiveIndex>,
        state: &mut SyncState,
        tasks: &TaskSupervisor,
    ) -> Result<(), MergeAborted> {
        if state.observe_index(index) && index.generation() > 0 {
            self.counters.increment(GenerationEvent::Opened);
        }
        let published = self.catalog.published_generation();
        if state.observe_generation(published.as_deref()) {
            self.remove_stale_files().await;
        }
        let is_leader = self.catalog_group().is_some_and(|group| group.is_leader());
        let status = state.status(index, is_leader, published.as_ref().map(|named| named.rows));
        match (plan::next_action(&status), published) {
            (SyncAction::Import, Some(published)) => {
                let may_retry = status.waited < FETCH_RETRY_MAX;
                if let Some(outcome) =
                    self.import_generation(index, published, may_retry, tasks).await
                {
                    state.record_outcome(outcome);
                }
            }
            (SyncAction::Build, _) => _ = self.build_generation(index, tasks).await?,
            (SyncAction::BuildAndPublish, _) => self.build_and_publish(index, tasks).await?,
            (SyncAction::Idle | SyncAction::Wait | SyncAction::Import, _) => return Ok(()),
        }
        self.remove_stale_files().await;
        Ok(())
    }

    async fn save_texts(self: &Arc<Self>, tasks: &TaskSupervisor) {
        let this = Arc::clone(self);
        let saving = tasks.spawn_blocking("texts", move || this.folder.save_texts(&this.catalog));
        match saving.join().await.unwrap_or(Err(GenerationError::TaskFailed)) {
            Ok(()) => tracing::info!("saved the index of texts"),
            Err(error) => tracing::warn!(%error, "the index of texts was not saved"),
        }
    }

    /// Removes all generations but the published one, which peers may fetch, and the newest, from which this node starts.
    async fn remove_stale_files(&self) {
        let published = self.catalog.published_generation().map(|it| it.sha256.clone());
        let store = Arc::clone(&self.folder.generations);
        let kept = self.blob_transfer.offload.call(move || {
            let newest = store.find_newest()?;
            store.retain_blobs(published.iter().chain(&newest).map(Vec::as_slice))
        });
        if let Ok(Err(error)) = kept.await {
            tracing::warn!(%error, "stale generation files are still on the disk");
        }
    }

    /// Imports a generation. Returns `None` if the file is unavailable for now and `may_retry` allows another
    /// attempt.
    async fn import_generation(
        self: &Arc<Self>,
        index: &Arc<LiveIndex>,
        published: Arc<GenerationManifest>,
        may_retry: bool,
        tasks: &TaskSupervisor,
    ) -> Option<AttemptOutcome> {
        match self.try_import_generation(index, &published, tasks).await {
            Ok((event, merged)) => {
                self.counters.increment(event);
                tracing::info!(how = event.as_str(), ?merged, "imported a generation of the index");
                Some(AttemptOutcome::Done)
            }
            Err(error) if may_retry && error.kind() == ErrorKind::Unavailable => {
                tracing::info!(
                    %error, node = %published.node,
                    "a generation of the index will be requested again"
                );
                None
            }
            Err(error) => {
                self.counters.increment(GenerationEvent::Failed);
                tracing::warn!(
                    %error, node = %published.node,
                    "a generation of the index was not imported"
                );
                Some(if error.is_redundant() {
                    AttemptOutcome::Done
                } else {
                    AttemptOutcome::Failed
                })
            }
        }
    }

    async fn try_import_generation(
        self: &Arc<Self>,
        index: &Arc<LiveIndex>,
        published: &Arc<GenerationManifest>,
        tasks: &TaskSupervisor,
    ) -> Result<(GenerationEvent, MergeReport), GenerationError> {
        let content = BlobId::from_parts(&published.sha256, published.length);
        let content = content.ok_or(GenerationError::WrongContent("a hash has 32 bytes"))?;
        let event = self.ensure_file(content, &published.node).await?;
        let path = self.folder.generations.blob_path(&content.sha256);
        let this = Arc::clone(self);
        let index = Arc::clone(index);
        let published = Arc::clone(published);
        let imported = tasks.spawn_blocking("adopt", move || {
            generation::import_generation_file(&this.catalog, &index, &published, &path)
        });
        let merged = imported.join().await.map_err(|_| GenerationError::TaskFailed)??;
        Ok((event, merged))
    }

    /// Makes sure that the file is on this node's disk and matches its hash.
    async fn ensure_file(
        &self,
        content: BlobId,
        node: &str,
    ) -> Result<GenerationEvent, GenerationError> {
        let store = Arc::clone(&self.folder.generations);
        let found = self.blob_transfer.offload.call(move || store.find_verified(&content)).await;
        if found.map_err(|_| GenerationError::TaskFailed)??.is_some() {
            return Ok(GenerationEvent::Opened);
        }
        let node = NodeName::new(node).ok();
        let fetched = self
            .blob_transfer
            .fetch_blob(RpcMethod::IndexFile, content, &self.folder.generations, node.as_ref())
            .await;
        fetched.map(|()| GenerationEvent::Fetched).map_err(GenerationError::Fetch)
    }

    /// Builds a generation, and saves it. Returns `None` if one of the two has failed.
    async fn build_generation(
        self: &Arc<Self>,
        index: &Arc<LiveIndex>,
        tasks: &TaskSupervisor,
    ) -> Result<Option<GenerationManifest>, MergeAborted> {
        let this = Arc::clone(self);
        let index = Arc::clone(index);
        let built = tasks.spawn_blocking("merge", move || {
            let merged = merge_and_tune(&index)?;
            tracing::info!(?merged, "merged the index");
            let saved = generation::write_generation_file(
                &this.catalog,
                &index,
                &merged,
                &this.folder.generations,
                &this.blob_transfer.own_node.name,
            );
            this.counters.increment(GenerationEvent::Built);
            saved
        });
        let saved = built.join().await.map_err(|_| MergeAborted)?;
        Ok(saved.inspect_err(|error| tracing::warn!(%error, "no generation was saved")).ok())
    }

    async fn build_and_publish(
        self: &Arc<Self>,
        index: &Arc<LiveIndex>,
        tasks: &TaskSupervisor,
    ) -> Result<(), MergeAborted> {
        let Some(manifest) = self.build_generation(index, tasks).await? else { return Ok(()) };
        match self.publish_generation(manifest).await {
            Ok(()) => self.counters.increment(GenerationEvent::Published),
            // The others wait for a while, and then build their own generation.
            Err(error) => tracing::warn!(%error, "a generation of the index was not published"),
        }
        Ok(())
    }

    async fn publish_generation(
        &self,
        manifest: GenerationManifest,
    ) -> Result<(), GenerationError> {
        // A new leader builds its own generation.
        let group = self
            .catalog_group()
            .filter(|group| group.is_leader())
            .ok_or(GenerationError::LeadershipLost)?;
        propose_generation(&group, &self.signer, manifest).await.map_err(GenerationError::Publish)
    }
}

/// Merges the index, and tunes how far searches of the new generation go.
fn merge_and_tune(index: &LiveIndex) -> Result<MergeReport, AnnError> {
    let merged = index.merge()?;
    tune_index(index)?;
    Ok(merged)
}

async fn propose_generation(
    group: &RaftGroup,
    signer: &DomainSigner,
    manifest: GenerationManifest,
) -> Result<(), Failure> {
    let naming = NameGeneration { generation: Some(manifest) };
    let change = Some(Change::NameGeneration(naming));
    let command = CatalogCommand { format: FORMAT, at_ms: 0, change };
    let command = signer.add_proof(group.id(), command.encode_to_vec(), "the builder of the index");
    let done = group.propose_locally(command.into(), PUBLISH_TIMEOUT).await?;
    let outcome = CatalogOutcome::decode(done.outcome);
    match outcome.map_err(Failure::broken)?.refused.as_str() {
        "" => Ok(()),
        why => Err(Failure::new(ErrorKind::Stale, why)),
    }
}
