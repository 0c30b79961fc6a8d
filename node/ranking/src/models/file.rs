//! The file format of a model: little-endian, with a checksum at the end.

use bailiwick_ann::AnnError;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{IdError, ItemId};
use bailiwick_learning::{EmbeddingModel, ItemNumbering, LearningError, Matrix, ScoreWeights};
use bailiwick_proto::store::ModelOrigin;
use prost::Message as _;

use super::index;

const MAGIC: &[u8; 8] = b"BWMODEL1";
/// Version of the bytes behind the magic number.
const VERSION: u32 = 4;
/// The first version with an origin.
const ORIGIN_VERSION_MIN: u32 = 4;
/// The first version with an index.
const INDEX_VERSION_MIN: u32 = 2;
/// The first version with a spectral part behind the vectors, and with three score weights. Later ones have five. Only
/// releases up to 0.5 use them.
const WEIGHTS_VERSION_MIN: u32 = 3;
const CHECKSUM_BYTES: usize = 4;
const VALUE_BYTES: usize = 4;
/// The most bytes of the magic number, the counts, the weights and the checksum.
const FIXED_BYTES_MAX: usize = 64;

/// The error of bytes that are not a model file.
#[derive(Debug, thiserror::Error)]
pub enum ModelFileError {
    /// The file ends early, has bytes left, or has a wrong checksum.
    #[error("the model's file is torn: {0}")]
    Torn(&'static str),
    /// A newer build wrote the file.
    #[error("the model's file has version {found}, this build reads up to {VERSION}")]
    Newer {
        /// Version of the file.
        found: u32,
    },
    /// An item id is invalid.
    #[error(transparent)]
    Item(#[from] IdError),
    /// The vectors are invalid.
    #[error(transparent)]
    Vectors(#[from] LearningError),
}

impl ModelFileError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Newer { .. } => ErrorKind::Invalid,
            Self::Torn(_) | Self::Item(_) | Self::Vectors(_) => ErrorKind::Broken,
        }
    }
}

/// A model, with the numbers of its items.
#[derive(Debug, Clone, PartialEq)]
pub struct ModelFile {
    /// The terms under which the model was learned. It is empty in a model from before learning circles.
    pub origin: ModelOrigin,
    /// Numbers of the items.
    pub numbering: ItemNumbering,
    /// Vectors of the items.
    pub model: EmbeddingModel,
    /// The vector index, built once for all nodes. If it is empty, each node builds its own.
    pub index: Vec<u8>,
}

fn write_count(out: &mut Vec<u8>, number: usize) {
    out.extend(u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes());
}

impl ModelFile {
    /// Creates a model file without an index.
    pub fn new(numbering: ItemNumbering, model: EmbeddingModel) -> Self {
        Self { origin: ModelOrigin::default(), numbering, model, index: Vec::new() }
    }

    /// Builds the index and adds it. Computes for long.
    pub fn with_index(self) -> Result<Self, AnnError> {
        let index = index::build(&self.model)?.to_bytes(0)?;
        // An index that is too large for the file is built by each node.
        let index = if u32::try_from(index.len()).is_ok() { index } else { Vec::new() };
        Ok(Self { index, ..self })
    }

    /// Encodes the file.
    pub fn encode(&self) -> Vec<u8> {
        let vector_bytes = 2 * VALUE_BYTES * self.model.target_vectors().values().len();
        let id_bytes: usize =
            self.numbering.item_ids().iter().map(|id| id.as_str().len() + 1).sum();
        // Growing would copy the file, and hold it twice for a moment.
        let mut out = Vec::with_capacity(
            FIXED_BYTES_MAX
                + self.origin.encoded_len()
                + id_bytes
                + vector_bytes
                + self.index.len(),
        );
        out.extend(MAGIC);
        out.extend(VERSION.to_le_bytes());
        write_count(&mut out, self.origin.encoded_len());
        out.extend(self.origin.encode_to_vec());
        write_count(&mut out, self.numbering.len());
        write_count(&mut out, self.model.dimensions());
        write_count(&mut out, self.model.dimensions());
        let ScoreWeights { embedding, together, texts } = ScoreWeights::DEFAULT;
        out.extend([embedding, 0.0, together, 0.0, texts].into_iter().flat_map(f32::to_le_bytes));
        for item in self.numbering.item_ids() {
            // An id has at most 128 bytes.
            out.push(u8::try_from(item.as_str().len()).unwrap_or(u8::MAX));
            out.extend(item.as_str().as_bytes());
        }
        let values = self
            .model
            .target_vectors()
            .values()
            .iter()
            .chain(self.model.history_vectors().values());
        for value in values {
            out.extend(value.to_le_bytes());
        }
        write_count(&mut out, self.index.len());
        out.extend(&self.index);
        let checksum = crc32fast::hash(&out);
        out.extend(checksum.to_le_bytes());
        out
    }

