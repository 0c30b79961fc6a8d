//! Consent receipts: a user's choices, signed by the home domain and carried by the app. Other domains use them while
//! home is unreachable.
//!
//! A receipt may grant for [`limits::RECEIPT_LIFE_MS`]. Its restrictions never expire. An old receipt still refuses
//! and still blocks items, but grants nothing. So an app that sends an old one can only get less.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, IdError, ItemId, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::{
    AgeBand, ClosedEnum as _, Consent, ParseEnumError, PersonalizationToggle, SensitiveConsent,
};
use bailiwick_proto::store::{ReceiptBody, SignedReceipt};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use prost::Message as _;
use ring::signature::{ED25519, Ed25519KeyPair, UnparsedPublicKey};

use crate::crypto::{SealError, SecretKey, UserDigest};
use crate::{BlockedItem, ChoicesInForce, PurposeSwitches};

/// The newest receipt format that this build writes and reads.
const FORMAT: u32 = 1;
/// The most bytes that a receipt's text may have. They fit into a header.
pub const RECEIPT_BYTES_MAX: usize = 8 << 10;
/// The most bytes that a body may have. With signature and base64, the text then stays below [`RECEIPT_BYTES_MAX`].
const BODY_BYTES_MAX: usize = 6000;
/// The number of characters after which an audience is cut.
const AUDIENCE_CHARS_MAX: usize = 256;
/// A receipt's time is rounded down to this step. So an unchanged receipt is signed once in a step, and its time does not
/// show whether the user has asked before.
const TIME_STEP_MS: i64 = 30_000;
/// Separates the signatures of receipts from any other use of the key.
const SIGNATURE_CONTEXT: &[u8] = b"bailiwick receipt v1\0";

/// The reason why a receipt is not accepted at all.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    /// The text is too long for a receipt.
    #[error("the receipt has {found} bytes, at most {RECEIPT_BYTES_MAX} are allowed")]
    TooLong {
        /// Bytes found.
        found: usize,
    },
    /// The text is not a receipt.
    #[error("the receipt is not well-formed")]
    Malformed,
    /// A newer build wrote the receipt.
    #[error("the receipt has format {found}, this version reads up to {FORMAT}")]
    NewerFormat {
        /// The format found.
        found: u32,
    },
    /// This node does not know the key of the domain that signed the receipt.
    #[error("the receipt is signed by {domain}, whose key is not known here")]
    UnknownDomain { domain: DomainId },
    /// The signature is not the domain's.
    #[error("the receipt's signature is not valid")]
    InvalidSignature,
    /// The domain that signed the receipt is not the user's home.
    #[error("the receipt was signed in {found}, the user's home is {home}")]
    WrongHome {
        /// The user's home.
        home: DomainId,
        /// The domain that signed it.
        found: DomainId,
    },
    /// The receipt belongs to another user.
    #[error("the receipt belongs to another user")]
    WrongUser,
    /// The receipt was issued for another app.
    #[error("the receipt is for another audience")]
    WrongAudience,
    /// A value that this version does not know.
    #[error("the receipt is not understood: {0}")]
    UnknownValue(#[from] ParseEnumError),
    /// An id that is not valid.
    #[error("the receipt is not understood: {0}")]
    InvalidId(#[from] IdError),
}

impl ReceiptError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::WrongUser | Self::WrongAudience | Self::WrongHome { .. } => ErrorKind::Refused,
            _ => ErrorKind::Invalid,
        }
    }
}

/// The facts about a user that a receipt vouches for.
#[derive(Clone, Copy)]
pub struct ReceiptFacts {
    pub(crate) choices: ChoicesInForce,
    /// The log index of the last change of an answer.
    pub(crate) revision: u64,
    /// The age, if the user is a child.
    pub(crate) child_age: Option<AgeBand>,
}

/// The last receipt that was signed for one user.
#[derive(Default)]
pub struct LastReceipt(Mutex<Option<IssuedReceipt>>);

struct IssuedReceipt {
    key_number: Option<u32>,
    body: Vec<u8>,
    text: String,
}

