//! From bytes to rows: compression, encodings, line ends and quotes.

mod decoder;
mod quoted_row;
mod rows;
mod unpack;

pub(crate) use decoder::LINE_BYTES_MAX;
pub use decoder::{TextLine, TextReader};
pub use rows::{RowProblem, RowSplitter, Separator};
pub(crate) use unpack::{Container, UNPACKED_BYTES_FREE, UNPACKED_RATIO_MAX, unpack_bytes};
