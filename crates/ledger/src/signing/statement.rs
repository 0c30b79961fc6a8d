//! The statements that staff sign. They are JSON, so that a person can read what a program is about to sign.
//!
//! ```json
//! {"audience": "eu@5f0c…", "at": "2027-01-25T09:30:00.123Z", "action": {"approve": {"draft": "9b1e…"}}}
//! ```
//! The signature covers the text as it was sent. So no signer needs a canonical form.

use std::collections::BTreeSet;

use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_proto::store::StaffSignature;
use bailiwick_proto::v1::SignedRequest;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::{Deserialize, Serialize};

use super::keys::{PublicKey, SigningKey, sha256_hex};
use crate::LedgerRefusal;

/// The text that a signature covers before the statement.
pub const STATEMENT_PREFIX: &str = "bailiwick-statement-1\n";
const STATEMENT_BYTES_MAX: usize = 4096;

/// A statement of one person.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StaffStatement {
    /// The domain and cluster that it is meant for, as `GET /v1/policies/status` names them.
    pub audience: String,
    /// The time of signing, in RFC 3339. It also tells two statements with the same action apart.
    pub at: String,
    pub action: StaffAction,
}

/// The action of a statement. `draft` is the id of a draft.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum StaffAction {
    /// Begins a change. All but a tightening need a reason and a citation.
    Draft { change: DraftChange, reason: Option<String>, citation: Option<String> },
    /// Hands a draft to the approvers. With `public`, everybody may read it.
    Submit {
        draft: String,
        #[serde(default)]
        public: bool,
    },
    /// Approves a submitted draft, or reviews a tightening that has started.
    Approve { draft: String },
    /// Starts a tightening, and schedules any other change.
    Activate { draft: String },
    /// Ends a draft that has not started.
    Discard { draft: String },
    /// Stops `profiling` or one variant, in a place or in the whole domain.
    Suspend { place: Option<Jurisdiction>, target: String, reason: String },
    /// Lets another key sign.
    AddKey(KeyGrant),
    /// Takes a key back, with its approvals of drafts that have not started.
    RevokeKey { key: PublicKey },
    /// Names the key that may replace the signer's. An earlier one no longer may.
    SetRecoveryKey { key: PublicKey },
    /// Replaces a lost key by this one, with the same handle and roles. Only its recovery key signs this, and nothing else.
    RecoverKey { key: PublicKey },
}

/// The change that a draft proposes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum DraftChange {
    /// A new version of a pack, by the SHA-256 of its file.
    Pack { sha256: String },
    /// The withdrawal of a version.
    Withdraw { pack: Jurisdiction, version: u32 },
    /// The end of the suspension with this id.
    Lift { suspension: String },
    /// The claim to a place that no domain owns.
    Claim { place: Jurisdiction },
    /// The hosting of a pack whose own domain the cluster lacks. It claims the place too.
    Host { place: Jurisdiction },
}

/// A person's key with its rights.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyGrant {
    /// The person's handle. Keys with the same handle count as one person. All domains can read it.
    pub person: String,
    /// The public key.
    pub key: PublicKey,
    /// The rights.
    pub roles: BTreeSet<StaffRole>,
}

/// A right of a key. Every key may suspend.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StaffRole {
    /// Writing drafts.
    Author,
    /// Approving the drafts of others.
    Approver,
    /// Adding and revoking keys.
    Keys,
}

impl StaffRole {
    /// All roles.
    pub const ALL: [Self; 3] = [Self::Author, Self::Approver, Self::Keys];

    /// Returns the role's word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Author => "author",
            Self::Approver => "approver",
            Self::Keys => "keys",
        }
    }
}

impl std::str::FromStr for StaffRole {
    type Err = LedgerRefusal;

    fn from_str(text: &str) -> Result<Self, LedgerRefusal> {
        let unknown = || LedgerRefusal::invalid("roles", "a role is author, approver or keys");
        Self::ALL.into_iter().find(|role| role.as_str() == text).ok_or_else(unknown)
    }
}

impl StaffAction {
    /// Returns the draft that the action is about, unless it begins one.
    pub fn draft_id(&self) -> Option<&str> {
        match self {
            Self::Submit { draft, .. }
            | Self::Approve { draft }
            | Self::Activate { draft }
            | Self::Discard { draft } => Some(draft),
            _ => None,
        }
    }

    /// Returns the HTTP path that takes the action.
    pub fn http_path(&self) -> String {
        let rest = match self {
            Self::Draft { .. } => "drafts".to_owned(),
            Self::Submit { draft, .. } => format!("drafts/{draft}/submit"),
            Self::Approve { draft } => format!("drafts/{draft}/approve"),
            Self::Activate { draft } => format!("drafts/{draft}/activate"),
            Self::Discard { draft } => format!("drafts/{draft}/discard"),
            Self::Suspend { .. } => "suspend".to_owned(),
            Self::AddKey(_)
            | Self::RevokeKey { .. }
            | Self::SetRecoveryKey { .. }
            | Self::RecoverKey { .. } => "keys".to_owned(),
        };
        format!("/v1/policies/{rest}")
    }
}

impl StaffStatement {
    /// Creates a statement of this moment.
    pub fn new(audience: &str, now: UnixMillis, action: StaffAction) -> Self {
        Self { audience: audience.to_owned(), at: format_time(now), action }
    }

    /// Reads a statement.
    ///
    /// # Errors
    /// [`LedgerRefusal::Invalid`] if the text is too long or no statement.
    pub fn parse(text: &str) -> Result<Self, LedgerRefusal> {
        if text.len() > STATEMENT_BYTES_MAX {
            let message =
                format!("it has more than {STATEMENT_BYTES_MAX} bytes; shorten the reason");
            return Err(LedgerRefusal::invalid("statement", message));
        }
        serde_json::from_str(text).map_err(|error| LedgerRefusal::invalid("statement", error))
    }

    /// Returns the id of the draft or suspension that a signed statement begins. It covers the statement and so the
    /// file. An approval that names the id approves exactly that content.
    pub fn derive_id(text: &str, key: &PublicKey) -> String {
        sha256_hex(&[key.0.as_slice(), text.as_bytes()].concat())
    }

    /// Signs the statement. `source` is the file, for a draft of a pack.
    pub fn sign(&self, key: &SigningKey, source: Option<String>) -> SignedRequest {
        let statement = serde_json::to_string(self).unwrap_or_default();
        let signature =
            BASE64.encode(key.sign(format!("{STATEMENT_PREFIX}{statement}").as_bytes()));
        SignedRequest { statement, key: key.public_key().to_string(), signature, source, id: None }
    }
}

/// Checks a person's signature, and returns the key that made it.
pub(crate) fn verify_signature(signed: &StaffSignature) -> Result<PublicKey, LedgerRefusal> {
    if signed.signature.is_empty() {
        return Err(LedgerRefusal::Unsigned);
    }
    let key: PublicKey = signed.key.parse()?;
    let message = format!("{STATEMENT_PREFIX}{}", signed.statement);
    key.verify(message.as_bytes(), &BASE64.decode(&signed.signature).unwrap_or_default())?;
    Ok(key)
}

pub(crate) fn format_time(at: UnixMillis) -> String {
    jiff::Timestamp::from_millisecond(at.0).map(|at| at.to_string()).unwrap_or_default()
}
