//! Imports past events of many users of this domain. The law decides for each user, as if they had sent the events at
//! home. Rows can make what is stored of a user stricter, but never laxer.

mod choices;
mod rows;
mod user_events;

use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::VerifiedToken;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_core::limits;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_users::BuyerCensus;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1::imports_server::Imports;
use bailiwick_proto::v1::{self, ImportEventsResponse};
use bailiwick_proto::validate;
use futures::StreamExt as _;
use tonic::{Request, Response, Streaming};

use self::rows::RowOwner;
use super::EventService;
use crate::service::grpc::{RpcResult, collect_stream};
use crate::service::grpc_service::grpc_service;

/// The users whose rows are fetched from other nodes at once.
pub(in crate::service::events) const CONCURRENT_USERS: usize = 64;
/// Nobody waits for a single command of an import, so it may take longer than an app's.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
const FORGOTTEN: &str = "the person was erased since, or started afresh";

/// Imports past events.
pub struct ImportService {
    pub(crate) events: Arc<EventService>,
    pub(crate) control: Arc<ControlState>,
}

grpc_service!(
    /// Answers `/v1/import`.
    impl Imports for ImportService {
        async fn events(
            &self,
            request: Request<Streaming<v1::ImportedEvent>>,
        ) -> RpcResult<ImportEventsResponse> {
            let (caller, stream) = self.events.context.accept(request)?;
            self.events.users.require_local_user(&caller).await?;
            let rows = collect_stream(stream, "events", limits::EVENTS_MAX).await?;
            let mut report = ImportEventsResponse::default();
            let token = caller.require_token()?;
            self.events.users.shards.list_confirmed(COMMAND_TIMEOUT).await?;
            self.catch_up_with_catalog().await;
            let now = self.events.clock_monitor.now()?;
            let mut users = self.group_by_user(token, rows, now, &mut report).await?;
            for rows in users.values_mut() {
                let events = rows.events.iter_mut().map(|(_, event)| event);
                self.events.remap_order_item_ids(events.collect()).await?;
            }
            let events =
                users.values().map(|rows| rows.events.iter().map(|(_, event)| event).collect());
            let orders = self.events.read_orders(&events.into_iter().collect::<Vec<_>>()).await?;
            let mut imports: Vec<_> = users.into_iter().zip(orders).collect();
            // The users of one group follow one another, so that they share a command.
            imports.sort_by_cached_key(|((owner, _), _)| self.find_group(token, owner));
            let imports = imports
                .into_iter()
                .map(|((owner, rows), lines)| self.import_rows(token, owner, rows, lines));
            let mut parts = futures::stream::iter(imports.into_iter().collect::<Vec<_>>())
                .buffer_unordered(self.events.count_concurrent_users());
            // The rows of some users may be stored before a failure.
            let uncertain = |failure| Failure { kind: ErrorKind::Uncertain, ..failure };
            let mut lines = Vec::new();
            let mut buyers = BuyerCensus::default();
            while let Some(part) = parts.next().await {
                let (part, stored) = part.map_err(uncertain)?;
                report.add_part(part, |line| line);
                buyers.add_user(&stored.linked_purchases, &stored.counted_purchases);
                lines.extend(stored.lines);
            }
            // In the order of their hashes, the lines don't show which belong to one user.
            lines.sort_by(|a, b| a.hash.cmp(&b.hash));
            let sealing = self.events.seal_joint_pairs(buyers.into_joint_buyers(), COMMAND_TIMEOUT);
            let buyers = sealing.await.map_err(uncertain)?;
            self.events.mark_orders(&lines, &buyers).await.map_err(uncertain)?;
            Ok(Response::new(report))
        }

        async fn resolve_homes(
            &self,
            request: Request<v1::ResolveHomesRequest>,
        ) -> RpcResult<v1::ResolveHomesResponse> {
            let (caller, request) = self.events.context.accept(request)?;
            validate::validate_homes(&request)?;
            self.events.context.require_policy_lease()?;
            let no_domain =
                || Failure::new(ErrorKind::Refused, "no pack names a domain for the token's home");
            let domain = self.find_domain(caller.home()).ok_or_else(no_domain)?;
            let resolve = |code: String| {
                let domain = self.find_domain(&code.parse().ok()?)?;
                Some((code, domain.to_string()))
            };
            let view = self.control.view();
            Ok(Response::new(v1::ResolveHomesResponse {
                edge: view.domains.get(&domain).and_then(|found| found.edge_url.clone()),
                running_domains: view.domains.keys().map(DomainId::to_string).collect(),
                domain: domain.to_string(),
                homes: request.homes.into_iter().filter_map(resolve).collect(),
            }))
        }
    }
);

impl ImportService {
    /// Waits for the items that were imported a moment ago. Without a leader, this replica's catalog counts.
    async fn catch_up_with_catalog(&self) {
        let EventService { catalog_service, context, .. } = &*self.events;
        if let Some(group) = &catalog_service.group
            && !context.policy.leases.is_alone()
        {
            let _ = group.read_barrier(context.time_limits.write_timeout).await;
        }
    }

    fn find_group(&self, token: &VerifiedToken, owner: &RowOwner) -> usize {
        let EventService { users, context, .. } = &*self.events;
        users.shards.find_number(&match owner {
            RowOwner::User(subject) => {
                users.derive_person_key(&token.issuer, subject, context.domain())
            }
            RowOwner::Order(order) => users.shards.secret.unknown_buyer_key(order.as_str()),
        })
    }

    fn find_domain(&self, home: &Jurisdiction) -> Option<DomainId> {
        self.events.context.resolve_policy(home, home).home.domain.clone()
    }
}
