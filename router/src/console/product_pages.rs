//! The routes of the pages Products and Shop. Below `/console`, their scripts reach six routes of the public API.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::Query;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use bailiwick_pages::console::{PageQuery, render_products, render_shop_form};
use http::header::CONTENT_TYPE;
use http::{Method, Request, Uri};

use super::staff_pages::{LoggedIn, route_view};
use super::{Console, ConsoleError, PageResult};

pub(super) fn build_routes() -> Router<Arc<Console>> {
    Router::new()
        .route("/console/products", route_view(|view, _| render_products(view)))
        .route("/console/shop", get(show_shop))
        .route("/console/v1/shop", get(forward_call).put(forward_call))
        .route("/console/v1/items", get(forward_call))
        .route("/console/v1/items/{item}", get(forward_call).patch(forward_call))
        .route("/console/v1/rows", get(forward_call))
        .route("/console/v1/rows/{name}", get(forward_call).put(forward_call).delete(forward_call))
        .route("/console/v1/recommendations", post(forward_call))
}

async fn show_shop(caller: LoggedIn, query: Query<PageQuery>) -> PageResult {
    let shop = caller.fetch_shop().await?;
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
