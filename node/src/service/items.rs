//! The items of the catalog: changes, reads and deletions.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, ItemId};
use bailiwick_core::limits::{BATCH_ITEMS_MAX, BATCH_PATCHES_MAX};
use bailiwick_ledger::{DomainSigner, LedgerRefusal};
use bailiwick_node_cluster::replication::{CommittedCommand, GroupError, RaftGroup};
use bailiwick_node_ranking::catalog;
use bailiwick_node_ranking::catalog::{ItemCatalog, NO_SUCH_ITEM, NewAttributeNames, read};
use bailiwick_proto::failure::{Failure, FailureCode};
use bailiwick_proto::request_check::CheckedRequest as _;
use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::store::{
    CatalogCommand, CatalogOutcome, DeleteItem, HideItem, PatchItems, PutItems, StoredItem,
};
use bailiwick_proto::v1;
use bailiwick_proto::v1::items_server::Items;
use bailiwick_proto::validate::{self, ItemRecord};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;
use tonic::{Request, Response, Streaming};

use super::caller::VerifiedCaller;
use super::grpc::{RpcResult, collect_stream};
use super::{RevisionTracker, ServiceContext};
use crate::service::grpc_service::grpc_service;
use crate::service::latest_read::LatestRead;

/// The longest vector that a replica applies before log version 15.
const FORMER_VECTOR_VALUES_MAX: usize = 2048;

/// The terms on which a caller changes the catalog.
pub struct CatalogGrant {
    /// Who gave the caller the scope. The command's proof names that.
    allowed_by: String,
    /// The time for which the caller waits for a change that is still under way.
    time_max: Duration,
}

impl CatalogGrant {
    /// Creates the terms of a caller without a deadline, who waits as long as for any write.
    pub fn new(allowed_by: &str) -> Self {
        Self { allowed_by: allowed_by.to_owned(), time_max: Duration::ZERO }
    }

    pub(super) fn from_caller(caller: &VerifiedCaller, scope: TokenScope) -> Result<Self, Failure> {
        let time_max = caller.time_for_peers().unwrap_or_default();
        Ok(Self { allowed_by: caller.describe_grant(scope)?, time_max })
    }
}

/// Reads and changes the items of the catalog.
pub struct CatalogService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) revisions: Arc<RevisionTracker>,
    pub(crate) catalog: Arc<ItemCatalog>,
    /// The catalog's Raft group. Unlike a user shard, it stays on a node for as long as the node runs.
    pub(crate) group: Option<Arc<RaftGroup>>,
    pub(crate) signer: Arc<DomainSigner>,
}

