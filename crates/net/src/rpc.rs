//! The table of all calls and streams between nodes, and their target: a method and the group that it belongs to.
//!
//! ```text
//! Method = number on the wire, "name in metrics", Reach(Request) -> Answer;
//! ```
//! Streams and the calls of the replication encode their own messages, so their rows end at the reach. `Answer as Reply`
//! is an answer that crosses a border only inside `Reply`. A new call also gets a line in
//! `node/src/service/peer_calls.rs`.

use std::fmt;

use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_proto::export::MovingHistory;
use bailiwick_proto::{peer, store, v1};
use prost::Message;

use crate::link::handler::RpcPayload;

/// The numbers from here on belong to the services of a node. Raft and the hello have lower ones.
const SERVICE_CODE_MIN: u32 = 256;

/// The peers that may use a method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RpcReach {
    /// The nodes of one domain. Request and answer are pinned, and any other caller is refused unread.
    OwnDomain,
    /// All nodes, as far as the target's group allows. Request and answer must be on the export list.
    AnyDomain,
}

/// A call of the table. [`crate::Mesh::call`] makes it.
pub trait PeerCall {
    /// The method.
    const METHOD: RpcMethod;
    /// The message that the caller sends.
    type Request: Message + Default;
    /// The message that the caller gets.
    type Answer: Message + Default;
    /// The answer as its handler returns it.
    type Reply;

    /// Encodes a request at a node of the domain `own`.
    fn encode_request(request: &Self::Request, own: &DomainId) -> RpcPayload;

    /// Encodes a reply at a node of the domain `own`.
    fn encode_reply(reply: &Self::Reply, own: &DomainId) -> RpcPayload;
}

/// Declares the type of one call.
macro_rules! peer_call {
    ($method:ident, $reach:ident, $request:ty, $answer:ty) => {
        peer_call!($method, $reach, $request, $answer, $answer);
    };
    ($method:ident, $reach:ident, $request:ty, $answer:ty, $reply:ty) => {
        #[doc = concat!("The call of [`RpcMethod::", stringify!($method), "`].")]
        pub enum $method {}

        impl PeerCall for $method {
            const METHOD: RpcMethod = RpcMethod::$method;
            type Request = $request;
            type Answer = $answer;
            type Reply = $reply;

            peer_call!(fn encode_request($request), $reach);
            peer_call!(fn encode_reply($reply), $reach);
        }
    };
    (fn $encode:ident($message:ty), OwnDomain) => {
        fn $encode(message: &$message, own: &DomainId) -> RpcPayload {
            RpcPayload::pinned(own, message)
        }
    };
    (fn $encode:ident($message:ty), AnyDomain) => {
        fn $encode(message: &$message, _: &DomainId) -> RpcPayload {
            RpcPayload::exported(message)
        }
    };
}

macro_rules! rpc_methods {
    ($(
        $(#[$doc:meta])+
        $method:ident = $code:literal, $name:literal,
        $reach:ident $(($request:ty) -> $answer:ty $(as $reply:ty)?)?;
    )+) => {
        $($(peer_call!($method, $reach, $request, $answer $(, $reply)?);)?)+

        /// The method of a call or stream.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum RpcMethod {
            $($(#[$doc])+ $method,)+
            /// A service's method that only a newer release knows. It holds its [`Self::service_number`].
            Unknown(u8),
        }

        impl RpcMethod {
            /// Returns the method's number on the wire.
            pub(crate) fn code(self) -> u32 {
                match self {
                    $(Self::$method => $code,)+
                    Self::Unknown(number) => SERVICE_CODE_MIN + u32::from(number),
                }
            }

            /// Returns the method of a number on the wire, or `None` if the number can't be a method's.
            pub(crate) fn from_code(code: u32) -> Option<Self> {
                match code {
                    $($code => Some(Self::$method),)+
                    _ => code_to_service_number(code).map(Self::Unknown),
                }
            }

            /// Returns the peers that may use the method.
            pub(crate) fn reach(self) -> RpcReach {
                match self {
                    $(Self::$method => RpcReach::$reach,)+
                    Self::Unknown(_) => RpcReach::AnyDomain,
                }
            }

            /// Returns the method's name in metrics.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$method => $name,)+
                    Self::Unknown(_) => "custom",
                }
            }
        }
    };
}

