//! Pages. A token carries the hashes of the items shown so far, so no node keeps anything, and a page repeats nothing
//! even after a new model. The token is sealed for its user.

use bailiwick_core::ids::{GroupId, Issuer, Subject};
use bailiwick_core::limits::PAGED_ITEMS_MAX;
use bailiwick_core::ranking::{CandidateFilter, ItemMetadata, RowId};
use bailiwick_node_users::crypto::{DataKey, RowNonce, SealContext, SecretKey};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::Sealed;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;

type ItemHash = [u8; 6];

fn hash_item(item: &ItemMetadata) -> ItemHash {
    let [hash @ .., _, _] = item.id.stable_hash().to_be_bytes();
    hash
}

/// The items of earlier pages, as sorted hashes. They are personal, so there is no `Debug`.
#[derive(Clone, Default)]
pub struct ShownItems(Vec<ItemHash>);

impl ShownItems {
    /// The items before a first page.
    pub const NONE: &'static Self = &Self(Vec::new());

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns these items with those of one more page.
    #[must_use]
    pub fn with_items<'a>(mut self, items: impl Iterator<Item = &'a ItemMetadata>) -> Self {
        self.0.extend(items.map(hash_item));
        self.0.sort_unstable();
        self
    }
}

impl CandidateFilter for ShownItems {
    fn name(&self) -> &'static str {
        "shown"
    }

    fn is_allowed(&self, _: RowId, item: &ItemMetadata) -> bool {
        self.0.binary_search(&hash_item(item)).is_err()
    }
}

/// The key of all page tokens. Every node of the cluster has it.
#[derive(Debug, Clone)]
pub struct PageKey(DataKey);

impl PageKey {
    /// Derives the key from the cluster's.
    #[must_use]
    pub fn new(cluster_key: &SecretKey) -> Self {
        Self(DataKey::from_secret(cluster_key.derive_key("pages")))
    }

    /// Returns the token of the next page, unless the list is as long as it can be.
    #[must_use]
    pub fn seal_token(
        &self,
        shown: &ShownItems,
        user: Option<(&Issuer, &Subject)>,
    ) -> Option<String> {
        let plain = Some(shown.0.as_flattened()).filter(|_| shown.len() < PAGED_ITEMS_MAX)?;
        let nonce = RowNonce { log_index: 0, write_number: 0 };
        let sealed = self.0.seal_row(nonce, &bind_to(user), plain).ok()?;
        Some(URL_SAFE_NO_PAD.encode(sealed.encode_to_vec()))
    }

    /// Returns the items that a token names. A request without one is for the first page.
    ///
    /// # Errors
    /// A [`Failure`] for the field `page`, if the token is damaged or of another user or cluster.
    pub fn open_token(
        &self,
        token: Option<&str>,
        user: Option<(&Issuer, &Subject)>,
    ) -> Result<ShownItems, Failure> {
        let Some(token) = token else { return Ok(ShownItems::default()) };
        let sealed =
            URL_SAFE_NO_PAD.decode(token).ok().and_then(|bytes| Sealed::decode(&*bytes).ok());
        let plain = sealed.and_then(|sealed| self.0.open_row(&bind_to(user), &sealed).ok());
        let words = "page is no `next_page` of this user; ask for the first page, without `page`";
        let plain = plain.ok_or_else(|| Failure::invalid_field("page", words))?;
        Ok(ShownItems(plain.as_chunks().0.to_vec()))
    }
}

fn bind_to(user: Option<(&Issuer, &Subject)>) -> SealContext {
    let (issuer, subject) =
        user.map_or(("", ""), |(issuer, subject)| (issuer.as_str(), subject.as_str()));
    SealContext::new(&GroupId::Catalog(0), issuer, subject.as_bytes())
}
