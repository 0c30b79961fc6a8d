//! Tests of `bailiwick import` with the address of a feed. Each address holds a secret.

use axum::Router;
use axum::http::HeaderMap;
use axum::response::{Html, Redirect};
use axum::routing::get;
use bailiwick_base::TaskSupervisor;

/// Starts a shop on loopback, and returns its host and port.
async fn start_shop() -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let host = listener.local_addr().unwrap().to_string();
    let app = Router::new()
        .route("/s3cret/items", get(async || "id,title\nmug,Blue Mug\n"))
        .route("/s3cret/orders", get(async || "user,item,quantity,price\nann,mug,2,4.50\n"))
        .route("/s3cret/moved", get(async || Redirect::temporary("/s3cret/items")))
        .route("/s3cret/loop", get(async || Redirect::temporary("/s3cret/loop")))
        .route("/s3cret/private", get(async || Redirect::temporary("/login")))
        .route("/s3cret/open", get(async || "id,title,price\nmug,Mug,9\njug,Jug,1"))
        .route(
            "/s3cret/packing",
            get(async |headers: HeaderMap| {
                format!("id,title\nmug,{:?}\n", headers["accept-encoding"])
            }),
        )
        .route("/s3cret/empty", get(async || ""))
        .route("/login", get(async || Html("<!DOCTYPE html><form>Log in</form>")));
    TaskSupervisor::new().spawn("shop", async { axum::serve(listener, app).await.unwrap() });
    host
}

/// Returns whether a dry run succeeded, and all that it printed.
async fn import_feed(args: &[&str]) -> (bool, String) {
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_bailiwick"));
    let output = command.arg("import").args(args).arg("--dry-run").output().await.unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!text.contains("s3cret"), "{text}");
    (output.status.success(), text)
}

#[tokio::test]
async fn a_feed_is_imported_or_gets_a_clear_answer() {
    let host = start_shop().await;
    for (path, succeeds, expected) in [
        ("items", true, "Blue Mug"),
        ("moved", true, "Blue Mug"),
        ("open", true, "jug | Jug"),
        ("packing", true, "mug | gzip"),
        ("loop", false, "redirects too often"),
        ("private", false, "login page"),
        ("missing", false, "status 404"),
        ("empty", false, "has no rows"),
    ] {
        let address = format!("http://shop:s3cret@{host}/s3cret/{path}?key=s3cret");
        let (is_done, text) = import_feed(&["items", &address]).await;
        assert!(is_done == succeeds && text.contains(expected), "{path}: {text}");
    }
    let (_, text) = import_feed(&["items", &format!("ftp://{host}/s3cret")]).await;
    assert!(text.contains("is no https address"), "{text}");
}

#[tokio::test]
async fn orders_come_from_an_address_with_their_amounts() {
    let address = format!("http://{}/s3cret/orders", start_shop().await);
    let (_, text) = import_feed(&["events", &address, "--currency", "eur"]).await;
    assert!(text.contains("ann | purchase | mug | 2 × 4.50 EUR"), "{text}");
}
