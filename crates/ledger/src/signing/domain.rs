//! Signatures of a domain's nodes.
//!
//! They use the domain's receipt key. Each use has a prefix of its own, so no signature fits another use.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::{DomainId, GroupId, UnixMillis};
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{
    CommandProof, DomainStatement, ProvenCommand, StatementBody, VouchedKey,
};
use parking_lot::RwLock;
use prost::Message as _;

use super::keys::{SigningKey, hash_parts};
use crate::{DomainKey, Ledger, LedgerRefusal};

/// Signs for a domain.
pub struct DomainSigner {
    domain: DomainId,
    first: Arc<OwnKey>,
    later: RwLock<BTreeMap<u32, Arc<OwnKey>>>,
    /// Returns the number of the key that the ledger names.
    read_number: Box<dyn Fn() -> u32 + Send + Sync>,
}

struct OwnKey {
    private: SigningKey,
    public: DomainKey,
}

impl DomainSigner {
    /// Creates the signer of `domain`, with its first key.
    pub fn new(domain: DomainId, key: SigningKey) -> Self {
        let first = Arc::new(OwnKey { public: DomainKey::First(key.public_key()), private: key });
        Self { domain, first, later: RwLock::default(), read_number: Box::new(|| 0) }
    }

    /// Returns a signer that asks before each signature for the number of the key.
    #[must_use]
    pub fn with_key_number(self, read_number: impl Fn() -> u32 + Send + Sync + 'static) -> Self {
        Self { read_number: Box::new(read_number), ..self }
    }

    /// Adds a later key. It signs once the ledger names it.
    pub fn add_key(&self, number: u32, private: SigningKey, root_signature: Vec<u8>) {
        let key = private.public_key().0.into();
        let public = DomainKey::Later(VouchedKey { number, key, root_signature });
        self.later.write().insert(number, Arc::new(OwnKey { private, public }));
    }

    /// Returns the public halves of all keys, the newest last.
    pub fn list_keys(&self) -> Vec<DomainKey> {
        let later = self.later.read();
        [&self.first].into_iter().chain(later.values()).map(|key| key.public.clone()).collect()
    }

    /// Returns the number of the key that signs now.
    pub fn key_number(&self) -> u32 {
        self.current_key().public.number()
    }

    /// A node that lacks the key signs with an earlier one, which others refuse.
    fn find_key(&self, number: u32) -> Arc<OwnKey> {
        let later = self.later.read();
        Arc::clone(later.range(..=number).next_back().map_or(&self.first, |(_, key)| key))
    }

    fn current_key(&self) -> Arc<OwnKey> {
        self.find_key((self.read_number)())
    }

    /// Returns the content of the domain's first statement.
    pub fn joining_content(&self) -> Content {
        Content::Join(self.first.public.to_bytes())
    }

    /// Signs a statement for the ledger.
    pub fn sign_statement(&self, content: Content, now: UnixMillis) -> DomainStatement {
        self.sign_with_key((self.read_number)(), content, now)
    }

    /// Signs a statement with the key of that number.
    pub fn sign_with_key(&self, number: u32, content: Content, now: UnixMillis) -> DomainStatement {
        let is_new_domain = matches!(content, Content::Join(_));
        let content = Some(content);
        let body = StatementBody { at_ms: now.0, content, can_share_codes: false, is_new_domain };
        self.sign_body(number, &body)
    }

    /// Signs a statement by which a pack may take a code from its ancestor. Release 0.4 would judge it differently.
    pub fn sign_with_shared_codes(&self, content: Content, now: UnixMillis) -> DomainStatement {
        let content = Some(content);
        let body =
            StatementBody { at_ms: now.0, content, can_share_codes: true, is_new_domain: false };
        self.sign_body((self.read_number)(), &body)
    }

    fn sign_body(&self, number: u32, body: &StatementBody) -> DomainStatement {
        let key = self.find_key(number);
        let unsigned = DomainStatement {
            domain: self.domain.to_string(),
            body: body.encode_to_vec(),
            signature: Vec::new(),
            key_number: key.public.number(),
        };
        DomainStatement { signature: key.private.sign(&statement_message(&unsigned)), ..unsigned }
    }

    /// Signs the header and claims of a JWT. They begin with `ey`, as no other signed text does.
    pub fn sign_token(&self, input: &str) -> Vec<u8> {
        self.current_key().private.sign(input.as_bytes())
    }

