//! The claims of a token whose signature is right.

use std::collections::BTreeSet;
use std::str::FromStr;

use bailiwick_core::ids::{Issuer, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::places::find_country_code;
use bailiwick_core::policy::{AgeAssurance, AgeBand};
use serde_json::{Map, Value};

use super::settings::IssuerRules;
use super::{ClientApp, TokenRefusal, TokenRole, TokenScope, VerifiedToken};

/// The claims that an issuer may call by other names.
pub(super) const RENAMABLE_CLAIMS: [&str; 12] = [
    "sub",
    "aud",
    "home",
    "azp",
    "scope",
    "age_band",
    "child",
    "child_age_band",
    "age_assurance",
    "child_age_assurance",
    "guest",
    "data_page",
];

type ClaimResult<T> = Result<T, TokenRefusal>;

/// The claims of a token, not yet checked.
pub(super) struct TokenClaims(pub(super) Map<String, Value>);

impl TokenClaims {
    pub(super) fn new(found: Map<String, Value>) -> Self {
        Self(found)
    }

    pub(super) fn issuer(&self) -> ClaimResult<Issuer> {
        let found = require_claim("iss", self.0.get("iss").filter(|value| !value.is_null()))?;
        let malformed =
            TokenRefusal::Malformed { claim: "iss", problem: "it must have 1 to 256 bytes" };
        found.as_str().and_then(|text| text.parse().ok()).ok_or(malformed)
    }

    /// Returns whether `sub` is read, although it is an address beside a lasting id, as in Okta's tokens.
    pub(super) fn has_changing_subject(&self, rules: &IssuerRules) -> bool {
        let is_address = |sub: &Value| sub.as_str().is_some_and(|sub| sub.contains('@'));
        self.0.contains_key("uid")
            && self.0.get("sub").is_some_and(is_address)
            && !rules.claim_names.contains_key("sub")
    }

    /// Checks the claims by the rules of their issuer.
    pub(super) fn check(&self, rules: &IssuerRules, now: UnixMillis) -> ClaimResult<VerifiedToken> {
        let claims = ClaimReader { claims: &self.0, rules };
        claims.check_audience()?;
        let expires = check_lifetime(&claims, now)?;
        let text = "it must have 1 to 128 bytes and no control characters";
        let child: Option<Subject> = claims.parse_claim("child", text)?;
        let verified = VerifiedToken {
            issuer: rules.users_of.clone().map_or_else(|| self.issuer(), Ok)?,
            signer: self.issuer()?,
            homes: rules.homes.clone(),
            subject: require_claim("sub", claims.parse_claim("sub", text)?)?,
            home: claims.home()?,
            app: claims.client_app()?,
            age_band: claims.age_band(child.is_some())?,
            age_assurance: claims.age_assurance(child.is_some())?,
            scopes: claims.scopes()?,
            role: claims.read_role(),
            issued_at_max: claims.issued_at_max()?,
            child,
            expires,
            api_key: None,
        };
        if !verified.may_speak_for(&verified.home) {
            return Err(TokenRefusal::Home);
        }
        // A token that names a child speaks for that child. So it needs the scope, even if the child itself holds it.
        if verified.child.is_some() && !verified.scopes.contains(&TokenScope::Guardian) {
            let problem = "it needs the scope `guardian`";
            return Err(TokenRefusal::Malformed { claim: "child", problem });
        }
        Ok(verified)
    }
}

/// Reads claims under the names that their issuer gives them.
pub(super) struct ClaimReader<'a> {
    pub(super) claims: &'a Map<String, Value>,
    pub(super) rules: &'a IssuerRules,
}