grpc_service!(
    /// Answers `/v1/items`, `/v1/attributes` and `/v1/vectors`.
    impl Items for CatalogService {
        async fn put(
            &self,
            request: Request<Streaming<v1::Item>>,
        ) -> RpcResult<v1::PutItemsResponse> {
            let (caller, stream) = self.context.accept(request)?;
            let grant = CatalogGrant::from_caller(&caller, TokenScope::CatalogWrite)?;
            let items = collect_stream(stream, "items", BATCH_ITEMS_MAX).await?;
            Ok(Response::new(self.put_items(items, &grant).await?))
        }

        /// The catalog is the same for all apps of the cluster, so any token may read it.
        async fn get(&self, request: Request<v1::GetItemRequest>) -> RpcResult<v1::Item> {
            let (caller, request) = self.context.accept(request)?;
            caller.require_token()?;
            let id = item_id(&request.item)?;
            let access = caller.attribute_access();
            let now = self.context.now();
            let read = self.read_latest(&caller, |rows| read::read_item(rows, &id, access, now));
            let LatestRead { value, is_unconfirmed } = read.await?.require_value(no_such_item)?;
            Ok(Response::new(v1::Item { is_unconfirmed, ..value }))
        }

        async fn list(
            &self,
            request: Request<v1::ListItemsRequest>,
        ) -> RpcResult<v1::ListItemsResponse> {
            let (caller, request) = self.context.accept(request)?;
            if let Ok(grant) = caller.describe_grant(TokenScope::Export)
                && request.after_item().is_empty()
                && request.include.is_some()
            {
                tracing::info!(grant, "an export of the catalog begins");
            }
            let after = request.after_item();
            let has_vectors = request.includes_vectors()?;
            let read = self.read_latest(&caller, |rows| read::list_items(rows, after, has_vectors));
            let LatestRead { value, is_unconfirmed } = read.await?;
            Ok(Response::new(v1::ListItemsResponse { is_unconfirmed, ..value }))
        }

        async fn patch_many(
            &self,
            request: Request<Streaming<v1::PatchItemRequest>>,
        ) -> RpcResult<v1::PutItemsResponse> {
            let (caller, stream) = self.context.accept(request)?;
            let grant = CatalogGrant::from_caller(&caller, TokenScope::CatalogWrite)?;
            let patches = collect_stream(stream, "items", BATCH_PATCHES_MAX).await?;
            Ok(Response::new(self.patch_items(patches, &grant).await?))
        }

        async fn resize_vectors(
            &self,
            request: Request<v1::ResizeVectorsRequest>,
        ) -> RpcResult<v1::ResizeVectorsResponse> {
            let (caller, request) = self.context.accept(request)?;
            let grant = CatalogGrant::from_caller(&caller, TokenScope::CatalogWrite)?;
            request.check()?;
            self.catalog_group()?.require_log_version(LogVersion::NEW_VECTOR_LENGTHS)?;
            let (committed, _) =
                self.change_catalog(Change::ResizeVectors(request.dimensions), &grant).await?;
            let revision = self.revisions.mint(&GroupId::Catalog(0), committed.log_index);
            Ok(Response::new(v1::ResizeVectorsResponse { revision: revision.unwrap_or_default() }))
        }

        async fn list_attributes(
            &self,
            request: Request<v1::ListAttributesRequest>,
        ) -> RpcResult<v1::AttributeNames> {
            let (caller, _) = self.context.accept(request)?;
            let read = self.read_latest(&caller, |_| Ok(self.list_attribute_names()));
            let LatestRead { value, is_unconfirmed } = read.await?;
            Ok(Response::new(v1::AttributeNames { is_unconfirmed, ..value }))
        }

        async fn change_attributes(
            &self,
            request: Request<v1::ChangeAttributesRequest>,
        ) -> RpcResult<v1::AttributeNames> {
            let (caller, request) = self.context.accept(request)?;
            let change = validate::validate_attribute_change(&request)?;
            Ok(Response::new(self.change_attribute_names(change, &caller).await?))
        }

        async fn patch(
            &self,
            request: Request<v1::PatchItemRequest>,
        ) -> RpcResult<v1::PatchItemResponse> {
            let (caller, request) = self.context.accept(request)?;
            let grant = CatalogGrant::from_caller(&caller, TokenScope::CatalogWrite)?;
            let patch = validate::validate_patch(request.clone())?;
            self.check_barred_places(&patch.values)?;
            NewAttributeNames::new(&self.catalog).add_item(&patch.values)?;
            let group = self.catalog_group()?;
            let change = match group.require_log_version(LogVersion::ATTRIBUTES) {
                Err(_) if patch.is_availability_only() => {
                    group.require_log_version(LogVersion::INSTRUCTIONS)?;
                    let (item, is_available) = validate::validate_item_patch(&request)?;
                    Change::HideItem(HideItem { item: item.to_string(), hidden: !is_available })
                }
                upgraded => upgraded.map(|()| {
                    Change::PatchItems(PatchItems {
                        patches: vec![catalog::patch_to_command(patch)],
                    })
                })?,
            };
            let revision = self.change_one(change, &grant, no_such_item).await?;
            Ok(Response::new(v1::PatchItemResponse { revision }))
        }

        async fn delete(
            &self,
            request: Request<v1::DeleteItemRequest>,
        ) -> RpcResult<v1::DeleteItemResponse> {
            let (caller, request) = self.context.accept(request)?;
            let grant = CatalogGrant::from_caller(&caller, TokenScope::CatalogWrite)?;
            let item = item_id(&request.item)?.to_string();
            let revision = self
                .change_one(Change::DeleteItem(DeleteItem { item }), &grant, no_such_item)
                .await?;
            Ok(Response::new(v1::DeleteItemResponse { revision }))
        }
    }
);

impl CatalogService {
    pub(super) fn catalog_group(&self) -> Result<Arc<RaftGroup>, Failure> {
        self.group.clone().ok_or_else(|| Failure::new(ErrorKind::Broken, "no catalog runs here"))
    }

    pub(super) async fn change_catalog(
        &self,
        mut change: Change,
        grant: &CatalogGrant,
    ) -> Result<(CommittedCommand, CatalogOutcome), Failure> {
        let group = self.catalog_group()?;
        if group.reader().log_version() < LogVersion::HIDDEN_ITEMS {
            catalog::hide_by_date(&mut change, group.reader()).map_err(Failure::broken)?;
        }
        if count_vector_values(&change) > FORMER_VECTOR_VALUES_MAX {
            group.require_log_version(LogVersion::LONG_VECTORS)?;
        }
        if list_changed_rows(&change)
            .iter()
            .any(|row| !row.series.is_empty() || row.episode.is_some())
        {
            group.require_log_version(LogVersion::SERIES)?;
        }
        if list_changed_rows(&change).iter().any(|row| !row.former_ids.is_empty()) {
            group.require_log_version(LogVersion::FORMER_IDS)?;
        }
        let has_shared_keys = group.reader().log_version() < LogVersion::DOMAIN_KEY_ROWS;
        if has_shared_keys {
            self.check_sku_names(&change)?;
        }
        let at_ms = self.context.now().0;
        let command = CatalogCommand { format: catalog::FORMAT, at_ms, change: Some(change) };
        // A leader that is cut off would take the command, and leave its fate open for days.
        if !group.is_healthy()
            && group
                .read_barrier(self.context.time_limits.read_timeout * 2)
                .await
                .is_err_and(|error| !matches!(error, GroupError::Behind { .. }))
        {
            let message = "the catalog has no majority: too few of its nodes in all domains answer, and nothing was changed";
            return Err(Failure::unavailable(message).with_retry_after(Duration::from_secs(1)));
        }
        let command = self.signer.add_proof(group.id(), command.encode_to_vec(), &grant.allowed_by);
        let within = self.context.time_limits.write_timeout * 2;
        let proposed = group.propose_patiently(command.into(), within, grant.time_max).await;
        let committed = proposed.map_err(|error| explain_failed_write(&group, error))?;
        let outcome = CatalogOutcome::decode(committed.outcome.clone()).map_err(Failure::broken)?;
        if outcome.refused.is_empty() {
            return Ok((committed, outcome));
        }
        match outcome.code().or_from_released_text(&outcome.refused) {
            FailureCode::WrongSignature if has_shared_keys => {
                let message = "a SKU with this domain's name has overwritten its key in the catalog; `bailiwick cluster finalize-upgrade` in each domain heals that";
                Err(Failure::unavailable(message))
            }
            FailureCode::OtherKey => Err(LedgerRefusal::OtherKey.into()),
            _ => Err(Failure::new(ErrorKind::Invalid, outcome.refused)),
        }
    }

