//! The routes of the pages Products, Shop and Server keys. Below `/console`, their scripts reach a few routes of the public API.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::Query;
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::{delete, get, post};
use bailiwick_pages::console::{
    PageQuery, render_products, render_quality, render_server_keys, render_shop_form,
};
use bailiwick_pages::shop::CONTENT_POLICY;
use http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use http::{Method, Request, Uri};

use super::staff_pages::{LoggedIn, route_view};
use super::{Console, ConsoleError, PageResult};

pub(super) fn build_routes() -> Router<Arc<Console>> {
    Router::new()
        .route("/console/products", get(show_products))
        .route("/console/products/quality", get(show_quality))
        .route("/console/server-keys", route_view(|view, _| render_server_keys(view)))
        .route("/console/v1/keys", get(forward_call).post(forward_call))
        .route("/console/v1/keys/{name}", delete(forward_call))
        .route("/console/shop", get(show_shop))
        .route("/console/v1/shop", get(forward_call).put(forward_call))
        .route("/console/v1/attributes", get(forward_call).patch(forward_call))
        .route("/console/v1/items", get(forward_call))
        .route("/console/v1/items/{item}", get(forward_call).patch(forward_call))
        .route("/console/v1/rows", get(forward_call))
        .route("/console/v1/rows/{name}", get(forward_call).put(forward_call).delete(forward_call))
        .route("/console/v1/recommendations", post(forward_call))
}

/// The page may load pictures from the shop's hosts.
async fn show_products(caller: LoggedIn) -> Result<Response, ConsoleError> {
    let view = caller.fetch_view().await?;
    let router = &caller.console.router;
    let edge_url = router.cluster_view.current().edge_urls.get(&router.local_domain).cloned();
    let edge_url = edge_url.or_else(|| router.config.own_edge_url.clone());
    let own_url = caller.console.own_url.clone();
    let page = caller.render(move || render_products(&view, edge_url.as_deref(), &own_url)).await?;
    Ok(([(CONTENT_SECURITY_POLICY, CONTENT_POLICY)], page).into_response())
}

async fn show_quality(caller: LoggedIn) -> PageResult {
    let quality = caller.fetch_report("days=1").await?.quality;
    Ok(Html(render_quality(&quality.ok_or(ConsoleError::NotFound("test of the rows"))?)))
}

async fn show_shop(caller: LoggedIn, query: Query<PageQuery>) -> PageResult {
    let shop = caller.call(Request::get("/v1/shop?include=history"), Body::empty()).await?;
    let view = caller.fetch_view().await?;
    caller.render(move || render_shop_form(&view, &shop, &query)).await
}

async fn forward_call(
    caller: LoggedIn,
    method: Method,
    uri: Uri,
    body: Bytes,
) -> Result<Response, ConsoleError> {
    let path = uri.path_and_query().and_then(|path| path.as_str().strip_prefix("/console"));
    let builder = Request::builder().method(method).uri(path.ok_or(ConsoleError::Broken)?);
    let answer = caller.open_call(builder, body.into()).await?;
    Ok(([(CONTENT_TYPE, "application/json")], answer).into_response())
}
