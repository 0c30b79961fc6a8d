//! Keeps other web sites away from the shop, which acts for its people without a login.
//!
//! The check of the host stops a site whose name resolves to this machine. The check of the origin stops a site that
//! posts a form here.

use axum::extract::Request;
use http::uri::Authority;

use super::ShopError;

pub(super) async fn refuse_foreign_sites(request: Request) -> Result<Request, ShopError> {
    if is_own_request(&request) { Ok(request) } else { Err(ShopError::ForeignSite) }
}

/// Returns the host and the port that a request names, in HTTP/1.1 or HTTP/2.
pub(super) fn find_authority(request: &Request) -> Option<Authority> {
    let from_header = || request.headers().get("host")?.to_str().ok()?.parse().ok();
    request.uri().authority().cloned().or_else(from_header)
}

fn is_own_request(request: &Request) -> bool {
    let Some(authority) = find_authority(request) else { return false };
    let is_absent_or =
        |name: &str, own: &str| request.headers().get(name).is_none_or(|value| value == own);
    // Any port passes, since a tunnel may change it. A link from another site may open the page.
    ["127.0.0.1", "[::1]", "localhost"].contains(&authority.host())
        && is_absent_or("origin", &format!("http://{authority}"))
        && (request.method().is_safe() || is_absent_or("sec-fetch-site", "same-origin"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_page_may_act() {
        for (method, host, (name, value), is_own) in [
            ("POST", "localhost:1", ("origin", "http://localhost:1"), true),
            ("POST", "[::1]:1", ("sec-fetch-site", "same-origin"), true),
            ("GET", "127.0.0.1:1", ("sec-fetch-site", "cross-site"), true),
            ("POST", "127.0.0.1:1", ("sec-fetch-site", "same-site"), false),
            ("POST", "localhost:1", ("origin", "http://localhost:2"), false),
            ("POST", "localhost:1", ("origin", "null"), false),
            ("GET", "localhost.example", ("sec-fetch-site", "same-origin"), false),
            ("GET", "", ("accept", "*/*"), false),
        ] {
            let head = Request::builder().method(method).header("host", host).header(name, value);
            assert_eq!(is_own_request(&head.body("".into()).unwrap()), is_own, "{host} {value}");
        }
    }
}