    /// Signs something that an audit relies on. [`Ledger::has_signed`] checks it.
    pub fn sign_for_audit(&self, parts: &[&[u8]]) -> Vec<u8> {
        self.current_key().private.sign(&audit_message(parts))
    }

    /// Appends a proof to an encoded command. Releases that know no proofs skip it.
    pub fn add_proof(&self, group: &GroupId, mut command: Vec<u8>, allowed_by: &str) -> Vec<u8> {
        let key = self.current_key();
        let mut proof = CommandProof {
            domain: self.domain.to_string(),
            key: key.public.to_bytes(),
            allowed_by: allowed_by.to_owned(),
            length: command.len() as u64,
            signature: Vec::new(),
        };
        proof.signature = key.private.sign(&proof_message(group, &proof, &command));
        command.extend(ProvenCommand { at_ms: 0, proof: Some(proof) }.encode_to_vec());
        command
    }
}

pub(crate) fn statement_message(statement: &DomainStatement) -> Vec<u8> {
    let hash = hash_parts(&[statement.domain.as_bytes(), &statement.body]);
    [b"bailiwick-domain-statement-1\n".as_slice(), &hash].concat()
}

fn audit_message(parts: &[&[u8]]) -> Vec<u8> {
    [b"bailiwick-audit-1\n".as_slice(), &hash_parts(parts)].concat()
}

impl Ledger {
    /// Returns whether a domain has made a signature with [`DomainSigner::sign_for_audit`]. Former keys count too, since
    /// a decision log outlives them.
    pub fn has_signed(&self, domain: &DomainId, parts: &[&[u8]], signature: &[u8]) -> bool {
        let message = audit_message(parts);
        self.list_domain_keys(domain).any(|key| key.verify(&message, signature).is_ok())
    }
}

fn proof_message(group: &GroupId, proof: &CommandProof, command: &[u8]) -> Vec<u8> {
    let group = group.to_string();
    let CommandProof { domain, allowed_by, .. } = proof;
    let hash = hash_parts(&[group.as_bytes(), domain.as_bytes(), allowed_by.as_bytes(), command]);
    [b"bailiwick-command-proof-1\n".as_slice(), &hash].concat()
}

/// The signed part of a command.
#[derive(Debug)]
pub struct ProvenBytes<'a> {
    /// The command, without the fields that were appended after it was signed.
    pub command: &'a [u8],
    /// The domain that the proof names.
    pub domain: DomainId,
    /// The key that signed. The caller checks that it is the domain's.
    pub key: DomainKey,
}

impl<'a> ProvenBytes<'a> {
    /// Checks the proof of a command of `group`.
    ///
    /// # Errors
    /// [`LedgerRefusal`] if the proof is missing or does not fit.
    pub fn verify(group: &GroupId, bytes: &'a [u8]) -> Result<Self, LedgerRefusal> {
        let proof = ProvenCommand::decode(bytes).ok().and_then(|command| command.proof);
        let proof = proof.ok_or(LedgerRefusal::Unsigned)?;
        let command = usize::try_from(proof.length).ok().and_then(|length| bytes.get(..length));
        let command = command.ok_or(LedgerRefusal::WrongSignature)?;
        let key = DomainKey::from_bytes(&proof.key)?;
        key.public_key()?.verify(&proof_message(group, &proof, command), &proof.signature)?;
        let domain = proof.domain.parse().map_err(|e| LedgerRefusal::invalid("domain", e))?;
        Ok(Self { command, domain, key })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_covers_one_command_of_one_group() {
        let signer = DomainSigner::new("eu".parse().unwrap(), SigningKey::from_seed(&[1; 32]));
        let group = GroupId::Catalog(0);
        let command = vec![0x08, 1];
        let verify = |group, bytes: &[u8]| Ok(ProvenBytes::verify(group, bytes)?.command.to_vec());
        assert_eq!(verify(&group, &command), Err(LedgerRefusal::Unsigned));
        let mut proven = signer.add_proof(&group, command.clone(), "a test");
        assert_eq!(verify(&GroupId::Control, &proven), Err(LedgerRefusal::WrongSignature));
        // In protobuf, a field that a leader appends would replace the signed one.
        proven.extend([0x08, 2]);
        assert_eq!(verify(&group, &proven), Ok(command));
        proven[1] = 2;
        assert_eq!(verify(&group, &proven), Err(LedgerRefusal::WrongSignature));
    }
}
