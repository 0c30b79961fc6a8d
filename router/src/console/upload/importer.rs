//! The interface between the console and the import. The program joins both, so the router knows no file format.

use std::io;
use std::sync::Arc;

use bailiwick_pages::console::upload::{UploadKind, UploadReport};
use bytes::Bytes;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

/// A function that checks or stores a file. It blocks its thread.
pub type FileImporter = fn(UploadKind, &UploadRequest, Arc<dyn UploadHost>) -> UploadReport;

/// A browser's request to check or store a file.
#[derive(Deserialize)]
pub struct UploadRequest {
    pub(super) kind: String,
    /// The file's name. It is never opened as a path.
    pub name: String,
    pub size_bytes: u64,
    /// The size of the index of SKUs that an earlier upload left in the browser.
    pub skus_bytes: u64,
    pub options: Vec<UploadOption>,
    /// False for a dry run.
    pub stores: bool,
}

/// A flag of `bailiwick import`, without its dashes.
#[derive(Deserialize)]
pub struct UploadOption {
    pub flag: String,
    pub value: Option<String>,
}

/// The rows that the cluster has answered for, of all rows.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct UploadProgress {
    pub sent_rows: u64,
    pub total_rows: u64,
}

/// The browser's files and the cluster, as an import reaches them. Each call fails once the upload has stopped.
pub trait UploadHost: Send + Sync {
    /// Reads up to 1 MiB of a file in the browser.
    fn read_block(&self, file: &str, offset: u64, length: usize) -> io::Result<Vec<u8>>;
    /// Appends to a file in the browser, which it creates if needed.
    fn append_block(&self, file: &str, bytes: &[u8]) -> io::Result<()>;
    /// Calls the public API as the person who is logged in.
    fn call_api(
        &self,
        request: http::Request<Bytes>,
    ) -> BoxFuture<'_, io::Result<http::Response<Bytes>>>;
    fn set_progress(&self, progress: UploadProgress);
}
