//! The identity of a process. It comes from the certificate, never from configuration.

use std::fmt;
use std::str::FromStr;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{ClusterName, DomainId, IdError, NodeId, NodeName, RegionId};
use bailiwick_core::pinned::PeerDomain;
use bailiwick_core::placement::NodeLocation;
use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// The role of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProcessRole {
    /// A node stores data and answers requests for it.
    Node,
    /// A router takes requests at the edge and stores nothing.
    Router,
    /// An operator manages the machines of one domain.
    Operator,
    /// A machine that may become a node.
    InvitedNode,
    /// A machine that may become a router.
    InvitedRouter,
}

impl ProcessRole {
    const ALL: [Self; 5] =
        [Self::Node, Self::Router, Self::Operator, Self::InvitedNode, Self::InvitedRouter];

    /// Returns the role that an invitation leads to.
    pub fn invited_as(self) -> Option<Self> {
        match self {
            Self::InvitedNode => Some(Self::Node),
            Self::InvitedRouter => Some(Self::Router),
            Self::Node | Self::Router | Self::Operator => None,
        }
    }

    /// Returns whether only a root may certify the role. So a stolen issuing key makes no operator and no invitation.
    pub(crate) fn needs_root(self) -> bool {
        !matches!(self, Self::Node | Self::Router)
    }

    /// Returns the word that stands for the role in a certificate.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Router => "router",
            Self::Operator => "operator",
            Self::InvitedNode => "invited-node",
            Self::InvitedRouter => "invited-router",
        }
    }
}

impl fmt::Display for ProcessRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The identity of a process, as its certificate attests. It includes the process's domain and region.
///
/// ```
/// use bailiwick_net::ProcessIdentity;
/// let text = "spiffe://demo/domain/eu/region/eu-west/node/eu-west-1";
/// let identity: ProcessIdentity = text.parse().unwrap();
/// assert_eq!(identity.domain.as_str(), "eu");
/// assert_eq!(identity.to_string(), text);
/// ```
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProcessIdentity {
    /// The cluster of the process.
    pub cluster: ClusterName,
    /// The residency domain.
    pub domain: DomainId,
    pub region: RegionId,
    pub role: ProcessRole,
    /// The name, unique in the domain.
    pub name: NodeName,
}

/// An identity could not be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The text does not have the form of an identity.
    #[error("`{text}` is not spiffe://<cluster>/domain/<d>/region/<r>/<node|router>/<n>")]
    Shape {
        /// The text, shortened.
        text: String,
    },
    /// A name in the identity is malformed.
    #[error("identity: {0}")]
    Name(#[from] IdError),
    /// The certificate could not be parsed.
    #[error("the certificate cannot be read: {0}")]
    Certificate(String),
    /// The certificate does not name exactly one URI.
    #[error("the certificate names {found} URIs, exactly one is allowed")]
    Uris {
        /// The number of URIs found.
        found: usize,
    },
}

impl IdentityError {
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Unauthenticated
    }
}

impl fmt::Display for ProcessIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, domain, region, role, name } = self;
        write!(f, "spiffe://{cluster}/domain/{domain}/region/{region}/{role}/{name}")
    }
}

impl FromStr for ProcessIdentity {
    type Err = IdentityError;

    fn from_str(text: &str) -> Result<Self, IdentityError> {
        let bad = || IdentityError::Shape { text: text.chars().take(160).collect() };
        let rest = text.strip_prefix("spiffe://").ok_or_else(bad)?;
        let parts: Vec<&str> = rest.split('/').collect();
        let [cluster, "domain", domain, "region", region, role, name] = parts.as_slice() else {
            return Err(bad());
        };
        let role = ProcessRole::ALL.into_iter().find(|known| known.as_str() == *role);
        let role = role.ok_or_else(bad)?;
        Ok(Self {
            cluster: ClusterName::new(*cluster)?,
            domain: DomainId::new(*domain)?,
            region: RegionId::new(*region)?,
            role,
            name: NodeName::new(*name)?,
        })
    }
}

impl ProcessIdentity {
    /// Reads the identity from a certificate's subject alternative names.
    ///
    /// It does not verify the certificate. [`crate::tls::PeerVerifier`] does that.
    ///
    /// # Errors
    /// [`IdentityError`] when the certificate is malformed or does not name exactly one URI.
    pub fn from_certificate(certificate: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        let unreadable = |reason: String| IdentityError::Certificate(reason);
        let (rest, parsed) = X509Certificate::from_der(certificate)
            .map_err(|error| unreadable(error.to_string()))?;
        if !rest.is_empty() {
            return Err(unreadable(format!("{} bytes follow it", rest.len())));
        }
        let names =
            parsed.subject_alternative_name().map_err(|error| unreadable(error.to_string()))?;
        let uris: Vec<&str> = names
            .iter()
            .flat_map(|extension| &extension.value.general_names)
            .filter_map(|name| match name {
                GeneralName::URI(uri) => Some(*uri),
                _ => None,
            })
            .collect();
        match uris.as_slice() {
            [uri] => uri.parse(),
            _ => Err(IdentityError::Uris { found: uris.len() }),
        }
    }

