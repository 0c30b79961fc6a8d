//! The services that a node offers to routers and peers. A router is not trusted: each request is decided here again.

mod audit;
mod caller;
mod cluster;
mod context;
mod desk;
mod erasure;
mod events;
mod export;
mod grpc;
pub(crate) mod grpc_service;
mod items;
mod law;
mod learning;
mod log_decision;
mod moving;
mod named_rows;
mod outbox;
mod peer_calls;
pub(crate) mod recommend;
mod remote_domain;
mod report;
mod server_keys;
mod stage_meter;
mod user;
mod user_controls;

pub use audit::AuditService;
pub(crate) use audit::AuditStatus;
pub use cluster::ClusterService;
pub use context::{ServiceContext, TimeLimits};
pub use erasure::ErasureService;
pub use events::{EventService, ImportService};
pub(crate) use export::{DecisionFinder, ScanQueue};
pub(crate) use grpc::MESSAGE_BYTES_MAX;
pub use items::CatalogService;
pub(crate) use law::LawRollout;
pub use law::LawService;
pub use learning::TrainingService;
pub use peer_calls::PeerCallHandler;
pub use recommend::RecommendService;
pub use remote_domain::RemoteDomainClient;
pub(crate) use report::{ListMeter, UnsentCounts};
pub use user::access::UserAccess;
pub use user::revision_tracker::RevisionTracker;
pub use user_controls::UserService;

pub use crate::shards::{UserShard, UserShards};