// A number is never reused for another method.
rpc_methods! {
    /// Appends entries to a Raft log.
    Append = 1, "append", AnyDomain;
    /// Asks for a Raft vote.
    Vote = 2, "vote", AnyDomain;
    /// Asks whether a Raft vote would succeed, without an election.
    PreVote = 3, "pre_vote", AnyDomain;
    /// Sends a Raft snapshot.
    Snapshot = 4, "snapshot", AnyDomain;
    /// Hands Raft leadership over.
    Transfer = 5, "transfer", AnyDomain;
    /// Sends a command to a group's leader.
    Propose = 6, "propose", AnyDomain;
    /// Asks for the log index that a linearizable read must wait for.
    ReadIndex = 7, "read_index", AnyDomain;
    /// Introduces a node: its addresses, its Raft id and its groups.
    Hello = 8, "hello", AnyDomain;

    /// Fetches a consent receipt from the user's home.
    ConsentReceipt = 257, "consent_receipt",
        AnyDomain(peer::ReceiptRequest) -> peer::ReceiptAnswer;
    /// Reports a visitor's slice to the user's home.
    SliceNotice = 258, "slice_notice",
        AnyDomain(peer::SliceNotice) -> peer::SliceNoticeAnswer;
    /// Fetches the status of a node's groups.
    NodeStatus = 259, "node_status",
        AnyDomain(peer::StatusRequest) -> v1::ClusterStatus;
    /// Opens a stream for a session of a training run.
    LearningSession = 260, "learning_session", AnyDomain;
    /// Fetches a participant's public key.
    LearningKey = 261, "learning_key",
        AnyDomain(peer::LearnKeyRequest) -> peer::LearnKey;
    /// Fetches a model file.
    ModelFile = 262, "model_file", AnyDomain;
    /// Fetches the hash of the served model.
    ServedModel = 263, "served_model",
        AnyDomain(peer::ServingRequest) -> peer::Serving;
    /// Offers a finished model, so that peers fetch it before it is served.
    ModelOffer = 264, "model_offer",
        AnyDomain(peer::ModelOffer) -> peer::Serving;
    /// Fetches a generation of the item index.
    IndexFile = 265, "index_file", AnyDomain;
    /// Fetches a checkpoint of a training run.
    CheckpointFile = 266, "checkpoint_file", AnyDomain;
    /// Offers a checkpoint to nodes that may coordinate next.
    CheckpointOffer = 267, "checkpoint_offer",
        AnyDomain(peer::ModelOffer) -> peer::Serving;
    /// Fetches the progress of an erasure from a member of the group.
    ErasureStatus = 268, "erasure_status",
        OwnDomain(peer::ErasureRequest) -> peer::ErasureAnswer;
    /// Erases a visitor's slice.
    SliceErasure = 269, "slice_erasure",
        AnyDomain(peer::SliceErasureRequest) -> peer::SliceErasureAnswer;
    /// Fetches the end of a node's ledger.
    LedgerHead = 270, "ledger_head",
        AnyDomain(peer::LedgerHead) -> peer::LedgerHead;
    /// Replays a node's decision log with a draft.
    DecisionReplay = 271, "decision_replay",
        OwnDomain(peer::ReplayRequest) -> peer::ReplayAnswer;
    /// Searches a node's decision log for one user.
    DecisionSearch = 272, "decision_search",
        OwnDomain(store::DecisionSearch) -> store::FoundDecisions;
    /// Fetches a user's instructions from a former home.
    UserHandover = 273, "user_handover",
        AnyDomain(peer::HandoverRequest) -> peer::Handover;
    /// Fetches a page of a user's history from a former home.
    UserHistory = 274, "user_history",
        AnyDomain(peer::HandoverRequest) -> peer::HistoryPage as MovingHistory;
    /// Erases a user at a former home.
    FormerErasure = 275, "former_erasure",
        AnyDomain(peer::FormerErasureRequest) -> peer::FormerErasureAnswer;
    /// Brings a visitor's instructions home.
    VisitorInstructions = 276, "visitor_instructions",
        AnyDomain(peer::InstructionNotice) -> peer::InstructionAnswer;
    /// Fetches a model's card.
    ModelCard = 277, "model_card", AnyDomain;
    /// Fetches the lists of the domain from the node that builds them.
    DomainLists = 278, "domain_lists", OwnDomain;
    /// Fetches the decision log of a node that leaves.
    DecisionFiles = 279, "decision_files",
        OwnDomain(peer::DecisionFileRequest) -> store::DecisionFiles;
    /// Asks whether the files of a domain still hold a slice that it has erased.
    SliceFiles = 280, "slice_files",
        AnyDomain(peer::SliceFilesRequest) -> peer::SliceFilesAnswer;
    /// Looks for the made-up persons of other domains.
    ResidencySearch = 281, "residency_search",
        OwnDomain(v1::ResidencyRequest) -> v1::ResidencyFindings;
    /// Fetches rows of a users group from a node that holds it.
    GroupRows = 282, "group_rows",
        OwnDomain(peer::RowsRequest) -> peer::RowsAnswer;
    /// Fetches the statements that a domain has ordered, and so renews the lease on its law.
    DomainLaw = 283, "domain_law",
        AnyDomain(peer::DomainLawRequest) -> store::DomainLaw;
    /// Asks a node to heed a statement of the sender's domain.
    StatementNotice = 284, "statement_notice",
        AnyDomain(peer::StatementNotice) -> peer::StatementNotice;
    /// Asks a domain whether it is a user's former home.
    FormerHome = 285, "former_home",
        AnyDomain(peer::FormerHomeRequest) -> peer::FormerHomeAnswer;
    /// Has a holder of a user's group answer the user's call.
    ForwardedCall = 286, "forwarded_call",
        OwnDomain(peer::ForwardedCall) -> peer::ForwardedAnswer;
    /// Brings a user's refusal, reset or new home to another domain.
    HomeNotice = 287, "home_notice",
        AnyDomain(peer::HomeNotice) -> peer::HomeNoticeAnswer;
    /// Looks for a made-up person of the caller's domain.
    ProbeSearch = 288, "probe_search",
        AnyDomain(peer::ProbeSearchRequest) -> peer::ProbeSearchAnswer;
    /// Offers a domain's counts and its model to a node of another domain.
    SharedRelease = 289, "shared_release", AnyDomain;
}

