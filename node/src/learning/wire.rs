//! The wire format of updates and models: chunks that fit a frame. A chunk holds whole values of a single block.
//!
//! A round moves some hundred megabytes, so no extra copies are made. Values are written directly into the bytes to
//! send. They are read from the received frame directly into the block that is added up.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_learning::{
    EmbeddingModel, HoldoutSplit, LearningError, Matrix, QuantizationStep, QuantizedUpdate,
    RoundTask, bf16_to_f32, f32_to_bf16,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{LearnHeld, LearnTask};
use bytes::Bytes;

use super::{MaskedUpdate, RoundAttempt};

/// Size of a chunk.
pub(crate) const CHUNK_BYTES: usize = 1 << 20;
/// Size of a word of an update.
const WORD_BYTES: usize = 4;
/// Size of a count or checksum of an update.
const NUMBER_BYTES: usize = 8;
/// Size of a value of a model.
const VALUE_BYTES: usize = 2;

fn refused_failure(message: impl Into<String>) -> Failure {
    Failure::new(ErrorKind::Refused, message)
}

/// Converts a round's task to protobuf.
pub(crate) fn task_to_proto(task: RoundTask) -> LearnTask {
    match task {
        RoundTask::Contrastive => LearnTask::Contrast,
        RoundTask::Test => LearnTask::Test,
    }
}

/// Converts a round's task from protobuf.
pub(crate) fn task_from_proto(task: LearnTask) -> RoundTask {
    match task {
        LearnTask::Contrast => RoundTask::Contrastive,
        LearnTask::Test => RoundTask::Test,
    }
}

/// Converts a holdout to protobuf.
pub(crate) fn holdout_to_proto(
    HoldoutSplit { seed, user_fraction: people, item_fraction: items }: HoldoutSplit,
) -> LearnHeld {
    LearnHeld { seed, people, items }
}

/// Converts a holdout from protobuf. `None` if its fractions are invalid.
pub(crate) fn holdout_from_proto(
    LearnHeld { seed, people, items }: LearnHeld,
) -> Option<HoldoutSplit> {
    Some(HoldoutSplit { seed, user_fraction: people, item_fraction: items })
        .filter(HoldoutSplit::is_usable)
}

/// Cuts a masked update into chunks, one at a time. The words by target vectors come first, then those by history
/// vectors, then the counts and checksums.
pub(crate) fn update_to_chunks(masked: &MaskedUpdate) -> impl Iterator<Item = Bytes> {
    let words =
        blocks_to_chunks::<_, WORD_BYTES>(masked.update().words(), |word: u32| word.to_le_bytes());
    let numbers = [masked.update().counts_and_checksums()];
    words.chain(blocks_to_chunks::<_, NUMBER_BYTES>(numbers, |number: u64| number.to_le_bytes()))
}

/// Cuts a model into chunks, one at a time. The target vectors come first, then the history vectors. Values are
/// rounded as by [`EmbeddingModel::into_bf16`].
pub(crate) fn model_to_chunks(model: &EmbeddingModel) -> impl Iterator<Item = Bytes> {
    let blocks = [model.target_vectors(), model.history_vectors()].map(Matrix::values);
    blocks_to_chunks::<_, VALUE_BYTES>(blocks, |value: f32| f32_to_bf16(value).to_le_bytes())
}

fn blocks_to_chunks<'a, T: Copy + 'a, const BYTES: usize>(
    blocks: impl IntoIterator<Item = &'a [T]>,
    bytes: impl Fn(T) -> [u8; BYTES] + Copy,
) -> impl Iterator<Item = Bytes> {
    let parts = blocks.into_iter().flat_map(|block| block.chunks(CHUNK_BYTES / BYTES));
    parts.map(move |values| {
        let mut part = vec![0; values.len().saturating_mul(BYTES)];
        let (places, _) = part.as_chunks_mut::<BYTES>();
        for (place, value) in places.iter_mut().zip(values) {
            *place = bytes(*value);
        }
        part.into()
    })
}

/// Assembles blocks of values from chunks.
struct BlockAssembler<T> {
    blocks: Vec<(usize, Vec<T>)>,
}

impl<T> BlockAssembler<T> {
    fn new(wanted: impl IntoIterator<Item = usize>) -> Self {
        Self { blocks: wanted.into_iter().map(|values| (values, Vec::new())).collect() }
    }

    fn is_incomplete(&self) -> bool {
        self.blocks.iter().any(|(wanted, values)| values.len() < *wanted)
    }

