//! The section `[tokens]` of nodes and routers: the issuers whose tokens count, and what each may say.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use bailiwick_core::ids::{Issuer, Jurisdiction};
use bailiwick_core::limits::TOKEN_LIFE_S_MAX;
use bailiwick_core::policy::Service;
use bailiwick_proto::v1::ServerKey;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::TokenScope;
use super::claims::RENAMABLE_CLAIMS;
use super::jwks_refresh::parse_safe_url;

pub(super) const AUDIENCE_DEFAULT: &str = "bailiwick";
/// The issuer of the users of a cluster without a provider.
pub const OWN_ISSUER: &str = "bailiwick";
/// An issuer whose clock is ahead would spoil every fresh token. At a token's end, an app just fetches a new one.
const START_LEEWAY_S: u64 = 60;
const END_LEEWAY_S: u64 = 5;
/// The longest lifetime of a provider's tokens, unless a setting says otherwise. Some give theirs a day.
const PROVIDER_LIFETIME_S_MAX: u64 = 24 * 3600;

/// The scopes of an issuer whose settings name none. Many providers give an app whatever scope it asks for.
const SCOPES_DEFAULT: [TokenScope; 4] =
    [TokenScope::Recommend, TokenScope::Events, TokenScope::Person, TokenScope::Guardian];

/// The name of a claim in an issuer's tokens, or several.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "the name of a claim, or a list of names")]
#[schemars(inline)]
enum ClaimNames {
    One(String),
    Several(Vec<String>),
}

impl ClaimNames {
    fn to_list(&self) -> Vec<String> {
        match self {
            Self::One(name) => vec![name.clone()],
            Self::Several(names) => names.clone(),
        }
    }
}

/// The section as it is written. `deploy/config/node.toml` explains its keys.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RawTokens {
    /// The address of the OpenID provider, and the value of `iss`. Its keys are fetched and follow its rotation. Server
    /// keys need none.
    #[schemars(example = &"https://login.example.org", extend("usual" = true))]
    issuer: Option<String>,
    /// Several values of `iss` that share the other settings. `jwks` is then theirs.
    #[schemars(example = ["https://login.example.org"])]
    issuers: Vec<String>,
    /// A file with the public keys, for an issuer without discovery. It is read again when it changes.
    #[schemars(example = &"/etc/bailiwick/jwks.json")]
    jwks: Option<PathBuf>,
    /// The value that `aud` must name, or a list of which it must name one. So tokens for other services don't count.
    #[schemars(with = "Option<String>", extend("default" = AUDIENCE_DEFAULT))]
    audience: Option<RawAudience>,
    /// The apps (`azp`) and their kind of service, on which some laws depend. Without it, `service` applies to any app.
    #[schemars(example = BTreeMap::from([("shop", "general"), ("forum", "social")]))]
    clients: Option<BTreeMap<String, String>>,
    /// The kind of service of apps without `clients`: general, social, vlop or vod. It is also the default of new keys.
    #[schemars(extend("default" = "general"))]
    service: Option<String>,
    /// The jurisdictions whose users the issuer may speak for. Without it, all.
    #[schemars(example = ["EU"])]
    homes: Option<Vec<String>>,
    /// Another issuer whose users these tokens name: equal `sub`s are then one user. Without it, an issuer has its own.
    #[schemars(example = &"https://old-login.example.org")]
    users_of: Option<String>,
    /// The scopes that the issuer may grant. Without it, those of users. Add those of staff only if staff alone get them.
    #[schemars(example = ["recommend", "events", "person"])]
    scopes: Option<Vec<String>>,
    /// The text that the issuer puts before each of Bailiwick's scopes.
    #[schemars(example = &"bailiwick/")]
    scope_prefix: Option<String>,
    /// The home for a token without one. Without it, such a token is refused.
    #[schemars(example = &"DE")]
    default_home: Option<String>,
    /// The scopes for a token that names none of Bailiwick's.
    #[schemars(example = ["recommend", "events", "person"])]
    default_scopes: Vec<String>,
    /// The issuer's own names of claims. Dots lead into objects. Of a list, the first that a token has counts; `scope` takes all.
    #[schemars(example = BTreeMap::from([("home", "address.country")]))]
    claims: BTreeMap<String, ClaimNames>,
    /// The seconds by which the issuer's clock may differ. Without it, 60 before a token's start and 5 after its end.
    #[schemars(example = 60)]
    leeway_s: Option<u64>,
    /// The longest lifetime of a token, which bounds the use of a stolen one. Without it, a day; with `jwks`, an hour.
    #[schemars(example = 3600)]
    lifetime_s_max: Option<u64>,
    /// Further issuers. Each has the keys of this table, and inherits none.
    #[schemars(with = "Vec<BTreeMap<String, String>>", example = [BTreeMap::from([("issuer", "https://staff.example.org")])])]
    providers: Vec<RawTokens>,
    /// The kind of service of requests without a token. Without it, `service` applies. Only nodes read it.
    #[schemars(example = &"general")]
    pub anonymous_service: Option<String>,
    /// Whether a merge accepts only tokens with the claim `guest`, of all issuers and keys. Only nodes read it.
    #[schemars(extend("default" = true))]
    only_marked_guests: Option<bool>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged, expecting = "a text or a list of texts")]
