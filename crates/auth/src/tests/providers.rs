//! Tokens in the shape of each provider, read with the settings that `docs/guides/login.md` gives for it.

use serde_json::{Value, json};

use super::{NOW, sign_with_curve};
use crate::*;

const GUIDE: &str = include_str!("../../../../docs/guides/login.md");

/// Returns the settings in a provider's row of the guide.
fn read_guide(provider: &str) -> String {
    let row = GUIDE.lines().find(|line| line.starts_with(&format!("| {provider} |"))).unwrap();
    let settings = row.split('|').nth(2).unwrap().split('`').skip(1).step_by(2);
    settings.collect::<Vec<_>>().join("\n")
}

/// Signs a token with ES384, as Logto does. Returns how it is read, and the advice on it.
fn read_token(settings: &str, mut claims: Value) -> (Result<String, TokenRefusal>, String) {
    claims["iat"] = json!(NOW.0 / 1000);
    claims["exp"] = json!(NOW.0 / 1000 + 3600);
    let (key, token) = sign_with_curve(384, "k", &claims);
    let dir = tempfile::tempdir().unwrap();
    let jwks = dir.path().join("jwks.json");
    std::fs::write(&jwks, json!({"keys": [key]}).to_string()).unwrap();
    let raw: RawTokens = toml::from_str(&format!("jwks = {jwks:?}\n{settings}")).unwrap();
    let verifier = TokenVerifier::open((&raw).try_into().unwrap()).unwrap();
    let read = verifier.verify(&token, NOW).map(|token| {
        let scopes = token.scopes.iter().map(|scope| scope.as_str()).collect::<Vec<_>>().join(" ");
        format!("{} {} {scopes}", token.subject.as_str(), token.home.to_canonical())
    });
    (read, verifier.explain(&token).advice.join("\n"))
}

fn cognito_token() -> Value {
    json!({
        "iss": "https://cognito-idp.eu-west-1.amazonaws.com/POOL", "sub": "u1", "client_id": "CLIENT",
        "token_use": "access", "scope": "aws.cognito.signin.user.admin bailiwick/events", "home": "FR",
    })
}

fn okta_token() -> Value {
    json!({
        "iss": "https://ORG.okta.com/oauth2/default", "aud": "api://default", "cid": "app", "uid": "u1",
        "sub": "anna@example.org", "scp": ["openid", "events"], "home": "France",
    })
}

#[test]
fn the_settings_of_the_guide_read_each_provider_s_token() {
    let groups: Vec<_> =
        (0..200).map(|group| format!("{group:08}-0000-4000-8000-000000000000")).collect();
    let tokens = [
        (
            "Auth0",
            json!({
                "iss": "https://TENANT.auth0.com/", "aud": ["bailiwick", "https://TENANT.auth0.com/userinfo"],
                "sub": "u1", "azp": "app", "scope": "openid events", "https://example.org/meta": {"country": "FR"},
            }),
        ),
        ("Cognito", cognito_token()),
        (
            "Entra",
            json!({
                "iss": "https://login.microsoftonline.com/TENANT/v2.0", "aud": "API", "azp": "app", "oid": "u1",
                "sub": "differs-for-each-app", "scp": "events", "ctry": "FR", "groups": groups,
            }),
        ),
        (
            "Keycloak",
            json!({
                "iss": "https://HOST/realms/REALM", "aud": ["bailiwick", "account"], "sub": "u1", "azp": "app",
                "typ": "Bearer", "scope": "openid events profile", "address": {"country": ["FR"]},
            }),
        ),
        (
            "Logto",
            json!({
                "iss": "https://TENANT.logto.app/oidc", "aud": "https://bailiwick.example.org", "sub": "u1",
                "client_id": "app", "scope": "events", "home": "FR",
            }),
        ),
        ("Okta", okta_token()),
    ];
    for (provider, claims) in tokens {
        let expected = (Ok("u1 EU-FR events".to_owned()), String::new());
        assert_eq!(read_token(&read_guide(provider), claims), expected, "{provider}");
    }
}

#[test]
fn one_tenant_names_the_scopes_of_users_and_of_programs_in_two_claims() {
    let settings = "issuer = 'tenant'\ndefault_home = 'FR'\nscopes = ['events', 'items:write']\n\
                    claims = { scope = ['scp', 'roles'] }";
    for (scp, roles, expected) in [
        (json!("events"), Value::Null, "events"),
        (Value::Null, json!(["items:write"]), "items:write"),
        (json!("events"), json!(["reader"]), "events"),
    ] {
        let claims =
            json!({"iss": "tenant", "aud": "bailiwick", "sub": "u1", "scp": scp, "roles": roles});
        assert_eq!(read_token(settings, claims).0, Ok(format!("u1 EU-FR {expected}")));
    }
}

