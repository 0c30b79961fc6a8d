//! The company that users see on pages and in letters. The domain's first users group stores it.

use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::v1;
use bailiwick_proto::v1::shops_server::Shops;
use bailiwick_proto::validate::validate_shop;
use bailiwick_raft::types::LogVersion;
use tonic::{Request, Response};

use super::UserService;
use super::grpc::RpcResult;
use crate::service::grpc_service::grpc_service;

grpc_service!(
    /// Answers `/v1/shop`.
    impl Shops for UserService {
        async fn get(&self, request: Request<v1::GetShopRequest>) -> RpcResult<v1::Shop> {
            let (_, request) = self.context.accept(request)?;
            let shards = &self.users.shards;
            if request.language().is_empty() {
                return Ok(Response::new(shards.read_shop().await?.as_ref().clone()));
            }
            // Each page with a row asks this, so it does not involve the leader.
            let shop = shards.refresh_shop(&shards.first()).await?;
            let wanted = request.language().to_ascii_lowercase().replace('_', "-");
            let is_wanted = |tag: &str| {
                wanted
                    .strip_prefix(tag)
                    .is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
            };
            Ok(Response::new(shop.select_languages(&is_wanted)))
        }

        async fn put(&self, request: Request<v1::Shop>) -> RpcResult<v1::Shop> {
            let (caller, shop) = self.context.accept(request)?;
            // All domains share the catalog, so its scope alone would admit their staff too.
            self.context.require_own_staff(caller.require_token()?)?;
            let shop = validate_shop(shop)?;
            self.store_shop(shop.clone()).await?;
            Ok(Response::new(shop))
        }
    }
);

impl UserService {
    async fn store_shop(&self, shop: v1::Shop) -> Result<(), Failure> {
        let first = self.users.shards.first();
        first.group.open().await?;
        first.group.require_log_version(LogVersion::SHOP)?;
        self.users.commit_plain(&first, Change::Shop(shop)).await?;
        self.users.shards.refresh_shop(&first).await.map(drop)
    }
}
