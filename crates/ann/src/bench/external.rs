//! External engines in one child process. It reads a request and writes a reply, one line each. The external engines
//! thus take turns with this crate's index in the same rounds. The time of the communication does not count.

use std::cell::RefCell;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::rc::Rc;

use serde::Deserialize;
use serde_json::json;

use super::BenchError;
use super::data::{BenchDataset, K};
use super::engine::{BenchEngine, PassResult};
use crate::space::Metric;

/// The child process that runs the external engines.
struct EngineProcess {
    child: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl EngineProcess {
    fn request<T: for<'a> Deserialize<'a>>(
        &mut self,
        question: &serde_json::Value,
    ) -> Result<T, BenchError> {
        let bad = |why: String| BenchError::Peers { why };
        writeln!(self.stdin, "{question}").map_err(|e| bad(e.to_string()))?;
        let mut line = String::new();
        self.stdout.read_line(&mut line).map_err(|e| bad(e.to_string()))?;
        serde_json::from_str(&line).map_err(|e| bad(format!("{e} in `{}`", line.trim())))
    }
}

impl Drop for EngineProcess {
    fn drop(&mut self) {
        // Asks the child process to end and waits for it. If it has ended already, the request has no reader.
        _ = writeln!(self.stdin, "{}", json!({ "op": "end" }));
        _ = self.child.wait();
    }
}

#[derive(Deserialize)]
struct EngineList {
    engines: Vec<String>,
}

#[derive(Deserialize)]
struct BuildReply {
    bytes: f64,
    cpu_s: f64,
}

#[derive(Deserialize)]
struct SearchReply {
    /// `None` if the engine can't run this search.
    cpu_us: Option<f64>,
    found: Vec<Vec<i64>>,
}

pub(crate) struct ExternalEngine {
    process: Rc<RefCell<EngineProcess>>,
    name: String,
    bytes: f64,
    cpu_s: f64,
}

/// Starts the script, gives it the dataset, and lets it build its engines.
pub(crate) fn start_engines(
    script: &Path,
    set: &BenchDataset,
    progress: &dyn Fn(&str),
) -> Result<Vec<ExternalEngine>, BenchError> {
    let folder = std::env::temp_dir().join(format!("bailiwick-ann-{}", std::process::id()));
    std::fs::create_dir_all(&folder).map_err(|e| BenchError::from_io_error(&folder, e))?;
    set.export(&folder)?;
    let mut process = spawn_script(script)?;
    let metric = match set.space.metric {
        Metric::Cosine => "cosine",
        Metric::InnerProduct => "ip",
        Metric::L2 => "l2",
    };
    let question = json!({ "op": "load", "folder": folder, "width": set.space.dimensions,
        "metric": metric, "cases": set.cases.len(), "k": K });
    let EngineList { engines } = process.request(&question)?;
    let process = Rc::new(RefCell::new(process));
    let mut peers = Vec::new();
    for name in engines {
        progress(&format!("building {name}"));
        let BuildReply { bytes, cpu_s } =
            process.borrow_mut().request(&json!({ "op": "build", "engine": name }))?;
        peers.push(ExternalEngine { process: Rc::clone(&process), name, bytes, cpu_s });
    }
    std::fs::remove_dir_all(&folder).map_err(|e| BenchError::from_io_error(&folder, e))?;
    Ok(peers)
}

fn spawn_script(script: &Path) -> Result<EngineProcess, BenchError> {
    let mut command = Command::new("python3");
    command.arg(script).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().map_err(|e| BenchError::from_io_error(script, e))?;
    let stdin = child.stdin.take();
    let stdout = child.stdout.take();
    let no_pipe = || BenchError::Peers { why: "it has no pipes".to_owned() };
    let stdout = BufReader::new(stdout.ok_or_else(no_pipe)?);
    Ok(EngineProcess { stdin: stdin.ok_or_else(no_pipe)?, stdout, child })
}

impl BenchEngine for ExternalEngine {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn bytes_per_vector(&self) -> f64 {
        self.bytes
    }

    fn build_cpu_s(&self) -> f64 {
        self.cpu_s
    }

    fn run_pass(
        &mut self,
        set: &BenchDataset,
        case: usize,
        ef: usize,
    ) -> Result<Option<PassResult>, BenchError> {
        let queries = set.case_queries(case).count();
        let question = json!({ "op": "search", "engine": self.name, "case": case, "ef": ef,
            "queries": queries });
        let reply: SearchReply = self.process.borrow_mut().request(&question)?;
        let Some(cpu_us) = reply.cpu_us else { return Ok(None) };
        let rows = |found: &Vec<i64>| found.iter().filter_map(|&r| u32::try_from(r).ok()).collect();
        let found = reply.found.iter().map(rows).collect();
        Ok(Some(PassResult { found, cpu_us, ..PassResult::default() }))
    }
}
