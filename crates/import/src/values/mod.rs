//! Parsers of single cells. Their errors never repeat the cell, since it can be personal.

pub(crate) mod age_limit;
pub(crate) mod currency;
pub(crate) mod date_survey;
pub(crate) mod fee;
pub(crate) mod id;
pub(crate) mod kind;
pub(crate) mod number;
pub(crate) mod text;
pub(crate) mod time;
pub(crate) mod words;
