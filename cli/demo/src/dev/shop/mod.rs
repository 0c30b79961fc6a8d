//! The shop window of `bailiwick dev`. It is an ordinary app: it mints its people's tokens and calls the public API.
//!
//! The shop stores nothing. The URL names the person, the place and the page, and the form carries what the last page showed.

mod actions;
mod aisle;
mod audit;
mod cards;
mod controls;
mod covers;
mod form;
mod guard;
mod law;
mod people;
mod ranking;
mod regions;
mod routes;
mod summary;
mod visit;
mod window;
mod wording;

use std::sync::{Arc, OnceLock};

use bailiwick_base::TaskSupervisor;
use bailiwick_cli_client::dev::{DevTokenMinter, StateLayout};
use bailiwick_cli_client::{ApiClient, ClientError};
use bailiwick_core::policy::PackSet;

use super::dataset_summary::DatasetSummary;
use super::runtime::RegionSwitches;
use super::{ClusterPlan, DevError, DomainPlan, load};
use people::Shopper;

/// The shop of one cluster.
pub(super) struct Shop {
    layout: StateLayout,
    edges: Vec<ShopEdge>,
    tokens: DevTokenMinter,
    packs: PackSet,
    switches: RegionSwitches,
    /// The work that must finish even if its visitor leaves.
    tasks: TaskSupervisor,
    /// Empty until the data set is loaded.
    content: OnceLock<ShopContent>,
}

/// A region's router. Travelling means asking another one.
struct ShopEdge {
    domain: String,
    location: bailiwick_core::ids::Jurisdiction,
    client: ApiClient,
    plan: DomainPlan,
}

struct ShopContent {
    people: Vec<Shopper>,
    summary: DatasetSummary,
}

/// The reason why the shop can't show a list.
#[derive(Debug, thiserror::Error)]
enum ShopError {
    #[error("The cluster is still loading its data. This page opens when it is ready.")]
    Starting,
    #[error("The shop has no such {0}. Open its first page, and choose there.")]
    UnknownChoice(&'static str),
    #[error(
        "A price is a number like 19.99, and the lowest comes first. Go back, and change the range."
    )]
    BadPrices,
    #[error("The customer's {0}. Go back, and change it.")]
    BadCustomer(String),
    #[error("The shop answers only its own page. Open it at 127.0.0.1 or localhost.")]
    ForeignSite,
    #[error("The request failed: {0}. Try again, or choose another place.")]
    Client(#[from] ClientError),
    #[error(transparent)]
    Token(#[from] DevError),
}

impl Shop {
    pub(super) fn new(
        layout: &StateLayout,
        plan: &ClusterPlan,
        switches: RegionSwitches,
    ) -> Result<Arc<Self>, DevError> {
        let mut edges = Vec::new();
        for domain in &plan.domains {
            let router = &domain.router;
            edges.push(ShopEdge {
                domain: router.domain.clone(),
                location: router.jurisdiction()?,
                client: ApiClient::new(&router.url())?,
                plan: domain.clone(),
            });
        }
        Ok(Arc::new(Self {
            layout: layout.clone(),
            edges,
            tokens: DevTokenMinter::open(layout)?,
            packs: load::read_packs(layout)?,
            switches,
            tasks: TaskSupervisor::new(),
            content: OnceLock::new(),
        }))
    }

    fn find_edge(&self, domain: &str) -> Result<&ShopEdge, ShopError> {
        self.edges
            .iter()
            .find(|edge| edge.domain == domain)
            .ok_or(ShopError::UnknownChoice("place"))
    }

    fn is_cut(&self, edge: &ShopEdge) -> bool {
        self.switches.list_cut_domains().contains(&edge.domain)
    }

    /// Lets visitors in, once the cluster holds its data.
    pub(super) fn open_doors(&self) {
        let summary = DatasetSummary::read(&self.layout).unwrap_or_default();
        self.content.get_or_init(|| ShopContent {
            people: people::name_people(&summary.examples),
            summary,
        });
    }
}
