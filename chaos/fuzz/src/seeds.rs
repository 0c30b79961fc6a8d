//! First inputs in Bailiwick's binary formats. The product's own encoders write them, because the fuzzer would hardly
//! guess a magic number.

use std::fs;
use std::path::Path;

use bailiwick_ann::{Attributes, IndexOptions, LiveIndex, Metric, VectorSpace};
use bailiwick_proto::v1;
use prost::Message as _;

/// Writes the seeds of a target into `folder`, if it has any.
pub fn write(folder: &Path, target: &str) {
    let put = |name: &str, bytes: Vec<u8>| fs::write(folder.join(name), bytes).expect("a seed");
    match target {
        "index" => write_index(&folder.join("index")),
        "protobuf" => put("protobuf", build_request().encode_to_vec()),
        "files" => put("files", [b"bailiwick decisions 1\n".as_slice(), &[0; 32]].concat()),
        "log" | "stored" | "snapshot" => {
            let snapshot = folder.join("snapshot");
            let seeds = bailiwick_raft::fuzz::build_seed_corpus(&snapshot).expect("seeds");
            put("log", seeds.log);
            put("state", seeds.state);
        }
        _ => {}
    }
}

fn build_request() -> v1::RecommendRequest {
    v1::RecommendRequest { limit: Some(5), session: vec!["a".into()], ..Default::default() }
}

fn write_index(path: &Path) {
    let space = VectorSpace::new("m1", 3, Metric::L2).expect("a space");
    let index = LiveIndex::new(space, IndexOptions { threads: 1, ..IndexOptions::default() });
    let index = index.expect("an index");
    let put = |row: u32| {
        let attributes = Attributes::new().with_keyword("colour", "red");
        let attributes = attributes.with_number("year", row.into());
        let vector = [row as f32, 1.0, (row % 7) as f32];
        index.upsert_with_attributes(row, &vector, &attributes).expect("room");
    };
    for row in 0..9 {
        put(row);
    }
    index.merge().expect("a generation");
    put(4);
    index.save(path, 12).expect("a file");
}
