//! The file format of a checkpoint. It is little-endian, and is streamed, since it is several times as large as a
//! model. The hash in the file's name shows whether the file is whole.

use std::io::{self, Read, Write};

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{IdError, ItemId};
use bailiwick_learning::{
    ItemNumbering, LearningError, PopulationStats, TrainingOptions, TrainingRun, TrainingState,
};

const MAGIC: &[u8; 8] = b"BWTRAIN1";
/// Version of the bytes behind the magic number.
const VERSION: u32 = 3;
/// Length of a run's id.
const RUN_BYTES: usize = 16;
/// Number of values read at once.
const VALUES_PER_READ: usize = 1 << 14;

/// The error of a checkpoint that can't be resumed.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// The file ends early, or has bytes left.
    #[error("the checkpoint is torn: {0}")]
    Torn(&'static str),
    /// The file could not be read.
    #[error("the checkpoint could not be read: {0}")]
    Io(#[from] io::Error),
    /// A newer build wrote the file.
    #[error("the checkpoint has version {found}, this build reads up to {VERSION}")]
    Newer {
        /// Version of the file.
        found: u32,
    },
    /// The checkpoint belongs to another run, or to one with other options. Another build may have other options.
    #[error("the checkpoint is of another run or other options")]
    RunMismatch,
    /// An item id is invalid.
    #[error(transparent)]
    Item(#[from] IdError),
    /// No training can have these values.
    #[error(transparent)]
    State(#[from] LearningError),
}

impl CheckpointError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Newer { .. } | Self::RunMismatch => ErrorKind::Invalid,
            Self::Torn(_) | Self::Io(_) | Self::Item(_) | Self::State(_) => ErrorKind::Broken,
        }
    }
}

/// A training in progress, with the items that it is about.
#[derive(Debug, Clone)]
pub struct LoadedCheckpoint {
    /// Numbers of the items.
    pub numbering: ItemNumbering,
    pub training: TrainingRun,
}

fn count_to_bytes(number: usize) -> [u8; 4] {
    u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes()
}

/// Writes the checkpoint of a run.
///
/// # Errors
/// The errors of the writer.
pub(super) fn write_checkpoint(
    out: &mut impl Write,
    run: &[u8],
    options: &TrainingOptions,
    numbering: &ItemNumbering,
    training: &TrainingRun,
) -> io::Result<()> {
    let TrainingState { population, rounds_done, quantization_steps, decay_powers, values } =
        training.to_state();
    let bits = options.option_bits();
    out.write_all(MAGIC)?;
    out.write_all(&VERSION.to_le_bytes())?;
    out.write_all(run)?;
    out.write_all(&count_to_bytes(bits.len()))?;
    bits.iter().try_for_each(|bits| out.write_all(&bits.to_le_bytes()))?;
    out.write_all(&count_to_bytes(numbering.len()))?;
    for item in numbering.item_ids() {
        // An id has at most 128 bytes.
        out.write_all(&[u8::try_from(item.as_str().len()).unwrap_or(u8::MAX)])?;
        out.write_all(item.as_str().as_bytes())?;
    }
    let numbers = [
        population.people,
        population.pairs,
        rounds_done.into(),
        decay_powers[0].to_bits(),
        decay_powers[1].to_bits(),
    ];
    numbers.iter().try_for_each(|number| out.write_all(&number.to_le_bytes()))?;
    out.write_all(&quantization_steps)?;
    for value in values.iter().flat_map(|part| part.iter()) {
        out.write_all(&value.to_le_bytes())?;
    }
    out.flush()
}

