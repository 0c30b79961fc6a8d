//! The login of a person at an OpenID provider: the code flow with PKCE, state and nonce.

use std::collections::BTreeMap;

use bailiwick_core::ids::UnixMillis;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reqwest::Client;
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use serde_json::Value;

use super::crypto;
use super::header::SignedToken;
use super::jwks_refresh::{
    DiscoveryDocument, build_client, describe_silence, parse_safe_url, read_body,
};

/// The seconds by which the provider's clock may be behind.
const LEEWAY_S: f64 = 60.0;

/// The registration of a web application at a provider.
pub struct LoginSettings {
    /// The provider's address.
    pub issuer: String,
    /// The application's id.
    pub client_id: String,
    /// The application's secret. A public client has none.
    pub client_secret: Option<String>,
    /// The address to which the provider sends the browser back.
    pub redirect_url: String,
    /// The scopes to ask for, besides `openid`.
    pub scopes: Vec<String>,
    /// Further parameters of the request, such as `audience` or `resource`.
    pub parameters: BTreeMap<String, String>,
}

/// The reason why a login failed. It holds no token.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    /// The provider can't be used, or refuses.
    #[error("the login provider: {0}")]
    Provider(String),
    /// The browser returns from a login that it did not begin.
    #[error("this browser did not begin the login, or took too long")]
    ForeignLogin,
    /// The ID token is not one of this login.
    #[error("the provider's ID token has a wrong {0}")]
    IdToken(&'static str),
}

/// The tokens that a provider grants.
#[derive(Deserialize)]
pub struct GrantedTokens {
    /// The token for the API.
    pub access_token: String,
    /// The token that renews it.
    pub refresh_token: Option<String>,
    id_token: Option<String>,
}

/// Logs people in.
///
/// It keeps nothing between the two halves of a login. State, nonce and verifier follow from one random `secret`,
/// which the browser keeps. So unfinished logins cost no memory.
pub struct LoginClient {
    settings: LoginSettings,
    http: Client,
}

fn hash_text(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, text.as_bytes()))
}

fn derive_value(purpose: &str, secret: &str) -> String {
    hash_text(&format!("{purpose}:{secret}"))
}

impl LoginClient {
    /// Creates a client, without asking the provider.
    ///
    /// # Errors
    /// [`LoginError::Provider`] for an address without TLS.
    pub fn new(settings: LoginSettings) -> Result<Self, LoginError> {
        crypto::install_provider();
        let http = parse_safe_url(&settings.issuer).and_then(|_| build_client(&settings.issuer));
        Ok(Self { settings, http: http.map_err(LoginError::Provider)? })
    }

    async fn discover(&self) -> Result<DiscoveryDocument, LoginError> {
        DiscoveryDocument::fetch(&self.http, &self.settings.issuer)
            .await
            .map_err(LoginError::Provider)
    }

