//! Tests of this folder that span several of its files.

mod privacy;
