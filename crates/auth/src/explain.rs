//! Says how a token is read, and which setting would mend it. The texts hold the token's claims, so only
//! `bailiwick doctor` shows them.

use super::claims::{ClaimReader, RENAMABLE_CLAIMS, TokenClaims};
use super::header::SignedToken;
use super::settings::IssuerRules;
use super::{TokenScope, TokenVerifier};

pub(super) const CHANGING_SUBJECT: &str = "`sub` is an e-mail address, so a user who changes it becomes another \
    user; set claims = { sub = \"uid\" } before data are stored";

/// The reading of a token, whether it is accepted or not.
#[derive(Debug, Default)]
pub struct TokenReading {
    /// The header and the claims that are read, a line each.
    pub fields: Vec<String>,
    /// The settings that are probably missing.
    pub advice: Vec<String>,
}

impl TokenVerifier {
    /// Reads a token without verifying it.
    pub fn explain(&self, token: &str) -> TokenReading {
        let Ok(SignedToken { claims, algorithm, kid, .. }) = SignedToken::parse(token) else {
            return TokenReading::default();
        };
        let kid = kid.map_or_else(|| "none".to_owned(), |kid| format!("{kid:?}"));
        let mut fields = vec![format!("alg = {algorithm:?}, kid = {kid}")];
        fields.extend(claims.0.get("iss").map(|issuer| format!("iss = {issuer}")));
        let Ok(issuer) = self.find_issuer(&claims) else {
            return TokenReading { fields, advice: Vec::new() };
        };
        let reader = ClaimReader { claims: &claims.0, rules: &issuer.rules };
        for claim in RENAMABLE_CLAIMS {
            let value = reader.get_value(claim);
            let name = issuer.rules.claim_names.get(claim).map(|names| names.join("` or `"));
            fields.extend(match (name, value) {
                (Some(name), Some(value)) => Some(format!("{claim} = {value}, from `{name}`")),
                (Some(name), None) => Some(format!("{claim} is absent: the token has no `{name}`")),
                (None, value) => value.map(|value| format!("{claim} = {value}")),
            });
        }
        TokenReading { fields, advice: list_advice(&claims, &issuer.rules) }
    }
}

fn list_advice(claims: &TokenClaims, rules: &IssuerRules) -> Vec<String> {
    let reader = ClaimReader { claims: &claims.0, rules };
    let mut advice = Vec::new();
    if let (None, Some(app)) = (reader.get_value("aud"), claims.0.get("client_id")) {
        advice.push(format!("set claims = {{ aud = \"client_id\" }} and audience = {app}"));
    }
    if reader.get_value("home").is_none() && rules.default_home.is_none() {
        advice.push("name the claim with the home in `claims`, or set `default_home`".to_owned());
    }
    if claims.has_changing_subject(rules) {
        advice.push(CHANGING_SUBJECT.to_owned());
    }
    let named = reader.named_scopes().unwrap_or_default();
    let mut prefixed =
        reader.list_scope_words().unwrap_or_default().into_iter().filter_map(|word| {
            let (resource, scope) = word.rsplit_once('/')?;
            scope.parse::<TokenScope>().ok().map(|_| format!("{resource}/"))
        });
    if let Some(prefix) = prefixed.next()
        && named.is_empty()
    {
        advice.push(format!("the scopes are not understood: set scope_prefix = {prefix:?}"));
    }
    let dropped = named.iter().filter(|scope| !rules.can_grant(**scope));
    advice.extend(dropped.map(|scope| format!("`{scope}` is dropped, since `scopes` lacks it")));
    advice
}
