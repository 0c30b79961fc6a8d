//! A simulated network and a simulated disk, for tests and simulations. The product does not contain them.

pub mod disk;
pub mod network;
