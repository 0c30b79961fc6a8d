//! The endpoints through which staff change the law. The router forwards them to the nodes of its own domain.

mod grpc;
mod http;
mod operation;

pub use operation::LawOperation;
