//! The claims of a token whose signature is right.

use std::collections::BTreeSet;
use std::str::FromStr;

use bailiwick_core::ids::{Issuer, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::policy::{AgeAssurance, AgeBand, Service};
use serde_json::{Map, Value};

use super::settings::IssuerRules;
use super::{ClientApp, TokenRefusal, TokenScope, VerifiedToken};

/// The claims that an issuer may call by other names.
pub(super) const RENAMABLE_CLAIMS: [&str; 9] = [
    "sub",
    "home",
    "azp",
    "scope",
    "age_band",
    "child",
    "child_age_band",
    "age_assurance",
    "child_age_assurance",
];

type ClaimResult<T> = Result<T, TokenRefusal>;

/// The claims of a token, not yet checked.
pub(super) struct TokenClaims(Map<String, Value>);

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

    /// Checks the claims by the rules of their issuer.
    pub(super) fn check(&self, rules: &IssuerRules, now: UnixMillis) -> ClaimResult<VerifiedToken> {
        let claims = ClaimReader { claims: &self.0, rules };
        claims.check_audience(&rules.audience)?;
        let expires = check_lifetime(&claims, now)?;
        let text = "it must have 1 to 128 bytes and no control characters";
        let child: Option<Subject> = claims.parse_claim("child", text)?;
        let verified = VerifiedToken {
            issuer: rules.users_of.clone().map_or_else(|| self.issuer(), Ok)?,
            subject: require_claim("sub", claims.parse_claim("sub", text)?)?,
            home: claims.home()?,
            app: claims.client_app()?,
            age_band: claims.age_band(child.is_some())?,
            age_assurance: claims.age_assurance(child.is_some())?,
            scopes: claims.scopes()?,
            child,
            expires,
        };
        // A token that names a child speaks for that child. So it needs the scope, even if the child itself holds it.
        if verified.child.is_some() && !verified.scopes.contains(&TokenScope::Guardian) {
            let problem = "it needs the scope `guardian`";
            return Err(TokenRefusal::Malformed { claim: "child", problem });
        }
        Ok(verified)
    }
}

/// Reads claims under the names that their issuer gives them.
struct ClaimReader<'a> {
    claims: &'a Map<String, Value>,
    rules: &'a IssuerRules,
}

impl ClaimReader<'_> {
    fn get_value(&self, claim: &str) -> Option<&Value> {
        let get = |name: &str| self.claims.get(name).filter(|value| !value.is_null());
        let Some(name) = self.rules.claim_names.get(claim) else {
            let other_names: &[&str] = match claim {
                "azp" => &["client_id", "appid", "cid"],
                "scope" => &["scp"],
                _ => &[],
            };
            return get(claim).or_else(|| other_names.iter().find_map(|name| get(name)));
        };
        // A name with dots is an address such as `https://example.org/home`, or a path such as `address.country`.
        get(name).or_else(|| {
            let (first, rest) = name.split_once('.')?;
            rest.split('.').try_fold(get(first)?, |value, step| value.get(step))
        })
    }

    fn get_text(&self, claim: &'static str) -> ClaimResult<Option<&str>> {
        match self.get_value(claim) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(_) => Err(TokenRefusal::Malformed { claim, problem: "a text is due" }),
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

    fn check_audience(&self, wanted: &str) -> ClaimResult<()> {
        let named = match self.get_value("aud") {
            None | Some(Value::Null) => return Err(TokenRefusal::Missing { claim: "aud" }),
            Some(Value::Array(list)) => list.iter().any(|one| one.as_str() == Some(wanted)),
            Some(one) => one.as_str() == Some(wanted),
        };
        if named { Ok(()) } else { Err(TokenRefusal::Audience { expected: wanted.to_owned() }) }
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
            None | Some("") => Ok(AgeAssurance::Declared),
            Some(text) => text.parse().map_err(|_| TokenRefusal::Malformed {
                claim,
                problem: "allowed: none, declared, estimated, verified",
            }),
        }
    }

    /// Returns the scopes that the issuer may grant. Unknown scopes belong to other systems and are ignored.
    fn scopes(&self) -> ClaimResult<BTreeSet<TokenScope>> {
        let words: Vec<&str> = match self.get_value("scope") {
            Some(Value::Array(list)) => list.iter().filter_map(Value::as_str).collect(),
            _ => self.get_text("scope")?.unwrap_or_default().split_ascii_whitespace().collect(),
        };
        let named: BTreeSet<_> = words.iter().filter_map(|word| word.parse().ok()).collect();
        let wanted = if named.is_empty() { &self.rules.default_scopes } else { &named };
        Ok(wanted & &self.rules.scopes)
    }

    fn home(&self) -> ClaimResult<Jurisdiction> {
        let named = self.parse_claim("home", "it must be a jurisdiction such as EU-DE")?;
        let home: Jurisdiction =
            require_claim("home", named.or_else(|| self.rules.default_home.clone()))?;
        let is_inside = |homes: &Vec<Jurisdiction>| homes.iter().any(|place| home.is_within(place));
        self.rules.homes.as_ref().is_none_or(is_inside).then_some(home).ok_or(TokenRefusal::Home)
    }

    fn client_app(&self) -> ClaimResult<ClientApp> {
        let azp = self.get_text("azp")?;
        let service = match &self.rules.clients {
            Some(clients) => {
                *clients.get(require_claim("azp", azp)?).ok_or(TokenRefusal::Client)?
            }
            None => Service::General,
        };
        Ok(ClientApp { azp: azp.unwrap_or(&self.rules.audience).to_owned(), service })
    }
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
