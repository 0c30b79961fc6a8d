//! The words with which `bailiwick serve` greets its operator.

use std::path::Path;

use bailiwick_node::backup::find_copy_kind;
use bailiwick_router::config::RawTls;

use super::plan::{ProcessSettings, ServePlan};
use crate::setup::{OperationError, print_line};

const COPY_WARNING: &str = "This folder is a copy. It signs no erasure and no report, and leaves its original's backup alone. \
    If it has the real data, give it its --edge again, and run `bailiwick backup take-over`. For staging, give it its own --backup: see docs/guides/staging.md.";
const TRIAL_WARNING: &str = "This is a trial. Nothing that you do here reaches the real cluster, so it signs no erasure and no report.";

impl ServePlan {
    /// Prints where the router is. `state` is a word such as "ready".
    pub(super) fn print_banner(&self, state: &str, is_first: bool) -> Result<(), OperationError> {
        let settings = ProcessSettings::read(&self.folder)?;
        let node = &settings.node;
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
        let copy_kind = find_copy_kind(&self.folder.data_dir());
        if node.find_text("storage.backup").is_none() && copy_kind != Some("trial") {
            lines.push(
                "There is no backup: add --backup with a folder or s3://BUCKET/PREFIX.".into(),
            );
        }
        for address in settings.list_addresses() {
            lines.extend(address.list_warnings(client.has_tls()));
            if !self.node_ip.is_loopback() && !client.has_tls() {
                lines.extend(address.explain_opening());
            }
        }
        lines.extend(self.list_tls_warnings(&settings));
        match copy_kind {
            Some("trial") => lines.push(TRIAL_WARNING.into()),
            kind if kind.is_some() || self.is_new_copy => lines.push(COPY_WARNING.into()),
            _ => {}
        }
        print_line(lines.join("\n"));
        Ok(())
    }

    fn list_tls_warnings(&self, settings: &ProcessSettings) -> Vec<String> {
        let paths = ["tls.certificate", "tls.key"].map(|key| settings.router.find_text(key));
        let [Some(certificate), Some(key)] = paths else { return Vec::new() };
        let files = RawTls {
            certificate: certificate.into(),
            key: key.into(),
            root: settings.router.find_text("tls.root").map(Into::into),
        };
        let edge = settings.router.find_text("edge").or(settings.node.find_text("edge"));
        let has_proxy = settings.router.table.contains_key("trusted_proxies");
        let problems = files.list_problems(edge.filter(|_| !has_proxy));
        let mut warnings: Vec<_> =
            problems.iter().map(|text| format!("Warning: {text}.")).collect();
        let is_hidden = [certificate, key]
            .iter()
            .any(|path| path.starts_with("/home/") || path.starts_with("/root/"));
        if self.args.no_serve && is_hidden {
            warnings.push("The systemd unit can't read /home or /root: copy the certificate and its key to /etc/bailiwick-serve.".into());
        }
        warnings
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
