//! The origin of a token. It is asked before each call, because an import or a training run can outlive a token.

use std::path::{Path, PathBuf};

use bailiwick_core::ids::Jurisdiction;

use crate::dev::DevTokenMinter;
use crate::error::ClientError;

pub(crate) enum TokenSource {
    Text(String),
    File(PathBuf),
    Dev {
        minter: Box<DevTokenMinter>,
        name: &'static str,
        home: Jurisdiction,
        scopes: &'static str,
    },
}

impl TokenSource {
    /// Checks the file. A pipe gives its token only once, so that token is kept.
    pub(crate) fn from_file(file: &Path) -> Result<Self, ClientError> {
        let source = Self::File(file.to_owned());
        let token = source.read_token()?;
        if token.is_empty() {
            return Err(ClientError::file_error(file)("it has no token"));
        }
        Ok(if file.is_file() { source } else { Self::Text(token) })
    }

    pub(crate) fn read_token(&self) -> Result<String, ClientError> {
        let text = match self {
            Self::Text(token) => token.clone(),
            Self::File(file) => {
                let bytes = std::fs::read(file).map_err(ClientError::file_error(file))?;
                // `decode` follows a byte order mark, also that of UTF-16.
                encoding_rs::UTF_8.decode(&bytes).0.into_owned()
            }
            Self::Dev { minter, name, home, scopes } => {
                minter.mint_staff_token(name, home, scopes)?
            }
        };
        // The last word also fits `Bearer TOKEN`, and all that `dev token` prints.
        Ok(text.split_whitespace().next_back().unwrap_or_default().to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_as_people_save_it_and_again_for_each_call() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("token");
        std::fs::write(&file, "\n").unwrap();
        assert!(TokenSource::from_file(&file).is_err());
        std::fs::write(&file, "old").unwrap();
        let source = TokenSource::from_file(&file).unwrap();
        for saved in
            [&b"a.b\r\n"[..], b"Bearer a.b", b"\xef\xbb\xbfa.b", b"\xff\xfea\0.\0b\0\r\0\n\0"]
        {
            std::fs::write(&file, saved).unwrap();
            assert_eq!(source.read_token().unwrap(), "a.b");
        }
    }
}
