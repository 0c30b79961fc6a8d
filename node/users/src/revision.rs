//! Revisions: each names a state of a group. A write returns one, and a read that must see the write carries it.
//!
//! Examples are `users-eu-0:1532:<incarnation>:<mac>` and `catalog:812:<incarnation>:<mac>`. Apps need not understand
//! them. A revision is authenticated, so that no client makes a replica wait for an index that never existed.
//!
//! A revision carries the random id of the cluster's life. All groups share it. So a revision from before the cluster
//! was created again is refused, even if its log index exists.

use std::fmt;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_proto::failure::Failure;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use subtle::ConstantTimeEq as _;

use crate::crypto::{DomainSecret, SecretKey};

/// The most bytes that a revision's text may have.
const TEXT_BYTES_MAX: usize = 160;

/// One life of a group. A group that is created again starts its log again, under another number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupIncarnation(pub u64);

impl fmt::Display for GroupIncarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// A state of a group: the result of all entries up to a log index of one incarnation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupRevision {
    pub group: GroupId,
    pub log_index: u64,
    /// The group's incarnation.
    pub incarnation: GroupIncarnation,
}

/// The error for a revision of a group whose key this node does not have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("no revision of {group} can be made in domain {home}")]
pub struct ForeignGroupError {
    pub group: GroupId,
    /// The domain of this node.
    pub home: DomainId,
}

impl ForeignGroupError {
    /// Returns the error class. It is always [`ErrorKind::Broken`], since a node writes only to groups of its own
    /// domain.
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Broken
    }
}

/// The keys by which a node makes and checks revisions. The domain's key serves its users groups. The cluster's key
/// serves the groups that span domains.
#[derive(Debug, Clone)]
pub struct RevisionKeys {
    global_key: SecretKey,
    home: DomainId,
    users_key: SecretKey,
}

impl RevisionKeys {
    /// Creates the keys of a node in `home`.
    pub fn new(cluster: &SecretKey, home: DomainId, domain: &DomainSecret) -> Self {
        Self {
            global_key: cluster.derive_key("revisions"),
            home,
            users_key: domain.revision_key().clone(),
        }
    }

    /// Makes the text of a revision.
    ///
    /// # Errors
    /// [`ForeignGroupError`] for a users group of another domain.
    pub fn mint_revision(&self, revision: &GroupRevision) -> Result<String, ForeignGroupError> {
        let key = self.key_for_group(&revision.group).ok_or_else(|| ForeignGroupError {
            group: revision.group.clone(),
            home: self.home.clone(),
        })?;
        let GroupRevision { group, log_index, incarnation } = revision;
        let claim = format!("{}:{log_index}:{incarnation}", group_to_text(group));
        Ok(format!("{claim}:{}", URL_SAFE_NO_PAD.encode(key.compute_mac_128(&[claim.as_bytes()]))))
    }

    /// Returns true if the revision is of another domain's users. It says nothing about the data of this one.
    pub fn is_foreign(&self, text: &str) -> bool {
        parse_revision(text)
            .is_some_and(|(revision, ..)| self.key_for_group(&revision.group).is_none())
    }

    /// Verifies a revision: this node's keys must have made it, for the present incarnation of its group.
    /// `incarnation` returns the incarnation of a group on this node, and `None` for any other group.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] if the revision is malformed or foreign. [`ErrorKind::Stale`] if it is of other keys or an
    /// earlier incarnation. [`ErrorKind::Unavailable`] if the group is not on this node.
    pub fn verify(
        &self,
        text: &str,
        incarnation: impl FnOnce(&GroupId) -> Option<GroupIncarnation>,
    ) -> Result<GroupRevision, Failure> {
        let invalid = |why: &str| Failure::invalid_field("revision", format!("the revision {why}"));
        let stale =
            |why| Failure { field: Some("revision".into()), ..Failure::new(ErrorKind::Stale, why) };
        let (revision, claim, mac) =
            parse_revision(text).ok_or_else(|| invalid("is not well-formed"))?;
        let key =
            self.key_for_group(&revision.group).ok_or_else(|| invalid("is of another domain"))?;
        if !bool::from(key.compute_mac_128(&[claim.as_bytes()]).as_slice().ct_eq(&mac)) {
            // A cluster that was created anew has other keys.
            return Err(stale("the revision was not made by this cluster: read without it"));
        }
        match incarnation(&revision.group) {
            Some(current) if current == revision.incarnation => Ok(revision),
            Some(_) => Err(stale("the revision is older than this cluster: read without it")),
            None => {
                let why = format!("group {} is not on this node", revision.group);
                Err(Failure::new(ErrorKind::Unavailable, why))
            }
        }
    }

    fn key_for_group(&self, group: &GroupId) -> Option<&SecretKey> {
        match group.pinned_to() {
            None => Some(&self.global_key),
            Some(domain) => (*domain == self.home).then_some(&self.users_key),
        }
    }
}

