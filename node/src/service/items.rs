//! The items of the catalog: uploads, reads and deletions.

use std::sync::Arc;

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, ItemId};
use bailiwick_ledger::DomainSigner;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest as _;
use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::store::{CatalogCommand, CatalogOutcome, DeleteItem, HideItem, PutItems};
use bailiwick_proto::v1;
use bailiwick_proto::v1::items_server::Items;
use bailiwick_proto::validate::{self, ItemRecord};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;
use tonic::{Request, Response, Streaming};

use super::grpc::{RpcResult, collect_stream};
use super::{RevisionTracker, ServiceContext};
use crate::catalog::{self, ItemCatalog};
use crate::cluster::{CommittedCommand, RaftGroup, RaftGroups};

/// The most items of one command. It stays far below the size of a frame.
const ITEMS_MAX: usize = 200;

/// Reads and changes the items of the catalog.
pub struct CatalogService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) revisions: Arc<RevisionTracker>,
    pub(crate) groups: RaftGroups,
    pub(crate) signer: Arc<DomainSigner>,
}

#[tonic::async_trait]
impl Items for CatalogService {
    async fn put(&self, request: Request<Streaming<v1::Item>>) -> RpcResult<v1::PutItemsResponse> {
        let (caller, stream) = self.context.accept(request)?;
        let allowed_by = caller.describe_grant(TokenScope::ItemsWrite)?;
        let items = collect_stream(stream, "items", ITEMS_MAX).await?;
        Ok(Response::new(self.put_items(items, &allowed_by).await?))
    }

    /// The catalog is the same for all apps of the cluster, so any token may read it.
    async fn get(&self, request: Request<v1::GetItemRequest>) -> RpcResult<v1::Item> {
        let (caller, request) = self.context.accept(request)?;
        caller.require_token()?;
        if let Ok(item) = self.get_item(&request.item) {
            return Ok(Response::new(item));
        }
        // The item may have been put a moment ago. Without a leader, this replica's state counts.
        let _ = self.catalog_group()?.read_barrier(self.context.time_limits.read_timeout).await;
        Ok(Response::new(self.get_item(&request.item)?))
    }

    async fn resize_vectors(
        &self,
        request: Request<v1::ResizeVectorsRequest>,
    ) -> RpcResult<v1::ResizeVectorsResponse> {
        let (caller, request) = self.context.accept(request)?;
        let allowed_by = caller.describe_grant(TokenScope::ItemsWrite)?;
        request.check()?;
        self.catalog_group()?.require_log_version(LogVersion::FOURTH)?;
        let (committed, _) =
            self.change_catalog(Change::ResizeVectors(request.dimensions), &allowed_by).await?;
        let revision = self.revisions.mint(&GroupId::Catalog(0), committed.log_index);
        Ok(Response::new(v1::ResizeVectorsResponse { revision: revision.unwrap_or_default() }))
    }

    async fn patch(
        &self,
        request: Request<v1::PatchItemRequest>,
    ) -> RpcResult<v1::PatchItemResponse> {
        let (caller, request) = self.context.accept(request)?;
        let allowed_by = caller.describe_grant(TokenScope::ItemsWrite)?;
        let (item, is_available) = validate::validate_item_patch(&request)?;
        self.catalog_group()?.require_log_version(LogVersion::THIRD)?;
        let hide = HideItem { item: item.to_string(), hidden: !is_available };
        let revision = self.change_item(Change::HideItem(hide), &allowed_by).await?;
        Ok(Response::new(v1::PatchItemResponse { revision }))
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteItemRequest>,
    ) -> RpcResult<v1::DeleteItemResponse> {
        let (caller, request) = self.context.accept(request)?;
        let allowed_by = caller.describe_grant(TokenScope::ItemsWrite)?;
        let item = item_id(&request.item)?.to_string();
        let revision =
            self.change_item(Change::DeleteItem(DeleteItem { item }), &allowed_by).await?;
        Ok(Response::new(v1::DeleteItemResponse { revision }))
    }
}

impl CatalogService {
    fn catalog_group(&self) -> Result<&RaftGroup, Failure> {
        let group = self.groups.get(&GroupId::Catalog(0));
        group
            .map(|group| &**group)
            .ok_or_else(|| Failure::new(ErrorKind::Broken, "no catalog runs here"))
    }

