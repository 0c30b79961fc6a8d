//! The company that users see on pages and in letters. The domain's first users group stores it.
//! The catalog stores the private attributes, so no copy of a shop has them.

use std::collections::BTreeMap;

use bailiwick_auth::TokenScope;
use bailiwick_languages::{Language, check_replacement};
use bailiwick_node_users::read::read_shop_history;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::v1;
use bailiwick_proto::v1::shops_server::Shops;
use bailiwick_proto::validate::validate_shop;
use bailiwick_raft::types::LogVersion;
use tonic::{Request, Response};

use super::CatalogGrant;
use super::UserService;
use super::caller::VerifiedCaller;
use super::desk::name_staff;
use super::grpc::RpcResult;
use super::latest_read::LatestRead;
use super::user_controls::time_to_rfc3339;
use crate::service::grpc_service::grpc_service;

grpc_service!(
    /// Answers `/v1/shop`.
    impl Shops for UserService {
        async fn get(&self, request: Request<v1::GetShopRequest>) -> RpcResult<v1::Shop> {
            let (caller, request) = self.context.accept(request)?;
            let (shop, LatestRead { value: private_attributes, is_unconfirmed }) = tokio::try_join!(
                self.read_shop(request.language()),
                self.items.list_private_attributes(&caller),
            )?;
            let mut history = None;
            if request.includes_history()? && self.can_change_shop(&caller) {
                history = Some(self.users.shards.first().group.read(read_shop_history).await?);
            }
            let is_feed = self.context.anonymous_service.is_feed().then_some(true);
            Ok(Response::new(v1::Shop {
                private_attributes,
                is_unconfirmed,
                history,
                is_feed,
                ..shop
            }))
        }

        async fn put(&self, request: Request<v1::Shop>) -> RpcResult<v1::Shop> {
            let (caller, shop) = self.context.accept(request)?;
            // All domains share the catalog, so its scope alone would admit their staff too.
            self.context.require_own_staff(caller.require_token()?)?;
            let mut shop = validate_shop(shop)?;
            shop.texts = validate_replacements(shop.texts)?;
            let first = self.users.shards.first();
            first.group.open().await.map_err(Failure::from)?;
            first.group.require_log_version(LogVersion::SHOP)?;
            let mut change = v1::ShopChange {
                at: time_to_rfc3339(self.context.now()).unwrap_or_default(),
                by: name_staff(&caller).unwrap_or_default(),
                fields: Vec::new(),
            };
            // The catalog needs other domains. If it refuses, nothing has changed.
            if let Some(names) = shop.take_private_attributes() {
                let grant = CatalogGrant::from_caller(&caller, TokenScope::ItemsWrite)?;
                if names != self.items.list_private_attributes(&caller).await?.value {
                    change.fields.push("private_attributes".into());
                }
                self.items.put_private_attributes(names, &grant).await?;
            }
            let has_history = first.group.require_log_version(LogVersion::SHOP_HISTORY).is_ok();
            let history = has_history.then(|| v1::ShopHistory { changes: vec![change] });
            let command = Change::Shop(v1::Shop { history, ..shop.clone() });
            self.users.commit_plain(&first, command).await?;
            self.users.shards.refresh_shop(&first).await?;
            shop.private_attributes = self.items.list_private_attributes(&caller).await?.value;
            Ok(Response::new(shop))
        }
    }
);

impl UserService {
    fn can_change_shop(&self, caller: &VerifiedCaller) -> bool {
        let token = caller.require_scope(TokenScope::ItemsWrite);
        token.and_then(|token| self.context.require_own_staff(token)).is_ok()
    }

    async fn read_shop(&self, language: &str) -> Result<v1::Shop, Failure> {
        let shards = &self.users.shards;
        if language.is_empty() {
            return Ok(shards.read_shop().await?.as_ref().clone());
        }
        // Each page with a row asks this, so it does not involve the leader.
        let shop = shards.refresh_shop(&shards.first()).await?;
        let wanted = Language::from_tag(language).unwrap_or_default();
        let mut shop = shop.select_languages(&|tag| tag == wanted.tag());
        // So the tag of any release asks a viewer about plays.
        if self.context.anonymous_service.is_feed() {
            let texts = &mut shop.texts.entry(wanted.tag().to_owned()).or_default().texts;
            for (key, text) in wanted.list_feed_texts() {
                texts.entry(key.clone()).or_insert_with(|| text.clone());
            }
        }
        Ok(shop)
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
            let tags = Language::list_all().map(Language::tag).collect::<Vec<_>>().join(", ");
            let message = format!("texts takes each of these languages once: {tags}");
            return Err(Failure::invalid_field(field, message));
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
