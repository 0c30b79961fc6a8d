//! The section `[console]`. Without it, the admin port has only health and metrics.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use bailiwick_auth::{LoginClient, LoginSettings};
use bailiwick_base::secret;
use reqwest::Url;
use serde::{Deserialize, Serialize};

use crate::config::ConfigFault;

const SCOPES: [&str; 4] = ["profile", "policy:read", "policy:write", "policy:approve"];

/// The path at which a provider returns the browser after a login.
pub(crate) const CALLBACK_PATH: &str = "/console/callback";

/// The section as it is written. `deploy/config/router.toml` explains its keys.
#[derive(Debug, Clone, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RawConsole {
    /// The address that staff open: https, or http for localhost. Browser keys belong to this address.
    #[schemars(example = &"https://console.eu.example.org")]
    url: String,
    /// The OpenID provider of staff.
    #[schemars(example = &"https://staff.example.org")]
    issuer: Option<String>,
    /// The application's id at the provider.
    #[schemars(extend("default" = "bailiwick-console"))]
    client_id: Option<String>,
    /// A file of mode 0600 or 0640 with the application's secret. Without it, the console is a public client.
    #[schemars(example = &"/etc/bailiwick/console.secret")]
    client_secret_file: Option<PathBuf>,
    /// The scopes to ask for, besides `openid`. The page Cluster also needs `cluster:admin`, Report `reports:read`,
    /// Requests `privacy:requests`, Regulator `audit:read`, Products `items:write` and `recommend`, and Upload also `import`.
    #[schemars(extend("default" = SCOPES))]
    scopes: Option<Vec<String>>,
    /// Lets `bailiwick console` trade an API key or a token of staff for a link that logs in once.
    links: bool,
    /// The console of each other domain. The page Upload links to it for the orders that belong there.
    #[schemars(example = BTreeMap::from([("us", "https://console.us.example.org")]))]
    others: BTreeMap<String, String>,
    /// Further parameters of the login, which some providers need to name the audience.
    #[schemars(example = BTreeMap::from([("audience", "bailiwick")]))]
    parameters: BTreeMap<String, String>,
    /// Serves the policies in force at `/law`, without a login.
    public_page: bool,
    /// An `https://` or `mailto:` address for comments on public drafts.
    #[schemars(example = &"mailto:law@example.org")]
    comment_url: Option<String>,
    #[schemars(skip)]
    dev_site: Option<String>,
}

/// The checked settings of the console.
#[derive(Clone)]
pub struct ConsoleConfig {
    /// The console's address, as browsers write it in `Origin`.
    pub(crate) origin: String,
    pub(crate) login: Option<Arc<LoginClient>>,
    pub(crate) has_links: bool,
    /// The origins of other consoles, by domain.
    pub(crate) other_consoles: BTreeMap<String, String>,
    pub(crate) has_public_page: bool,
    pub(crate) comment_url: Option<String>,
    /// The address of `bailiwick dev`, which asks for one-time links and signs its people's browser keys.
    pub(crate) dev_site: Option<String>,
    /// The folder in which the console keeps its secret and its last address. Without one, both end with the process.
    pub(crate) state_dir: Option<PathBuf>,
}

impl std::fmt::Debug for ConsoleConfig {
    /// Omits the client's secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConsoleConfig").field("origin", &self.origin).finish_non_exhaustive()
    }
}

fn make_fault(key: &str, problem: impl ToString) -> ConfigFault {
    ConfigFault { field: format!("console.{key}"), problem: problem.to_string() }
}

/// Parses an address at which browsers let a page sign.
fn parse_origin(key: &str, text: &str) -> Result<String, ConfigFault> {
    let is_usable = |url: &Url| {
        let host = url.host_str().unwrap_or_default();
        let is_local = matches!(host, "localhost" | "[::1]")
            || host.parse::<Ipv4Addr>().is_ok_and(|ip| ip.is_loopback());
        (url.scheme() == "https" || url.scheme() == "http" && is_local) && url.path() == "/"
    };
    let origin =
        Url::parse(text).ok().filter(is_usable).map(|url| url.origin().ascii_serialization());
    origin.ok_or_else(|| {
        make_fault(key, "write https://host without a path, or http:// for localhost")
    })
}

/// Parses the console's `url`.
///
/// # Errors
/// The form that the address must have.
pub fn parse_console_url(text: &str) -> Result<String, String> {
    parse_origin("url", text).map_err(|fault| fault.problem)
}

impl TryFrom<&RawConsole> for ConsoleConfig {
    type Error = ConfigFault;

    fn try_from(raw: &RawConsole) -> Result<Self, ConfigFault> {
        let origin = parse_origin("url", &raw.url)?;
        let login =
            raw.issuer.as_ref().map(|issuer| raw.build_login(issuer, &origin)).transpose()?;
        let dev_site =
            raw.dev_site.as_ref().map(|site| parse_origin("dev_site", site)).transpose()?;
        if dev_site
            .as_ref()
            .is_some_and(|site| site.starts_with("https:") || origin.starts_with("https:"))
        {
            return Err(make_fault(
                "dev_site",
                "it is only for `bailiwick dev` on localhost; remove it",
            ));
        }
        let has_links = raw.links || dev_site.is_some();
        if login.is_none() && !has_links && !raw.public_page {
            return Err(make_fault(
                "issuer",
                "name the OpenID provider of your staff, or set `links = true`",
            ));
        }
        if raw
            .comment_url
            .as_ref()
            .is_some_and(|url| !url.starts_with("https://") && !url.starts_with("mailto:"))
        {
            return Err(make_fault("comment_url", "it must begin with https:// or mailto:"));
        }
        let mut other_consoles = BTreeMap::new();
        for (domain, url) in &raw.others {
            other_consoles.insert(domain.clone(), parse_origin("others", url)?);
        }
        Ok(Self {
            origin,
            other_consoles,
            login,
            has_links,
            has_public_page: raw.public_page,
            comment_url: raw.comment_url.clone(),
            dev_site,
            state_dir: None,
        })
    }
}

impl RawConsole {
    fn build_login(&self, issuer: &str, origin: &str) -> Result<Arc<LoginClient>, ConfigFault> {
        let secret = self.client_secret_file.as_deref().map(secret::read_provided).transpose();
        let secret = secret.map_err(|error| make_fault("client_secret_file", error))?;
        let client = LoginClient::new(LoginSettings {
            issuer: issuer.to_owned(),
            client_id: self.client_id.as_deref().unwrap_or("bailiwick-console").to_owned(),
            client_secret: secret
                .map(|bytes| String::from_utf8_lossy(bytes.expose()).trim().to_owned()),
            redirect_url: format!("{origin}{CALLBACK_PATH}"),
            scopes: self.scopes.clone().unwrap_or_else(|| SCOPES.map(str::to_owned).into()),
            parameters: self.parameters.clone(),
        });
        client.map(Arc::new).map_err(|error| make_fault("issuer", error))
    }
}
