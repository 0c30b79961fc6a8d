//! Tests of receipts: what they grant, what they restrict, and who may sign them.

use std::assert_matches;

use super::*;
use crate::PrivacyChoices;
use crate::crypto::keys::receipt_public_key;

const ISSUED: UnixMillis = UnixMillis(1_800_000_000_000);
const MINUTE: i64 = 60_000;

fn domain(text: &str) -> DomainId {
    text.parse().unwrap()
}

fn adult_with(state: &PrivacyChoices) -> ReceiptFacts {
    ReceiptFacts { choices: state.to_in_force(), revision: state.revision, child_age: None }
}

fn signer(name: &str, seed: u8) -> ReceiptSigner {
    ReceiptSigner::new(domain(name), &SecretKey::new([seed; 32])).unwrap()
}

fn person(subject: &str) -> UserDigest {
    UserDigest::from_identity(&"https://id".parse().unwrap(), &subject.parse().unwrap())
}

fn keys() -> ReceiptKeys {
    let public = |seed| receipt_public_key(&SecretKey::new([seed; 32])).unwrap();
    ReceiptKeys::new(
        [(domain("eu"), vec![public(9), public(1)]), (domain("us"), vec![public(2)])].into(),
    )
}

fn state(consent: &str, sensitive: &str, toggle: &str) -> PrivacyChoices {
    PrivacyChoices {
        consent: consent.parse().unwrap(),
        sensitive: sensitive.parse().unwrap(),
        toggle: toggle.parse().unwrap(),
        revision: 7,
        changed_at: ISSUED,
        requested_at: ISSUED,
        ..PrivacyChoices::default()
    }
}

fn verify(text: &str, now: UnixMillis) -> Result<ReceiptClaims, ReceiptError> {
    let expected =
        ExpectedSubject { user_digest: &person("alice"), home: &domain("eu"), audience: "app" };
    keys().verify(text, &expected, now)
}

/// Checks the choices that a receipt of `choices` (consent, sensitive, toggle) proves after `minutes`.
fn check(choices: [&str; 3], minutes: i64, expected: [&str; 3]) {
    let [consent, sensitive, toggle] = choices;
    let blocked = [BlockedItem { item: "13".parse().unwrap(), at: ISSUED }];
    let state = state(consent, sensitive, toggle);
    let text = signer("eu", 1).sign_receipt(
        adult_with(&state),
        &blocked,
        &person("alice"),
        "app",
        ISSUED,
        &LastReceipt::default(),
    );
    let claims = verify(&text, ISSUED.plus_ms(minutes * MINUTE)).unwrap();
    let found = [claims.consent.as_str(), claims.sensitive.as_str(), claims.toggle.as_str()];
    assert_eq!(found, expected, "{choices:?} after {minutes} min");
    assert_eq!(claims.blocked_items, ["13".parse().unwrap()], "blocks never expire");
}

#[test]
fn grants_expire_and_refusals_do_not() {
    check(["granted", "yes", "on"], 0, ["granted", "yes", "on"]);
    check(["granted", "yes", "on"], 10, ["granted", "yes", "on"]);
    check(["granted", "yes", "on"], 11, ["none", "unset", "unset"]);
    check(["parental", "unset", "unset"], 11, ["none", "unset", "unset"]);
    check(["refused", "no", "off"], 0, ["refused", "no", "off"]);
    check(["refused", "no", "off"], 1_000_000, ["refused", "no", "off"]);
    check(["withdrawn", "yes", "on"], 11, ["withdrawn", "unset", "unset"]);
    check(["granted", "no", "unset"], 11, ["none", "no", "unset"]);
    check(["granted", "yes", "off"], 11, ["none", "unset", "off"]);
    check(["granted", "yes", "on"], -1, ["none", "unset", "unset"]);
    check(["withdrawn", "yes", "off"], -1, ["withdrawn", "unset", "off"]);
}

#[test]
fn clocks_may_differ_a_little() {
    let state = state("granted", "unset", "unset");
    let text = signer("eu", 1).sign_receipt(
        adult_with(&state),
        &[],
        &person("alice"),
        "app",
        ISSUED,
        &LastReceipt::default(),
    );
    let at = |ms| verify(&text, ISSUED.plus_ms(ms)).unwrap().freshness;
    assert_eq!(at(-limits::CLOCK_SKEW_MS_MAX), ReceiptFreshness::Fresh);
    assert_eq!(at(-limits::CLOCK_SKEW_MS_MAX - 1), ReceiptFreshness::Untimely);
    assert_eq!(at(limits::RECEIPT_LIFE_MS), ReceiptFreshness::Fresh);
    assert_eq!(at(limits::RECEIPT_LIFE_MS + 1), ReceiptFreshness::Untimely);
    assert_eq!(verify(&text, UnixMillis(i64::MAX)).unwrap().freshness, ReceiptFreshness::Untimely);
    assert_eq!(verify(&text, UnixMillis(i64::MIN)).unwrap().freshness, ReceiptFreshness::Untimely);
}