enum RawAudience {
    One(String),
    Any(Vec<String>),
}

/// The rules for accepted tokens, by issuer (`iss`).
#[derive(Debug, Clone, Default)]
pub struct TokenSettings {
    pub(super) issuers: BTreeMap<Issuer, IssuerRules>,
    /// The issuer that the settings name first. Server keys name its users.
    first_issuer: Option<Issuer>,
    /// The apps of a section without an issuer.
    own_clients: Option<BTreeMap<String, Service>>,
    pub(super) merges_unmarked_guests: bool,
    /// The kind of service of the installation, unless it is `general`.
    service: Option<Service>,
}

impl TokenSettings {
    /// Returns the kind of service of the installation.
    pub fn service(&self) -> Service {
        self.service.unwrap_or(Service::General)
    }

    /// Fills in the issuer, the app and the kind of service of a new API key, where they are empty.
    ///
    /// # Errors
    /// The mend, if the app is not registered or has another kind of service, or if a backend's key would name other users
    /// than the domain's `existing` keys.
    pub fn complete_server_key<'a>(
        &self,
        key: &mut ServerKey,
        existing: impl IntoIterator<Item = &'a ServerKey>,
    ) -> Result<(), String> {
        let first = self.first_issuer.as_ref().and_then(|name| self.issuers.get_key_value(name));
        if key.users_of.is_empty() {
            let advice = stores_users(key).then(|| self.find_users_advice(existing)).flatten();
            let issuer = match advice {
                // `serve` can't start without its key for staff and imports. That one stays with the older keys.
                Some(_) if key.scopes.iter().any(|it| it == TokenScope::PolicyRead.as_str()) => {
                    None
                }
                Some(advice) => return Err(advice),
                None => first.map(|(name, rules)| rules.users_of.as_ref().unwrap_or(name)),
            };
            issuer.map_or(OWN_ISSUER, Issuer::as_str).clone_into(&mut key.users_of);
        }
        let named = (!key.service.is_empty()).then(|| key.service.parse::<Service>());
        let named = named.transpose().map_err(|error| error.to_string())?;
        let wanted = named.unwrap_or(self.service());
        let any_name = if key.client.is_empty() { &key.name } else { &key.client };
        let any = BTreeMap::from([(any_name.clone(), wanted)]);
        let clients =
            first.map_or(&self.own_clients, |(_, rules)| &rules.clients).as_ref().unwrap_or(&any);
        let is_meant = |(name, service): &(&String, &Service)| match key.client.as_str() {
            "" => **service == wanted,
            client => *name == client,
        };
        let Some((client, service)) = clients.iter().find(is_meant) else {
            let names = clients.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
            return Err(format!("name a registered app with --client: {names}"));
        };
        if named.is_some_and(|named| named != *service) {
            return Err(format!(
                "the app {client} is registered as `{service}`; leave the service out, or change `clients`"
            ));
        }
        key.client = client.clone();
        key.service = service.to_string();
        key.is_service_named = named.is_some();
        Ok(())
    }

    /// Returns the kind of service of the keys that were made as `general` by default, if it is another one by now.
    /// Registered apps keep their own.
    pub(super) fn find_default_key_service(&self) -> Option<Service> {
        let first = self.first_issuer.as_ref().and_then(|name| self.issuers.get(name));
        let clients = first.map_or(&self.own_clients, |rules| &rules.clients);
        self.service.filter(|_| clients.is_none())
    }

    /// Returns the first issuer, unless `users_of` says whose users it names.
    pub(super) fn find_undecided_issuer(&self) -> Option<&Issuer> {
        let first = self.first_issuer.as_ref()?;
        (first.as_str() != OWN_ISSUER && self.issuers.get(first)?.users_of.is_none())
            .then_some(first)
    }

    /// Returns the advice to state whose users a login names, if a key of a backend or for imports is older than the first
    /// issuer.
    ///
    /// That key then names other users than the login and new keys do, so a withdrawal or an erasure would miss one of them.
    pub fn find_users_advice<'a>(
        &self,
        keys: impl IntoIterator<Item = &'a ServerKey>,
    ) -> Option<String> {
        let first = self.find_undecided_issuer()?;
        let is_older = |key: &&ServerKey| !key.is_revoked && key.users_of == OWN_ISSUER;
        let key = keys.into_iter().filter(is_older).find(|key| stores_users(key))?;
        Some(format!(
            "the API key {} names other users than the issuer {first}, so a withdrawal through one misses the other: \
             under [tokens], set `users_of = \"{OWN_ISSUER}\"` if equal ids are one person, or else `users_of = \"{first}\"`",
            key.name
        ))
    }

    /// Returns the advice to mark guests, while a merge takes any user's token.
    pub fn find_guest_advice(&self) -> Option<String> {
        let advice = "a caller with a customer's token can merge that customer into their own account; mark guests with `\"guest\": true`, then delete `tokens.only_marked_guests = false`";
        self.merges_unmarked_guests.then(|| advice.to_owned())
    }

    /// Returns a text that is equal for equal rules, wherever their key files stand.
    pub fn describe_rules(&self) -> String {
        let rules = self
            .issuers
            .iter()
            .map(|(issuer, rules)| (issuer, IssuerRules { jwks: None, ..rules.clone() }));
        let guests = if self.merges_unmarked_guests { " unmarked guests" } else { "" };
        // The default has the text of earlier releases.
        format!("{:?}{guests}", rules.collect::<Vec<_>>()).replace(", service: General", "")
    }
}

