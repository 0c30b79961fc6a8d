//! The export list: the message types that a link to another domain may send. There is no other way to another
//! domain.

use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_core::policy::DomainSet;
use bytes::Bytes;
use prost::Message as _;

use crate::{peer, v1};

mod sealed {
    pub trait Sealed {}
}

/// A message that may go to other domains. The trait is sealed, so the impls in this file are the whole export list.
///
/// ```compile_fail,E0603
/// struct Mine;
/// impl bailiwick_proto::export::sealed::Sealed for Mine {}
/// ```
/// A pinned value is not on the list:
/// ```compile_fail,E0277
/// use bailiwick_core::{ids::DomainId, pinned::Pinned};
/// fn ship<M: bailiwick_proto::export::Exportable>(_: &M) {}
/// ship(&Pinned::new(DomainId::new("eu").unwrap(), bytes::Bytes::new()));
/// ```
/// This counterpart compiles:
/// ```
/// fn ship<M: bailiwick_proto::export::Exportable>(_: &M) {}
/// ship(&bailiwick_proto::peer::Hello::default());
/// ```
pub trait Exportable: sealed::Sealed {
    /// Returns the message's bytes.
    fn to_frame(&self) -> Bytes;
}

/// An exportable frame was requested for a group whose data is pinned to a domain.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("group {group} is pinned: its frames may not be exported")]
pub struct PinnedGroupError {
    /// The group.
    pub group: GroupId,
}

/// A Raft message of a group that spans domains. Such groups hold packs, nodes and items, and no user data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GlobalGroupFrame(Bytes);

impl GlobalGroupFrame {
    /// Wraps the bytes of a message of `group`.
    ///
    /// # Errors
    /// [`PinnedGroupError`] when the group's data is pinned to a domain.
    pub fn new(group: &GroupId, bytes: Bytes) -> Result<Self, PinnedGroupError> {
        match group.pinned_to() {
            None => Ok(Self(bytes)),
            Some(_) => Err(PinnedGroupError { group: group.clone() }),
        }
    }
}

impl sealed::Sealed for GlobalGroupFrame {}
impl Exportable for GlobalGroupFrame {
    fn to_frame(&self) -> Bytes {
        self.0.clone()
    }
}

/// The history of a user who moves. It is the only export that says what a user did, and exists only within the reach.
///
/// ```compile_fail,E0277
/// fn ship<M: bailiwick_proto::export::Exportable>(_: &M) {}
/// ship(&bailiwick_proto::peer::HistoryPage::default());
/// ```
pub struct MovingHistory(peer::HistoryPage);

impl MovingHistory {
    /// Wraps a page if the reach of the former home's pack contains the new home.
    #[must_use]
    pub fn new(page: peer::HistoryPage, reach: &DomainSet, new_home: &DomainId) -> Option<Self> {
        reach.contains(new_home).then_some(Self(page))
    }
}

impl sealed::Sealed for MovingHistory {}
impl Exportable for MovingHistory {
    fn to_frame(&self) -> Bytes {
        self.0.encode_to_vec().into()
    }
}

/// A part of the counts and the model that a domain shares. They count as its personal data, so a part exists only for a
/// domain that all its packs reach.
///
/// ```compile_fail,E0277
/// fn ship<M: bailiwick_proto::export::Exportable>(_: &M) {}
/// ship(&bailiwick_proto::peer::SharedLists::default());
/// ```
pub struct ReleasePart(Bytes);

impl ReleasePart {
    /// Wraps bytes if the common reach of the sender's packs contains the receiver.
    #[must_use]
    pub fn new(bytes: Bytes, reach: &DomainSet, receiver: &DomainId) -> Option<Self> {
        reach.contains(receiver).then_some(Self(bytes))
    }
}

impl sealed::Sealed for ReleasePart {}
impl Exportable for ReleasePart {
    fn to_frame(&self) -> Bytes {
        self.0.clone()
    }
}

macro_rules! exports {
    ($($message:ty),* $(,)?) => {$(
        impl sealed::Sealed for $message {}
        impl Exportable for $message {
            fn to_frame(&self) -> Bytes {
                self.encode_to_vec().into()
            }
        }
    )*};
}

// INVARIANT: no message on this list says what a user did.
// - A token and a receipt are the user's own statements, on their way to or from the user's home.
// - So are instructions: consent, switches and blocks. A migration to a new home also names the domains with slices,
//   and says whether there is a history.
// - An undo names an item, so the outbox sends it only within the reach of the user's pack.
// - A domain's update for a training run is masked, and shows only its shape.
// - A model is made of sums over at least `k_min` users. Files of the item index are made of items.
// - A probe describes a made-up person.
// - All other messages are about machines.
exports! {
    peer::Hello,
    peer::LedgerHead,
    peer::DomainLawRequest,
    crate::store::DomainLaw,
    peer::StatementNotice,
    peer::ReceiptRequest,
    peer::ReceiptAnswer,
    peer::SliceNotice,
    peer::SliceNoticeAnswer,
    peer::SliceErasureRequest,
    peer::SliceErasureAnswer,
    peer::SliceFilesAnswer,
    peer::SliceFilesRequest,
    peer::HandoverRequest,
    peer::Handover,
    peer::FormerErasureRequest,
    peer::FormerErasureAnswer,
    peer::FormerHomeRequest,
    peer::FormerHomeAnswer,
    peer::HomeNotice,
    peer::HomeNoticeAnswer,
    peer::InstructionNotice,
    peer::InstructionAnswer,
    peer::ProbeSearchRequest,
    peer::ProbeSearchAnswer,
    peer::StatusRequest,
    peer::LearnAsk,
    peer::LearnTell,
    peer::LearnKeyRequest,
    peer::LearnKey,
    peer::ModelOffer,
    peer::ModelRequest,
    peer::ModelPart,
    peer::ListsRequest,
    peer::ReleaseWish,
    peer::ServingRequest,
    peer::Serving,
    v1::ClusterStatus,
}
