//! The commands that run on a machine of the cluster, besides `node` and `router`.

mod doctor;
mod enroll;
mod example_config;
mod join;
mod local_router;
mod router_nodes;

pub(crate) use doctor::DoctorArgs;
pub(crate) use example_config::ExampleArgs;
pub(crate) use join::{JoinArgs, JoinTarget};