/// Returns whether a key imports users, or stores their events or choices for an app. Those of staff have further scopes.
fn stores_users(key: &ServerKey) -> bool {
    let scopes: Vec<TokenScope> = key.scopes.iter().filter_map(|word| word.parse().ok()).collect();
    let serves_users = scopes.contains(&TokenScope::Events) || scopes.contains(&TokenScope::Person);
    scopes.contains(&TokenScope::Import)
        || (serves_users && !scopes.contains(&TokenScope::PolicyRead))
}

/// The rules for the tokens of one issuer.
#[derive(Debug, Clone)]
pub(super) struct IssuerRules {
    /// The file with the issuer's keys. Without one, the issuer is asked for them.
    pub(super) jwks: Option<PathBuf>,
    /// It is never empty.
    pub(super) audiences: Vec<String>,
    /// The registered apps. Without a list, any app has `service`.
    pub(super) clients: Option<BTreeMap<String, Service>>,
    pub(super) service: Service,
    /// The jurisdictions whose users the issuer may speak for. Without a list, all.
    pub(super) homes: Option<Arc<[Jurisdiction]>>,
    /// The issuer under whose name the users are known, if it is another one.
    pub(super) users_of: Option<Issuer>,
    /// The scopes that the settings let the issuer grant, if they name any.
    pub(super) scopes: Option<BTreeSet<TokenScope>>,
    pub(super) scope_prefix: String,
    pub(super) default_home: Option<Jurisdiction>,
    /// The scopes of a token that names none of this cluster's.
    pub(super) default_scopes: BTreeSet<TokenScope>,
    /// The issuer's own names of claims.
    pub(super) claim_names: BTreeMap<String, Vec<String>>,
    pub(super) start_leeway_s: u64,
    pub(super) end_leeway_s: u64,
    pub(super) lifetime_s_max: u64,
}

