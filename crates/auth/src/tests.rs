use bailiwick_proto::routes::{ACCESS_RULES, AccessRule};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _,
};
use serde_json::{Value, json};

mod issuer;
mod providers;

use super::*;

pub(super) const NOW: UnixMillis = UnixMillis(1_795_000_000_000);

struct Office {
    dir: tempfile::TempDir,
    minter: TokenMinter,
    settings: TokenSettings,
    verifier: TokenVerifier,
}

fn office() -> Office {
    let dir = tempfile::tempdir().unwrap();
    let minter = minter(&dir, "key.pem");
    let jwks = dir.path().join("jwks.json");
    minter.write_jwks(&jwks).unwrap();
    let settings = TokenSettings::from_key_file(
        jwks,
        "dev".parse().unwrap(),
        [("demo".to_owned(), Service::Social)].into(),
    );
    let verifier = TokenVerifier::open(settings.clone()).unwrap();
    Office { dir, minter, settings, verifier }
}

pub(super) fn minter(dir: &tempfile::TempDir, name: &str) -> TokenMinter {
    TokenMinter::open(&dir.path().join(name), "dev".parse().unwrap(), "bailiwick").unwrap()
}

fn alice() -> Value {
    let now = NOW.0 / 1000;
    json!({
        "iss": "dev", "aud": "bailiwick", "iat": now, "exp": now + 3600, "sub": "alice",
        "home": "EU-DE", "azp": "demo", "age_band": "18+", "scope": "recommend events openid",
    })
}

pub(super) fn with(changes: Value) -> Value {
    let mut claims = alice();
    for (key, value) in changes.as_object().unwrap() {
        claims[key] = value.clone();
    }
    claims
}

/// Signs the claims with the right key and verifies the token. `expected` is `ok` or a part of the error message.
fn check(changes: Value, expected: &str) {
    let office = office();
    let token = office.minter.sign_raw(&with(changes.clone()));
    match office.verifier.verify(&token, NOW) {
        Ok(_) => assert_eq!("ok", expected, "{changes}"),
        Err(refusal) => {
            let message = refusal.to_string();
            assert!(message.contains(expected), "{changes}: {message}");
            assert!(!message.contains("alice"), "{message}");
            assert_eq!(refusal.kind(), ErrorKind::Unauthenticated);
        }
    }
}

#[test]
fn a_minted_token_says_what_was_put_in() {
    let office = office();
    let token = NewToken {
        subject: "gina".parse().unwrap(),
        home: "US-CA".parse().unwrap(),
        azp: "demo".into(),
        age_band: AgeBand::Adult,
        scopes: [TokenScope::Guardian, TokenScope::Person].into(),
        child: Some("kim".parse().unwrap()),
        lifetime_s: 600,
    };
    let text = office.minter.mint(&token, NOW).unwrap();
    let found = office.verifier.verify(&text, NOW).unwrap();
    assert_eq!(found.user_subject().as_str(), "kim");
    assert_eq!(found.subject.as_str(), "gina");
    assert_eq!(found.home.as_str(), "US-CA");
    assert_eq!(found.app, ClientApp { azp: "demo".into(), service: Service::Social });
    assert_eq!(found.expires, NOW.plus_ms(600_000));
    assert!(found.require_scope(TokenScope::Guardian).is_ok());
    let lacking = found.require_scope(TokenScope::ItemsWrite).unwrap_err();
    assert_eq!((lacking.kind, lacking.message.contains("items:write")), (ErrorKind::Refused, true));
    let shown = format!("{found:?}");
    assert!(!shown.contains("gina") && !shown.contains("kim") && !shown.contains("US"), "{shown}");
}

