//! The company that users see on pages and in letters. The domain's first users group stores it.

use std::collections::BTreeMap;

use bailiwick_languages::{Language, check_replacement};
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
            let wanted = Language::from_tag(request.language()).unwrap_or_default();
            Ok(Response::new(shop.select_languages(&|tag| tag == wanted.tag())))
        }

        async fn put(&self, request: Request<v1::Shop>) -> RpcResult<v1::Shop> {
            let (caller, shop) = self.context.accept(request)?;
            // All domains share the catalog, so its scope alone would admit their staff too.
            self.context.require_own_staff(caller.require_token()?)?;
            let mut shop = validate_shop(shop)?;
            shop.texts = validate_replacements(shop.texts)?;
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

/// Refuses a text that no page would show. Returns the others under the tags of their languages, without blank ones.
fn validate_replacements(
    languages: BTreeMap<String, v1::ShopTexts>,
) -> Result<BTreeMap<String, v1::ShopTexts>, Failure> {
    let mut checked = BTreeMap::<String, _>::new();
    for (name, mut own) in languages {
        let field = format!("texts.{name:.40}");
        let tag = Language::from_tag(&name).map(Language::tag);
        let Some(tag) = tag.filter(|tag| !checked.contains_key(*tag)) else {
            let tags = Vec::from_iter(Language::list_all().map(Language::tag)).join(", ");
            let words = format!("texts takes each of these languages once: {tags}");
            return Err(Failure::invalid_field(field, words));
        };
        own.texts.retain(|_, text| !text.trim().is_empty());
        for (key, text) in &own.texts {
            check_replacement(key, text).map_err(|error| {
                Failure::invalid_field(format!("{field}.{key}"), format!("{field}.{key}: {error}"))
            })?;
        }
        if !own.texts.is_empty() {
            checked.insert(tag.to_owned(), own);
        }
    }
    Ok(checked)
}
