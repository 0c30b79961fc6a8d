//! The fuzz targets, one for each decoder. A decoder gets any bytes. It must not panic, hang or allocate memory
//! without a bound.

use std::cell::RefCell;
use std::path::Path;
use std::sync::LazyLock;

use bailiwick_ann::{Filter, IndexOptions, LiveIndex, Metric, Predicate, VectorSpace};
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::PackFile;
use bailiwick_auth::{TokenMinter, TokenSettings, TokenVerifier};
use bailiwick_proto::{v1, validate};
use bailiwick_raft::store;
use prost::Message;
use tempfile::TempDir;
use bailiwick_node_users::decision_log;

/// A function that decodes one input.
pub type FuzzTarget = fn(&[u8]);

/// All targets, by name. `run` reads the names from these lines.
pub const TARGETS: [(&str, FuzzTarget); 11] = [
    ("pack", fuzz_pack),
    ("token", fuzz_token),
    ("json", fuzz_json),
    ("protobuf", fuzz_protobuf),
    ("frame", bailiwick_net::fuzz::decode_frames),
    ("log", fuzz_log),
    ("stored", fuzz_stored_values),
    ("carried", fuzz_receipt),
    ("snapshot", fuzz_snapshot),
    ("index", fuzz_index),
    ("files", fuzz_node_files),
];

const NOW: UnixMillis = UnixMillis(1_795_000_000_000);

fn fuzz_pack(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Err(errors) = PackFile::parse(text) {
        assert!(!errors.to_string().is_empty(), "a refusal says why");
    }
}

fn fuzz_token(bytes: &[u8]) {
    static VERIFIER: LazyLock<TokenVerifier> = LazyLock::new(|| {
        let dir = tempfile::tempdir().expect("a folder");
        let issuer = "dev".parse().expect("an issuer");
        let minter = TokenMinter::open(&dir.path().join("key.pem"), issuer, "bailiwick");
        let jwks = dir.path().join("jwks.json");
        minter.expect("a key").write_jwks(&jwks).expect("a key set");
        let settings = TokenSettings::from_key_file(jwks, "dev".parse().expect("an issuer"), Default::default());
        let verifier = TokenVerifier::open(settings).expect("a verifier");
        // The verifier reads the key set again later, so the folder must stay.
        std::mem::forget(dir);
        verifier
    });
    bailiwick_auth::fuzz::verify_token(&VERIFIER, bytes, NOW);
}

fn fuzz_json(bytes: &[u8]) {
    if let Ok(request) = validate::read_json(bytes) {
        let _ = validate::validate_recommend_request(request);
    }
    if let Ok(request) = validate::read_json(bytes) {
        let _ = validate::validate_events(request);
    }
    if let Ok(request) = validate::read_json(bytes) {
        let _ = validate::validate_consent(&request);
    }
    if let Ok(request) = validate::read_json(bytes) {
        let _ = validate::validate_interests(&request);
    }
    if let Ok(row) = validate::read_json(bytes) {
        let _ = validate::validate_import_row(row);
    }
    if let Ok(item) = validate::read_json(bytes) {
        let _ = validate::validate_item(item);
    }
}

fn fuzz_protobuf(bytes: &[u8]) {
    fn read<T: Message + Default>(bytes: &[u8]) -> Option<T> {
        T::decode(bytes).ok()
    }
    read(bytes).map(validate::validate_recommend_request);
    read(bytes).map(validate::validate_events);
    read(bytes).map(validate::validate_item);
    read::<v1::PutConsentRequest>(bytes).map(|request| validate::validate_consent(&request));
    read::<v1::PutInterestsRequest>(bytes).map(|request| validate::validate_interests(&request));
}

fn fuzz_log(bytes: &[u8]) {
    bailiwick_raft::fuzz::decode_log_record(bytes);
    bailiwick_raft::fuzz::decode_raft_values(bytes);
}

fn fuzz_stored_values(bytes: &[u8]) {
    bailiwick_raft::fuzz::decode_applied_state(bytes);
    bailiwick_node_users::fuzz::decode_stored_values(bytes);
}

fn fuzz_receipt(bytes: &[u8]) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        bailiwick_node_users::fuzz::decode_client_texts(text);
    }
}

/// Writes the input to a file and runs a decoder on it. The file is in memory if `/dev/shm` exists.
fn run_on_file(bytes: &[u8], decode: impl FnOnce(&Path)) {
    thread_local!(static DIR: RefCell<Option<TempDir>> = const { RefCell::new(None) });
    DIR.with_borrow_mut(|dir| {
        let memory = Path::new("/dev/shm");
        let parent = if memory.is_dir() { memory.to_owned() } else { std::env::temp_dir() };
        let dir = dir.get_or_insert_with(|| tempfile::tempdir_in(parent).expect("a folder"));
        let path = dir.path().join("input");
        std::fs::write(&path, bytes).expect("a file");
        decode(&path);
    });
}

fn fuzz_snapshot(bytes: &[u8]) {
    run_on_file(bytes, bailiwick_raft::fuzz::read_snapshot);
}

fn fuzz_index(bytes: &[u8]) {
    let space = VectorSpace::new("m1", 3, Metric::L2).expect("a space");
    let options = IndexOptions { threads: 1, memory_max: 64 << 20, ..IndexOptions::default() };
    run_on_file(bytes, |path| {
        let opened = LiveIndex::open(path, &space, options.clone(), None).map(|(index, _)| index);
        let mapped = LiveIndex::open_mapped(path, &space, options, None).map(|file| file.index);
        for index in [opened, mapped].into_iter().flatten() {
            let _ = index.search(&[1.0, 0.0, 0.0], 5, 10, Filter::All);
            let red = Predicate::has_keyword("colour", "red");
            let _ = index.search(&[1.0, 0.0, 0.0], 5, 10, &red);
            let _ = index.matching_rows(&Predicate::between("year", 2, 7));
        }
    });
}

/// Reads small files of a node: the decision log, and those with a checksum.
fn fuzz_node_files(bytes: &[u8]) {
    run_on_file(bytes, |path| {
        let _ = decision_log::read_records(path);
        let _ = store::checked_file::read_checked(path);
    });
}
