//! Finds the cluster: by the flags, or in the folder of `bailiwick dev`.

use std::fs;
use std::path::Path;

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_import::VariantIndex;
use clap::{Args as _, FromArgMatches as _};
use serde::Deserialize;

use super::args::ClusterArgs;
use super::error::ImportError;
use super::router_client::{RouterClient, TokenSource};
use crate::dev::{DevTokenMinter, StateLayout, TokenArgs};

/// The file in a development cluster's state with the SKUs of the imported catalogs.
const VARIANTS_FILE: &str = "skus.json";

/// The part of a development router's settings that tells where it is.
#[derive(Deserialize)]
struct DevRouter {
    listen: String,
    location: String,
}

impl DevRouter {
    fn url(&self) -> String {
        format!("http://{}", self.listen)
    }
}

/// One client for each token.
pub(super) struct ClusterClients {
    pub(super) first: RouterClient,
    pub(super) others: Vec<RouterClient>,
}

impl ClusterArgs {
    pub(super) fn create_clients(&self) -> Result<ClusterClients, ImportError> {
        let routers = self.find_dev_routers();
        let address = self.router.clone().or_else(|| routers.first().map(DevRouter::url));
        let address = address.ok_or_else(|| ImportError::NoCluster(self.dir.clone()))?;
        let files = self.token_files.iter().cloned().map(TokenSource::File);
        let mut tokens: Vec<_> =
            self.tokens.iter().cloned().map(TokenSource::Text).chain(files).collect();
        if tokens.is_empty() {
            tokens = routers
                .iter()
                .map(|router| self.create_dev_token(&router.location))
                .collect::<Result<_, _>>()?;
        }
        let mut clients = tokens
            .into_iter()
            .map(|token| RouterClient::new(&address, token, self.ca_file.as_deref()));
        let first = clients.next().ok_or(ImportError::NoToken)??;
        Ok(ClusterClients { first, others: clients.collect::<Result<_, _>>()? })
    }

    /// Returns the routers of the development cluster, or none if `--router` names another cluster.
    fn find_dev_routers(&self) -> Vec<DevRouter> {
        let folders = fs::read_dir(StateLayout::new(&self.dir).router_dir(""))
            .into_iter()
            .flatten()
            .flatten();
        let read = |folder: &Path| {
            toml::from_str(&fs::read_to_string(folder.join("router.toml")).ok()?).ok()
        };
        let mut routers: Vec<DevRouter> =
            folders.filter_map(|folder| read(&folder.path())).collect();
        routers.sort_by(|a, b| a.location.cmp(&b.location));
        let is_dev = |address: &String| {
            routers.iter().any(|router| router.url() == address.trim_end_matches('/'))
        };
        if self.router.as_ref().is_none_or(is_dev) { routers } else { Vec::new() }
    }

    /// Creates the token that `dev token` gives for this home, with that command's defaults.
    fn create_dev_token(&self, home: &str) -> Result<TokenSource, ImportError> {
        let words = ["token", "--sub", "import", "--home", home, "--scope", "import items:write"];
        let matches =
            TokenArgs::augment_args(clap::Command::new("token")).try_get_matches_from(words);
        let args = matches
            .and_then(|matches| TokenArgs::from_arg_matches(&matches))
            .map_err(ImportError::file_error(&self.dir))?;
        let minter = DevTokenMinter::open(&StateLayout::new(&self.dir)).map_err(Box::new)?;
        Ok(TokenSource::Dev(Box::new((minter, args))))
    }

    /// Returns the SKUs that the development cluster remembers.
    pub(super) fn load_variants(&self) -> Result<VariantIndex, ImportError> {
        let file = self.dir.join(VARIANTS_FILE);
        if self.find_dev_routers().is_empty() || !file.exists() {
            return Ok(VariantIndex::default());
        }
        let bytes = fs::read(&file).map_err(ImportError::file_error(&file))?;
        serde_json::from_slice(&bytes).map_err(ImportError::file_error(&file))
    }

    /// Lets the development cluster remember SKUs. Returns false for any other cluster.
    pub(super) fn save_variants(&self, variants: &VariantIndex) -> Result<bool, ImportError> {
        if self.find_dev_routers().is_empty() {
            return Ok(false);
        }
        let file = self.dir.join(VARIANTS_FILE);
        let bytes = serde_json::to_vec(variants).map_err(ImportError::file_error(&file))?;
        durable::replace_file(&file, FileAccess::Private, &bytes)
            .map_err(ImportError::file_error(&file))?;
        Ok(true)
    }
}