#[test]
fn the_advice_names_the_setting_that_a_token_needs() {
    let only_issuer =
        |claims: &Value| format!("issuer = {}\naudience = 'api://default'", claims["iss"]);
    let (read, advice) = read_token(&only_issuer(&cognito_token()), cognito_token());
    assert_eq!(read, Err(TokenRefusal::Missing { claim: "aud" }));
    assert!(
        advice.contains(r#"aud = "client_id""#) && advice.contains(r#""bailiwick/""#),
        "{advice}"
    );
    let (_, advice) = read_token(&only_issuer(&okta_token()), okta_token());
    assert!(advice.contains(r#"sub = "uid""#), "{advice}");
    let (read, _) =
        read_token("issuer = 'https://a.example'", json!({"iss": "https://a.example/"}));
    assert_eq!(read, Err(TokenRefusal::IssuerSlash));
}

#[test]
fn a_home_may_be_a_name_a_list_of_one_or_empty() {
    let read_home = |home| {
        let claims = json!({"iss": "i", "aud": "bailiwick", "sub": "u", "home": home});
        read_token("issuer = 'i'\ndefault_home = 'DE'", claims).0.ok()
    };
    let homes = [json!("United States"), json!(["fr"]), json!(""), json!([]), json!(["FR", "US"])];
    let expected = [Some("u US "), Some("u EU-FR "), Some("u EU-DE "), Some("u EU-DE "), None];
    assert_eq!(homes.map(read_home), expected.map(|text| text.map(str::to_owned)));
}

#[test]
fn a_provider_that_comes_after_a_backend_s_key_must_say_whose_users_it_names() {
    use bailiwick_proto::v1::ServerKey;

    let create_key = |scopes: &str| ServerKey {
        name: "shop".into(),
        scopes: scopes.split(' ').map(str::to_owned).collect(),
        ..ServerKey::default()
    };
    let rotate = |users_of: Option<&str>, older_scopes: &str| {
        let section = json!({"issuer": "https://login.example", "users_of": users_of});
        let raw: crate::RawTokens = serde_json::from_value(section).unwrap();
        let settings = crate::TokenSettings::try_from(&raw).unwrap();
        let older = ServerKey { users_of: "bailiwick".into(), ..create_key(older_scopes) };
        let mut key = create_key("events");
        settings.complete_server_key(&mut key, [&older]).map(|()| key.users_of)
    };
    for scopes in ["recommend events", "import", "events import policy:read"] {
        assert!(rotate(None, scopes).unwrap_err().contains("set `users_of"));
    }
    for users_of in ["bailiwick", "https://login.example"] {
        assert_eq!(rotate(Some(users_of), "events").unwrap(), users_of);
    }
    for scopes in ["catalog:write", "events policy:read"] {
        assert_eq!(rotate(None, scopes).unwrap(), "https://login.example");
    }

    // The key of `serve` itself is not refused, and stays with the older key's users.
    let raw = serde_json::from_value(json!({"issuer": "https://login.example"})).unwrap();
    let settings = crate::TokenSettings::try_from(&raw).unwrap();
    let older = ServerKey { users_of: "bailiwick".into(), ..create_key("events") };
    let mut operator = create_key("import policy:read");
    settings.complete_server_key(&mut operator, [&older]).unwrap();
    assert_eq!(operator.users_of, "bailiwick");
}

/// Makes a key under the default settings, and returns its kind of service under the later `section`.
fn change_settings(named_service: &str, section: Value) -> String {
    let mut key = bailiwick_proto::v1::ServerKey {
        name: "forum".into(),
        service: named_service.into(),
        ..Default::default()
    };
    TokenSettings::default().complete_server_key(&mut key, []).unwrap();
    let raw: RawTokens = serde_json::from_value(section).unwrap();
    let verifier = TokenVerifier::open(TokenSettings::try_from(&raw).unwrap()).unwrap();
    verifier.resolve_key_service(&key).service
}

#[test]
fn a_key_follows_the_kind_of_service_unless_its_own_was_chosen() {
    assert_eq!(change_settings("", json!({"service": "social"})), "social");
    assert_eq!(change_settings("", json!({})), "general");
    for named in ["general", "vod"] {
        assert_eq!(change_settings(named, json!({"service": "social"})), named);
    }
    let registered = json!({"service": "social", "clients": {"forum": "general"}});
    assert_eq!(change_settings("", registered), "general");
}
