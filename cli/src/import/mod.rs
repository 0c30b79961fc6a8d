//! `bailiwick import`: sends the events or the items of a file to a cluster, through its public interface.
//!
//! [`bailiwick_import`] reads the file. This module splits its rows by home, sends them, and tells the result.

mod args;
mod batches;
mod call_size;
mod catalog_check;
mod dev_variants;
mod drafts;
mod error;
mod event_part;
mod event_sink;
mod event_spool;
mod events;
mod feed;
mod full_export;
mod homes;
mod item_patch;
mod items;
mod order_titles;
mod output;
mod private_attributes;
mod progress;
mod renames;
mod retrying_client;
mod upload;

pub(crate) use args::ImportCommand;
pub(crate) use upload::import_upload;

use std::io::{BufWriter, Write};

use self::args::FileArgs;
use self::error::ImportError;
use self::output::{ImportOutput, TerminalOutput};

impl ImportCommand {
    pub(crate) fn run(
        &self,
        stdout: &mut dyn Write,
        stderr: &mut dyn Write,
    ) -> Result<(), ImportError> {
        let stdout = &mut BufWriter::new(stdout);
        self.import_file(&mut TerminalOutput::new(stdout, stderr, self.file_args().json))
    }

    fn file_args(&self) -> &FileArgs {
        match self {
            Self::Events(args) => &args.common,
            Self::Items(args) => &args.common,
        }
    }

    fn import_file(&self, output: &mut dyn ImportOutput) -> Result<(), ImportError> {
        match self {
            Self::Events(args) => events::import_events(args, output),
            Self::Items(args) => items::import_items(args, output),
        }
    }
}
