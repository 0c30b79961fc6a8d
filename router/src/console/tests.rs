use bailiwick_core::ids::UnixMillis;
use bailiwick_pages::console::StaffLogin;

use super::sessions::*;
use super::*;
use crate::config::console::RawConsole;

const SETTINGS: &str = "url = 'https://Law.example:443/'\npublic_page = true\n";

fn parse_settings(text: &str) -> Result<ConsoleConfig, String> {
    ConsoleConfig::try_from(&toml::from_str::<RawConsole>(text).unwrap())
        .map_err(|fault| fault.field)
}

#[test]
fn unsafe_settings_are_named() {
    for (text, key) in [
        ("url = 'http://law.example'", "url"),
        ("url = 'https://law.example/staff'", "url"),
        ("url = 'https://law.example'", "issuer"),
        (&format!("{SETTINGS}issuer = 'http://login.example'"), "issuer"),
        (&format!("{SETTINGS}dev_site = 'http://localhost'"), "dev_site"),
        (&format!("{SETTINGS}comment_url = 'javascript:0'"), "comment_url"),
    ] {
        assert_eq!(parse_settings(text).unwrap_err(), format!("console.{key}"));
    }
}

#[test]
fn only_the_own_pages_may_post() {
    let config = parse_settings(SETTINGS).unwrap();
    for (method, host, (name, value), is_own) in [
        ("POST", "law.example", ("origin", "https://law.example"), true),
        ("GET", "law.example", ("sec-fetch-site", "cross-site"), true),
        ("POST", "law.example", ("sec-fetch-site", "same-site"), false),
        ("POST", "law.example", ("origin", "http://law.example"), false),
        ("GET", "other.example", ("sec-fetch-site", "same-origin"), false),
    ] {
        let builder =
            http::Request::builder().method(method).header("host", host).header(name, value);
        assert_eq!(
            config.is_own_request(&builder.body("".into()).unwrap()),
            is_own,
            "{host} {value}"
        );
    }
}

#[test]
fn a_cookie_is_bound_to_its_host_and_found_among_others() {
    let config = parse_settings(SETTINGS).unwrap();
    let cookie = config.format_cookie("session", "1", SESSION_LIFETIME);
    assert!(cookie.starts_with("__Host-") && cookie.ends_with("HttpOnly; SameSite=Lax; Secure"));
    let cookies = format!("city=Köln; {cookie}").into_bytes();
    let headers = [(http::header::COOKIE, cookies.try_into().unwrap())].into_iter().collect();
    assert_eq!(
        ["session", "login"].map(|name| config.read_cookie(&headers, name)),
        [Some("1"), None]
    );
}

#[test]
fn a_login_leads_only_into_the_console() {
    assert_eq!(login::limit_target("/console/try?age_band=18%2B"), "/console/try?age_band=18%2B");
    for target in ["//other.example", "https://other.example", "/console/;Domain=x", "/console/\n"]
    {
        assert_eq!(login::limit_target(target), "/console");
    }
}

#[tokio::test(start_paused = true)]
async fn sessions_are_bounded_by_person_number_and_time() {
    let store = SessionStore::new(SESSION_LIFETIME);
    let log_in = |account: usize| {
        let login = StaffLogin { account: account.to_string(), ..StaffLogin::default() };
        let tokens = SessionTokens { access: String::new(), expires: UnixMillis(0), refresh: None };
        store.insert(Arc::new(StaffSession { login, browser_key: None, tokens: tokens.into() }))
    };
    let count_living = |ids: &[String]| ids.iter().filter_map(|id| store.get(id)).count();
    let colleague = log_in(0);
    let eager = [1; 20].map(log_in);
    assert_eq!(count_living(&eager), ACCOUNT_SESSIONS_MAX);
    assert!(store.remove(&colleague).is_some() && store.remove(&colleague).is_none());
    let crowd: Vec<_> = (0..SESSIONS_MAX + 5).map(log_in).collect();
    assert_eq!(count_living(&crowd), SESSIONS_MAX);
    tokio::time::advance(SESSION_LIFETIME).await;
    assert_eq!(count_living(&crowd), 0);
}

#[test]
fn a_port_on_all_addresses_is_reached_at_localhost() {
    let to_url = |bound: &str, has_tls| super::address_to_url(bound.parse().unwrap(), has_tls);
    assert_eq!(to_url("0.0.0.0:8080", false), "http://127.0.0.1:8080");
    assert_eq!(to_url("[::]:8443", true), "https://[::1]:8443");
}
