//! Tests of the participants of a training run.

mod contributor;
