//! The folder of `bailiwick serve`.
//!
//! ```text
//! pki/                the operator's folder, with the root key
//! keys/node/          the folders that `join` writes
//! keys/router/
//! keys/operator.key   the server key of the commands in this folder
//! data/               the node's data
//! ```

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use bailiwick_base::config_file::read_config_file;
use http::HeaderValue;
use http::header::HOST;
use serde::Deserialize;

use crate::api::ApiClient;
use crate::error::ClientError;

/// The defaults of the flags `--dir`. Each stands for the current folder.
const DEFAULT_DIRS: [&str; 2] = [".bailiwick", "pki"];

/// The paths in the folder of `bailiwick serve`.
#[derive(Debug, Clone)]
pub struct ServeFolder {
    root: PathBuf,
}

/// The part of the router's settings that tells how to reach it.
#[derive(Deserialize)]
struct RouterPorts {
    listen: String,
    admin_listen: String,
    trust: Option<PathBuf>,
    tls: Option<TlsTable>,
    console: Option<ConsoleTable>,
}

#[derive(Deserialize)]
struct TlsTable {
    certificate: PathBuf,
}

#[derive(Deserialize)]
struct ConsoleTable {
    url: String,
}

fn listen_to_dial(listen: &str) -> String {
    match listen.rsplit_once(':') {
        Some(("0.0.0.0", port)) => format!("127.0.0.1:{port}"),
        Some(("[::]", port)) => format!("[::1]:{port}"),
        _ => listen.to_owned(),
    }
}

impl ServeFolder {
    /// The refusal of a command in a copy whose settings still lead to its original.
    pub const UNSTARTED_COPY: &str = "this folder is a copy, and its commands would change the original: first start `bailiwick serve` in it, with its own --port";

    /// Returns the paths below `root`.
    pub fn new(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    /// Returns the folder that a command's `--dir` means, if `serve` has set it up.
    pub fn find(dir: &Path) -> Option<Self> {
        let is_default = DEFAULT_DIRS.iter().any(|default| dir == Path::new(default));
        let mut folders =
            std::iter::once(dir).chain(is_default.then_some(Path::new("."))).map(Self::new);
        folders.find(|folder| folder.node_config().exists())
    }

    /// The folder itself.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The operator's folder.
    pub fn pki_dir(&self) -> PathBuf {
        self.root.join("pki")
    }

    /// The folder with the keys and settings of the process.
    pub fn keys_dir(&self) -> PathBuf {
        self.root.join("keys")
    }

    /// The node's data directory.
    pub fn data_dir(&self) -> PathBuf {
        self.root.join("data")
    }

    /// The folder into which the node has joined.
    pub fn node_dir(&self) -> PathBuf {
        self.keys_dir().join("node")
    }

    /// The folder into which the router has joined.
    pub fn router_dir(&self) -> PathBuf {
        self.keys_dir().join("router")
    }

    /// The node's settings.
    pub fn node_config(&self) -> PathBuf {
        self.node_dir().join("node.toml")
    }

    /// The router's settings.
    pub fn router_config(&self) -> PathBuf {
        self.router_dir().join("router.toml")
    }

    /// The file with the server key of the commands. The setup writes it last.
    pub fn operator_key_file(&self) -> PathBuf {
        self.keys_dir().join("operator.key")
    }

    fn read_ports(&self) -> Result<RouterPorts, ClientError> {
        let file = self.router_config();
        if !file.exists() {
            return Err(ClientError::Usage("wait until `bailiwick serve` says that it is ready"));
        }
        let ports: RouterPorts =
            read_config_file(&file, "BAILIWICK_ROUTER_").map_err(ClientError::file_error(&file))?;
        if ports.trust.as_deref().is_some_and(|trust| self.is_in_other_folder(trust)) {
            return Err(ClientError::Usage(Self::UNSTARTED_COPY));
        }
        Ok(ports)
    }

    /// Returns whether the router's trust is that of another folder. A start of `serve` corrects the paths of a copy.
    fn is_in_other_folder(&self, trust: &Path) -> bool {
        let identify = |dir: &Path| dir.metadata().ok().map(|found| (found.dev(), found.ino()));
        let router_dir =
            trust.parent().filter(|dir| dir.is_absolute() && dir.ends_with("keys/router"));
        router_dir
            .and_then(identify)
            .is_some_and(|named| Some(named) != identify(&self.router_dir()))
    }

    /// Checks that the folder is no copy whose settings still name the ports of its original.
    ///
    /// # Errors
    /// [`ClientError`] if it is one.
    pub fn check_started_here(&self) -> Result<(), ClientError> {
        if self.router_config().exists() { self.read_ports().map(drop) } else { Ok(()) }
    }

    /// Creates a client of the router, without a token.
    ///
    /// # Errors
    /// [`ClientError`] if the router's settings can't be read.
    pub fn connect_router(&self) -> Result<ApiClient, ClientError> {
        let ports = self.read_ports()?;
        let address = listen_to_dial(&ports.listen);
        match ports.tls {
            Some(tls) => {
                ApiClient::with_pinned_certificate(&format!("https://{address}"), &tls.certificate)
            }
            None => ApiClient::new(&format!("http://{address}")),
        }
    }

    /// Creates a client of the admin port. It names the console's public host, as a proxy would.
    ///
    /// # Errors
    /// [`ClientError`] if the router's settings can't be read.
    pub fn connect_console(&self) -> Result<ApiClient, ClientError> {
        let ports = self.read_ports()?;
        let client = ApiClient::new(&format!("http://{}", listen_to_dial(&ports.admin_listen)))?;
        let url = ports.console.and_then(|console| reqwest::Url::parse(&console.url).ok());
        Ok(match url.and_then(|url| HeaderValue::from_str(url.authority()).ok()) {
            Some(host) => client.with_header(HOST, host),
            None => client,
        })
    }
}
