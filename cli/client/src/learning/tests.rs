//! Tests of the command against a router that gives prepared answers.

use std::assert_matches;
use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use bailiwick_base::TaskSupervisor;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::*;

/// The answer to the start of a run, and the answers to the requests for the status. The last one is repeated.
struct Answers {
    start: (StatusCode, Value),
    statuses: Mutex<Vec<Value>>,
}

async fn answer_status(State(answers): State<Arc<Answers>>) -> Json<Value> {
    let mut left = answers.statuses.lock();
    Json(if left.len() > 1 { left.remove(0) } else { left[0].clone() })
}

async fn answer_start(State(answers): State<Arc<Answers>>) -> (StatusCode, Json<Value>) {
    (answers.start.0, Json(answers.start.1.clone()))
}

async fn learn(
    code: StatusCode,
    body: Value,
    statuses: Vec<Value>,
) -> Result<v1::LearningStatus, LearnError> {
    let supervisor = TaskSupervisor::new();
    let answers = Arc::new(Answers { start: (code, body), statuses: Mutex::new(statuses) });
    let app = Router::new()
        .route(LEARNING_PATH, get(answer_status).post(answer_start))
        .with_state(answers);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = ApiClient::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    supervisor
        .spawn_cancellable("router", async move { axum::serve(listener, app).await.unwrap() });
    run(&client, &v1::StartLearningRequest::default(), |_| {}).await
}

fn failure(kind: &str) -> Value {
    json!({"error": {"kind": kind, "message": "m"}})
}

/// Returns a status in which one node serves the active model, named after the run that made it.
fn status(run: &str, phase: &str, model: &str) -> Value {
    json!({
        "run": {"run": run, "phase": phase},
        "active": {"sha256": model},
        "nodes": [{"node": "eu-west-1", "sha256": model}],
    })
}

#[tokio::test]
async fn a_run_under_way_is_joined() {
    for (code, kind) in [(StatusCode::CONFLICT, "stale"), (StatusCode::FORBIDDEN, "refused")] {
        let running = status("b", "running", "a");
        let statuses = vec![running.clone(), running.clone(), running, status("b", "done", "b")];
        let joined = learn(code, failure(kind), statuses).await.unwrap();
        assert_eq!(joined.active.unwrap().sha256, "b");
        let refused = learn(code, failure(kind), vec![status("a", "done", "a")]).await;
        assert_matches!(refused, Err(LearnError::Client(_)));
    }
}

/// The run before this one is done too, but its model is not the new one.
#[tokio::test]
async fn an_earlier_run_is_not_taken_for_the_new_one() {
    let old = status("a", "done", "a");
    let new = status("b", "done", "b");
    for (code, body) in
        [(StatusCode::OK, old.clone()), (StatusCode::GATEWAY_TIMEOUT, failure("uncertain"))]
    {
        let statuses = vec![old.clone(), old.clone(), status("b", "running", "a"), new.clone()];
        let learned = learn(code, body, statuses).await.unwrap();
        assert_eq!(learned.active.unwrap().sha256, "b");
    }
}

#[tokio::test]
async fn a_model_that_a_node_does_not_serve_is_an_error() {
    let mut waiting = status("b", "done", "b");
    waiting["nodes"][0]["sha256"] = "a".into();
    let client = ApiClient::new("http://127.0.0.1:1").unwrap();
    let waiting: v1::LearningStatus = serde_json::from_value(waiting).unwrap();
    let error = wait_until_served(&client, waiting, Duration::ZERO).await.unwrap_err();
    assert!(
        error.to_string().contains("do not serve it or its item-to-item tables: eu-west-1;"),
        "{error}"
    );
}

#[tokio::test]
async fn lists_from_before_the_run_are_waited_for_also_where_it_lacked_people() {
    let with_lists = |lists_run: &str| {
        let mut both = status("b", "done", "b");
        let nodes =
            json!([{"node": "us-west-1", "lists_run": lists_run}, {"node": "of-release-2"}]);
        both["domains"] = json!([{"domain": "us", "nodes": nodes, "run": {"run": "c", "phase": "failed", "lacks_people": true}}]);
        both
    };
    let statuses = vec![json!({}), with_lists(""), with_lists("a"), with_lists("c")];
    let learned = learn(StatusCode::OK, json!({}), statuses).await.unwrap();
    assert_eq!(learned.domains[0].nodes[0].lists_run(), "c");
}

#[tokio::test]
async fn all_circles_are_waited_for_and_one_without_people_is_no_error() {
    let with_other = |run: Value| {
        let mut both = status("b", "done", "b");
        both["domains"] = json!([{"domain": "us", "run": run}]);
        both
    };
    for lacks_people in [true, false] {
        let failed = with_other(json!({"phase": "failed", "lacks_people": lacks_people}));
        let statuses = vec![json!({}), with_other(json!({"phase": "running"})), failed];
        assert_eq!(learn(StatusCode::OK, json!({}), statuses).await.is_ok(), lacks_people);
    }
}