    /// Decodes the origin from the first bytes of a file.
    pub(super) fn decode_origin(head: &[u8]) -> Result<ModelOrigin, ModelFileError> {
        ModelFileReader(head).read_head().map(|(_, origin)| origin)
    }

    /// Decodes a whole file.
    ///
    /// # Errors
    /// [`ModelFileError`] for bytes that [`ModelFile::encode`] did not make.
    pub fn decode(bytes: &[u8]) -> Result<Self, ModelFileError> {
        let short = ModelFileError::Torn("it is too short");
        let at = bytes.len().checked_sub(CHECKSUM_BYTES).ok_or(short)?;
        let (body, checksum) = bytes.split_at(at);
        if crc32fast::hash(body).to_le_bytes() != checksum {
            return Err(ModelFileError::Torn("its checksum does not hold"));
        }
        let mut rest = ModelFileReader(body);
        let (version, origin) = rest.read_head()?;
        let items = rest.read_count()?;
        let dimensions = rest.read_count()?;
        let mut used_dimensions = dimensions;
        if version >= WEIGHTS_VERSION_MIN {
            used_dimensions = rest.read_count()?;
            rest.read_bytes(VALUE_BYTES * if version == WEIGHTS_VERSION_MIN { 3 } else { 5 })?;
        }
        let mut ids = Vec::new();
        for _ in 0..items {
            ids.push(rest.read_item()?);
        }
        let targets = rest.read_matrix(items, dimensions)?.into_leading_columns(used_dimensions);
        let history = rest.read_matrix(items, dimensions)?.into_leading_columns(used_dimensions);
        let index = if version < INDEX_VERSION_MIN { Vec::new() } else { rest.read_index()? };
        let numbering = ItemNumbering::new(ids.clone());
        if !rest.0.is_empty() || numbering.item_ids() != ids || used_dimensions > dimensions {
            return Err(ModelFileError::Torn("its parts do not fit"));
        }
        let model = EmbeddingModel::from_raw_vectors(targets, history)?;
        Ok(Self { origin, numbering, model, index })
    }
}

/// Reads typed values from the rest of a model file.
struct ModelFileReader<'a>(&'a [u8]);

impl<'a> ModelFileReader<'a> {
    fn read_bytes(&mut self, bytes: usize) -> Result<&'a [u8], ModelFileError> {
        let found = self.0.split_at_checked(bytes);
        let (taken, rest) = found.ok_or(ModelFileError::Torn("it ends early"))?;
        self.0 = rest;
        Ok(taken)
    }

    fn read_head(&mut self) -> Result<(u32, ModelOrigin), ModelFileError> {
        if self.read_bytes(MAGIC.len())? != MAGIC {
            return Err(ModelFileError::Torn("it has not our magic number"));
        }
        let version = self.read_u32()?;
        if version > VERSION {
            return Err(ModelFileError::Newer { found: version });
        }
        let length = if version < ORIGIN_VERSION_MIN { 0 } else { self.read_count()? };
        let origin = ModelOrigin::decode(self.read_bytes(length)?);
        Ok((version, origin.map_err(|_| ModelFileError::Torn("its origin is malformed"))?))
    }

    fn read_u32(&mut self) -> Result<u32, ModelFileError> {
        let mut bytes = [0; 4];
        bytes.copy_from_slice(self.read_bytes(4)?);
        Ok(u32::from_le_bytes(bytes))
    }

    fn read_count(&mut self) -> Result<usize, ModelFileError> {
        Ok(usize::try_from(self.read_u32()?).unwrap_or(usize::MAX))
    }

    fn read_item(&mut self) -> Result<ItemId, ModelFileError> {
        let length = self.read_bytes(1)?.first().copied().unwrap_or_default();
        let text = std::str::from_utf8(self.read_bytes(length.into())?);
        Ok(ItemId::new(text.map_err(|_| ModelFileError::Torn("an item is not UTF-8"))?)?)
    }

    fn read_index(&mut self) -> Result<Vec<u8>, ModelFileError> {
        let bytes = self.read_count()?;
        Ok(self.read_bytes(bytes)?.to_vec())
    }

    fn read_matrix(&mut self, rows: usize, columns: usize) -> Result<Matrix, ModelFileError> {
        let bytes = rows.saturating_mul(columns).saturating_mul(VALUE_BYTES);
        let (values, _) = self.read_bytes(bytes)?.as_chunks::<VALUE_BYTES>();
        let values = values.iter().copied().map(f32::from_le_bytes);
        Ok(Matrix::new(rows, columns, values.collect())?)
    }
}