#[test]
fn claims_are_checked_one_by_one() {
    let now = NOW.0 / 1000;
    check(json!({}), "ok");
    check(json!({"age_assurance": "sure"}), "`age_assurance` is malformed");
    check(json!({"aud": ["other", "bailiwick"]}), "ok");
    check(json!({"home": "XX-99"}), "ok");
    check(json!({"age_band": null, "scope": null}), "ok");
    check(json!({"exp": now - 4}), "ok");
    check(json!({"exp": now - 5}), "expired");
    check(json!({"exp": now + 3601}), "longer than 3600 s");
    check(json!({"exp": now + 10, "iat": now - 3595}), "longer than 3600 s");
    check(json!({"iat": null, "exp": now + 3600}), "ok");
    check(json!({"iat": null, "exp": now + 4000}), "longer than 3600 s");
    check(json!({"exp": null}), "lacks the claim `exp`");
    check(json!({"exp": "soon"}), "`exp` is malformed");
    check(json!({"exp": u64::MAX}), "longer than");
    check(json!({"exp": -1}), "`exp` is malformed");
    check(json!({"iat": now + 60}), "ok");
    check(json!({"iat": now + 61}), "not valid yet");
    check(json!({"nbf": now + 61}), "not valid yet");
    check(json!({"iss": "evil"}), "issuer (iss)");
    check(json!({"iss": null}), "lacks the claim `iss`");
    check(json!({"aud": "other"}), "another audience");
    check(json!({"aud": null}), "lacks the claim `aud`");
    check(json!({"sub": null}), "lacks the claim `sub`");
    check(json!({"sub": ""}), "`sub` is malformed");
    check(json!({"sub": 7}), "`sub` is malformed: a text is due");
    check(json!({"home": "EU_DE"}), "`home` is malformed");
    check(json!({"home": null}), "lacks the claim `home`");
    check(json!({"azp": "unregistered"}), "(azp) is not registered");
    check(json!({"azp": null}), "lacks the claim `azp`");
    check(json!({"age_band": "17"}), "`age_band` is malformed");
    check(json!({"child": "kim"}), "needs the scope `guardian`");
    let guardian =
        |band: &str| json!({"child": "kim", "scope": "guardian", "child_age_band": band});
    check(guardian("12"), "ok");
    check(guardian("17"), "`child_age_band` is malformed");
}

/// The guardian in these tokens is an adult.
#[test]
fn a_child_never_counts_as_old_as_its_guardian() {
    let office = office();
    let age_band = |child_age_band: Value| {
        let guardian = json!({"child": "kim", "scope": "guardian recommend"});
        let mut claims = with(guardian);
        claims["child_age_band"] = child_age_band;
        office.verifier.verify(&office.minter.sign_raw(&claims), NOW).unwrap().age_band
    };
    assert_eq!(age_band(json!("14")), AgeBand::Fourteen);
    for unknown in [json!(null), json!("unknown")] {
        assert_eq!(age_band(unknown), AgeBand::UpTo11);
    }
}

#[test]
fn a_guardian_has_the_childs_controls_and_no_others() {
    let office = office();
    let allowed = |changes: Value, method: &str| {
        let token = office.minter.sign_raw(&with(changes));
        let verified = office.verifier.verify(&token, NOW).unwrap();
        check_access(AccessRule::of_method(method), Some(&verified))
            .map_err(|refusal| refusal.failure.message)
    };
    let guardian = json!({"child": "kim", "scope": "guardian"});
    for (method, rule) in ACCESS_RULES {
        let is_control = method.starts_with("Person/");
        // The node then mints for an API key alone.
        let is_minting = method == "Tokens/Create";
        let expected =
            is_control || is_minting || matches!(rule, AccessRule::Token | AccessRule::Public);
        assert_eq!(allowed(guardian.clone(), method).is_ok(), expected, "{method}");
    }
    let childless = allowed(json!({"scope": "guardian"}), "Person/Export").unwrap_err();
    assert!(childless.contains("needs the claim `child`"), "{childless}");
    assert_eq!(allowed(json!({"scope": "person"}), "Person/Export"), Ok(()));
    assert!(allowed(json!({"scope": "person"}), "No/SuchMethod").is_err());
}

#[test]
fn a_header_may_use_the_new_name_of_the_algorithm() {
    let office = office();
    let verify = |alg: &str| {
        let header = json!({"alg": alg, "kid": office.minter.kid()});
        office.verifier.verify(&office.minter.sign_with_header(&header, &alice()), NOW)
    };
    assert_eq!(verify("Ed25519"), verify("EdDSA"));
    assert!(verify("Ed25519").is_ok());
    assert_eq!(verify("Ed448"), Err(TokenRefusal::InvalidFormat));
    assert_eq!(verify("ES256"), Err(TokenRefusal::UnknownKey));
}

#[test]
fn a_token_with_critical_extensions_is_refused() {
    let office = office();
    let header = json!({"alg": "EdDSA", "kid": office.minter.kid(), "crit": ["b64"], "b64": true});
    let token = office.minter.sign_with_header(&header, &alice());
    assert_eq!(office.verifier.verify(&token, NOW), Err(TokenRefusal::CriticalHeader));
}

