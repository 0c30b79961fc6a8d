//! The tokens of pages. A token carries the items shown so far, sealed for its user. So no node keeps anything.

use bailiwick_core::ids::{GroupId, Issuer, Subject};
use bailiwick_node_ranking::recommend::ShownItems;
use bailiwick_node_users::crypto::{DataKey, RowNonce, SealContext, SecretKey};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::Sealed;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;

/// The key of all page tokens. Every node of the cluster has it.
#[derive(Debug, Clone)]
pub(crate) struct PageKey(DataKey);

impl PageKey {
    /// Derives the key from the cluster's.
    pub(crate) fn new(cluster_key: &SecretKey) -> Self {
        Self(DataKey::from_secret(cluster_key.derive_key("pages")))
    }

    /// Returns the token of the next page, unless the list is as long as it can be.
    pub(crate) fn encrypt_token(
        &self,
        shown: &ShownItems,
        user: Option<(&Issuer, &Subject)>,
    ) -> Option<String> {
        let plain = shown.to_bytes()?;
        let nonce = RowNonce { log_index: 0, write_number: 0 };
        let sealed = self.0.seal_record(nonce, &bind_to(user), &plain).ok()?;
        Some(URL_SAFE_NO_PAD.encode(sealed.encode_to_vec()))
    }

    /// Returns the items that a token names. A request without one is for the first page.
    ///
    /// # Errors
    /// A [`Failure`] for the field `page`, if the token is damaged or of another user or cluster.
    pub(crate) fn decrypt_token(
        &self,
        token: Option<&str>,
        user: Option<(&Issuer, &Subject)>,
    ) -> Result<ShownItems, Failure> {
        let Some(token) = token else { return Ok(ShownItems::default()) };
        let sealed =
            URL_SAFE_NO_PAD.decode(token).ok().and_then(|bytes| Sealed::decode(&*bytes).ok());
        let plain = sealed.and_then(|sealed| self.0.open_record(&bind_to(user), &sealed).ok());
        let message = "page is no `next_page` of this user; ask for the first page, without `page`";
        let plain = plain.ok_or_else(|| Failure::invalid_field("page", message))?;
        Ok(ShownItems::from_bytes(&plain))
    }
}

fn bind_to(user: Option<(&Issuer, &Subject)>) -> SealContext {
    let (issuer, subject) =
        user.map_or(("", ""), |(issuer, subject)| (issuer.as_str(), subject.as_str()));
    SealContext::new(&GroupId::Catalog(0), issuer, subject.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_opens_for_its_user_alone() {
        let key = PageKey::new(&SecretKey::new([3; 32]));
        let issuer = "https://id".parse().unwrap();
        let anna = "anna".parse().unwrap();
        let bert = "bert".parse().unwrap();
        let shown = ShownItems::from_bytes(b"first second");
        let token = key.encrypt_token(&shown, Some((&issuer, &anna)));
        let opened = key.decrypt_token(token.as_deref(), Some((&issuer, &anna))).unwrap();
        assert_eq!(opened.to_bytes(), shown.to_bytes());
        for other in [Some((&issuer, &bert)), None] {
            assert!(key.decrypt_token(token.as_deref(), other).is_err());
        }
    }
}