    /// Returns the domain and the name.
    pub fn node_id(&self) -> NodeId {
        NodeId { name: self.name.clone(), domain: self.domain.clone() }
    }

    /// Returns the name, domain and region, for placement checks.
    pub fn to_node_location(&self) -> NodeLocation {
        NodeLocation {
            name: self.name.clone(),
            domain: self.domain.clone(),
            region: self.region.clone(),
        }
    }

    /// Returns the domain as a destination that pinned data may be cleared for.
    pub fn to_peer_domain(&self) -> PeerDomain {
        PeerDomain::new(self.domain.clone())
    }
}

/// The peer that one side of a handshake expects. Any other peer is refused before any payload is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExpectedPeer {
    /// Any member of the cluster.
    AnyMember,
    /// Any member with this role.
    Role(ProcessRole),
    /// Any member with this role in one domain.
    RoleInDomain(ProcessRole, DomainId),
    /// Any router, and every other role of one domain.
    RouterOrDomestic(DomainId),
    /// The node of this name, in any domain and region.
    Node(NodeName),
    /// Exactly this identity.
    Exactly(ProcessIdentity),
}

/// The peer is not the expected one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}, found {found}")]
pub struct IdentityMismatch {
    /// The expected peer.
    pub expected: ExpectedPeer,
    /// The identity of the peer that answered.
    pub found: Box<ProcessIdentity>,
}

impl fmt::Display for ExpectedPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AnyMember => f.write_str("any member"),
            Self::Role(role) => write!(f, "any {role}"),
            Self::RoleInDomain(role, domain) => write!(f, "any {role} in {domain}"),
            Self::RouterOrDomestic(domain) => write!(f, "any router, or any member in {domain}"),
            Self::Node(name) => write!(f, "node {name}"),
            Self::Exactly(identity) => identity.fmt(f),
        }
    }
}

impl ExpectedPeer {
    /// Checks that `found` is the expected peer. [`crate::tls::PeerVerifier`] checks the cluster.
    ///
    /// # Errors
    /// [`IdentityMismatch`] when it is another peer.
    pub fn check_identity(&self, found: &ProcessIdentity) -> Result<(), IdentityMismatch> {
        let expected = match self {
            Self::AnyMember => true,
            Self::Role(role) => found.role == *role,
            Self::RoleInDomain(role, domain) => found.role == *role && found.domain == *domain,
            Self::RouterOrDomestic(domain) => {
                found.role == ProcessRole::Router || found.domain == *domain
            }
            Self::Node(name) => found.role == ProcessRole::Node && found.name == *name,
            Self::Exactly(identity) => found == identity,
        };
        if expected {
            Ok(())
        } else {
            Err(IdentityMismatch { expected: self.clone(), found: Box::new(found.clone()) })
        }
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    #[test]
    fn only_the_one_shape_is_an_identity() {
        for text in [
            "",
            "spiffe://demo",
            "https://demo/domain/eu/region/eu-west/node/n",
            "spiffe://demo/domain/eu/region/eu-west/king/n",
            "spiffe://demo/domain/EU/region/eu-west/node/n",
            "spiffe://demo/domain/eu/region/eu-west/node/n/",
            "spiffe://demo/domain/eu/region/eu-west/node/",
            "spiffe://demo/domain/eu/region/eu-west/node/n?x",
            "spiffe://demo//eu/region/eu-west/node/n",
        ] {
            assert!(text.parse::<ProcessIdentity>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn an_identity_survives_its_text(names in prop::array::uniform4("[a-z0-9-]{1,48}"), router in any::<bool>()) {
            let [c, d, r, n] = names;
            let role = if router { "router" } else { "node" };
            let text = format!("spiffe://{c}/domain/{d}/region/{r}/{role}/{n}");
            prop_assert_eq!(text.parse::<ProcessIdentity>().unwrap().to_string(), text);
        }

        #[test]
        fn no_text_makes_the_parser_panic(text in ".{0,200}") {
            let _ = text.parse::<ProcessIdentity>();
        }

        #[test]
        fn no_bytes_make_the_reader_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let read = ProcessIdentity::from_certificate(&CertificateDer::from(bytes));
            prop_assert!(read.is_err());
        }
    }
}