impl ClaimReader<'_> {
    pub(super) fn get_value(&self, claim: &str) -> Option<&Value> {
        let get = |name: &str| self.claims.get(name).filter(|value| !value.is_null());
        let Some(names) = self.rules.claim_names.get(claim) else {
            let other_names: &[&str] = match claim {
                "azp" => &["client_id", "appid", "cid"],
                "scope" => &["scp"],
                _ => &[],
            };
            return get(claim).or_else(|| other_names.iter().find_map(|name| get(name)));
        };
        names.iter().find_map(|name| follow_path(self.claims, name))
    }

    /// Returns the end of the second of `iat`. Bailiwick's own tokens tell the millisecond, so that an erasure can tell
    /// the token before it from the one after it.
    fn issued_at_max(&self) -> ClaimResult<Option<UnixMillis>> {
        let Some(seconds) = self.get_unix_seconds("iat")? else { return Ok(None) };
        let end = UnixMillis(seconds.cast_signed().saturating_mul(1000)).plus_ms(999);
        let exact = self.claims.get("iat_ms").and_then(Value::as_i64).map(UnixMillis);
        Ok(Some(exact.filter(|at| (end.plus_ms(-999)..end).contains(at)).unwrap_or(end)))
    }

    /// Returns a claim that is one text, or a list of one. An empty text counts as absent.
    fn get_text(&self, claim: &'static str) -> ClaimResult<Option<&str>> {
        let values = match self.get_value(claim) {
            Some(Value::Array(list)) => list.as_slice(),
            other => other.map(std::slice::from_ref).unwrap_or_default(),
        };
        match values {
            [] => Ok(None),
            // Without its child, a guardian's token would speak for the guardian.
            [Value::String(text)] if text.is_empty() && !matches!(claim, "sub" | "child") => {
                Ok(None)
            }
            [Value::String(text)] => Ok(Some(text)),
            _ => Err(TokenRefusal::Malformed { claim, problem: "a text is due" }),
        }
    }

    fn parse_claim<T: FromStr>(
        &self,
        claim: &'static str,
        problem: &'static str,
    ) -> ClaimResult<Option<T>> {
        let parse =
            |text: &str| text.parse().map_err(|_| TokenRefusal::Malformed { claim, problem });
        self.get_text(claim)?.map(parse).transpose()
    }

    /// Returns a time claim, in whole seconds since 1970.
    fn get_unix_seconds(&self, claim: &'static str) -> ClaimResult<Option<u64>> {
        let problem = "it must be a time in seconds since 1970";
        match self.get_value(claim) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => {
                let seconds = value.as_u64().or_else(|| f64_to_seconds(value.as_f64()?));
                seconds.map(Some).ok_or(TokenRefusal::Malformed { claim, problem })
            }
        }
    }

    /// Some providers write every claim as a text. Other values belong to other systems.
    fn read_role(&self) -> TokenRole {
        let is_set = |claim| {
            self.get_value(claim).is_some_and(|it| it.as_bool() == Some(true) || it == "true")
        };
        if is_set("data_page") {
            TokenRole::DataPage
        } else if is_set("guest") {
            TokenRole::Guest
        } else {
            TokenRole::Unmarked
        }
    }

    fn check_audience(&self) -> ClaimResult<()> {
        let named = match require_claim("aud", self.get_value("aud"))? {
            Value::Array(list) => list.as_slice(),
            one => std::slice::from_ref(one),
        };
        if self.rules.audiences.iter().any(|wanted| named.iter().any(|one| one == wanted)) {
            Ok(())
        } else {
            Err(TokenRefusal::Audience { expected: self.rules.audiences.join("` or `") })
        }
    }

    /// Returns the age band of the user that the token is about.
    ///
    /// The claim `age_band` is the holder's. A guardian's says nothing about the child, so the child has a claim of its
    /// own. A child of unknown age counts as the youngest, which no pack treats less strictly than others.
    fn age_band(&self, has_child: bool) -> ClaimResult<AgeBand> {
        let allowed = "allowed: 0-11, 12, 13, 14, 15, 16-17, 18+, unknown";
        let holder = self.parse_claim("age_band", allowed)?.unwrap_or(AgeBand::Unknown);
        if !has_child {
            return Ok(holder);
        }
        let child = self.parse_claim("child_age_band", allowed)?;
        Ok(child.filter(|band| *band != AgeBand::Unknown).unwrap_or(AgeBand::UpTo11))
    }

    fn age_assurance(&self, has_child: bool) -> ClaimResult<AgeAssurance> {
        let claim = if has_child { "child_age_assurance" } else { "age_assurance" };
        match self.get_text(claim)? {
            None => Ok(AgeAssurance::Declared),
            Some(text) => text.parse().map_err(|_| TokenRefusal::Malformed {
                claim,
                problem: "allowed: none, declared, estimated, verified",
            }),
        }
    }

    pub(super) fn list_scope_words(&self) -> ClaimResult<Vec<&str>> {
        // Some providers name the scopes of users in one claim, and those of programs in another.
        let values = match self.rules.claim_names.get("scope") {
            Some(names) => names.iter().filter_map(|name| follow_path(self.claims, name)).collect(),
            None => self.get_value("scope").into_iter().collect::<Vec<_>>(),
        };
        let mut words = Vec::new();
        for value in values {
            match value {
                Value::Array(list) => words.extend(list.iter().filter_map(Value::as_str)),
                Value::String(text) => words.extend(text.split_ascii_whitespace()),
                _ => {
                    return Err(TokenRefusal::Malformed {
                        claim: "scope",
                        problem: "a text is due",
                    });
                }
            }
        }
        Ok(words)
    }

    /// Returns the scopes that the token names. Other words belong to other systems.
    pub(super) fn named_scopes(&self) -> ClaimResult<BTreeSet<TokenScope>> {
        let parse = |word: &str| word.strip_prefix(&self.rules.scope_prefix)?.parse().ok();
        Ok(self.list_scope_words()?.into_iter().filter_map(parse).collect())
    }

    /// Returns the scopes that the issuer may grant.
    fn scopes(&self) -> ClaimResult<BTreeSet<TokenScope>> {
        let named = self.named_scopes()?;
        let wanted = if named.is_empty() { &self.rules.default_scopes } else { &named };
        Ok(wanted.iter().copied().filter(|scope| self.rules.can_grant(*scope)).collect())
    }

    /// Reads the code of a place, or the name of a country.
    fn home(&self) -> ClaimResult<Jurisdiction> {
        let Some(text) = self.get_text("home")? else {
            return require_claim("home", self.rules.default_home.clone());
        };
        let code = text.parse::<Jurisdiction>().ok();
        let by_name = || find_country_code(text)?.parse().ok();
        let problem = "it must be a jurisdiction such as EU-DE, or the English name of a country";
        (code.clone().filter(Jurisdiction::has_country_code).or_else(by_name).or(code))
            .ok_or(TokenRefusal::Malformed { claim: "home", problem })
    }

    fn client_app(&self) -> ClaimResult<ClientApp> {
        let azp = self.get_text("azp")?;
        let service = match &self.rules.clients {
            Some(clients) => {
                *clients.get(require_claim("azp", azp)?).ok_or(TokenRefusal::Client)?
            }
            None => self.rules.service,
        };
        Ok(ClientApp {
            azp: azp
                .or(self.rules.audiences.first().map(String::as_str))
                .unwrap_or_default()
                .to_owned(),
            service,
        })
    }
}