    fn push_chunk<const BYTES: usize>(
        &mut self,
        part: &[u8],
        value: impl Fn([u8; BYTES]) -> T,
    ) -> Result<(), Failure> {
        let (came, rest) = part.as_chunks::<BYTES>();
        let due = self.blocks.iter_mut().find(|(wanted, values)| values.len() < *wanted);
        let (wanted, values) = due.ok_or_else(|| refused_failure("no more values are expected"))?;
        let left = wanted.saturating_sub(values.len());
        if came.is_empty() || !rest.is_empty() || came.len() > left {
            let message = format!("a part of {} bytes came, {left} values were due", part.len());
            return Err(refused_failure(message));
        }
        // The whole block is reserved at once, since growing would copy it. This happens only when its first chunk
        // arrives. Both sides know the number of items, so the sender can't choose the size.
        values.reserve_exact(left);
        values.extend(came.iter().map(|bytes| value(*bytes)));
        Ok(())
    }

    fn take_block(&mut self) -> Vec<T> {
        if self.blocks.is_empty() { Vec::new() } else { self.blocks.remove(0).1 }
    }
}

/// Assembles a masked update from chunks.
pub(crate) struct UpdateAssembler {
    shape: (usize, usize),
    fineness: [QuantizationStep; 2],
    words: BlockAssembler<u32>,
    numbers: BlockAssembler<u64>,
}

impl UpdateAssembler {
    /// Creates an assembler for an update of `items` x `dimensions` with these quantization steps.
    pub(crate) fn new(shape: (usize, usize), fineness: [QuantizationStep; 2]) -> Self {
        let (items, dimensions) = shape;
        let block = items.saturating_mul(dimensions);
        let words = BlockAssembler::new([block, block]);
        let numbers = BlockAssembler::new([QuantizedUpdate::counts_and_checksums_len()]);
        Self { shape, fineness, words, numbers }
    }

    pub(crate) fn is_incomplete(&self) -> bool {
        self.words.is_incomplete() || self.numbers.is_incomplete()
    }

    /// Adds a chunk.
    ///
    /// # Errors
    /// [`Failure`] for a chunk that is not expected.
    pub(crate) fn push_chunk(&mut self, part: &[u8]) -> Result<(), Failure> {
        if self.words.is_incomplete() {
            self.words.push_chunk(part, u32::from_le_bytes)
        } else {
            self.numbers.push_chunk(part, u64::from_le_bytes)
        }
    }

    /// The update that `from` sent.
    ///
    /// # Errors
    /// [`Failure`] if chunks are missing.
    pub(crate) fn finish(
        mut self,
        from: &DomainId,
        attempt: RoundAttempt,
    ) -> Result<MaskedUpdate, Failure> {
        let words = [self.words.take_block(), self.words.take_block()];
        let numbers = self.numbers.take_block();
        let update = QuantizedUpdate::new(self.shape, self.fineness, words, &numbers);
        let update = update.map_err(|error| refused_failure(error.to_string()))?;
        Ok(MaskedUpdate::new(from.clone(), attempt, update))
    }
}

/// Assembles a model from chunks.
pub(crate) struct ModelAssembler {
    shape: (usize, usize),
    values: BlockAssembler<f32>,
}

impl ModelAssembler {
    /// Creates an assembler for a model of `items` x `dimensions`.
    pub(crate) fn new(shape: (usize, usize)) -> Self {
        let (items, dimensions) = shape;
        let block = items.saturating_mul(dimensions);
        Self { shape, values: BlockAssembler::new([block, block]) }
    }

    pub(crate) fn is_incomplete(&self) -> bool {
        self.values.is_incomplete()
    }

    /// Adds a chunk.
    ///
    /// # Errors
    /// [`Failure`] for a chunk that is not expected.
    pub(crate) fn push_chunk(&mut self, part: &[u8]) -> Result<(), Failure> {
        self.values.push_chunk(part, |bytes| bf16_to_f32(u16::from_le_bytes(bytes)))
    }

    /// The model that the coordinator sent.
    ///
    /// # Errors
    /// [`Failure`] if chunks are missing, or if a value is not finite.
    pub(crate) fn finish(mut self) -> Result<EmbeddingModel, Failure> {
        let (items, dimensions) = self.shape;
        let mut block = || Matrix::new(items, dimensions, self.values.take_block());
        let model = block().and_then(|targets| EmbeddingModel::from_raw_vectors(targets, block()?));
        model.map_err(|error: LearningError| refused_failure(error.to_string()))
    }
}
