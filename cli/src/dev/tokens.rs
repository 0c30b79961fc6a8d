//! Tokens of the development cluster.

use std::collections::BTreeSet;

use bailiwick_auth::{NewToken, TokenMinter, TokenScope};
use bailiwick_base::durable;
use bailiwick_core::ids::{Issuer, Jurisdiction, Subject};
use bailiwick_core::policy::AgeBand;
use bailiwick_node::start::system_clock;

use super::args::TokenArgs;
use super::error::DevError;
use super::layout::StateLayout;

pub(super) const ISSUER: &str = "bailiwick-dev";
pub(super) const AUDIENCE: &str = "bailiwick";
/// The registered apps, one for each kind of service.
pub(super) const CLIENTS: [(&str, &str); 4] =
    [("demo", "general"), ("demo-social", "social"), ("demo-vlop", "vlop"), ("demo-vod", "vod")];

/// The lifetime of a token in seconds.
const TOKEN_LIFETIME_S: u64 = 3600;

/// Creates and signs tokens.
pub struct DevTokenMinter {
    minter: TokenMinter,
}

fn token_error(error: &impl std::fmt::Display) -> DevError {
    DevError::InvalidTokenRequest(error.to_string())
}

fn parse_scopes(text: &str) -> Result<BTreeSet<TokenScope>, DevError> {
    text.split_whitespace()
        .map(|word| word.parse::<TokenScope>().map_err(|e| token_error(&e)))
        .collect()
}

impl DevTokenMinter {
    /// Opens the signing key, or creates it if it is missing, and writes its public half.
    ///
    /// # Errors
    /// [`DevError`] if a file can't be used.
    pub fn open(layout: &StateLayout) -> Result<Self, DevError> {
        let key = layout.token_key_file();
        if let Some(dir) = key.parent() {
            durable::create_dir(dir).map_err(DevError::io_error("create", dir))?;
        }
        let issuer = Issuer::new(ISSUER).map_err(|e| token_error(&e))?;
        let minter = TokenMinter::open(&key, issuer, AUDIENCE)?;
        if !layout.jwks_file().exists() {
            minter.write_jwks(&layout.jwks_file())?;
        }
        Ok(Self { minter })
    }

    fn sign_token(&self, token: &NewToken) -> Result<String, DevError> {
        self.minter.mint(token, system_clock()).map_err(|error| token_error(&error))
    }

    /// Creates the token that the command line asks for.
    ///
    /// # Errors
    /// [`DevError::InvalidTokenRequest`] for an unknown scope.
    pub fn mint_from_args(&self, args: &TokenArgs) -> Result<String, DevError> {
        let token = NewToken {
            subject: args.sub.clone(),
            home: args.home.clone(),
            azp: args.client.clone(),
            age_band: args.age,
            scopes: parse_scopes(&args.scope)?,
            child: args.child.clone(),
            lifetime_s: args.life,
        };
        self.minter
            .mint_with_assurance(&token, args.age_assurance, system_clock())
            .map_err(|error| token_error(&error))
    }

    /// Creates a user's token for recommendations, events and the user's own data.
    ///
    /// # Errors
    /// [`DevError::InvalidTokenRequest`].
    pub fn mint_user_token(
        &self,
        subject: &Subject,
        home: &Jurisdiction,
        age_band: AgeBand,
    ) -> Result<String, DevError> {
        self.sign_token(&NewToken {
            subject: subject.clone(),
            home: home.clone(),
            azp: "demo".into(),
            age_band,
            scopes: parse_scopes("recommend events person")?,
            child: None,
            lifetime_s: TOKEN_LIFETIME_S,
        })
    }

    /// Creates the token of a guardian of `child`.
    ///
    /// # Errors
    /// [`DevError::InvalidTokenRequest`].
    pub fn mint_guardian_token(
        &self,
        child: &Subject,
        home: &Jurisdiction,
    ) -> Result<String, DevError> {
        let guardian = format!("guardian-of-{}", child.as_str());
        self.sign_token(&NewToken {
            subject: Subject::new(guardian).map_err(|e| token_error(&e))?,
            home: home.clone(),
            azp: "demo".into(),
            age_band: AgeBand::Adult,
            scopes: parse_scopes("guardian")?,
            child: Some(child.clone()),
            lifetime_s: TOKEN_LIFETIME_S,
        })
    }

    /// Creates the operator's token.
    ///
    /// # Errors
    /// [`DevError::InvalidTokenRequest`].
    pub fn mint_operator_token(&self, home: &Jurisdiction) -> Result<String, DevError> {
        self.mint_staff_token("operator", home, "items:write policy:read cluster:admin recommend")
    }

    pub(super) fn mint_staff_token(
        &self,
        name: &str,
        home: &Jurisdiction,
        scopes: &str,
    ) -> Result<String, DevError> {
        self.sign_token(&NewToken {
            subject: Subject::new(name).map_err(|e| token_error(&e))?,
            home: home.clone(),
            azp: "demo".into(),
            age_band: AgeBand::Adult,
            scopes: parse_scopes(scopes)?,
            child: None,
            lifetime_s: TOKEN_LIFETIME_S,
        })
    }
}
