//! Fetches the files of a node's decision log: for an audit, or since the node leaves the domain.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Duration;

use bailiwick_base::durable;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::NodeId;
use bailiwick_net::rpc;
use bailiwick_node_users::decision_log::folder::{list_logs, measure_files, safe_join};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::DecisionFileRequest;
use bailiwick_proto::store::DecisionFiles;

use super::DecisionFinder;

pub(in crate::service) const PART_BYTES: usize = 512 << 10;
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// A list of files waits this long for their heads.
const SEAL_TIMEOUT: Duration = Duration::from_secs(3);

fn disk_failure(error: io::Error) -> Failure {
    Failure::new(ErrorKind::Broken, format!("the decision log can't be copied: {error}"))
}

fn read_files(dir: &Path, request: &DecisionFileRequest) -> io::Result<DecisionFiles> {
    let Some((log, name)) = request.name.split_once('/') else {
        return Ok(DecisionFiles { lengths: measure_files(dir)?, ..Default::default() });
    };
    let path = list_logs(dir)?.get(log).and_then(|log| safe_join(log, name));
    let file = File::open(path.ok_or(io::ErrorKind::NotFound)?)?;
    let mut content = vec![0; PART_BYTES];
    let read = file.read_at(&mut content, request.offset)?;
    content.truncate(read);
    Ok(DecisionFiles { content, ..Default::default() })
}

fn append_part(path: &Path, part: &[u8]) -> io::Result<()> {
    durable::create_private_dir(path.parent().unwrap_or(path))?;
    let mut file = File::options().append(true).create(true).open(path)?;
    file.write_all(part)?;
    file.sync_data()?;
    durable::sync_parent(path)
}

impl DecisionFinder {
    pub(crate) async fn read_own_files(
        &self,
        request: DecisionFileRequest,
    ) -> Result<DecisionFiles, Failure> {
        if request.name.is_empty() {
            self.users.context.decision_log.wait_for_queue().await;
            // An audit says how much is left unsealed.
            let _ = tokio::time::timeout(SEAL_TIMEOUT, self.seal_files()).await;
        }
        let dir = self.dir.clone();
        self.scans.run_scan(move || read_files(&dir, &request)).await?.map_err(disk_failure)
    }

    /// Fetches the length of each file of a node, by its name.
    pub(in crate::service) async fn fetch_lengths(
        &self,
        node: &NodeId,
    ) -> Result<BTreeMap<String, u64>, Failure> {
        Ok(self.ask_for_files(node, DecisionFileRequest::default()).await?.lengths)
    }

    /// Fetches the part of a node's file that begins at `offset`.
    pub(in crate::service) async fn fetch_part(
        &self,
        node: &NodeId,
        name: &str,
        offset: u64,
    ) -> Result<Vec<u8>, Failure> {
        let request = DecisionFileRequest { name: name.to_owned(), offset };
        Ok(self.ask_for_files(node, request).await?.content)
    }

    async fn ask_for_files(
        &self,
        node: &NodeId,
        request: DecisionFileRequest,
    ) -> Result<DecisionFiles, Failure> {
        if *node == self.users.context.identity.node_id() {
            return self.read_own_files(request).await;
        }
        let answer = self.mesh.call::<rpc::DecisionFiles>(node, &request, CALL_TIMEOUT).await;
        answer.map_err(|error| {
            Failure::unavailable(format!("{} does not send its decision log: {error}", node.name))
        })
    }

    /// Copies all logs of another node. A repeated call copies only what is new.
    pub(crate) async fn adopt_logs(&self, node: &NodeId) -> Result<(), Failure> {
        // A log's `members` sorts after its records. So a log counts only once it is whole.
        let lengths = self.fetch_lengths(node).await?;
        for (name, length) in &lengths {
            let Some(path) = safe_join(&self.dir, name) else { continue };
            let mut offset = fs::metadata(&path).map_or(0, |file| file.len());
            while offset < *length {
                let part = self.fetch_part(node, name, offset).await?;
                let path = path.clone();
                offset = if part.is_empty() { *length } else { offset + part.len() as u64 };
                self.scans
                    .run_scan(move || append_part(&path, &part))
                    .await?
                    .map_err(disk_failure)?;
            }
        }
        Ok(())
    }
}
