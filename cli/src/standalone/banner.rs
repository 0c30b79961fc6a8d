//! The words with which `bailiwick serve` greets its operator.

use std::path::Path;

use super::plan::{ProcessSettings, ServePlan};
use crate::setup::{OperationError, print_line};

impl ServePlan {
    /// Prints where the router is. `state` is a word such as "ready".
    pub(super) fn print_banner(&self, state: &str, is_first: bool) -> Result<(), OperationError> {
        let ProcessSettings { node, router } = ProcessSettings::read(&self.folder)?;
        let client = self.folder.connect_router().map_err(OperationError::refused)?;
        let address = client.address();
        let mut lines = vec![format!(
            "\nBailiwick is {state} at {address}, as domain {} in {}.",
            self.domain, self.location
        )];
        if is_first {
            let public = node.find_text("edge").filter(|_| client.has_tls());
            lines.push(self.describe_next_steps(public.unwrap_or(address)));
        }
        if node.find_text("storage.backup").is_none() {
            lines.push(
                "There is no backup: add --backup with a folder or s3://BUCKET/PREFIX.".into(),
            );
        }
        if !router.table.contains_key("tls") && !self.listen.ip().is_loopback() {
            lines.push(format!(
                "Other machines reach port {} in clear text: add --tls-certificate and --tls-key, or --bind 127.0.0.1 behind a proxy.",
                self.listen.port()
            ));
        }
        print_line(lines.join("\n"));
        Ok(())
    }

    fn describe_next_steps(&self, address: &str) -> String {
        let root = self.folder.root().display();
        let place = if self.args.dir == Path::new(".") {
            "this folder".to_owned()
        } else {
            root.to_string()
        };
        format!(
            "\nNext, in {place}:\n  \
             bailiwick import items products.csv\n  \
             KEY=$(bailiwick key create shop)\n  \
             curl {address}/v1/recommendations -H \"Authorization: Bearer $KEY\" -d '{{}}'\n\n\
             `bailiwick console` prints a link to the console, where you can upload your files instead.\n\
             Copy {root}/pki/ to a safe place on another machine now. No backup opens without it."
        )
    }
}