impl IssuerRules {
    pub(super) fn can_grant(&self, scope: TokenScope) -> bool {
        match &self.scopes {
            Some(allowed) => allowed.contains(&scope),
            None => SCOPES_DEFAULT.contains(&scope),
        }
    }
}

impl Default for IssuerRules {
    fn default() -> Self {
        SectionReader::default().read_rules(&RawTokens::default(), None)
    }
}

/// A setting that can't be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingProblem {
    /// The setting, for example `tokens.issuer`.
    pub field: String,
    /// The fault and its remedy.
    pub problem: String,
}

impl TokenSettings {
    /// Accepts one issuer, whose keys are in a file, as tests need it: it may grant every scope, and need not mark its
    /// guests.
    pub fn from_key_file(
        jwks: PathBuf,
        issuer: Issuer,
        clients: BTreeMap<String, Service>,
    ) -> Self {
        let rules = SectionReader::default().read_rules(&RawTokens::default(), Some(jwks));
        let rules =
            IssuerRules { clients: Some(clients), scopes: Some(TokenScope::ALL.into()), ..rules };
        Self {
            issuers: [(issuer.clone(), rules)].into(),
            first_issuer: Some(issuer),
            merges_unmarked_guests: true,
            ..Self::default()
        }
    }
}

impl TryFrom<&RawTokens> for TokenSettings {
    type Error = Vec<SettingProblem>;

    fn try_from(raw: &RawTokens) -> Result<Self, Self::Error> {
        let mut reader = SectionReader::default();
        reader.read_section("tokens", raw);
        reader.settings.merges_unmarked_guests = raw.only_marked_guests == Some(false);
        let service = raw.service.as_ref().and_then(|text| text.parse().ok());
        reader.settings.service = service.filter(|named| *named != Service::General);
        if reader.problems.is_empty() { Ok(reader.settings) } else { Err(reader.problems) }
    }
}

/// Reads sections, and collects all their problems.
#[derive(Default)]
struct SectionReader {
    section: String,
    settings: TokenSettings,
    problems: Vec<SettingProblem>,
}

impl SectionReader {
    fn read_section(&mut self, section: &str, raw: &RawTokens) {
        section.clone_into(&mut self.section);
        for issuer in &raw.issuers {
            self.add_issuer("issuers", issuer, raw, raw.jwks.clone());
        }
        if let Some(issuer) = &raw.issuer {
            // Beside a list of issuers, the file holds the keys of that list.
            let jwks = if raw.issuers.is_empty() { raw.jwks.clone() } else { None };
            self.add_issuer("issuer", issuer, raw, jwks);
        } else if raw.issuers.is_empty() {
            self.settings.own_clients = self.read_rules(raw, None).clients;
            let is_lost = raw.has_restrictions()
                || if raw.providers.is_empty() {
                    section != "tokens" || raw.jwks.is_some()
                } else {
                    raw.clients.is_some()
                };
            if is_lost {
                self.report("issuers", "name at least one issuer; providers inherit no setting");
            }
        }
        for (at, provider) in raw.providers.iter().enumerate() {
            self.read_section(&format!("{section}.providers[{at}]"), provider);
        }
    }

    fn add_issuer(&mut self, key: &str, text: &str, raw: &RawTokens, jwks: Option<PathBuf>) {
        if let (None, Err(problem)) = (&jwks, parse_safe_url(text)) {
            self.report(key, format!("{problem}; or name a file with the issuer's keys in `jwks`"));
        }
        let rules = self.read_rules(raw, jwks);
        let Some(issuer) = self.parse_value::<Issuer>(key, text) else { return };
        self.settings.first_issuer.get_or_insert_with(|| issuer.clone());
        if self.settings.issuers.insert(issuer, rules).is_some() && key == "issuer" {
            self.report(key, format!("`{text}` is named twice"));
        }
    }