/// Reads the checkpoint of a run with these options.
///
/// # Errors
/// [`CheckpointError`] for bytes that [`write_checkpoint`] did not write for this run.
pub(super) fn read_checkpoint(
    from: &mut impl Read,
    run: &[u8],
    options: TrainingOptions,
) -> Result<LoadedCheckpoint, CheckpointError> {
    let mut from = CheckpointReader(from);
    if from.read_array::<8>()? != *MAGIC {
        return Err(CheckpointError::Torn("it has not our magic number"));
    }
    match from.read_u32()? {
        VERSION => {}
        // An older build used other quantization steps.
        found if found < VERSION => return Err(CheckpointError::RunMismatch),
        found => return Err(CheckpointError::Newer { found }),
    }
    let same =
        from.read_array::<RUN_BYTES>()? == *run && from.read_options()? == options.option_bits();
    if !same {
        return Err(CheckpointError::RunMismatch);
    }
    let numbering = from.read_items()?;
    let population = PopulationStats { people: from.read_u64()?, pairs: from.read_u64()? };
    let rounds_done = u32::try_from(from.read_u64()?);
    let rounds_done = rounds_done.map_err(|_| CheckpointError::Torn("it has too many rounds"))?;
    let decay_powers = [from.read_u64()?, from.read_u64()?].map(f64::from_bits);
    let quantization_steps = from.read_array()?;
    let layout = options.state_layout(numbering.len());
    let values =
        layout.into_iter().map(|count| from.read_values(count)).collect::<Result<_, _>>()?;
    if from.0.read(&mut [0])? != 0 {
        return Err(CheckpointError::Torn("it goes on too long"));
    }
    let state = TrainingState { population, rounds_done, quantization_steps, decay_powers, values };
    let training = TrainingRun::resume(options, numbering.len(), state)?;
    Ok(LoadedCheckpoint { numbering, training })
}

/// Reads typed values from the rest of a checkpoint.
struct CheckpointReader<'a, R>(&'a mut R);

impl<R: Read> CheckpointReader<'_, R> {
    fn read_exact(&mut self, bytes: &mut [u8]) -> Result<(), CheckpointError> {
        self.0.read_exact(bytes).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => CheckpointError::Torn("it ends early"),
            _ => error.into(),
        })
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], CheckpointError> {
        let mut bytes = [0; N];
        self.read_exact(&mut bytes).map(|()| bytes)
    }

    fn read_u32(&mut self) -> Result<u32, CheckpointError> {
        self.read_array().map(u32::from_le_bytes)
    }

    fn read_u64(&mut self) -> Result<u64, CheckpointError> {
        self.read_array().map(u64::from_le_bytes)
    }

    // Announced counts may be false. So memory grows only with the bytes that arrive.
    fn read_options(&mut self) -> Result<Vec<u64>, CheckpointError> {
        let mut options = Vec::new();
        for _ in 0..self.read_u32()? {
            options.push(self.read_u64()?);
        }
        Ok(options)
    }

    fn read_items(&mut self) -> Result<ItemNumbering, CheckpointError> {
        let mut ids = Vec::new();
        for _ in 0..self.read_u32()? {
            let [length] = self.read_array()?;
            let mut text = vec![0; length.into()];
            self.read_exact(&mut text)?;
            let text = String::from_utf8(text);
            ids.push(ItemId::new(
                text.map_err(|_| CheckpointError::Torn("an item is not UTF-8"))?,
            )?);
        }
        let numbering = ItemNumbering::new(ids.clone());
        if numbering.item_ids() == ids {
            Ok(numbering)
        } else {
            Err(CheckpointError::Torn("its items are not in order"))
        }
    }

    fn read_values(&mut self, count: usize) -> Result<Vec<f32>, CheckpointError> {
        let mut values = Vec::new();
        let mut room = vec![[0; 4]; VALUES_PER_READ.min(count)];
        while values.len() < count {
            let some = room.len().min(count - values.len());
            let part = room.get_mut(..some).unwrap_or_default();
            self.read_exact(part.as_flattened_mut())?;
            values.extend(part.iter().map(|bytes| f32::from_le_bytes(*bytes)));
        }
        Ok(values)
    }
}