    /// Returns the provider's page to which the browser goes. After a logout, the provider's own session must not suffice.
    pub async fn begin_login(
        &self,
        secret: &str,
        follows_logout: bool,
    ) -> Result<String, LoginError> {
        let document = self.discover().await?;
        let mut url = document.find_url("authorization_endpoint").map_err(LoginError::Provider)?;
        let mut parameters = self.settings.parameters.clone();
        if follows_logout {
            let prompt = parameters.entry("prompt".to_owned()).or_default();
            *prompt = format!("{} login", prompt.replace("none", "")).trim_start().to_owned();
        }
        url.query_pairs_mut().extend_pairs(parameters).extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.settings.client_id),
            ("redirect_uri", &self.settings.redirect_url),
            ("scope", format!("openid {}", self.settings.scopes.join(" ")).trim_end()),
            ("state", &derive_value("state", secret)),
            ("nonce", &derive_value("nonce", secret)),
            ("code_challenge", &hash_text(&derive_value("verifier", secret))),
            ("code_challenge_method", "S256"),
        ]);
        Ok(url.into())
    }

    /// Exchanges the code for tokens. Also returns the person's name, if the provider tells it.
    pub async fn finish_login(
        &self,
        secret: &str,
        state: &str,
        code: &str,
        now: UnixMillis,
    ) -> Result<(GrantedTokens, Option<String>), LoginError> {
        if state != derive_value("state", secret) {
            return Err(LoginError::ForeignLogin);
        }
        let document = self.discover().await?;
        let verifier = derive_value("verifier", secret);
        let grant = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &self.settings.redirect_url),
            ("code_verifier", &verifier),
        ];
        let tokens = self.request_tokens(&document, grant).await.map_err(LoginError::Provider)?;
        let keys = document.fetch_keys(&self.http).await.map_err(LoginError::Provider)?;
        let claims = tokens.id_token.as_deref().and_then(|token| {
            let signed = SignedToken::parse(token).ok()?;
            let key = keys.find_key(signed.kid.as_deref(), signed.algorithm)?;
            signed.verify(&key).ok()?;
            serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
        });
        let claims: Value = claims.ok_or(LoginError::IdToken("signature"))?;
        self.settings.check_id_claims(&claims, &derive_value("nonce", secret), now)?;
        let name =
            ["name", "preferred_username"].iter().find_map(|claim| claims.get(claim)?.as_str());
        Ok((tokens, name.map(str::to_owned)))
    }

    /// Asks for a new access token.
    ///
    /// # Errors
    /// [`LoginError::Provider`], also if the provider has ended the person's login.
    pub async fn renew_tokens(&self, refresh_token: &str) -> Result<GrantedTokens, LoginError> {
        let grant = vec![("grant_type", "refresh_token"), ("refresh_token", refresh_token)];
        self.request_tokens(&self.discover().await?, grant).await.map_err(LoginError::Provider)
    }

    async fn request_tokens<'a>(
        &'a self,
        document: &DiscoveryDocument,
        mut form: Vec<(&'a str, &'a str)>,
    ) -> Result<GrantedTokens, String> {
        let LoginSettings { client_id, client_secret, parameters, .. } = &self.settings;
        let url = document.find_url("token_endpoint")?;
        let mut request = self.http.post(url.clone());
        let encode =
            |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
        match client_secret {
            Some(secret) => request = request.basic_auth(encode(client_id), Some(encode(secret))),
            None => form.push(("client_id", client_id)),
        }
        form.extend(parameters.get("resource").map(|resource| ("resource", resource.as_str())));
        let response = request.form(&form).send().await.map_err(|e| describe_silence(&url, &e))?;
        let status = response.status();
        let body = read_body(response, &url).await?;
        if status.is_success()
            && let Ok(granted) = serde_json::from_slice(&body)
        {
            return Ok(granted);
        }
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        let error = answer.get("error").and_then(Value::as_str).unwrap_or(status.as_str());
        Err(format!("it grants no token ({error:.40})"))
    }
}

impl LoginSettings {
    fn check_id_claims(
        &self,
        claims: &Value,
        nonce: &str,
        now: UnixMillis,
    ) -> Result<(), LoginError> {
        let get = |name| claims.get(name).unwrap_or(&Value::Null);
        let client = Value::from(self.client_id.as_str());
        let is_in_list = get("aud").as_array().is_some_and(|all| all.contains(&client));
        let checks = [
            ("iss", *get("iss") == self.issuer),
            ("aud", *get("aud") == client || is_in_list),
            ("azp", get("azp").is_null() || *get("azp") == client),
            ("nonce", get("nonce") == nonce),
            ("exp", get("exp").as_f64().is_some_and(|end| end + LEEWAY_S > now.0 as f64 / 1000.0)),
        ];
        checks.into_iter().try_for_each(|(claim, holds)| holds.ok_or(LoginError::IdToken(claim)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_id_token_of_another_login_is_refused() {
        let settings = LoginSettings {
            issuer: "i".into(),
            client_id: "c".into(),
            client_secret: None,
            redirect_url: String::new(),
            scopes: Vec::new(),
            parameters: BTreeMap::new(),
        };
        let check = |claims: &Value| settings.check_id_claims(claims, "n", UnixMillis(900_000));
        let valid = json!({"iss": "i", "aud": ["c"], "nonce": "n", "exp": 1000});
        check(&valid).unwrap();
        let faults = json!({"iss": "x", "aud": ["x"], "azp": "x", "nonce": null, "exp": 800});
        for (claim, value) in faults.as_object().unwrap() {
            let mut claims = valid.clone();
            claims[claim] = value.clone();
            assert!(check(&claims).unwrap_err().to_string().ends_with(claim));
        }
    }
}