impl LastReceipt {
    /// Returns whether an app has sent this very receipt back.
    pub fn has_text(&self, text: &str) -> bool {
        self.0.lock().as_ref().is_some_and(|last| last.text == text)
    }

    /// Returns the bytes that the receipt takes in memory.
    pub fn count_bytes(&self) -> usize {
        self.0.lock().as_ref().map_or(0, |last| last.body.len() + last.text.len())
    }
}

/// Signs the receipts of a domain's users.
#[derive(Debug)]
pub struct ReceiptSigner {
    domain: DomainId,
    key_pair: Ed25519KeyPair,
    /// The number of a later key.
    key_number: Option<u32>,
}

impl ReceiptSigner {
    /// Creates the signer of a domain from the seed in its keys directory.
    ///
    /// # Errors
    /// [`SealError::PrimitiveFailed`] when the seed does not make a key.
    pub fn new(domain: DomainId, seed: &SecretKey) -> Result<Self, SealError> {
        let pair = Ed25519KeyPair::from_seed_unchecked(seed.expose_secret());
        let pair = pair.map_err(|_| SealError::PrimitiveFailed { what: "take a signing key" })?;
        Ok(Self { domain, key_pair: pair, key_number: None })
    }

    /// Returns the signer of a later key. Each JWS names its number as `kid`.
    #[must_use]
    pub fn with_key_number(self, number: u32) -> Self {
        Self { key_number: Some(number), ..self }
    }

