//! Tokens of the development cluster.

use std::collections::BTreeSet;
use std::path::PathBuf;

use bailiwick_auth::{NewToken, TokenMinter, TokenRole, TokenScope};
use bailiwick_base::clock::system_clock;
use bailiwick_base::durable;
use bailiwick_core::ids::{Issuer, Jurisdiction, Subject};
use bailiwick_core::policy::{AgeAssurance, AgeBand};
use clap::Args;

use super::layout::StateLayout;
use crate::error::ClientError;

/// The issuer of the tokens.
pub const ISSUER: &str = "bailiwick-dev";
/// Their audience.
pub const AUDIENCE: &str = "bailiwick";
/// The registered apps, one for each kind of service.
pub const CLIENTS: [(&str, &str); 4] =
    [("demo", "general"), ("demo-social", "social"), ("demo-vlop", "vlop"), ("demo-vod", "vod")];

/// The lifetime of a token in seconds.
const TOKEN_LIFETIME_S: u64 = 3600;

/// The arguments of `bailiwick dev token`.
#[derive(Debug, Clone, Args)]
pub struct TokenArgs {
    /// The user.
    #[arg(long, value_parser = |text: &str| Subject::new(text))]
    pub sub: Subject,
    /// Jurisdiction where the user lives.
    #[arg(long, default_value = "EU-DE")]
    pub home: Jurisdiction,
    /// Age band of the user.
    #[arg(long, default_value = "18+", value_parser = |text: &str| text.parse::<AgeBand>())]
    pub age: AgeBand,
    /// The certainty of the age: none, declared, estimated or verified. Without it, the age counts as declared.
    #[arg(long)]
    pub age_assurance: Option<AgeAssurance>,
    /// Scopes, separated by spaces.
    #[arg(long, default_value = "recommend events person")]
    pub scope: String,
    /// The client app: demo (general), demo-social, demo-vlop or demo-vod.
    #[arg(long, default_value = "demo")]
    pub client: String,
    /// With the scope `guardian`: the child whom the guardian speaks for.
    #[arg(long, value_parser = |text: &str| Subject::new(text))]
    pub child: Option<Subject>,
    /// Mark the user as a guest, who has not logged in.
    #[arg(long)]
    pub guest: bool,
    /// Seconds until the token expires.
    #[arg(long, default_value_t = 3600, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub life: u64,
    /// Folder of the cluster's state.
    #[arg(long, default_value = ".bailiwick")]
    pub dir: PathBuf,
}

/// Creates and signs tokens.
pub struct DevTokenMinter {
    minter: TokenMinter,
}

fn token_error(error: &impl std::fmt::Display) -> ClientError {
    ClientError::DevToken(error.to_string())
}

fn parse_scopes(text: &str) -> Result<BTreeSet<TokenScope>, ClientError> {
    text.split_whitespace()
        .map(|word| word.parse::<TokenScope>().map_err(|e| token_error(&e)))
        .collect()
}

impl DevTokenMinter {
    /// The guest of the demo's shop.
    pub const GUEST: &str = "shop-guest";

    /// Opens the signing key, or creates it if it is missing, and writes its public half.
    ///
    /// # Errors
    /// [`ClientError`] if a file can't be used.
    pub fn open(layout: &StateLayout) -> Result<Self, ClientError> {
        let key = layout.token_key_file();
        if let Some(dir) = key.parent() {
            durable::create_dir(dir).map_err(ClientError::file_error(dir))?;
        }
        let issuer = Issuer::new(ISSUER).map_err(|e| token_error(&e))?;
        let minter =
            TokenMinter::open(&key, issuer, AUDIENCE).map_err(|error| token_error(&error))?;
        if !layout.jwks_file().exists() {
            minter.write_jwks(&layout.jwks_file()).map_err(|error| token_error(&error))?;
        }
        Ok(Self { minter })
    }

    fn sign_token(&self, token: &NewToken) -> Result<String, ClientError> {
        self.minter.mint(token, system_clock()).map_err(|error| token_error(&error))
    }

    /// Creates the token that the command line asks for.
    ///
    /// # Errors
    /// [`ClientError::DevToken`] for an unknown scope.
    pub fn mint_from_args(&self, args: &TokenArgs) -> Result<String, ClientError> {
        let token = NewToken {
            subject: args.sub.clone(),
            home: args.home.clone(),
            azp: args.client.clone(),
            age_band: args.age,
            scopes: parse_scopes(&args.scope)?,
            child: args.child.clone(),
            lifetime_s: args.life,
        };
        let role = if args.guest { TokenRole::Guest } else { TokenRole::Unmarked };
        self.minter
            .mint_with_claims(&token, args.age_assurance, role, system_clock())
            .map_err(|error| token_error(&error))
    }

    /// Creates a user's token for recommendations, events and the user's own data.
    pub fn mint_user_token(
        &self,
        subject: &Subject,
        home: &Jurisdiction,
        age_band: AgeBand,
    ) -> Result<String, ClientError> {
        let token = NewToken {
            subject: subject.clone(),
            home: home.clone(),
            azp: "demo".into(),
            age_band,
            scopes: parse_scopes("recommend events person")?,
            child: None,
            lifetime_s: TOKEN_LIFETIME_S,
        };
        let role =
            if subject.as_str() == Self::GUEST { TokenRole::Guest } else { TokenRole::Unmarked };
        self.minter
            .mint_with_claims(&token, None, role, system_clock())
            .map_err(|error| token_error(&error))
    }

    /// Creates the token of a guardian of `child`.
    pub fn mint_guardian_token(
        &self,
        child: &Subject,
        home: &Jurisdiction,
    ) -> Result<String, ClientError> {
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
    pub fn mint_operator_token(&self, home: &Jurisdiction) -> Result<String, ClientError> {
        self.mint_staff_token("operator", home, "items:write policy:read cluster:admin recommend")
    }

    /// Mints a token with these scopes, which spaces divide.
    pub fn mint_staff_token(
        &self,
        name: &str,
        home: &Jurisdiction,
        scopes: &str,
    ) -> Result<String, ClientError> {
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