/// Returns a group's name as revisions show it.
fn group_to_text(group: &GroupId) -> String {
    match group {
        GroupId::Catalog(0) => "catalog".to_owned(),
        group => group.to_string(),
    }
}

/// Returns the revision, the text that is authenticated, and its authenticator.
pub(crate) fn parse_revision(text: &str) -> Option<(GroupRevision, &str, Vec<u8>)> {
    let text = (text.len() <= TEXT_BYTES_MAX).then_some(text)?;
    let (claim, mac) = text.rsplit_once(':')?;
    let (rest, incarnation) = claim.rsplit_once(':')?;
    let (group, log_index) = rest.rsplit_once(':')?;
    let revision = GroupRevision {
        group: if group == "catalog" { GroupId::Catalog(0) } else { group.parse().ok()? },
        log_index: log_index.parse().ok()?,
        incarnation: GroupIncarnation(u64::from_str_radix(incarnation, 16).ok()?),
    };
    Some((revision, claim, URL_SAFE_NO_PAD.decode(mac).ok()?))
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    const LIFE: GroupIncarnation = GroupIncarnation(0xfeed);

    fn keys(cluster: u8, home: &str, domain: u8) -> RevisionKeys {
        let domain = DomainSecret::new(&SecretKey::new([domain; 32]));
        RevisionKeys::new(&SecretKey::new([cluster; 32]), home.parse().unwrap(), &domain)
    }

    fn minted(keys: &RevisionKeys, group: &str) -> String {
        let group = group.parse().unwrap();
        keys.mint_revision(&GroupRevision { group, log_index: 1532, incarnation: LIFE }).unwrap()
    }

    /// Verifies `text` on a node of `eu` whose groups are all in `life`, and checks the result.
    fn check(text: &str, life: Option<GroupIncarnation>, expected: Result<&str, ErrorKind>) {
        let found = keys(1, "eu", 2).verify(text, |_| life);
        let found = found.map(|r| format!("{} {}", r.group, r.log_index)).map_err(|f| f.kind);
        assert_eq!(found.as_deref().map_err(|kind| *kind), expected, "{text}");
    }

    #[test]
    fn revisions_of_this_domain_and_cluster_hold() {
        let ours = keys(1, "eu", 2);
        let users = minted(&ours, "users-eu-0");
        assert!(users.starts_with("users-eu-0:1532:"), "{users}");
        check(&users, Some(LIFE), Ok("users-eu-0 1532"));
        let catalog = minted(&ours, "catalog-0");
        assert!(catalog.starts_with("catalog:1532:"), "{catalog}");
        check(&catalog, Some(LIFE), Ok("catalog-0 1532"));
        check(&users, Some(GroupIncarnation(1)), Err(ErrorKind::Stale));
        check(&users, None, Err(ErrorKind::Unavailable));
        // A catalog revision that another domain made is valid here.
        check(&minted(&keys(1, "us", 3), "catalog-0"), Some(LIFE), Ok("catalog-0 1532"));
    }

    #[test]
    fn forged_and_foreign_revisions_are_refused() {
        let ours = minted(&keys(1, "eu", 2), "users-eu-0");
        for text in [
            &ours.replace("1532", "9999"),
            &ours.replace("users-eu-0", "users-eu-1"),
            &ours.replace("feed", "feee"),
            &minted(&keys(1, "eu", 9), "users-eu-0"),
            &minted(&keys(9, "eu", 2), "catalog-0"),
            &minted(&keys(1, "eu", 2), "catalog-0").replace("catalog", "users-eu-0"),
            &format!("{ours}AAAA"),
        ] {
            check(text, Some(LIFE), Err(ErrorKind::Stale));
        }
        let foreign = minted(&keys(1, "us", 3), "users-us-0");
        assert!(keys(1, "eu", 2).is_foreign(&foreign) && !keys(1, "eu", 2).is_foreign(&ours));
        for text in ["", ":::", "users-eu-0:1532", &foreign, &"x".repeat(1_000_000)] {
            check(text, Some(LIFE), Err(ErrorKind::Invalid));
        }
    }

    #[test]
    fn nobody_mints_for_another_domain() {
        let group = "users-us-0".parse().unwrap();
        let revision = GroupRevision { group, log_index: 1, incarnation: LIFE };
        assert!(keys(1, "eu", 2).mint_revision(&revision).is_err());
    }

    proptest! {
        #[test]
        fn no_other_text_passes(at in 0..60_usize, with in "[a-zA-Z0-9:_-]") {
            let ours = minted(&keys(1, "eu", 2), "users-eu-0");
            let mut text = ours.clone();
            if at < text.len() {
                text.replace_range(at..=at, &with);
            }
            let verdict = keys(1, "eu", 2).verify(&text, |_| Some(LIFE));
            prop_assert_eq!(verdict.is_ok(), text == ours);
        }
    }
}