#[test]
fn only_home_speaks_for_a_person_and_only_to_their_app() {
    let state = state("granted", "unset", "unset");
    let issue = |signer: ReceiptSigner, subject, audience| {
        signer.sign_receipt(
            adult_with(&state),
            &[],
            &person(subject),
            audience,
            ISSUED,
            &LastReceipt::default(),
        )
    };
    let refused = |text: String| verify(&text, ISSUED).unwrap_err();
    assert_eq!(refused(issue(signer("eu", 1), "bob", "app")), ReceiptError::WrongUser);
    assert_eq!(refused(issue(signer("eu", 1), "alice", "x")), ReceiptError::WrongAudience);
    // A valid receipt of another domain. That domain's nodes can't grant for the users of this one.
    let abroad = refused(issue(signer("us", 2), "alice", "app"));
    assert_matches!(abroad, ReceiptError::WrongHome { .. });
    // A key of another domain under the home's name.
    assert_eq!(refused(issue(signer("eu", 2), "alice", "app")), ReceiptError::InvalidSignature);
    let unknown = refused(issue(signer("in", 1), "alice", "app"));
    assert_matches!(unknown, ReceiptError::UnknownDomain { .. });
}

/// A receipt names the first 256 characters of an audience. The app whose audience is longer can use it all the same.
#[test]
fn a_receipt_for_a_long_audience_is_accepted() {
    let check = |signed: &str, sent: &str, accepted: bool| {
        let state = state("granted", "unset", "unset");
        let text = signer("eu", 1).sign_receipt(
            adult_with(&state),
            &[],
            &person("alice"),
            signed,
            ISSUED,
            &LastReceipt::default(),
        );
        let person = person("alice");
        let home = domain("eu");
        let expected = ExpectedSubject { user_digest: &person, home: &home, audience: sent };
        assert_eq!(keys().verify(&text, &expected, ISSUED).is_ok(), accepted, "{sent}");
    };
    let long = "ä".repeat(300);
    check(&long, &long, true);
    check(&long, &"ä".repeat(255), false);
    check("app", &long, false);
}

#[test]
fn a_receipt_can_not_be_changed() {
    let state = state("refused", "no", "off");
    let text = signer("eu", 1).sign_receipt(
        adult_with(&state),
        &[],
        &person("alice"),
        "app",
        ISSUED,
        &LastReceipt::default(),
    );
    let bytes = URL_SAFE_NO_PAD.decode(&text).unwrap();
    for at in 0..bytes.len() {
        let mut forged = bytes.clone();
        forged[at] ^= 1;
        assert!(verify(&URL_SAFE_NO_PAD.encode(forged), ISSUED).is_err(), "byte {at}");
    }
    for text in ["", "%%%", "AAAA", &"A".repeat(RECEIPT_BYTES_MAX + 1)] {
        assert!(verify(text, ISSUED).is_err());
    }
}

#[test]
fn the_newest_blocks_fit_and_the_text_stays_bounded() {
    for (bytes, least) in [(128, 40), (5, 700)] {
        let blocked: Vec<BlockedItem> = (0..10_000)
            .map(|n| BlockedItem {
                item: format!("{n:0>bytes$}").parse().unwrap(),
                at: ISSUED.plus_ms(-n),
            })
            .collect();
        let audience = "a".repeat(300);
        let state = state("granted", "unset", "unset");
        let text = signer("eu", 1).sign_receipt(
            adult_with(&state),
            &blocked,
            &person("alice"),
            &audience,
            ISSUED,
            &LastReceipt::default(),
        );
        assert!(text.len() <= RECEIPT_BYTES_MAX, "{}", text.len());
        let audience = "a".repeat(256);
        let person = person("alice");
        let home = domain("eu");
        let expected = ExpectedSubject { user_digest: &person, home: &home, audience: &audience };
        let claims = keys().verify(&text, &expected, ISSUED).unwrap();
        assert!(
            claims.blocked_items.len() >= least,
            "{} of {bytes} bytes",
            claims.blocked_items.len()
        );
        assert_eq!(claims.blocked_items[0], blocked[0].item);
    }
}

#[test]
fn a_receipt_under_a_replaced_key_grants_nothing_and_still_restricts() {
    let choices = state("granted", "no", "off");
    let text = signer("eu", 9).sign_receipt(
        adult_with(&choices),
        &[],
        &person("alice"),
        "app",
        ISSUED,
        &LastReceipt::default(),
    );
    let claims = verify(&text, ISSUED).unwrap();
    assert_eq!(claims.freshness, ReceiptFreshness::Untimely);
    assert_eq!(
        (claims.consent, claims.sensitive, claims.toggle),
        (Consent::None, SensitiveConsent::No, PersonalizationToggle::Off)
    );
}

#[test]
fn a_receipt_is_used_again_until_a_choice_a_block_the_app_the_key_or_its_time_changes() {
    let granted = state("granted", "no", "on");
    let refused = state("refused", "no", "on");
    let blocks = [BlockedItem { item: "13".parse().unwrap(), at: ISSUED }];
    let last = LastReceipt::default();
    let sign = |key: u8, choices, blocked, app, after_ms| {
        let signer = signer("eu", key).with_key_number(key.into());
        let now = ISSUED.plus_ms(after_ms);
        let sign_with = |last: &LastReceipt| {
            signer.sign_receipt(adult_with(choices), blocked, &person("alice"), app, now, last)
        };
        let fresh = sign_with(&LastReceipt::default());
        let was_kept = last.has_text(&fresh);
        assert_eq!(sign_with(&last), fresh);
        was_kept
    };
    assert!(!sign(1, &granted, &[], "app", 0));
    assert!(sign(1, &granted, &[], "app", TIME_STEP_MS - 1));
    assert!(!sign(1, &refused, &[], "app", 0));
    assert!(!sign(1, &refused, &blocks, "app", 0));
    assert!(!sign(1, &refused, &blocks, "other", 0));
    assert!(!sign(2, &refused, &blocks, "other", 0));
    assert!(!sign(2, &refused, &blocks, "other", TIME_STEP_MS));
}
