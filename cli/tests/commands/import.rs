//! Tests of `bailiwick import` against routers that record what they get.

use std::sync::Arc;

use axum::routing::post;
use axum::{Json, Router};
use bailiwick_base::TaskSupervisor;
use http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use serde_json::{Value, json};

const EVENTS: &str = "user,item,country\nzoe,a,Germany\nbob,a,US\nann,b,DE\nraj,a,IN\nkim,a,\nlee,a,lee@mail.example\n";

/// Imports [`EVENTS`], and returns the lines of the output.
async fn import_events(flags: String) -> Result<Vec<Value>, String> {
    import_table(EVENTS, &flags).await
}

async fn import_table(table: &str, flags: &str) -> Result<Vec<Value>, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, table).unwrap();
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_bailiwick"));
    command.args(["import", "events", "--json"]).arg(file.path()).args(flags.split(' '));
    let output = command.output().await.unwrap();
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).trim().to_owned());
    }
    Ok(serde_json::Deserializer::from_slice(&output.stdout)
        .into_iter()
        .map(Result::unwrap)
        .collect())
}

/// Starts the routers `/eu` and `/us`. A token is the name of its domain. The first call at `/eu` gets `first_status`.
/// Returns their common address, and the people of each call.
async fn start_routers(first_status: StatusCode) -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let base = address.clone();
    let calls = Arc::new(Mutex::new(Vec::<String>::new()));
    let homes = async move |headers: HeaderMap, body: String| {
        assert!(!body.contains("lee"));
        let domain = headers["authorization"].to_str().unwrap().trim_start_matches("Bearer ");
        let known = [("DE", "eu"), ("US", "us"), ("IN", "in")].into_iter();
        let homes: Value = known.filter(|(code, _)| body.contains(code)).collect();
        Json(json!({
            "domain": domain, "edge": format!("{base}/{domain}"), "homes": homes,
            "running_domains": ["eu", "us"],
        }))
    };
    let mut app = Router::new().route("/us/v1/import/homes", post(homes));
    for domain in ["eu", "us"] {
        let calls = Arc::clone(&calls);
        let events = async move |body: String| {
            let rows: Vec<Value> = body.lines().map(|line| line.parse().unwrap()).collect();
            let people: Vec<&str> =
                rows.iter().map(|row| row["person"].as_str().unwrap()).collect();
            let call = format!("{domain}: {}", people.join(" "));
            let mut calls = calls.lock();
            let status = if domain == "eu" && !calls.contains(&call) {
                first_status
            } else {
                StatusCode::OK
            };
            calls.push(call);
            calls.sort();
            let left_out: Vec<_> = (rows.len() == 2)
                .then(|| json!({"reason": "too old", "count": 1, "lines": [2]}))
                .into_iter()
                .collect();
            (status, Json(json!({"linked": 1, "left_out": left_out})))
        };
        app = app.route(&format!("/{domain}/v1/import/events"), post(events));
    }
    TaskSupervisor::new().spawn("routers", async { axum::serve(listener, app).await.unwrap() });
    (address, calls)
}

#[tokio::test]
async fn each_row_goes_to_its_own_domain_only() {
    let (address, calls) = start_routers(StatusCode::SERVICE_UNAVAILABLE).await;
    let output =
        import_events(format!("--router {address}/us --token eu --token us")).await.unwrap();
    assert_eq!(*calls.lock(), ["eu: ann zoe", "eu: ann zoe", "us: bob"]);
    let lines: Vec<&Value> =
        output[0]["reported"].as_array().unwrap().iter().map(|row| &row["line"]).collect();
    assert_eq!(lines, [2, 5, 6, 7]);
    assert_eq!((&output[0]["linked"], &output[0]["left_out"]), (&json!(2), &json!(4)));
    assert!(!output[0].to_string().contains("lee"));
}

#[tokio::test]
async fn a_refusal_for_a_running_domain_without_a_token_fails_the_import() {
    let (address, calls) = start_routers(StatusCode::OK).await;
    let flags = format!("--router {address}/us --token eu");
    let table = "user,item,country,consent\nann,a,DE,granted\nraj,a,IN,withdrawn\n";
    import_table(table, &flags).await.expect("the cluster has no domain for India");
    let error = import_table(&format!("{table}bob,a,US,withdrawn\n"), &flags).await.unwrap_err();
    assert!(
        error.ends_with("line 4: the home is in the domain `us`, so add its --token"),
        "{error}"
    );
    assert_eq!(*calls.lock(), ["eu: ann", "eu: ann"]);
}

#[tokio::test]
async fn a_call_that_times_out_is_repeated_smaller_and_parts_no_person() {
    let (address, calls) = start_routers(StatusCode::GATEWAY_TIMEOUT).await;
    let rows = ["ann,a,DE\n".repeat(70), "zoe,a,DE\n".repeat(60)].concat();
    let flags = format!("--router {address}/us --token eu");
    import_table(&format!("user,item,country\n{rows}"), &flags).await.unwrap();
    let mut sizes: Vec<_> = calls.lock().iter().map(|call| call.matches(' ').count()).collect();
    sizes.sort_unstable();
    assert_eq!(sizes, [60, 60, 70, 70, 130], "each call times out once");
}

#[tokio::test]
async fn a_stopped_import_names_the_line_to_go_on_from() {
    let (address, calls) = start_routers(StatusCode::UNAUTHORIZED).await;
    let flags = format!("--router {address}/us --token eu --from-line 4");
    let error = import_events(flags.clone()).await.unwrap_err();
    assert!(error.contains("get a new token") && error.ends_with("--from-line 4"), "{error}");
    import_events(flags).await.unwrap();
    assert_eq!(*calls.lock(), ["eu: ann", "eu: ann"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_large_file_goes_person_by_person_and_goes_on_from_a_part() {
    let (address, calls) = start_routers(StatusCode::UNAUTHORIZED).await;
    // Rows without a token fill more than a batch. They stand between the two rows of joe, whose part is the first.
    let filler: String = (0..1000).map(|n| format!("raj{n},a,IN\n").repeat(350)).collect();
    let table = format!("user,item,country\njoe,a,US\nzoe,a,DE\n{filler}joe,b,US\n");
    let flags = format!("--router {address}/us --token eu --token us");
    let error = import_table(&table, &flags).await.unwrap_err();
    assert!(error.ends_with("--from-part 2"), "{error}");
    import_table(&table, &format!("{flags} --from-part 2")).await.unwrap();
    assert_eq!(*calls.lock(), ["eu: zoe", "eu: zoe", "us: joe joe"]);
    let error = import_events(format!("{flags} --from-part 2")).await.unwrap_err();
    assert!(error.contains("--from-part is at most 1"), "{error}");
}

#[tokio::test]
async fn a_dry_run_needs_no_cluster() {
    let output = import_events("--dry-run".to_owned()).await.unwrap();
    assert_eq!(
        (&output[0]["line"], &output[0]["home"], &output[6]["events"]),
        (&json!(2), &json!("DE"), &json!(6))
    );
    assert!(import_events("--dir /nowhere".to_owned()).await.unwrap_err().contains("--router"));
}