fn code_to_service_number(code: u32) -> Option<u8> {
    u8::try_from(code.checked_sub(SERVICE_CODE_MIN)?).ok()
}

impl RpcMethod {
    /// Returns the method's number among those of the services: 1 for 257. Raft's methods and the hello have none.
    pub fn service_number(self) -> Option<u8> {
        code_to_service_number(self.code())
    }
}

/// The target of a call or stream.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RpcTarget {
    pub method: RpcMethod,
    /// The group that the call or stream belongs to. Both sides check that the peer may join it.
    pub group: Option<GroupId>,
}

impl RpcTarget {
    /// Creates the target for a method of a group.
    pub fn with_group(method: RpcMethod, group: GroupId) -> Self {
        Self { method, group: Some(group) }
    }

    /// Creates the target for a method that belongs to no group.
    pub fn without_group(method: RpcMethod) -> Self {
        Self { method, group: None }
    }
}

impl fmt::Display for RpcTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.group {
            Some(group) => write!(f, "{} of {group}", self.method.as_str()),
            None => f.write_str(self.method.as_str()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_survives_the_wire() {
        for code in (1..=8).chain(256..=511) {
            assert_eq!(RpcMethod::from_code(code).map(RpcMethod::code), Some(code));
        }
        for unknown in [0, 9, 255, 512, u32::MAX] {
            assert_eq!(RpcMethod::from_code(unknown), None);
        }
    }

    #[test]
    fn released_methods_keep_their_numbers() {
        let names = |codes: std::ops::RangeInclusive<u32>| {
            codes
                .map(|code| RpcMethod::from_code(code).unwrap().as_str())
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(names(1..=8), "append vote pre_vote snapshot transfer propose read_index hello");
        assert_eq!(
            names(257..=277),
            "consent_receipt slice_notice node_status learning_session learning_key model_file served_model \
             model_offer index_file checkpoint_file checkpoint_offer erasure_status slice_erasure ledger_head \
             decision_replay decision_search user_handover user_history former_erasure visitor_instructions model_card"
        );
        assert_eq!(RpcMethod::from_code(511), Some(RpcMethod::Unknown(255)));
    }
}
