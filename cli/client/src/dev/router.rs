//! The routers of a development cluster.

use std::fs;

use bailiwick_core::ids::Jurisdiction;
use serde::Deserialize;

use super::layout::StateLayout;

/// The part of a development router's settings that tells where it is.
#[derive(Debug, Deserialize)]
pub struct DevRouter {
    /// The router's domain, which names its folder.
    #[serde(skip)]
    pub domain: String,
    /// The place where the router stands.
    pub location: Jurisdiction,
    listen: String,
    admin_listen: String,
}

impl DevRouter {
    /// Returns the routers by the names of their domains. A folder without a cluster has none.
    pub fn list_all(layout: &StateLayout) -> Vec<Self> {
        let read = |folder: fs::DirEntry| {
            let text = fs::read_to_string(folder.path().join("router.toml")).ok()?;
            Some(Self {
                domain: folder.file_name().into_string().ok()?,
                ..toml::from_str(&text).ok()?
            })
        };
        let folders = fs::read_dir(layout.router_dir("")).into_iter().flatten().flatten();
        let mut routers: Vec<Self> = folders.filter_map(read).collect();
        routers.sort_by(|a, b| a.domain.cmp(&b.domain));
        routers
    }

    /// Returns the URL of the public API.
    pub fn api_url(&self) -> String {
        format!("http://{}", self.listen)
    }

    /// Returns the URL of the admin port.
    pub fn admin_url(&self) -> String {
        format!("http://{}", self.admin_listen)
    }
}