    /// Refuses a SKU with the name of a domain. Before log version 13, it would overwrite that domain's key.
    fn check_sku_names(&self, change: &Change) -> Result<(), Failure> {
        let items = list_changed_rows(change);
        let mut names = items.iter().flat_map(|item| &item.skus).flat_map(|own| own.sku.parse());
        match names.find(|name| self.context.policy.has_domain(name)) {
            None => Ok(()),
            Some(name) => Err(Failure::unavailable(format!(
                "skus has `{name}`, the name of a domain; this works after `bailiwick cluster finalize-upgrade`"
            ))),
        }
    }

    /// Leaks a user's key into the catalog, for the injected bug `TellAbroad`.
    pub(super) async fn leak_user_key(
        &self,
        user: &bailiwick_node_users::crypto::UserKey,
    ) -> Result<(), Failure> {
        let key = data_encoding::HEXLOWER.encode(user.as_bytes());
        let item = v1::Item { item: format!("users-eu-{key}"), ..v1::Item::default() };
        let rows = vec![catalog::item_to_stored(validate::validate_item(item)?)];
        self.change_catalog(
            Change::PutItems(PutItems { items: rows }),
            &CatalogGrant::new("a planted bug"),
        )
        .await
        .map(drop)
    }

    /// Refuses an item that is barred in an unknown place. The bar would have no effect.
    pub(super) fn check_barred_places(&self, item: &ItemRecord) -> Result<(), Failure> {
        let has_pack = |place| !self.context.resolve_policy(place, place).jurisdiction_unknown;
        match item.barred_in.iter().find(|place| !place.has_country_code() && !has_pack(place)) {
            None => Ok(()),
            Some(place) => {
                let message =
                    format!("barred_in has `{place}`; write a code such as DE, EU or US-CA");
                Err(Failure::invalid_field("barred_in", message))
            }
        }
    }

    /// Changes one item or row, and returns the revision. `missing` is the failure if it does not exist.
    pub(super) async fn change_one(
        &self,
        change: Change,
        grant: &CatalogGrant,
        missing: fn() -> Failure,
    ) -> Result<String, Failure> {
        let (committed, mut outcome) = self.change_catalog(change, grant).await?;
        let invalid = outcome.refusals.pop().filter(|refusal| {
            refusal.code().or_from_released_text(&refusal.error) != FailureCode::NoSuchItem
        });
        match invalid {
            Some(refusal) => Err(Failure::new(ErrorKind::Invalid, refusal.error)),
            None if outcome.changed == 0 => Err(missing()),
            None => Ok(self
                .revisions
                .mint(&GroupId::Catalog(0), committed.log_index)
                .unwrap_or_default()),
        }
    }
}

fn explain_failed_write(group: &RaftGroup, error: GroupError) -> Failure {
    let mut failure = Failure::from(error);
    if failure.kind == ErrorKind::Uncertain
        && let Some(links) = group.describe_slow_links()
    {
        failure.message = format!("{}: {links}", failure.message);
    }
    failure
}

fn list_changed_rows(change: &Change) -> Vec<&StoredItem> {
    match change {
        Change::PutItems(put) => put.items.iter().collect(),
        Change::PatchItems(change) => change.patches.iter().flat_map(|it| &it.values).collect(),
        _ => Vec::new(),
    }
}

/// Returns the length of the longest vector that a change brings or allows.
fn count_vector_values(change: &Change) -> usize {
    match change {
        Change::ResizeVectors(dimensions) => *dimensions as usize,
        _ => list_changed_rows(change).iter().map(|row| row.vector.len()).max().unwrap_or(0),
    }
}

fn no_such_item() -> Failure {
    Failure::new(ErrorKind::NotFound, NO_SUCH_ITEM)
}

fn item_id(text: &str) -> Result<ItemId, Failure> {
    ItemId::new(text).map_err(|error| Failure::invalid_field("item", error.to_string()))
}