    /// Signs the receipt or the report of an erasure as a JWS (RFC 7515). Its claims are `iss`, `iat` and `erasure`.
    pub fn sign_erasure(&self, erasure: &impl serde::Serialize, now: UnixMillis) -> Option<String> {
        let claims = serde_json::json!({"iss": self.domain.as_str(), "iat": now.0 / 1000, "erasure": serde_json::to_value(erasure).ok()?});
        let kid = self.key_number.map(|number| format!(r#","kid":"{number}""#)).unwrap_or_default();
        let header = format!(r#"{{"alg":"EdDSA","typ":"erasure+jwt"{kid}}}"#);
        let input = [header, claims.to_string()].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
        Some(format!("{input}.{}", URL_SAFE_NO_PAD.encode(self.key_pair.sign(input.as_bytes()))))
    }

    /// Signs a user's choices, and a child's age, for one audience. `blocked` must come newest first. If not all fit, the oldest are left
    /// out: from about 50 long ids or 800 short ones on. A receipt that equals `last` is not signed again.
    pub fn sign_receipt(
        &self,
        ReceiptFacts { choices, revision, child_age }: ReceiptFacts,
        blocked: &[BlockedItem],
        user_digest: &UserDigest,
        audience: &str,
        now: UnixMillis,
        last: &LastReceipt,
    ) -> String {
        let mut body = ReceiptBody {
            format: FORMAT,
            domain: self.domain.as_str().to_owned(),
            person: user_digest.as_bytes().to_vec(),
            audience: cut_audience(audience).to_owned(),
            consent: choices.consent.as_str().to_owned(),
            sensitive: choices.sensitive.as_str().to_owned(),
            toggle: choices.toggle.as_str().to_owned(),
            blocked: Vec::new(),
            revision,
            purposes_off: choices.purposes.name_off(),
            issued_ms: now.0 - now.0.rem_euclid(TIME_STEP_MS),
            child_age_band: child_age.map(|age| age.to_string()),
        };
        body.blocked =
            take_fitting_items(blocked, BODY_BYTES_MAX.saturating_sub(body.encoded_len()));
        let body = body.encode_to_vec();
        let mut last = last.0.lock();
        if let Some(last) = &*last
            && last.key_number == self.key_number
            && last.body == body
        {
            return last.text.clone();
        }
        let signature = self.key_pair.sign(&signature_input(&body)).as_ref().to_vec();
        let signed = SignedReceipt { format: FORMAT, body, signature };
        let text = URL_SAFE_NO_PAD.encode(signed.encode_to_vec());
        *last = Some(IssuedReceipt {
            key_number: self.key_number,
            body: signed.body,
            text: text.clone(),
        });
        text
    }
}

/// Returns as many blocked items as fit into `room` bytes. Each item also needs 3 bytes for its tag and length.
fn take_fitting_items(blocked: &[BlockedItem], room: usize) -> Vec<String> {
    let mut left = room;
    let fits = |block: &&BlockedItem| {
        let bytes = block.item.as_str().len() + 3;
        left.checked_sub(bytes).inspect(|rest| left = *rest).is_some()
    };
    blocked.iter().take_while(fits).map(|block| block.item.as_str().to_owned()).collect()
}

/// Returns the part of an audience that a receipt names.
fn cut_audience(audience: &str) -> &str {
    let end = audience.char_indices().nth(AUDIENCE_CHARS_MAX).map(|(at, _)| at);
    end.and_then(|end| audience.get(..end)).unwrap_or(audience)
}

fn signature_input(body: &[u8]) -> Vec<u8> {
    [SIGNATURE_CONTEXT, body].concat()
}

/// The user and the app that a receipt must name. The user's token proved both.
#[derive(Debug, Clone, Copy)]
pub struct ExpectedSubject<'a> {
    /// The digest of the user's identity.
    pub user_digest: &'a UserDigest,
    /// The domain of the user's home jurisdiction. No other domain may sign for the user.
    pub home: &'a DomainId,
    /// The token's audience.
    pub audience: &'a str,
}

/// Whether a receipt is recent enough to grant anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReceiptFreshness {
    /// The receipt may grant.
    Fresh,
    /// The receipt is too old, from the future, or signed with a former key. Only its restrictions count.
    Untimely,
}

/// The claims that a valid receipt proves.
#[derive(Debug, Clone, PartialEq)]
pub struct ReceiptClaims {
    /// The domain that signed it.
    pub domain: DomainId,
    /// Whether the receipt may grant.
    pub freshness: ReceiptFreshness,
    /// The consent. An untimely receipt keeps only `refused` and `withdrawn`; all else becomes `none`.
    pub consent: Consent,
    /// The choice about sensitive attributes. An untimely receipt keeps only `no`; all else becomes `unset`.
    pub sensitive: SensitiveConsent,
    /// The personalization switch. An untimely receipt keeps only `off`; all else becomes `unset`.
    pub toggle: PersonalizationToggle,
    /// The purposes that are switched off.
    purposes: PurposeSwitches,
    /// The age that home has stored, if it is a child's.
    pub child_age: Option<AgeBand>,
    /// The items that the user has blocked, newest first.
    pub blocked_items: Vec<ItemId>,
    /// The log index of the last change of consent.
    pub revision: u64,
    /// The time at which the receipt was issued.
    pub issued_at: UnixMillis,
}

impl ReceiptClaims {
    /// Returns the answers by which a request is decided.
    pub fn to_choices(&self) -> ChoicesInForce {
        let Self { consent, sensitive, toggle, purposes, .. } = *self;
        ChoicesInForce { consent, sensitive, toggle, purposes }
    }

    /// Keeps only the restrictions, which need no date. Any other choice becomes that of a user who never chose.
    fn into_restrictions(self) -> Self {
        Self {
            freshness: ReceiptFreshness::Untimely,
            consent: match self.consent {
                Consent::Refused | Consent::Withdrawn => self.consent,
                Consent::None | Consent::Granted | Consent::Parental => Consent::None,
            },
            sensitive: match self.sensitive {
                SensitiveConsent::No => SensitiveConsent::No,
                _ => SensitiveConsent::Unset,
            },
            toggle: match self.toggle {
                PersonalizationToggle::Off => PersonalizationToggle::Off,
                PersonalizationToggle::On | PersonalizationToggle::Unset => {
                    PersonalizationToggle::Unset
                }
            },
            ..self
        }
    }
}

/// The public keys of the domains, by which receipts are verified.
#[derive(Debug, Clone, Default)]
pub struct ReceiptKeys(BTreeMap<DomainId, Vec<[u8; 32]>>);

/// The body of a receipt whose signature is valid.
pub(crate) struct VerifiedBody {
    body: ReceiptBody,
    /// A thief may know the key that signed, so the receipt grants nothing.
    has_former_key: bool,
}

impl ReceiptKeys {
    /// Takes the keys that each domain has had, the newest last.
    pub fn new(keys: BTreeMap<DomainId, Vec<[u8; 32]>>) -> Self {
        Self(keys)
    }