#[test]
fn only_the_named_keys_signature_counts() {
    let office = office();
    let verify = |token: &str| office.verifier.verify(token, NOW);
    let good = office.minter.sign_raw(&alice());
    assert!(verify(&good).is_ok());

    let stranger = minter(&office.dir, "other.pem");
    assert_eq!(verify(&stranger.sign_raw(&alice())), Err(TokenRefusal::UnknownKey));

    // Another user's claims under this signature.
    let (head, signature) = good.rsplit_once('.').unwrap();
    let mut forged = with(json!({"sub": "mallory"}));
    forged["iss"] = json!("dev");
    let body = office.minter.sign_raw(&forged);
    let body = body.rsplit_once('.').unwrap().0;
    assert_eq!(verify(&format!("{body}.{signature}")), Err(TokenRefusal::Signature));
    assert_eq!(verify(&format!("{head}.")), Err(TokenRefusal::Signature));

    for junk in ["", "a", "a.b.c", "....", "e30.e30.e30", "\u{0}"] {
        assert!(verify(junk).is_err(), "{junk:?}");
    }
    let long = "x".repeat(TOKEN_BYTES_MAX + 1);
    assert_eq!(verify(&long), Err(TokenRefusal::TooLarge { bytes: TOKEN_BYTES_MAX + 1 }));
}

/// Two known attacks: a token without a signature, and a token signed with the public key as a shared secret.
#[test]
fn the_token_does_not_choose_how_it_is_verified() {
    let office = office();
    let kid = office.minter.kid().to_owned();
    let encode = |json: &serde_json::Value| URL_SAFE_NO_PAD.encode(json.to_string());
    let signed = format!("{}.{}", encode(&json!({"alg": "HS256", "kid": kid})), encode(&alice()));
    let jwks = std::fs::read(office.dir.path().join("jwks.json")).unwrap();
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &jwks), signed.as_bytes());
    let hmac = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(tag));
    assert_eq!(office.verifier.verify(&hmac, NOW), Err(TokenRefusal::InvalidFormat));
    // {"alg":"none","kid":"k"}
    let body = hmac.split('.').nth(1).unwrap();
    let none = format!("eyJhbGciOiJub25lIiwia2lkIjoiayJ9.{body}.");
    assert_eq!(office.verifier.verify(&none, NOW), Err(TokenRefusal::InvalidFormat));
}

#[test]
fn a_changed_key_set_takes_effect_and_a_broken_one_does_not() {
    let office = office();
    let jwks = office.dir.path().join("jwks.json");
    let old = office.minter.sign_raw(&alice());
    let next = minter(&office.dir, "next.pem");
    let new = next.sign_raw(&alice());
    assert!(office.verifier.verify(&old, NOW).is_ok());

    std::fs::write(&jwks, "{").unwrap();
    assert!(office.verifier.verify(&old, NOW.plus_ms(2000)).is_ok());

    next.write_jwks(&jwks).unwrap();
    assert!(office.verifier.verify(&new, NOW.plus_ms(4000)).is_ok());
    assert_eq!(office.verifier.verify(&old, NOW.plus_ms(4000)), Err(TokenRefusal::UnknownKey));
}

#[test]
fn a_token_that_was_seen_is_checked_against_the_time_and_the_keys_of_each_request() {
    let office = office();
    let token = office.minter.sign_raw(&alice());
    let first = office.verifier.verify(&token, NOW).unwrap();
    assert_eq!(office.verifier.verified_tokens.count(), 1);
    assert_eq!(office.verifier.verify(&token, NOW).unwrap(), first);
    assert_eq!(office.verifier.verify(&token, NOW.plus_ms(3_700_000)), Err(TokenRefusal::Expired));
    assert_eq!(
        office.verifier.verify(&token, NOW.plus_ms(-600_000)),
        Err(TokenRefusal::NotYetValid)
    );
    // A new set can have the size and the time of the old one.
    let jwks = office.dir.path().join("jwks.json");
    let modified = std::fs::metadata(&jwks).unwrap().modified().unwrap();
    minter(&office.dir, "next.pem").write_jwks(&jwks).unwrap();
    std::fs::File::open(&jwks).unwrap().set_modified(modified).unwrap();
    assert_eq!(office.verifier.verify(&token, NOW.plus_ms(2000)), Err(TokenRefusal::UnknownKey));
}

