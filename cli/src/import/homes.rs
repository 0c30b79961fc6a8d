//! Finds the router of each home. Only codes of places are sent for that, never a person.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_cli_client::ClientError;
use bailiwick_pages::console::upload::ForeignRows;
use bailiwick_proto::v1;
use http::Method;

use super::error::ImportError;
use super::retrying_client::{ClusterClients, RetryingClient};

pub(super) const EVENTS_PATH: &str = "/v1/import/events";
/// The most codes of one call.
const HOMES_MAX: usize = 1000;

pub(super) struct HomeDirectory {
    any_router: RetryingClient,
    /// The router of each domain that has a token.
    routers: BTreeMap<String, RetryingClient>,
    /// The domain of each code that was asked last.
    domains: BTreeMap<String, String>,
    running_domains: Vec<String>,
}

impl HomeDirectory {
    /// Checks each token, and finds the router of its domain.
    pub(super) async fn connect(clients: &ClusterClients) -> Result<Self, ImportError> {
        let mut routers = BTreeMap::new();
        let mut running_domains = Vec::new();
        for client in std::iter::once(&clients.first).chain(&clients.others) {
            let answer = ask_homes(client, Vec::new()).await?;
            let router = match &answer.edge {
                Some(edge) if !clients.is_local => client.with_address(edge)?,
                _ => probe_router(client).await?,
            };
            routers.entry(answer.domain).or_insert(router);
            running_domains = answer.running_domains;
        }
        let any_router = clients.first.clone();
        Ok(Self { any_router, routers, domains: BTreeMap::new(), running_domains })
    }

    pub(super) async fn resolve_homes(
        &mut self,
        homes: BTreeSet<&String>,
    ) -> Result<(), ImportError> {
        self.domains.clear();
        for part in homes.into_iter().cloned().collect::<Vec<_>>().chunks(HOMES_MAX) {
            self.domains.extend(ask_homes(&self.any_router, part.to_vec()).await?.homes);
        }
        Ok(())
    }

    /// Returns the domain of a home, if it has nodes and this command has no token for it. The page of an upload names
    /// such domains itself.
    pub(super) fn find_missed_domain(&self, home: Option<&String>) -> Option<&String> {
        self.find_domain(home).filter(|domain| {
            self.running_domains.contains(domain)
                && !self.routers.contains_key(*domain)
                && !self.any_router.is_upload()
        })
    }

    /// Returns the domain of a resolved home.
    pub(super) fn find_domain(&self, home: Option<&String>) -> Option<&String> {
        self.domains.get(home?)
    }

    /// Returns the domain and the router of a resolved home, or the reason why its rows can't be sent.
    ///
    /// Without a home, that of the only token holds.
    pub(super) fn find_router(
        &self,
        home: Option<&String>,
    ) -> Result<(&String, &RetryingClient), String> {
        let domain = match home {
            Some(home) => self.domains.get(home).ok_or("the cluster has no pack for this home")?,
            None if self.routers.len() > 1 => return Err("no home".into()),
            None => self.routers.keys().next().ok_or("no home")?,
        };
        self.routers.get_key_value(domain).ok_or_else(|| {
            let access = if self.any_router.is_upload() { "its own console" } else { "a --token" };
            format!("the home is in the domain `{domain}`; that needs nodes there, and {access}")
        })
    }
}

/// Sums the rows of each home by domain, without the token's own.
pub(super) async fn count_foreign_rows(
    client: &RetryingClient,
    rows_by_home: &BTreeMap<String, u64>,
) -> Result<Vec<ForeignRows>, ImportError> {
    let mut counts = BTreeMap::<String, u64>::new();
    for part in rows_by_home.keys().cloned().collect::<Vec<_>>().chunks(HOMES_MAX) {
        let answer = ask_homes(client, part.to_vec()).await?;
        for (home, domain) in answer.homes {
            if let Some(rows) = rows_by_home.get(&home).filter(|_| domain != answer.domain) {
                *counts.entry(domain).or_default() += rows;
            }
        }
    }
    Ok(counts.into_iter().map(|(domain, count)| ForeignRows { domain, count }).collect())
}

async fn ask_homes(
    client: &RetryingClient,
    homes: Vec<String>,
) -> Result<v1::ResolveHomesResponse, ImportError> {
    client.post_message("/v1/import/homes", &v1::ResolveHomesRequest { homes }).await
}

/// Sends a call without rows. So a foreign router shows itself before any row has reached it.
async fn probe_router(client: &RetryingClient) -> Result<RetryingClient, ImportError> {
    match client.send_lines(Method::POST, EVENTS_PATH, [(); 0]).await {
        Ok(serde::de::IgnoredAny)
        | Err(ImportError::Client(ClientError::Failed {
            status: http::StatusCode::BAD_REQUEST,
            ..
        })) => Ok(client.clone()),
        Err(ImportError::Client(ClientError::Redirect { to })) => {
            client.with_address(to.trim_end_matches(EVENTS_PATH))
        }
        Err(error) => Err(error),
    }
}