    fn read_rules(&mut self, raw: &RawTokens, jwks: Option<PathBuf>) -> IssuerRules {
        let audiences = match raw.audience.clone() {
            None => vec![AUDIENCE_DEFAULT.to_owned()],
            Some(RawAudience::One(audience)) => vec![audience],
            Some(RawAudience::Any(audiences)) => audiences,
        };
        if audiences.is_empty() || audiences.iter().any(String::is_empty) {
            self.report("audience", "it is empty");
        }
        for claim in raw.claims.keys().filter(|claim| !RENAMABLE_CLAIMS.contains(&claim.as_str())) {
            self.report(
                &format!("claims.{claim}"),
                format!("allowed: {}", RENAMABLE_CLAIMS.join(", ")),
            );
        }
        let lifetime_s_max =
            if jwks.is_some() { TOKEN_LIFE_S_MAX } else { PROVIDER_LIFETIME_S_MAX };
        let scopes = raw.scopes.as_ref().map(|list| self.parse_list("scopes", list));
        IssuerRules {
            jwks,
            audiences,
            clients: raw.clients.as_ref().map(|clients| self.read_clients(clients)),
            service: (raw.service.as_ref())
                .and_then(|text| self.parse_value("service", text))
                .unwrap_or(Service::General),
            homes: raw.homes.as_ref().map(|list| self.parse_list("homes", list)),
            users_of: raw.users_of.as_ref().and_then(|text| self.parse_value("users_of", text)),
            scopes,
            scope_prefix: raw.scope_prefix.clone().unwrap_or_default(),
            default_home: raw
                .default_home
                .as_ref()
                .and_then(|text| self.parse_value("default_home", text)),
            default_scopes: self.parse_list("default_scopes", &raw.default_scopes),
            claim_names: (raw.claims.iter())
                .map(|(claim, names)| (claim.clone(), names.to_list()))
                .collect(),
            start_leeway_s: raw.leeway_s.unwrap_or(START_LEEWAY_S),
            end_leeway_s: raw.leeway_s.unwrap_or(END_LEEWAY_S),
            lifetime_s_max: raw.lifetime_s_max.unwrap_or(lifetime_s_max),
        }
    }

    fn read_clients(&mut self, raw: &BTreeMap<String, String>) -> BTreeMap<String, Service> {
        if raw.is_empty() {
            self.report("clients", "register at least one app, or leave the key out to allow any");
        }
        let read = |(azp, service): (&String, &String)| {
            Some((azp.clone(), self.parse_value(&format!("clients.{azp}"), service)?))
        };
        raw.iter().filter_map(read).collect()
    }

    fn parse_list<T: FromStr<Err: Display>, C: FromIterator<T>>(
        &mut self,
        key: &str,
        list: &[String],
    ) -> C {
        list.iter().filter_map(|text| self.parse_value(key, text)).collect()
    }

    fn parse_value<T: FromStr<Err: Display>>(&mut self, key: &str, text: &str) -> Option<T> {
        text.parse().map_err(|error| self.report(key, error)).ok()
    }

    fn report(&mut self, key: &str, problem: impl Display) {
        let found = SettingProblem {
            field: format!("{}.{key}", self.section),
            problem: problem.to_string(),
        };
        if !self.problems.contains(&found) {
            self.problems.push(found);
        }
    }
}

impl RawTokens {
    /// Returns the files with keys that the section and its providers name.
    pub fn key_files(&self) -> Vec<&PathBuf> {
        self.jwks.iter().chain(self.providers.iter().flat_map(Self::key_files)).collect()
    }

    /// Returns true if the section restricts tokens. Without an issuer, that would have no effect.
    fn has_restrictions(&self) -> bool {
        self.audience.is_some()
            || self.homes.is_some()
            || self.users_of.is_some()
            || self.scopes.is_some()
            || self.lifetime_s_max.is_some()
    }
}