    /// Verifies a receipt, and returns the claims that it proves at `now`.
    ///
    /// # Errors
    /// [`ReceiptError`] when the receipt proves nothing. It may be forged, not understood, or belong to another user,
    /// app or domain. A receipt that is only too old is no error.
    pub fn verify(
        &self,
        text: &str,
        expected: &ExpectedSubject<'_>,
        now: UnixMillis,
    ) -> Result<ReceiptClaims, ReceiptError> {
        let VerifiedBody { body, has_former_key } = self.verify_signature(text)?;
        let claims = parse_claims(&body)?;
        if claims.domain != *expected.home {
            return Err(ReceiptError::WrongHome {
                home: expected.home.clone(),
                found: claims.domain,
            });
        }
        if body.person != expected.user_digest.as_bytes() {
            return Err(ReceiptError::WrongUser);
        }
        if body.audience != cut_audience(expected.audience) {
            return Err(ReceiptError::WrongAudience);
        }
        let age_ms = now.0.saturating_sub(body.issued_ms);
        let timely = (-limits::CLOCK_SKEW_MS_MAX..=limits::RECEIPT_LIFE_MS).contains(&age_ms);
        Ok(if timely && !has_former_key { claims } else { claims.into_restrictions() })
    }

    pub(crate) fn verify_signature(&self, text: &str) -> Result<VerifiedBody, ReceiptError> {
        if text.len() > RECEIPT_BYTES_MAX {
            return Err(ReceiptError::TooLong { found: text.len() });
        }
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| ReceiptError::Malformed)?;
        let receipt =
            SignedReceipt::decode(bytes.as_slice()).map_err(|_| ReceiptError::Malformed)?;
        check_format(receipt.format)?;
        let body = ReceiptBody::decode(receipt.body.as_slice());
        let body = body.map_err(|_| ReceiptError::Malformed)?;
        let domain = DomainId::new(body.domain.as_str())?;
        let keys = self.0.get(&domain).ok_or(ReceiptError::UnknownDomain { domain })?;
        let input = signature_input(&receipt.body);
        let has_signed =
            |key| UnparsedPublicKey::new(&ED25519, key).verify(&input, &receipt.signature).is_ok();
        let signer =
            keys.iter().rfind(|key| has_signed(**key)).ok_or(ReceiptError::InvalidSignature)?;
        check_format(body.format)?;
        Ok(VerifiedBody { body, has_former_key: keys.last() != Some(signer) })
    }
}

fn check_format(found: u32) -> Result<(), ReceiptError> {
    match found {
        0 => Err(ReceiptError::Malformed),
        found if found > FORMAT => Err(ReceiptError::NewerFormat { found }),
        _ => Ok(()),
    }
}

pub(crate) fn parse_claims(body: &ReceiptBody) -> Result<ReceiptClaims, ReceiptError> {
    Ok(ReceiptClaims {
        domain: DomainId::new(body.domain.as_str())?,
        freshness: ReceiptFreshness::Fresh,
        consent: body.consent.parse()?,
        sensitive: body.sensitive.parse()?,
        toggle: body.toggle.parse()?,
        purposes: PurposeSwitches::from_names_off(&body.purposes_off, UnixMillis(body.issued_ms)),
        child_age: body.child_age_band.as_deref().map(str::parse).transpose()?,
        blocked_items: body.blocked.iter().map(ItemId::new).collect::<Result<_, _>>()?,
        revision: body.revision,
        issued_at: UnixMillis(body.issued_ms),
    })
}