/// Finds a claim by a name whose dots lead into objects, or belong to an address: `https://shop.example/meta.country`.
fn follow_path<'a>(object: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    object.get(path).filter(|value| !value.is_null()).or_else(|| {
        path.match_indices('.').find_map(|(dot, _)| {
            follow_path(object.get(path.get(..dot)?)?.as_object()?, path.get(dot + 1..)?)
        })
    })
}

/// Drops the fraction of a time in seconds. Some issuers write one.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // the range is checked first
fn f64_to_seconds(seconds: f64) -> Option<u64> {
    let in_range = (0.0..1e15).contains(&seconds);
    in_range.then_some(seconds as u64)
}

fn require_claim<T>(claim: &'static str, found: Option<T>) -> ClaimResult<T> {
    found.ok_or(TokenRefusal::Missing { claim })
}

/// Returns the token's expiry. The token must already be valid, must not have expired, and must not live too long.
fn check_lifetime(claims: &ClaimReader<'_>, now: UnixMillis) -> ClaimResult<UnixMillis> {
    let IssuerRules { start_leeway_s, end_leeway_s, lifetime_s_max, .. } = *claims.rules;
    let expires = require_claim("exp", claims.get_unix_seconds("exp")?)?;
    let now = u64::try_from(now.0 / 1000).unwrap_or_default();
    if expires.saturating_add(end_leeway_s) <= now {
        return Err(TokenRefusal::Expired);
    }
    let begin = [claims.get_unix_seconds("iat")?, claims.get_unix_seconds("nbf")?];
    if begin.iter().flatten().any(|begin| *begin > now.saturating_add(start_leeway_s)) {
        return Err(TokenRefusal::NotYetValid);
    }
    let [issued, _] = begin;
    let left = expires.saturating_sub(now.saturating_add(start_leeway_s));
    let whole = issued.map_or(0, |issued| expires.saturating_sub(issued));
    if left.max(whole) > lifetime_s_max {
        return Err(TokenRefusal::LifetimeTooLong { seconds_max: lifetime_s_max });
    }
    Ok(UnixMillis(i64::try_from(expires).unwrap_or(i64::MAX).saturating_mul(1000)))
}