    async fn change_catalog(
        &self,
        change: Change,
        allowed_by: &str,
    ) -> Result<(CommittedCommand, CatalogOutcome), Failure> {
        let at_ms = self.context.now().0;
        let command = CatalogCommand { format: catalog::FORMAT, at_ms, change: Some(change) };
        let group = self.catalog_group()?;
        let command = self.signer.add_proof(group.id(), command.encode_to_vec(), allowed_by);
        let committed =
            group.propose(command.into(), self.context.time_limits.write_timeout * 2).await?;
        let outcome = CatalogOutcome::decode(committed.outcome.clone())
            .map_err(|error| Failure::new(ErrorKind::Broken, error.to_string()))?;
        match outcome.refused.as_str() {
            "" => Ok((committed, outcome)),
            why => Err(Failure::new(ErrorKind::Invalid, why)),
        }
    }

    /// Leaks a user's key into the catalog, for the planted bug [`bailiwick_raft::mutant::Mutant::TellAbroad`].
    #[cfg(any(feature = "mutants", debug_assertions))]
    pub(super) async fn tell_abroad(&self, user: &crate::crypto::UserKey) -> Result<(), Failure> {
        let key = data_encoding::HEXLOWER.encode(user.as_bytes());
        let item = v1::Item { item: format!("users-eu-{key}"), ..v1::Item::default() };
        let rows = vec![catalog::record_to_row(validate::validate_item(item)?)];
        self.change_catalog(Change::PutItems(PutItems { items: rows }), "a planted bug")
            .await
            .map(drop)
    }

    /// Checks items, converts each to its row, and stores the valid ones. Errors name the item by its place, from 1.
    ///
    /// # Errors
    /// A failure if no item could be stored.
    pub async fn put_items(
        &self,
        items: Vec<v1::Item>,
        allowed_by: &str,
    ) -> Result<v1::PutItemsResponse, Failure> {
        let mut answer = v1::PutItemsResponse::default();
        let (mut lines, mut rows) = (Vec::new(), Vec::new());
        for (line, item) in (1..).zip(items) {
            match validate::validate_item(item).and_then(|item| self.check_barred_places(item)) {
                Ok(record) => {
                    lines.push(line);
                    rows.push(catalog::record_to_row(record));
                }
                Err(failure) => answer.errors.push(line_error(line, failure.message)),
            }
        }
        if rows.iter().any(|row| !row.sensitive.is_empty()) {
            self.catalog_group()?.require_log_version(LogVersion::FOURTH)?;
        }
        if !rows.is_empty() {
            let (committed, outcome) =
                self.change_catalog(Change::PutItems(PutItems { items: rows }), allowed_by).await?;
            answer.upserted = outcome.changed;
            for refusal in outcome.refusals {
                let at = usize::try_from(refusal.position).unwrap_or(usize::MAX);
                let line = lines.get(at).copied().unwrap_or_default();
                answer.errors.push(line_error(line, refusal.error));
            }
            answer.revision = self.revisions.mint(&GroupId::Catalog(0), committed.log_index);
        }
        Ok(answer)
    }

    fn get_item(&self, item: &str) -> Result<v1::Item, Failure> {
        let item = item_id(item)?;
        let found = ItemCatalog::read_item(self.catalog_group()?.reader(), &item)
            .map_err(|error| Failure::new(error.kind(), error.to_string()))?;
        found.ok_or_else(|| Failure::new(ErrorKind::NotFound, "there is no such item"))
    }

    /// Refuses an item that is barred in an unknown place. The bar would have no effect.
    fn check_barred_places(&self, item: ItemRecord) -> Result<ItemRecord, Failure> {
        let has_pack = |place| !self.context.resolve_law(place, place).jurisdiction_unknown;
        match item.barred_in.iter().find(|place| !place.has_country_code() && !has_pack(place)) {
            None => Ok(item),
            Some(place) => {
                let words =
                    format!("barred_in has `{place}`; write a code such as DE, EU or US-CA");
                Err(Failure::invalid_field("barred_in", words))
            }
        }
    }

    /// Changes an item that exists, and returns the revision.
    async fn change_item(&self, change: Change, allowed_by: &str) -> Result<String, Failure> {
        let (committed, outcome) = self.change_catalog(change, allowed_by).await?;
        if outcome.changed == 0 {
            return Err(Failure::new(ErrorKind::NotFound, "there is no such item"));
        }
        let revision = self.revisions.mint(&GroupId::Catalog(0), committed.log_index);
        Ok(revision.unwrap_or_default())
    }
}

fn line_error(line: u32, error: String) -> v1::LineError {
    v1::LineError { line, error }
}

fn item_id(text: &str) -> Result<ItemId, Failure> {
    ItemId::new(text).map_err(|error| Failure::invalid_field("item", error.to_string()))
}
