//! Signatures of a domain's nodes.
//!
//! They use the domain's receipt key, whose public half every process has in `trust.toml`. Each use has a prefix of
//! its own, so no signature fits another use.

use bailiwick_core::ids::{DomainId, GroupId, UnixMillis};
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{CommandProof, DomainStatement, ProvenCommand, StatementBody};
use prost::Message as _;

use super::keys::{PublicKey, SigningKey, hash_parts};
use crate::{Ledger, LedgerRefusal};

/// Signs for a domain.
pub struct DomainSigner {
    domain: DomainId,
    key: SigningKey,
}

impl DomainSigner {
    /// Creates the signer of `domain`.
    #[must_use]
    pub fn new(domain: DomainId, key: SigningKey) -> Self {
        Self { domain, key }
    }

    /// Returns the content of the domain's first statement.
    #[must_use]
    pub fn joining_content(&self) -> Content {
        Content::Join(self.key.public_key().0.to_vec())
    }

    /// Signs a statement for the ledger.
    #[must_use]
    pub fn sign_statement(&self, content: Content, now: UnixMillis) -> DomainStatement {
        let body = StatementBody { at_ms: now.0, content: Some(content) }.encode_to_vec();
        let unsigned =
            DomainStatement { domain: self.domain.to_string(), body, signature: Vec::new() };
        DomainStatement { signature: self.key.sign(&statement_message(&unsigned)), ..unsigned }
    }

    /// Signs the header and claims of a JWT. They begin with `ey`, as no other signed text does.
    #[must_use]
    pub fn sign_token(&self, input: &str) -> Vec<u8> {
        self.key.sign(input.as_bytes())
    }

    /// Signs something that an audit relies on. [`Ledger::has_signed`] checks it.
    #[must_use]
    pub fn sign_for_audit(&self, parts: &[&[u8]]) -> Vec<u8> {
        self.key.sign(&audit_message(parts))
    }

    /// Appends a proof to an encoded command. Releases that know no proofs skip it.
    #[must_use]
    pub fn add_proof(&self, group: &GroupId, mut command: Vec<u8>, allowed_by: &str) -> Vec<u8> {
        let mut proof = CommandProof {
            domain: self.domain.to_string(),
            key: self.key.public_key().0.to_vec(),
            allowed_by: allowed_by.to_owned(),
            length: command.len() as u64,
            signature: Vec::new(),
        };
        proof.signature = self.key.sign(&proof_message(group, &proof, &command));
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
    /// Returns whether a domain has made a signature with [`DomainSigner::sign_for_audit`].
    #[must_use]
    pub fn has_signed(&self, domain: &DomainId, parts: &[&[u8]], signature: &[u8]) -> bool {
        let key = self.domain_key(domain);
        key.is_some_and(|key| key.verify(&audit_message(parts), signature).is_ok())
    }
}

fn proof_message(group: &GroupId, proof: &CommandProof, command: &[u8]) -> Vec<u8> {
    let (group, CommandProof { domain, allowed_by, .. }) = (group.to_string(), proof);
    let hash = hash_parts(&[group.as_bytes(), domain.as_bytes(), allowed_by.as_bytes(), command]);
    [b"bailiwick-command-proof-1\n".as_slice(), &hash].concat()
}

/// Returns the key that a domain's first statement names, and `None` for other statements.
#[must_use]
pub fn read_joining_key(statement: &DomainStatement) -> Option<Vec<u8>> {
    match StatementBody::decode(statement.body.as_slice()).ok()?.content? {
        Content::Join(key) => Some(key),
        _ => None,
    }
}

/// The signed part of a command.
#[derive(Debug)]
pub struct ProvenBytes<'a> {
    /// The command, without the fields that were appended after it was signed.
    pub command: &'a [u8],
    /// The domain that the proof names.
    pub domain: DomainId,
    /// The key that signed. The caller checks that it is the domain's.
    pub key: PublicKey,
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
        let key = PublicKey::from_slice(&proof.key)?;
        key.verify(&proof_message(group, &proof, command), &proof.signature)?;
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
        let (group, command) = (GroupId::Catalog(0), vec![0x08, 1]);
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
