use serde_json::{Value, json};

use super::{NOW, minter, with};
use crate::*;

fn read_settings(text: &str) -> Result<TokenSettings, Vec<SettingProblem>> {
    TokenSettings::try_from(&toml::from_str::<RawTokens>(text).unwrap())
}

/// Opens a verifier for the issuers `dev`, which has `rules`, and `other`. Returns their minters.
fn open_issuers(dir: &tempfile::TempDir, rules: &str) -> (TokenVerifier, [TokenMinter; 2]) {
    let mut text = String::new();
    let minters = [("dev", rules), ("other", "")].map(|(issuer, rules)| {
        let minter = minter(dir, &format!("{issuer}.pem"));
        let jwks = dir.path().join(issuer);
        minter.write_jwks(&jwks).unwrap();
        text += &format!("[[providers]]\nissuer = {issuer:?}\njwks = {jwks:?}\n{rules}\n");
        minter
    });
    (TokenVerifier::open(read_settings(&text).unwrap()).unwrap(), minters)
}

fn verify(rules: &str, changes: Value) -> Result<VerifiedToken, TokenRefusal> {
    let dir = tempfile::tempdir().unwrap();
    let (verifier, [dev, _]) = open_issuers(&dir, rules);
    verifier.verify(&dev.sign_raw(&with(changes)), NOW)
}

#[test]
fn an_issuer_speaks_only_for_itself_its_homes_and_its_scopes() {
    assert_eq!(verify("", json!({"iss": "other"})), Err(TokenRefusal::UnknownKey));
    let rules = "homes = ['EU']\nscopes = ['recommend']";
    assert_eq!(verify(rules, json!({"home": "US-CA"})), Err(TokenRefusal::Home));
    let token = verify(rules, json!({"home": "de", "scope": "recommend cluster:admin"})).unwrap();
    assert_eq!(token.scopes, [TokenScope::Recommend].into());
}

#[test]
fn an_issuer_without_a_list_of_scopes_grants_only_those_of_users() {
    let token = verify("", json!({"scope": "events export cluster:admin items:write"})).unwrap();
    assert_eq!(token.scopes, [TokenScope::Events].into());
}

#[test]
fn an_issuer_names_the_users_of_another_only_by_a_setting_and_under_its_own_rules() {
    assert_eq!(verify("", json!({"users_of": "other"})).unwrap().issuer.as_str(), "dev");
    let rules = "users_of = 'other'\nhomes = ['EU']";
    assert_eq!(verify(rules, json!({})).unwrap().issuer.as_str(), "other");
    assert_eq!(verify(rules, json!({"home": "US-CA"})), Err(TokenRefusal::Home));
    assert_eq!(verify(rules, json!({"iss": "other"})), Err(TokenRefusal::UnknownKey));
}

#[test]
fn claims_are_found_under_the_issuers_names() {
    let token =
        verify("", json!({"scope": null, "scp": ["events"], "azp": null, "appid": "a"})).unwrap();
    assert_eq!((token.scopes, token.app.azp.as_str()), ([TokenScope::Events].into(), "a"));
    let rules = "claims = { sub = 'https://example.org/id', home = 'address.country' }";
    let changes = json!({"https://example.org/id": "7", "address": {"country": "IN"}});
    let token = verify(rules, changes).unwrap();
    assert_eq!((token.subject.as_str(), token.home.as_str()), ("7", "IN"));
    assert_eq!(verify(rules, json!({})), Err(TokenRefusal::Missing { claim: "sub" }));
    let rules = "default_home = 'CH'\ndefault_scopes = ['person']";
    let token = verify(rules, json!({"home": null, "scope": "openid"})).unwrap();
    assert_eq!((token.home.as_str(), token.scopes), ("CH", [TokenScope::Person].into()));
}

#[test]
fn the_only_key_needs_no_id_and_an_empty_set_revokes_it() {
    let dir = tempfile::tempdir().unwrap();
    let (verifier, [dev, other]) = open_issuers(&dir, "");
    let token = dev.sign_with_header(&json!({"alg": "EdDSA"}), &with(json!({})));
    assert!(verifier.verify(&token, NOW).is_ok());
    std::fs::write(dir.path().join("dev"), r#"{"keys": []}"#).unwrap();
    assert!(verifier.verify(&token, NOW.plus_ms(1000)).is_err());
    assert!(verifier.verify(&other.sign_raw(&with(json!({"iss": "other"}))), NOW).is_ok());
}

#[test]
fn an_address_is_enough_and_each_wrong_setting_is_named() {
    assert!(read_settings("issuer = 'https://login.example.org'").is_ok());
    let text = "homes = ['EU']\n[[providers]]\nissuer = 'http://login.example.org'\n\
                scopes = ['all']\nclaims = { iss = 'x' }";
    let fields: Vec<_> = read_settings(text).unwrap_err().into_iter().map(|p| p.field).collect();
    let expected =
        ["issuers", "providers[0].issuer", "providers[0].claims.iss", "providers[0].scopes"];
    assert_eq!(fields, expected.map(|key| format!("tokens.{key}")));
}
