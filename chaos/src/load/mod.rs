//! Attacks by load: more requests than a cluster can answer, and one caller who takes all that the limits allow.

mod cluster;
mod event_writer;
pub mod flood;
mod generator;
pub mod overload;
mod promise;
mod timer;
