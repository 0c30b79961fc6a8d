//! Tests of this folder that span several of its files.

mod contrastive;
mod state;
mod tasks;
