//! The configuration files of nodes and routers.

use std::fs;
use std::path::Path;

use figment::Figment;
use figment::providers::{Env, Format, Named};
use serde::de::DeserializeOwned;

/// Reads a TOML file. Environment variables that begin with `env_prefix` override it. Two underscores in their names
/// stand between nested fields.
///
/// # Errors
/// [`figment::Error`], which names the field and where its value comes from.
pub fn read_config_file<T: DeserializeOwned>(
    file: &Path,
    env_prefix: &str,
) -> Result<T, figment::Error> {
    // figment's own reader takes a pipe, or a file that it may not look at, for a missing file.
    let text = fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    Figment::new()
        .merge(Named::new(file.display().to_string(), TomlFormat::string(&text)))
        .merge(Env::prefixed(env_prefix).split("__"))
        .extract()
}

/// Returns the text of a file without the byte order mark that Windows editors put before it.
pub fn strip_byte_order_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)
}

/// The TOML reader that the rest of the cluster uses. The one in `figment` would be compiled in addition.
struct TomlFormat;

impl Format for TomlFormat {
    type Error = toml::de::Error;

    const NAME: &'static str = "TOML";

    fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, Self::Error> {
        toml::from_str(text)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::io::Write as _;
    use std::os::fd::AsRawFd as _;

    use super::*;

    fn read(file: &Path) -> Result<BTreeMap<String, u16>, String> {
        read_config_file(file, "BAILIWICK_UNSET_").map_err(|error| error.to_string())
    }

    #[test]
    fn an_error_names_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node.toml");
        assert!(read(&file).unwrap_err().contains("node.toml: No such file"));

        fs::write(&file, "port = 'high'").unwrap();
        let error = read(&file).unwrap_err();
        assert!(error.contains("port") && error.contains("node.toml"), "{error}");
    }

    #[test]
    fn settings_can_come_from_a_pipe() {
        let (reader, mut writer) = std::io::pipe().unwrap();
        writer.write_all(b"port = 80").unwrap();
        drop(writer);
        let settings = read(Path::new(&format!("/dev/fd/{}", reader.as_raw_fd()))).unwrap();
        assert_eq!(settings["port"], 80);
    }
}