#[test]
fn a_token_with_a_wrong_signature_is_not_kept_and_every_byte_counts() {
    let office = office();
    let token = office.minter.sign_raw(&alice());
    assert!(office.verifier.verify(&token, NOW).is_ok());
    for at in (0..token.len()).step_by(7) {
        let mut bytes = token.clone().into_bytes();
        bytes[at] = if bytes[at] == b'A' { b'B' } else { b'A' };
        let changed = String::from_utf8(bytes).unwrap();
        assert!(office.verifier.verify(&changed, NOW).is_err(), "byte {at}");
    }
    assert_eq!(office.verifier.verified_tokens.count(), 1);
}

#[test]
fn key_sets_that_cannot_be_used_are_refused_at_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let jwks = dir.path().join("jwks.json");
    let refused = |text: &str| {
        std::fs::write(&jwks, text).unwrap();
        super::key_file::KeyFile::open(jwks.clone()).unwrap_err().to_string()
    };
    assert!(refused("").contains("not a JWKS"));
    let short = r#"{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "a", "x": "AAAA"}]}"#;
    assert!(refused(short).contains("`a` is malformed"));
    let symmetric = r#"{"keys": [{"kty": "oct", "kid": "a", "k": "AAAA"}]}"#;
    assert!(refused(symmetric).contains("no Ed25519"));
}

fn sign_with_p256(kid: &str, claims: &Value) -> (Value, String) {
    sign_with_curve(256, kid, claims)
}

/// Signs the claims with a key on P-256 or P-384. Returns the public key for a key set, and the token.
fn sign_with_curve(bits: usize, kid: &str, claims: &Value) -> (Value, String) {
    let method = if bits == 256 {
        &ECDSA_P256_SHA256_FIXED_SIGNING
    } else {
        &ECDSA_P384_SHA384_FIXED_SIGNING
    };
    let random = SystemRandom::new();
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(method, &random).unwrap();
    let pair = EcdsaKeyPair::from_pkcs8(method, pkcs8.as_ref(), &random).unwrap();
    let (x, y) = pair.public_key().as_ref()[1..].split_at(bits / 8);
    let [x, y] = [x, y].map(|part| URL_SAFE_NO_PAD.encode(part));
    let header = json!({"alg": format!("ES{bits}"), "kid": kid}).to_string();
    let message = [header, claims.to_string()].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    let signature = pair.sign(&random, message.as_bytes()).unwrap();
    let token = format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature));
    (json!({"kty": "EC", "crv": format!("P-{bits}"), "kid": kid, "x": x, "y": y}), token)
}

#[test]
fn a_key_at_fault_does_not_spoil_its_key_set() {
    let office = office();
    let jwks = office.dir.path().join("jwks.json");
    let mut set: Value = serde_json::from_slice(&std::fs::read(&jwks).unwrap()).unwrap();
    let good = set["keys"][0].clone();
    let kid = office.minter.kid();
    // Keys of different types may share an id.
    let (p256, p256_token) = sign_with_p256(kid, &alice());
    let (mut encryption, encryption_token) = sign_with_p256("enc", &alice());
    encryption["use"] = json!("enc");
    let (mut agreement, agreement_token) = sign_with_p256("agree", &alice());
    agreement["alg"] = json!("ECDH-ES");
    let short = json!({"kty": "OKP", "crv": "Ed25519", "kid": "short", "x": "AAAA"});
    let nameless = json!({"kty": "OKP", "crv": "Ed25519", "x": good["x"]});
    let rsa = json!({"kty": "RSA", "kid": "rsa", "n": "AQAB", "e": "AQAB"});
    let others = [json!(7), json!({"kid": "a"}), short, nameless, rsa, encryption, agreement];
    set["keys"] = others.into_iter().chain([good.clone(), p256, good]).collect();
    // Some editors begin a file with a byte order mark and end its lines with CR and LF.
    let text = serde_json::to_string_pretty(&set).unwrap().replace('\n', "\r\n");
    std::fs::write(&jwks, format!("\u{feff}{text}")).unwrap();

    let verifier = TokenVerifier::open(office.settings.clone()).unwrap();
    assert!(verifier.verify(&office.minter.sign_raw(&alice()), NOW).is_ok());
    assert!(verifier.verify(&p256_token, NOW).is_ok());
    for token in [encryption_token, agreement_token] {
        assert_eq!(verifier.verify(&token, NOW), Err(TokenRefusal::UnknownKey));
    }
}

#[cfg(unix)]
#[test]
fn a_new_key_is_its_owners_alone() {
    use std::os::unix::fs::PermissionsExt as _;
    let office = office();
    let file = office.dir.path().join("key.pem");
    let mode = std::fs::metadata(&file).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let again = minter(&office.dir, "key.pem");
    assert_eq!(again.kid(), office.minter.kid());
}
