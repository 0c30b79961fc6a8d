//! The keys of an issuer in a file, which is read again when it changes.

use std::fmt;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use parking_lot::Mutex;

use super::key_set::{KEY_SET_BYTES_MAX, KeySet};

/// The shortest time between two checks of the key file for changes.
const REFRESH_INTERVAL_MS: i64 = 1000;

/// Tokens can't be verified or minted, because a file on disk can't be used.
#[derive(Debug, thiserror::Error)]
pub enum TokenSetupError {
    /// A file can't be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The file has the wrong content.
    #[error("{}: {problem}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        problem: String,
    },
}

impl TokenSetupError {
    /// Returns [`ErrorKind::Broken`] if a file can't be read or written, and otherwise [`ErrorKind::Invalid`].
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::File { .. } => ErrorKind::Broken,
            Self::Content { .. } => ErrorKind::Invalid,
        }
    }

    pub(super) fn file(path: &Path, source: std::io::Error) -> Self {
        Self::File { path: path.to_owned(), source }
    }

    pub(super) fn content(path: &Path, problem: impl fmt::Display) -> Self {
        Self::Content { path: path.to_owned(), problem: problem.to_string() }
    }
}

#[derive(Debug)]
pub(super) struct KeyFile {
    path: PathBuf,
    /// The keys, and the time when the file was last read.
    cached: Mutex<(Arc<KeySet>, UnixMillis)>,
}

impl KeyFile {
    pub(super) fn open(path: PathBuf) -> Result<Self, TokenSetupError> {
        let keys = KeySet::parse(read_file(&path)?)
            .map_err(|problem| TokenSetupError::content(&path, problem))?;
        if let Some(problem) = keys.problem() {
            return Err(TokenSetupError::content(&path, problem));
        }
        Ok(Self { path, cached: Mutex::new((Arc::new(keys), UnixMillis(0))) })
    }

    /// Returns the keys that the file had at most one second before `now`. While the file is broken, the last ones stay.
    pub(super) fn current(&self, now: UnixMillis) -> Arc<KeySet> {
        let (keys, read_at) = &mut *self.cached.lock();
        if (now.0 - read_at.0).abs() >= REFRESH_INTERVAL_MS {
            *read_at = now;
            if let Err(error) = self.reload_if_changed(keys) {
                tracing::error!(%error, "the key set can't be read, the last one stays");
            }
        }
        Arc::clone(keys)
    }

    /// Compares the content, since a new file can have the size and the time of the old one.
    fn reload_if_changed(&self, keys: &mut Arc<KeySet>) -> Result<(), TokenSetupError> {
        let text = read_file(&self.path)?;
        if text != keys.text() {
            let read = KeySet::parse(text)
                .map_err(|problem| TokenSetupError::content(&self.path, problem))?;
            tracing::info!(keys = ?read, "the key set was read again");
            *keys = Arc::new(read);
        }
        Ok(())
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, TokenSetupError> {
    let mut text = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(KEY_SET_BYTES_MAX as u64 + 1).read_to_end(&mut text))
        .map_err(|error| TokenSetupError::file(path, error))?;
    if text.len() > KEY_SET_BYTES_MAX {
        return Err(TokenSetupError::content(
            path,
            format!("at most {KEY_SET_BYTES_MAX} bytes are allowed"),
        ));
    }
    Ok(text)
}
