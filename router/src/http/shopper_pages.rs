//! The routes that answer in a shopper's language: *My data*, and the files of texts.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, Request};
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::get;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::limits::BODY_BYTES_MAX;
use bailiwick_languages::{Language, TextCatalog};
use bailiwick_pages::render_my_data;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use http::Method;
use http::header::{
    ACCEPT_LANGUAGE, ACCESS_CONTROL_ALLOW_ORIGIN, AUTHORIZATION, CACHE_CONTROL, CONTENT_LANGUAGE,
    CONTENT_SECURITY_POLICY, CONTENT_TYPE, VARY,
};
use http::request::Parts;
use tower::ServiceExt as _;

use super::response::HttpFailure;

/// The policy of the other pages, except that the shop's logo may come from another host, and that the browser fetches a
/// traveler's data from the edges of other domains. That data must not pass through the home domain.
const MY_DATA_POLICY: &str = "default-src 'self'; img-src 'self' https: http:; \
    connect-src 'self' https: http:; object-src 'none'; base-uri 'none'; form-action 'self'; \
    frame-ancestors 'none'";
const ROW_SECTIONS: [&str; 5] = ["by_shop", "parameter", "reason", "row", "shop"];

/// Builds the routes. `api` has those of the public API.
pub(super) fn build_routes(api: Router) -> Router {
    let route_texts = |is_wanted: fn(&str) -> bool| {
        get(move |Path(file): Path<String>| async move { serve_texts(&file, is_wanted) })
    };
    Router::new()
        .route("/me", get(move |request: Request| serve_my_data(api, request)))
        .route("/assets/texts/{file}", route_texts(|_| true))
        .route("/assets/row-texts/{file}", route_texts(|section| ROW_SECTIONS.contains(&section)))
}

fn serve_texts(file: &str, is_wanted: fn(&str) -> bool) -> Response {
    let Some(language) = file.strip_suffix(".json").and_then(Language::from_tag) else {
        let missing = Failure::new(ErrorKind::NotFound, "there is no such language; try en.json");
        return HttpFailure::from(missing).into_response();
    };
    let headers = [
        (CONTENT_TYPE, "application/json"),
        (ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (CACHE_CONTROL, "public, max-age=3600"),
    ];
    let texts = TextCatalog::new(language).collect_sections(is_wanted);
    (headers, serde_json::to_string(&texts).unwrap_or_default()).into_response()
}

async fn serve_my_data(api: Router, request: Request) -> Response {
    let (parts, _) = request.into_parts();
    let language = choose_language(&parts);
    // While no node answers, the page still loads and says so.
    let shop = fetch_shop(api, parts, language).await.unwrap_or_default();
    let headers = [
        (CONTENT_LANGUAGE, language.tag()),
        (VARY, "accept-language"),
        (CONTENT_SECURITY_POLICY, MY_DATA_POLICY),
    ];
    (headers, Html(render_my_data(language, &shop))).into_response()
}

fn choose_language(parts: &Parts) -> Language {
    let mut query = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
    let named = query.find(|(name, _)| name == "lang").map(|(_, tag)| tag);
    let lines = parts.headers.get_all(ACCEPT_LANGUAGE).iter();
    let accepted: Vec<_> = lines.filter_map(|value| value.to_str().ok()).collect();
    Language::from_preferences(named.as_deref(), Some(&accepted.join(",")))
}

/// Calls `GET /v1/shop` from the reader's address, so that the call counts against the reader's limits.
async fn fetch_shop(api: Router, mut parts: Parts, language: Language) -> Option<v1::Shop> {
    parts.method = Method::GET;
    parts.uri = format!("/v1/shop?language={}", language.tag()).parse().ok()?;
    parts.headers.remove(AUTHORIZATION);
    let Ok(response) = api.oneshot(Request::from_parts(parts, Body::empty())).await;
    if !response.status().is_success() {
        return None;
    }
    serde_json::from_slice(&to_bytes(response.into_body(), BODY_BYTES_MAX).await.ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn fetch_in_german(path: &str) -> Response {
        let request = http::Request::get(path).header(ACCEPT_LANGUAGE, "sv, de-AT;q=0.8");
        build_routes(Router::new()).oneshot(request.body(Body::empty()).unwrap()).await.unwrap()
    }

    #[tokio::test]
    async fn my_data_follows_the_link_and_then_the_browser() {
        for (path, tag) in [("/me", "de"), ("/me?a&lang=ja", "ja"), ("/me?lang=%ff%3C", "de")] {
            assert_eq!(fetch_in_german(path).await.headers().get(CONTENT_LANGUAGE).unwrap(), tag);
        }
    }

    #[tokio::test]
    async fn a_row_gets_only_its_own_texts() {
        let body = fetch_in_german("/assets/row-texts/fr.json").await.into_body();
        let texts =
            String::from_utf8(to_bytes(body, BODY_BYTES_MAX).await.unwrap().into()).unwrap();
        assert!(texts.contains(r#""row.allow":"Autoriser""#) && !texts.contains("\"data."));
        assert_eq!(fetch_in_german("/assets/texts/sv.json").await.status(), 404);
    }
}
