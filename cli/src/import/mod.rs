//! `bailiwick import`: sends the events or the items of a file to a cluster, through its public interface.
//!
//! [`bailiwick_import`] reads the file. This module splits its rows by home, sends them, and tells the result.

mod args;
mod batches;
mod catalog_check;
mod dev_variants;
mod error;
mod event_sink;
mod event_spool;
mod events;
mod feed;
mod full_export;
mod homes;
mod item_patch;
mod items;
mod output;
mod progress;
mod retrying_client;

pub(crate) use args::ImportCommand;

use std::io::{BufWriter, Write};

use self::error::ImportError;
use self::output::ImportOutput;

impl ImportCommand {
    pub(crate) fn run(
        &self,
        stdout: &mut dyn Write,
        stderr: &mut dyn Write,
    ) -> Result<(), ImportError> {
        let stdout = &mut BufWriter::new(stdout);
        match self {
            Self::Events(args) => events::import_events(
                args,
                &mut ImportOutput::new(stdout, stderr, args.common.json),
            ),
            Self::Items(args) => {
                items::import_items(args, &mut ImportOutput::new(stdout, stderr, args.common.json))
            }
        }
    }
}
