//! The index that a node holds. It reads a frozen generation and a mutable segment as one index.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};

use crate::columns::attributes::{Attributes, ColumnKind, ColumnSchema};
use crate::error::AnnError;
use crate::generation::FrozenIndex;
use crate::generation::search::{MatchHint, SearchOutput, SearchParams};
use crate::index::filter::{Filter, PreparedFilter};
use crate::index::request::{SearchHit, SearchRequest, SearchResponse};
use crate::index::segment::{MutableSegment, ResultBounds, SequenceNumber};
use crate::index::tombstones::Tombstones;
use crate::memory::bitmap::{Bitmap, is_bit_set};
use crate::options::IndexOptions;
use crate::space::{ROW_LIMIT, RowId, VectorSpace};

/// If fewer than one slot in this many is dead, a search checks tombstones only at its end.
const DEAD_SHARE: usize = 16;

/// A vector index that is searched while it changes. `Send + Sync`: share it in an `Arc`.
///
/// Writers take turns. A reader works on the state that was current when it began, and never waits.
#[derive(Debug)]
pub struct LiveIndex {
    pub(crate) space: VectorSpace,
    pub(crate) options: IndexOptions,
    pub(crate) state: ArcSwap<IndexSnapshot>,
    pub(crate) writer: Mutex<WriterState>,
    pub(crate) merge_lock: Mutex<()>,
    /// The `ef` that tuning found; 0 if the index was never tuned.
    pub(crate) tuned_ef: AtomicUsize,
}

/// The state that a reader sees: all writes up to `sequence`, and none after.
#[derive(Debug, Clone)]
pub(crate) struct IndexSnapshot {
    pub(crate) generation: Arc<IndexGeneration>,
    pub(crate) segment: MutableSegment,
    /// Columns that some row has or had, and columns that were declared.
    pub(crate) schema: Arc<ColumnSchema>,
    pub(crate) sequence: SequenceNumber,
    pub(crate) live_len: usize,
}

/// A frozen index, and the tombstones of its slots since it was built.
#[derive(Debug)]
pub(crate) struct IndexGeneration {
    pub(crate) frozen: FrozenIndex,
    pub(crate) tombstones: Tombstones,
    pub(crate) number: u64,
}

/// The state that only writers need.
#[derive(Debug, Default)]
pub(crate) struct WriterState {
    /// Rows that were written since the running merge read them. The merge has outdated versions of them.
    pub(crate) journal: Option<Vec<RowId>>,
}

impl IndexGeneration {
    pub(crate) fn new(frozen: FrozenIndex, number: u64) -> Self {
        let tombstones = Tombstones::new(frozen.row_map.len());
        Self { frozen, tombstones, number }
    }

    #[inline(always)]
    pub(crate) fn is_live_at(&self, slot: u32, sequence: SequenceNumber) -> bool {
        self.tombstones.is_live_at(slot, sequence)
    }

    /// Returns whether a slot is live, and the filter accepts its row.
    #[inline(always)]
    fn accepts_slot(&self, slot: u32, sequence: SequenceNumber, filter: Filter<'_>) -> bool {
        self.frozen.row_map.row_of_slot(slot).is_some_and(|row| filter.accepts(row, None))
            && self.is_live_at(slot, sequence)
    }
}

impl IndexSnapshot {
    pub(crate) fn new(generation: IndexGeneration, segment: MutableSegment) -> Self {
        let live_len = generation.frozen.row_map.len() + segment.len();
        let schema = Arc::default();
        Self { generation: Arc::new(generation), segment, schema, sequence: 0, live_len }
    }

    pub(crate) fn find_live_slot(&self, row: RowId) -> Option<u32> {
        let slot = self.generation.frozen.row_map.slot_of_row(row)?;
        self.generation.is_live_at(slot, self.sequence).then_some(slot)
    }

    /// Marks the row's present vector as deleted by write number `self.sequence`. Returns false if there is none.
    fn tombstone_previous(&mut self, row: RowId) -> bool {
        let previous = self.sequence - 1;
        let fresh = self.segment.find_live(row, previous).map(|(tombstone, _)| tombstone);
        let slot = self
            .generation
            .frozen
            .row_map
            .slot_of_row(row)
            .filter(|&s| self.generation.is_live_at(s, previous));
        let frozen =
            slot.is_some_and(|slot| self.generation.tombstones.mark_deleted(slot, self.sequence));
        let found =
            usize::from(fresh.map(|tombstone| tombstone.mark_deleted(self.sequence)).is_some())
                + usize::from(frozen);
        self.live_len -= found;
        found > 0
    }

