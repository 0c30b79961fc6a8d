//! The configuration files of nodes and routers.

use std::path::Path;

use figment::Figment;
use figment::providers::{Env, Format};
use serde::de::DeserializeOwned;

/// Reads a TOML file. Environment variables that begin with `env_prefix` override it. Two underscores in their names
/// stand between nested fields.
///
/// # Errors
/// [`figment::Error`], which names the field and where its value comes from.
pub fn read_config_file<T: DeserializeOwned>(
    file: &Path,
    env_prefix: &str,
) -> Result<T, Box<figment::Error>> {
    let figment = Figment::new()
        .merge(TomlFormat::file_exact(file))
        .merge(Env::prefixed(env_prefix).split("__"));
    figment.extract().map_err(Box::new)
}

/// Returns the text of a file without the byte order mark that Windows editors put before it.
pub fn strip_byte_order_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)
}

/// The TOML reader that the rest of the cluster uses. The one in `figment` is two versions older.
struct TomlFormat;

impl Format for TomlFormat {
    type Error = toml::de::Error;

    const NAME: &'static str = "TOML";

    fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, Self::Error> {
        toml::from_str(text)
    }
}
