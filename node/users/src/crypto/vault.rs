//! Vault's transit engine, which wraps epoch keys. A copied keys directory then opens no user's data.

use std::path::PathBuf;
use std::time::Duration;

use bailiwick_auth::{client_builder_for, parse_safe_url};
use bailiwick_base::secret;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{SealError, SecretKey};

const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const REASON_CHARS_MAX: usize = 200;
const MOUNT_DEFAULT: &str = "transit";

/// The key in Vault that wraps epoch keys. The node calls Vault at its start, for each new epoch and for a check each minute.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VaultTransit {
    /// The address of Vault: https, or http for an agent on localhost.
    #[schemars(example = &"https://vault.example.org:8200")]
    address: String,
    /// The name of the transit key. The token must be allowed to encrypt and decrypt with it.
    #[schemars(example = &"bailiwick-eu")]
    key: String,
    /// A file of mode 0600 or 0640 with the token. It is read for each call; an agent must renew it.
    #[schemars(example = &"/run/vault/token")]
    token_file: PathBuf,
    /// The path at which the engine is mounted.
    #[schemars(extend("default" = MOUNT_DEFAULT))]
    mount: Option<String>,
}

/// Returns a client for one call. It reads the system's trusted certificates, which must not hold up requests.
async fn http_client(address: &str) -> Option<reqwest::Client> {
    let address = address.to_owned();
    let build = move || client_builder_for(&address).timeout(CALL_TIMEOUT).build().ok();
    tokio::task::spawn_blocking(build).await.ok().flatten()
}

/// Returns Vault's own reason for a refusal, or else the usual ones.
async fn describe_refusal(answer: reqwest::Response) -> String {
    let status = answer.status();
    let body: Value = answer.json().await.unwrap_or_default();
    let reason = body.pointer("/errors/0").and_then(Value::as_str).map(|reason| {
        let words = reason.split_whitespace().flat_map(|word| word.chars().chain([' ']));
        words.filter(|letter| !letter.is_control()).take(REASON_CHARS_MAX).collect::<String>()
    });
    let usual = if status.is_redirection() {
        "it is a standby, so name the active Vault in vault.address"
    } else {
        "check that it is unsealed, and that the token lives and may use the key"
    };
    match reason {
        Some(reason) if status == reqwest::StatusCode::BAD_REQUEST => {
            format!("answers {status}: {}", reason.trim_end())
        }
        Some(reason) => format!("answers {status} ({}): {usual}", reason.trim_end()),
        None => format!("answers {status}: {usual}"),
    }
}

impl VaultTransit {
    /// Returns what is wrong with the address, if anything.
    pub fn check_address(&self) -> Result<(), String> {
        parse_safe_url(&self.address).map(drop)
    }

    async fn call(
        &self,
        action: &str,
        body: &Value,
        field: &str,
    ) -> Result<Zeroizing<String>, SealError> {
        let base = self.address.trim_end_matches('/');
        let mount = self.mount.as_deref().unwrap_or(MOUNT_DEFAULT);
        let url = format!("{base}/v1/{mount}/{action}/{}", self.key);
        let failed = |why: &str| SealError::Vault(format!("{url} {why}"));
        let token = secret::read_provided(&self.token_file)?;
        let header = reqwest::header::HeaderValue::from_bytes(token.expose().trim_ascii());
        let mut header =
            header.map_err(|_| SealError::Vault("vault.token_file holds no token".into()))?;
        header.set_sensitive(true);
        let client =
            http_client(base).await.ok_or_else(|| failed("can't be called: TLS does not start"))?;
        let sent = client.post(&url).header("x-vault-token", header).json(body).send();
        let answer = sent
            .await
            .map_err(|_| failed("does not answer: check vault.address, and its certificate"))?;
        if !answer.status().is_success() {
            return Err(failed(&describe_refusal(answer).await));
        }
        let answer: Value = answer.json().await.map_err(|_| failed("answers no JSON"))?;
        let value = answer.get("data").and_then(|data| data.get(field)?.as_str());
        value
            .map(|text| Zeroizing::new(text.to_owned()))
            .ok_or_else(|| failed(&format!("answers without `{field}`")))
    }

    /// Returns the ciphertext of a key, once Vault has shown that it opens it again.
    pub(super) async fn wrap_key(&self, key: &SecretKey) -> Result<String, SealError> {
        let body = json!({ "plaintext": BASE64.encode(key.expose_secret()) });
        let wrapped = self.call("encrypt", &body, "ciphertext").await?.to_string();
        let is_same = self.unwrap_key(&wrapped).await?.expose_secret() == key.expose_secret();
        is_same
            .then_some(wrapped)
            .ok_or_else(|| SealError::Vault("it opens another key than it was given".into()))
    }

    pub(super) async fn unwrap_key(&self, wrapped: &str) -> Result<SecretKey, SealError> {
        let text = self.call("decrypt", &json!({ "ciphertext": wrapped }), "plaintext").await?;
        let bytes = Zeroizing::new(BASE64.decode(text.as_bytes()).unwrap_or_default());
        bytes[..]
            .try_into()
            .map(SecretKey::new)
            .map_err(|_| SealError::Malformed { what: "a key from Vault" })
    }
}