    fn vector(&self, row: RowId) -> Option<Vec<f32>> {
        let fresh = self.segment.find_entry(row, self.sequence).map(|entry| entry.vector.to_vec());
        fresh.or_else(|| {
            self.find_live_slot(row).map(|slot| self.generation.frozen.slot_vector(slot))
        })
    }

    /// Searches the frozen generation for each of the queries.
    fn search(
        &self,
        params: SearchParams<'_>,
        queries: &[&[f32]],
        filter: Filter<'_>,
    ) -> Vec<SearchOutput> {
        let generation = &*self.generation;
        let frozen = &generation.frozen;
        let accepts = |slot| generation.accepts_slot(slot, self.sequence, filter);
        match filter {
            Filter::All => frozen.search_batch(params, queries, self.all_rows_hint(), &|slot| {
                generation.is_live_at(slot, self.sequence)
            }),
            Filter::Rows(rows) | Filter::RowsWhere(rows, _) => {
                frozen.search_batch(params, queries, MatchHint::Rows(rows), &accepts)
            }
            Filter::Prepared(set) => match set.matching_nodes(&self.generation) {
                Some((nodes, matches)) if frozen.row_map.is_one_to_one() => {
                    frozen.search_batch(params, queries, matches, &|slot| {
                        is_bit_set(nodes, slot) && generation.is_live_at(slot, self.sequence)
                    })
                }
                Some((nodes, matches)) => frozen.search_batch(params, queries, matches, &|slot| {
                    is_bit_set(nodes, frozen.row_map.node_of_slot(slot)) && accepts(slot)
                }),
                None => frozen.search_batch(params, queries, MatchHint::Rows(set.rows()), &accepts),
            },
            // `Matching` does not get here: `search_compiled` handles predicates.
            Filter::Where(_) | Filter::Matching(_) => {
                frozen.search_batch(params, queries, MatchHint::Unknown, &accepts)
            }
        }
    }

    fn all_rows_hint(&self) -> MatchHint<'static> {
        let slots = self.generation.frozen.row_map.len();
        let fresh = self.segment.len();
        // The generation has at least as many live slots as `live_len` less all fresh vectors.
        let dead = slots.saturating_sub(self.live_len.saturating_sub(fresh));
        if dead * DEAD_SHARE < slots { MatchHint::NearlyAllLive } else { MatchHint::AllLive }
    }

    fn merge_hits(
        &self,
        params: SearchParams<'_>,
        filter: Filter<'_>,
        frozen: &SearchOutput,
    ) -> Vec<SearchHit> {
        let row_map = &self.generation.frozen.row_map;
        let of_slot = |&(score, slot): &(f32, u32)| {
            Some(SearchHit { row: row_map.row_of_slot(slot)?, score })
        };
        let accepts = |row, attributes: Option<&Attributes>| filter.accepts(row, attributes);
        // Fresh rows that score worse than all hits of the generation need no exact score.
        let last = frozen.best.get(params.k - 1);
        let score_min = last.map_or(f32::NEG_INFINITY, |(score, _)| *score);
        let fresh = match self.segment.len() {
            0 => Vec::new(),
            _ => self.segment.search(
                params.space,
                params.query,
                ResultBounds { k: params.k, score_min },
                self.sequence,
                accepts,
            ),
        };
        let fresh = fresh.into_iter().map(|(score, row)| SearchHit { row, score });
        let mut hits: Vec<SearchHit> =
            frozen.best.iter().filter_map(of_slot).chain(fresh).collect();
        hits.sort_unstable_by(|a, b| b.score.total_cmp(&a.score).then(a.row.cmp(&b.row)));
        hits.truncate(params.k);
        hits
    }
}

impl LiveIndex {
    /// Returns an empty index.
    ///
    /// # Errors
    /// [`AnnError::Dimensions`] if the space has zero or too many dimensions.
    pub fn new(space: VectorSpace, options: IndexOptions) -> Result<Self, AnnError> {
        space.check()?;
        let state = IndexSnapshot::new(
            IndexGeneration::new(FrozenIndex::empty(&space)?, 0),
            MutableSegment::new(space.dimensions),
        );
        Ok(Self::from_snapshot(space, options, state))
    }

