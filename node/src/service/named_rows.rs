//! The rows that the operator defines. The catalog group stores them.

use std::collections::BTreeSet;

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::report::TestGoal;
use bailiwick_node_ranking::catalog::{FORMAT, read};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::NamedRowRecord;
use bailiwick_proto::store::catalog_command::Change;
use bailiwick_proto::v1;
use bailiwick_proto::v1::rows_server::Rows;
use bailiwick_proto::validate::{RowKind, parse_row_name, validate_row};
use bailiwick_raft::types::LogVersion;
use tonic::{Request, Response};

use super::CatalogGrant;
use super::CatalogService;
use super::caller::VerifiedCaller;
use super::grpc::RpcResult;
use crate::service::grpc_service::grpc_service;
use crate::service::latest_read::LatestRead;

grpc_service!(
    /// Answers `/v1/rows`.
    impl Rows for CatalogService {
        async fn put(&self, request: Request<v1::Row>) -> RpcResult<v1::ChangeRowResponse> {
            let (caller, row) = self.context.accept(request)?;
            let checked = validate_row(&row)?;
            if row.experiment.is_some() {
                self.catalog_group()?.require_log_version(LogVersion::REPORT)?;
            }
            if checked.has_feed_fields() {
                self.catalog_group()?.require_log_version(LogVersion::ROW_GOALS)?;
            }
            if checked.has_source_settings() {
                self.catalog_group()?.require_log_version(LogVersion::LANGUAGES)?;
            }
            if checked.has_feedback_fields() {
                self.catalog_group()?.require_log_version(LogVersion::FEEDBACK)?;
            }
            let pins = || checked.list_arms().flat_map(|arm| &arm.pins);
            if checked.list_arms().any(|arm| arm.fill.is_some())
                || pins().any(|pin| !pin.with.is_empty())
            {
                self.catalog_group()?.require_log_version(LogVersion::ROW_CHANGES)?;
            }
            let name = parse_row_name("name", row.name.clone())?;
            if name.parse().is_ok_and(|kind: RowKind| kind != RowKind::Continue) {
                self.catalog_group()?.require_log_version(LogVersion::BUILT_IN_ROWS)?;
            }
            let definition = Some(v1::Row { name, is_unconfirmed: None, ..row });
            let row = NamedRowRecord { format: FORMAT, definition, changed_index: None };
            let mut answer = self.change_row(&caller, Change::PutNamedRow(row)).await?;
            let named: BTreeSet<_> =
                pins().flat_map(|pin| pin.with.iter().chain([&pin.item])).collect();
            let list_unknown = |reader: &_| {
                let mut notices = Vec::new();
                for item in &named {
                    if read::read_item(reader, item, caller.attribute_access(), self.context.now())?
                        .is_none()
                    {
                        let text = format!("a pin names `{item}`, which the catalog lacks so far");
                        notices.push(v1::Notice { key: "unknown_items".into(), text });
                    }
                }
                Ok(notices)
            };
            // The row is stored, so a failed look is no error.
            if let Ok(read) = self.read_latest(&caller, list_unknown).await {
                answer.get_mut().notices = read.value;
            }
            if checked.experiment.as_ref().is_some_and(|it| it.goal == Some(TestGoal::Revenue)) {
                let text = "the goal revenue counts only purchases with a price, a currency and a log_id; \
                    without them the share stays as it starts";
                let notice = v1::Notice { key: "goal_needs_prices".into(), text: text.into() };
                answer.get_mut().notices.push(notice);
            }
            Ok(answer)
        }

        async fn get(&self, request: Request<v1::GetRowRequest>) -> RpcResult<v1::Row> {
            let (caller, request) = self.context.accept(request)?;
            caller.require_scope(TokenScope::ItemsWrite)?;
            let name = parse_row_name("name", request.name)?;
            let read = self.read_latest(&caller, |reader| read::read_named_row(reader, &name));
            let LatestRead { value, is_unconfirmed } = read.await?.require_value(no_such_row)?;
            Ok(Response::new(v1::Row { is_unconfirmed, ..value }))
        }

        async fn list(
            &self,
            request: Request<v1::ListRowsRequest>,
        ) -> RpcResult<v1::ListRowsResponse> {
            let (caller, _) = self.context.accept(request)?;
            caller.require_scope(TokenScope::ItemsWrite)?;
            let LatestRead { value: rows, is_unconfirmed } =
                self.read_latest(&caller, read::list_named_rows).await?;
            Ok(Response::new(v1::ListRowsResponse { rows, is_unconfirmed }))
        }

        async fn delete(
            &self,
            request: Request<v1::DeleteRowRequest>,
        ) -> RpcResult<v1::ChangeRowResponse> {
            let (caller, request) = self.context.accept(request)?;
            self.change_row(&caller, Change::DeleteNamedRow(parse_row_name("name", request.name)?))
                .await
        }
    }
);

impl CatalogService {
    async fn change_row(
        &self,
        caller: &VerifiedCaller,
        change: Change,
    ) -> RpcResult<v1::ChangeRowResponse> {
        let grant = CatalogGrant::from_caller(caller, TokenScope::ItemsWrite)?;
        self.catalog_group()?.require_log_version(LogVersion::NAMED_ROWS)?;
        let revision = self.change_one(change, &grant, no_such_row).await?;
        Ok(Response::new(v1::ChangeRowResponse { revision, notices: Vec::new() }))
    }
}

fn no_such_row() -> Failure {
    Failure::new(ErrorKind::NotFound, "there is no such row")
}
