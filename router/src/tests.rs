//! Tests of the router alone, with real clients and scripted nodes.

mod addresses;
mod bounds;
mod config;
mod connections;
mod edges;
mod fake_node;
mod grpc;
mod hints;
mod http;
mod load;
mod locations;
mod old_nodes;
mod places;