    pub(crate) fn from_snapshot(
        space: VectorSpace,
        options: IndexOptions,
        state: IndexSnapshot,
    ) -> Self {
        Self {
            space,
            options,
            state: ArcSwap::from_pointee(state),
            writer: Mutex::default(),
            merge_lock: Mutex::new(()),
            tuned_ef: AtomicUsize::new(0),
        }
    }

    /// The space of the vectors.
    #[must_use]
    pub fn space(&self) -> &VectorSpace {
        &self.space
    }

    /// Returns the number of live rows.
    #[must_use]
    pub fn len(&self) -> usize {
        self.state.load().live_len
    }

    /// Returns whether no row is live.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of vectors in the mutable segment, including replaced ones.
    #[must_use]
    pub fn unmerged_len(&self) -> usize {
        self.state.load().segment.len()
    }

    /// Bytes of the frozen generation's tables.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        self.state.load().generation.frozen.size_bytes()
    }

    /// The number of the current generation. It starts at 0 and grows by one with each merge.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.state.load().generation.number
    }

    /// The vector of a live row, in the form in which it is compared: at unit length for cosine, and rounded if
    /// [`crate::VectorPrecision`] says so.
    #[must_use]
    pub fn vector(&self, row: RowId) -> Option<Vec<f32>> {
        self.state.load().vector(row)
    }

    /// Sets the vector of a row and removes the row's attributes. The next search finds the row.
    ///
    /// # Errors
    /// [`AnnError`] of kind `Invalid` for a vector that can't be compared. [`AnnError::SegmentFull`] if a merge must
    /// come first.
    pub fn upsert(&self, row: RowId, vector: &[f32]) -> Result<(), AnnError> {
        self.write_row(row, vector, None)
    }

    /// Sets the vector and the attributes of a row in one write. No search sees one without the other. New columns
    /// become columns of the index.
    ///
    /// # Errors
    /// The errors of [`LiveIndex::upsert`], and [`AnnError::Column`] for a value that its column refuses.
    pub fn upsert_with_attributes(
        &self,
        row: RowId,
        vector: &[f32],
        attributes: &Attributes,
    ) -> Result<(), AnnError> {
        let some = (!attributes.is_empty()).then(|| Arc::new(attributes.clone()));
        self.write_row(row, vector, some)
    }

    /// Declares a column before a row has it. Until then, a predicate that names the column is refused.
    ///
    /// # Errors
    /// [`AnnError::Column`] if the column has another kind or an invalid name, or if there are too many columns.
    pub fn declare_column(&self, column: &str, kind: ColumnKind) -> Result<(), AnnError> {
        let _one_at_a_time = self.lock_writer();
        let state = self.state.load();
        if let Some(schema) = state.schema.with_column(column, kind)? {
            self.state.store(Arc::new(IndexSnapshot {
                schema: Arc::new(schema),
                ..IndexSnapshot::clone(&state)
            }));
        }
        Ok(())
    }

    fn write_row(
        &self,
        row: RowId,
        vector: &[f32],
        attributes: Option<Arc<Attributes>>,
    ) -> Result<(), AnnError> {
        if row >= ROW_LIMIT {
            return Err(AnnError::RowTooLarge { row, limit: ROW_LIMIT });
        }
        let vector = self.space.prepare_vector(vector)?;
        let mut writer = self.lock_writer();
        let state = self.state.load();
        let pending = state.segment.len();
        let max = self.options.unmerged_max;
        if pending >= max || state.sequence >= SequenceNumber::MAX - 2 {
            return Err(AnnError::SegmentFull { pending, max });
        }
        let schema = attributes.as_ref().map(|new| state.schema.extended_for(new)).transpose()?;
        let mut next =
            IndexSnapshot { sequence: state.sequence + 1, ..IndexSnapshot::clone(&state) };
        if let Some(schema) = schema.flatten() {
            next.schema = Arc::new(schema);
        }
        next.tombstone_previous(row);
        next.segment = state.segment.with_entry(row, &vector, attributes);
        next.live_len += 1;
        writer.record_write(row);
        self.state.store(Arc::new(next));
        Ok(())
    }

    /// Removes a row. No later search returns it. Returns whether the row was live.
    pub fn remove(&self, row: RowId) -> bool {
        let mut writer = self.lock_writer();
        let state = self.state.load();
        let mut next = IndexSnapshot {
            sequence: state.sequence.saturating_add(1),
            ..IndexSnapshot::clone(&state)
        };
        let found = next.tombstone_previous(row);
        if found {
            writer.record_write(row);
            self.state.store(Arc::new(next));
        }
        found
    }

    /// Finds the `k` live rows nearest to `query` that `filter` accepts. They come best first, with exact scores.
    ///
    /// `ef` is the number of candidates that a graph search keeps, at least `k`. A greater number is slower and
    /// misses fewer rows.
    ///
    /// # Errors
    /// [`AnnError`] of kind `Invalid` for a query that can't be compared.
    pub fn search<'a>(
        &self,
        query: &[f32],
        k: usize,
        ef: usize,
        filter: impl Into<Filter<'a>>,
    ) -> Result<Vec<SearchHit>, AnnError> {
        self.search_with(&SearchRequest {
            query,
            k,
            ef,
            filter: filter.into(),
            budget: None,
            plan: None,
        })
        .map(|response| response.hits)
    }

    /// Searches like [`LiveIndex::search`], with all options, and also returns the cost.
    ///
    /// # Errors
    /// [`AnnError`] of kind `Invalid` for a query that can't be compared.
    pub fn search_with(&self, request: &SearchRequest<'_>) -> Result<SearchResponse, AnnError> {
        let mut responses = self.search_batch_with(request, &[request.query])?;
        Ok(responses.pop().unwrap_or_default())
    }

    /// Answers several queries, in their order, on one state of the index. Their searches are interleaved: one works
    /// while the others wait for memory. That costs less for each query than separate searches.
    ///
    /// # Errors
    /// [`AnnError`] of kind `Invalid` for the first query that can't be compared.
    pub fn search_batch(
        &self,
        queries: &[&[f32]],
        k: usize,
        ef: usize,
        filter: Filter<'_>,
    ) -> Result<Vec<Vec<SearchHit>>, AnnError> {
        let request = SearchRequest { query: &[], k, ef, filter, budget: None, plan: None };
        let responses = self.search_batch_with(&request, queries)?;
        Ok(responses.into_iter().map(|response| response.hits).collect())
    }

    /// Answers `queries`. All other parameters come from `request`.
    fn search_batch_with(
        &self,
        request: &SearchRequest<'_>,
        queries: &[&[f32]],
    ) -> Result<Vec<SearchResponse>, AnnError> {
        let prepared: Result<Vec<Vec<f32>>, AnnError> =
            queries.iter().map(|query| self.space.prepare_vector(query)).collect();
        let prepared = prepared?;
        let queries: Vec<&[f32]> = prepared.iter().map(Vec::as_slice).collect();
        let state = self.state.load_full();
        let compiled = state.compile_filter(&request.filter)?;
        let k = request.k.min(state.live_len);
        if k == 0 {
            return Ok(vec![SearchResponse::default(); queries.len()]);
        }
        let params = SearchParams {
            space: &self.space,
            query: &[],
            k,
            ef: request.ef.min(state.live_len),
            budget: request.budget.unwrap_or(self.options.comparisons_max),
            plan: request.plan,
        };
        let found = match &compiled {
            Some(compiled) => state.search_compiled(params, &queries, compiled),
            None => state.search(params, &queries, request.filter),
        };
        let response = |(query, found): (&&[f32], SearchOutput)| SearchResponse {
            hits: state.merge_hits(SearchParams { query, ..params }, request.filter, &found),
            plan: Some(found.plan),
            compared: found.compared,
            expanded: found.expanded,
            rescored: found.rescored,
            complete: !found.budget_exhausted,
        };
        Ok(queries.iter().zip(found).map(response).collect())
    }

    /// Looks up the nodes of a set of rows, so that searches under this filter need not do it.
    #[must_use]
    pub fn prepare_filter(&self, rows: Bitmap) -> PreparedFilter {
        PreparedFilter::new(rows, &self.state.load().generation)
    }

    pub(crate) fn lock_writer(&self) -> MutexGuard<'_, WriterState> {
        self.writer.lock()
    }
}

impl WriterState {
    fn record_write(&mut self, row: RowId) {
        if let Some(journal) = &mut self.journal {
            journal.push(row);
        }
    }
}
