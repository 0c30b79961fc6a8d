//! The files that a browser keeps for an import: the upload, the index of SKUs, and the parts of a large file.

use std::io::{self, BufWriter, Read, Write};
use std::sync::Arc;

use bailiwick_cli_client::RawResponse;
use bailiwick_import::{RemoteFile, VariantIndex};
use bailiwick_router::{UploadHost, UploadProgress};
use bytes::Bytes;
use indicatif::ProgressBar;

use crate::import::event_spool::SpoolFile;

/// The bytes that all parts of a file collect together, before they go to the browser.
const SPOOL_BUFFER_BYTES: usize = 4 << 20;

/// The browser of one upload, and its way to the cluster.
#[derive(Clone)]
pub(in crate::import) struct UploadBrowser {
    pub(super) host: Arc<dyn UploadHost>,
    pub(super) size_bytes: u64,
    pub(super) size_bytes_max: u64,
    pub(super) skus_bytes: u64,
    /// A hidden bar, whose numbers the page shows.
    pub(in crate::import) progress: ProgressBar,
}

impl std::fmt::Debug for UploadBrowser {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("UploadBrowser").finish_non_exhaustive()
    }
}

impl UploadBrowser {
    pub(in crate::import) fn open_upload(&self) -> RemoteFile {
        self.open_file("upload".to_owned(), self.size_bytes)
    }

    pub(in crate::import) fn load_variants(&self) -> io::Result<VariantIndex> {
        if self.skus_bytes == 0 {
            return Ok(VariantIndex::default());
        }
        let mut bytes = Vec::new();
        self.open_file("skus".to_owned(), self.skus_bytes).open_reader().read_to_end(&mut bytes)?;
        Ok(serde_json::from_slice(&bytes)?)
    }

    pub(in crate::import) fn save_variants(&self, variants: &VariantIndex) -> io::Result<()> {
        self.host.append_block("new-skus", &serde_json::to_vec(variants)?)
    }

    pub(in crate::import) fn create_part(
        &self,
        number: u64,
        part_count: u64,
    ) -> Box<dyn SpoolFile> {
        let part =
            BrowserPart { browser: self.clone(), name: format!("part-{number}"), size_bytes: 0 };
        Box::new(BufWriter::with_capacity(SPOOL_BUFFER_BYTES / part_count as usize, part))
    }

    pub(in crate::import) async fn call_api(
        &self,
        request: http::Request<Bytes>,
    ) -> io::Result<RawResponse> {
        let total_rows = self.progress.length().unwrap_or_default();
        self.host.set_progress(UploadProgress { sent_rows: self.progress.position(), total_rows });
        let (head, body) = self.host.call_api(request).await?.into_parts();
        Ok(RawResponse { status: head.status, headers: head.headers, body })
    }

    fn open_file(&self, name: String, size_bytes: u64) -> RemoteFile {
        let host = Arc::clone(&self.host);
        RemoteFile {
            size_bytes,
            unpacked_bytes_max: self.size_bytes_max,
            fetch_block: Arc::new(move |offset, length| host.read_block(&name, offset, length)),
        }
    }
}

/// A part of a large file.
struct BrowserPart {
    browser: UploadBrowser,
    name: String,
    size_bytes: u64,
}

impl Write for BrowserPart {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.browser.host.append_block(&self.name, bytes)?;
        self.size_bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl SpoolFile for BufWriter<BrowserPart> {
    fn into_reader(self: Box<Self>) -> io::Result<Box<dyn Read>> {
        let part = self.into_inner()?;
        Ok(Box::new(part.browser.open_file(part.name, part.size_bytes).open_reader()))
    }
}
