//! The web pages of the public port: the reference at `/docs`, a user's data at `/me`, and the files that pages load.

use std::io::Read as _;
use std::sync::LazyLock;

use axum::Router;
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::get;
use bailiwick_pages::reference::render_reference;
use bailiwick_pages::{ASSETS, ROW_SCRIPT, SECURITY_HEADERS, SiteKind};
use bytes::Bytes;
use flate2::Compression;
use flate2::bufread::GzEncoder;
use http::header::{
    ACCEPT_ENCODING, ACCESS_CONTROL_ALLOW_ORIGIN, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE,
    VARY,
};
use http::{HeaderMap, HeaderValue};

use super::response::HttpFailure;
use super::{openapi, shopper_pages};

/// Builds the routes of all pages. They stay outside the CORS layer, so that no other site can read them.
pub(crate) fn build_routes(shop: Option<Router>, api: Router) -> Router {
    let site = if shop.is_some() { SiteKind::Development } else { SiteKind::Production };
    let reference = Html(Bytes::from(render_reference(&openapi::build_document(), site)));
    let pages = shop.unwrap_or_default().route("/docs", get(reference));
    let pages = pages.merge(shopper_pages::build_routes(api));
    build_site(pages.route(ROW_SCRIPT.path, get(serve_row_script)))
}

/// Serves the tag to the pages of other sites, packed if the browser takes that.
async fn serve_row_script(request: HeaderMap) -> Response {
    static PACKED: LazyLock<Option<Vec<u8>>> = LazyLock::new(|| {
        let mut encoder = GzEncoder::new(ROW_SCRIPT.text.as_bytes(), Compression::best());
        let mut packed = Vec::new();
        encoder.read_to_end(&mut packed).ok().map(|_| packed)
    });
    let headers = [
        (CONTENT_TYPE, ROW_SCRIPT.media_type),
        (ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (CACHE_CONTROL, "public, max-age=3600"),
        (VARY, "accept-encoding"),
    ];
    let accepted = request.get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok());
    let takes_gzip = accepted.is_some_and(|all| all.split(',').any(|own| own.trim() == "gzip"));
    match PACKED.as_deref() {
        Some(packed) if takes_gzip => {
            (headers, [(CONTENT_ENCODING, "gzip")], packed).into_response()
        }
        _ => (headers, ROW_SCRIPT.text).into_response(),
    }
}

/// Adds the style sheet, the scripts and the security headers to the routes of pages.
pub fn build_site(mut pages: Router) -> Router {
    for asset in ASSETS {
        pages = pages.route(asset.path, get(([(CONTENT_TYPE, asset.media_type)], asset.text)));
    }
    pages
        .method_not_allowed_fallback(|| async { HttpFailure::method_not_allowed().into_response() })
        .route_layer(axum::middleware::map_response(add_page_headers))
}

async fn add_page_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    for (name, value) in SECURITY_HEADERS {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use tower::ServiceExt as _;

    use super::*;

    #[tokio::test]
    async fn the_tag_comes_packed_only_to_those_who_ask() {
        for (accepted, expected) in [("br, gzip", Some("gzip")), ("identity", None)] {
            let request = http::Request::get(ROW_SCRIPT.path).header(ACCEPT_ENCODING, accepted);
            let answer = build_routes(None, Router::new())
                .oneshot(request.body(Body::empty()).unwrap())
                .await
                .unwrap();
            assert_eq!(
                answer.headers().get(CONTENT_ENCODING).map(|it| it.to_str().unwrap()),
                expected
            );
        }
    }

    #[tokio::test]
    async fn a_router_has_the_reference_and_no_shop() {
        for (path, status) in
            [("/docs", 200), ("/assets/style.css", 200), ("/", 404), ("/shop/token", 404)]
        {
            let request = http::Request::get(path).body(Body::empty()).unwrap();
            let response = build_routes(None, Router::new()).oneshot(request).await.unwrap();
            assert_eq!(response.status(), status, "{path}");
            assert_eq!(response.headers().contains_key("content-security-policy"), status == 200);
        }
    }
}
