//! Buffers, tables and bitmaps, in the process's own memory or in a mapped file.

pub(crate) mod bitmap;
pub(crate) mod bytes;
pub(crate) mod huge_pages;
pub(crate) mod matrix;
pub(crate) mod slice;
pub(crate) mod table;
