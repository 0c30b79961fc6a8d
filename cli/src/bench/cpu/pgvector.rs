//! Measures pgvector on the part of the newest model that Bailiwick's own index searches.
//!
//! It has an HNSW index with its default settings, and finds the 100 best items, as a source does. Only the server's
//! processor time counts.

use std::fmt::Write as _;
use std::fs;
use std::io::{Seek as _, Write as _};
use std::process::Command;

use bailiwick_cli_client::dev::StateLayout;
use bailiwick_core::rng::CounterRng;
use bailiwick_learning::EmbeddingModel;
use bailiwick_node_ranking::models::ModelFile;

use super::report::SearchCost;
use crate::bench::BenchError;

const SEARCHES: u32 = 2000;
const HISTORY_ITEMS: u64 = 50;
/// Prints the nanoseconds that the server's process has run.
const READ_TIME: &str = "SELECT 'ns ' || split_part(pg_read_file('/proc/self/schedstat'), ' ', 1);";

fn read_model(layout: &StateLayout) -> Option<EmbeddingModel> {
    let nodes = fs::read_dir(layout.node_dir("")).ok()?.flatten();
    let files =
        nodes.flat_map(|node| fs::read_dir(node.path().join("data/models"))).flatten().flatten();
    let models = files.filter(|file| file.path().extension().is_some_and(|it| it == "model"));
    let newest = models.max_by_key(|file| file.metadata().and_then(|it| it.modified()).ok())?;
    Some(ModelFile::decode(&fs::read(newest.path()).ok()?).ok()?.model)
}

fn write_script(model: &EmbeddingModel, items: &[u32]) -> String {
    let dimensions = model.dimensions();
    let mut script = format!(
        "CREATE EXTENSION IF NOT EXISTS vector;\nCREATE TEMP TABLE items (id int, v vector({dimensions}));\n\
         COPY items FROM stdin;\n"
    );
    for item in items {
        let vector = model.target_vectors().row(*item as usize).unwrap_or_default();
        let _ = writeln!(script, "{item}\t{vector:?}");
    }
    let _ = writeln!(
        script,
        "\\.\nCREATE INDEX ON items USING hnsw (v vector_ip_ops);\nANALYZE items;\nSET hnsw.ef_search = 100;\n\
         PREPARE search(vector) AS SELECT id FROM items ORDER BY v <#> $1 LIMIT 100;\n{READ_TIME}"
    );
    for draws in (0..SEARCHES).map(|search| CounterRng::new(search.into())) {
        let history = (0..HISTORY_ITEMS)
            .filter_map(|at| items.get(draws.draw_below(at, items.len() as u64) as usize));
        let query = model.pool_history(history.map(|item| (*item, 1.0))).unwrap_or_default();
        let _ = writeln!(script, "EXECUTE search('{query:?}');");
    }
    script + READ_TIME
}

pub(super) fn measure_search(url: &str, layout: &StateLayout) -> Result<SearchCost, BenchError> {
    let model =
        read_model(layout).ok_or_else(|| BenchError::Cpu("no node has a model's file".into()))?;
    let items = (0..).zip(model.target_vectors().rows()).map(|(item, _)| item);
    let items: Vec<_> = items.filter(|item| model.has_embedding(*item)).collect();
    let run_script = || {
        let mut script = tempfile::tempfile()?;
        script.write_all(write_script(&model, &items).as_bytes())?;
        script.rewind()?;
        Command::new("psql")
            .args(["-qAtX", "-v", "ON_ERROR_STOP=1", "--dbname", url])
            .stdin(script)
            .output()
    };
    let output =
        run_script().map_err(|error| BenchError::Cpu(format!("psql does not start: {error}")))?;
    let printed = String::from_utf8_lossy(&output.stdout);
    let times = printed.lines().filter_map(|line| line.strip_prefix("ns ")?.parse::<f64>().ok());
    let [before, after] = times.collect::<Vec<_>>()[..] else {
        return Err(BenchError::Cpu(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    };
    let cpu_ms = (after - before) / 1e6 / f64::from(SEARCHES);
    Ok(SearchCost { cpu_ms, vectors: items.len(), dimensions: model.dimensions() })
}
