use std::time::{Duration, Instant};

use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::tests::fake_node::{Script, WAIT_TIMEOUT, rig, rig_with};

pub(super) async fn raw(address: std::net::SocketAddr, head: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(head.replace('\n', "\r\n").as_bytes()).await.unwrap();
    stream
}

/// Reads until the peer closes the connection or `wait` is over.
pub(super) async fn reply(stream: &mut TcpStream, wait: Duration) -> String {
    let mut found = Vec::new();
    let _ = tokio::time::timeout(wait, stream.read_to_end(&mut found)).await;
    String::from_utf8_lossy(&found).into_owned()
}

/// Reads the head of an answer.
pub(super) async fn head(stream: &mut TcpStream) -> String {
    let mut found = Vec::new();
    let read = async {
        while !found.ends_with(b"\r\n\r\n") {
            found.push(stream.read_u8().await.unwrap());
        }
    };
    tokio::time::timeout(WAIT_TIMEOUT, read).await.unwrap();
    String::from_utf8(found).unwrap()
}

#[tokio::test]
async fn a_foreign_edge_answers_before_the_body_is_read() {
    let rig = rig("us", "US-NY").await;
    let token = rig.token("EU-DE", "events");
    let request = format!(
        "POST /v1/events HTTP/1.1\nhost: x\nauthorization: Bearer {token}\nexpect: 100-continue\n\
         content-length: 1000\n\n"
    );
    let mut stream = raw(rig.router.public_address(), &request).await;
    let found = head(&mut stream).await;
    assert!(found.starts_with("HTTP/1.1 307"), "{found}");
    assert!(found.contains("location: http://eu.example:8080/v1/events"), "{found}");
    rig.end().await;
}

#[tokio::test]
async fn a_redirect_escapes_letters_that_were_sent_unescaped() {
    let rig = rig("us", "US-NY").await;
    let token = rig.token("EU-DE", "person");
    for (target, location) in [
        (
            "/v1/me/consent?revision=é%3A7",
            "http://eu.example:8080/v1/me/consent?revision=%C3%A9%3A7",
        ),
        ("/me/?shop=Köln", "../me?shop=K%C3%B6ln"),
    ] {
        let request = format!("GET {target} HTTP/1.1\nhost: x\nauthorization: Bearer {token}\n\n");
        let found = head(&mut raw(rig.router.public_address(), &request).await).await;
        assert!(found.starts_with("HTTP/1.1 307"), "{found}");
        assert!(found.contains(&format!("location: {location}\r\n")), "{found}");
    }
    rig.end().await;
}

#[tokio::test]
async fn bodies_that_are_too_large_are_not_taken() {
    let rig = rig("eu", "EU-DE").await;
    let large = format!(r#"{{"session": ["{}"]}}"#, "x".repeat(1 << 20));
    let (status, _, found) = rig.send("POST", "/v1/recommendations", &[], large).await;
    assert_eq!((status, &found["error"]["kind"]), (413, &json!("invalid")));
    // The client announces a body and never sends it. The answer does not wait for the body.
    let token = rig.token("EU-DE", "items:write");
    let request = format!(
        "PUT /v1/items HTTP/1.1\nhost: x\nauthorization: Bearer {token}\ncontent-length: 70000000\n\n"
    );
    let mut stream = raw(rig.router.public_address(), &request).await;
    let found = head(&mut stream).await;
    assert!(found.starts_with("HTTP/1.1 413"), "{found}");
    drop(stream);
    rig.end().await;
}

#[tokio::test]
async fn a_refusal_reaches_a_client_that_sends_everything_before_it_reads() {
    let rig = rig("eu", "EU-DE").await;
    let token = rig.token("EU-DE", "events");
    let body = " ".repeat(5 << 20);
    for (token, due) in [(token.as_str(), "413"), ("nobody's", "401")].repeat(10) {
        let request = format!(
            "POST /v1/events HTTP/1.1\nhost: x\nauthorization: Bearer {token}\n\
             content-length: {}\n\n{body}",
            body.len()
        );
        let mut stream = raw(rig.router.public_address(), &request).await;
        let found = head(&mut stream).await;
        assert!(found.starts_with(&format!("HTTP/1.1 {due}")), "{found}");
    }
    rig.end().await;
}

#[tokio::test]
async fn slow_heads_and_bodies_are_given_up() {
    let rig = rig_with("eu", "EU-DE", |routing| {
        routing.limits.header_timeout = Duration::from_millis(150);
        routing.limits.body_timeout = Duration::from_millis(150);
    })
    .await;
    let address = rig.router.public_address();
    let wait = Duration::from_secs(3);
    for begun in ["", "P", "PRI * HTTP/2.0\n", "POST /v1/recommendations HTTP/1.1\nhost:"] {
        let began = Instant::now();
        let mut stream = raw(address, begun).await;
        let found = reply(&mut stream, wait).await;
        assert!(began.elapsed() < Duration::from_secs(2), "{begun:?} was waited for: {found}");
    }
    let head = "POST /v1/recommendations HTTP/1.1\nhost: x\ncontent-length: 10\n\n{";
    let mut stream = raw(address, head).await;
    let found = reply(&mut stream, wait).await;
    assert!(found.starts_with("HTTP/1.1 408"), "{found}");
    let token = rig.token("EU-DE", "items:write");
    let request = format!(
        "PUT /v1/items HTTP/1.1\nhost: x\nauthorization: Bearer {token}\ncontent-length: 99\n\n{{"
    );
    let mut stream = raw(address, &request).await;
    let found = reply(&mut stream, wait).await;
    assert!(found.starts_with("HTTP/1.1 408"), "{found}");
    rig.end().await;
}

#[tokio::test]
async fn more_than_can_be_borne_is_shed_at_once() {
    let rig = rig_with("eu", "EU-DE", |routing| routing.limits.concurrency_max = 2).await;
    let hold = rig.hold_answers().await;
    let ask = || rig.send("POST", "/v1/recommendations", &[], "");
    let (first, second, fastest) = tokio::join!(ask(), ask(), async {
        rig.until(|rig| rig.seen("recommend").len() == 2).await;
        // A busy machine delays some refusals. A queue would delay all.
        let mut fastest = Duration::MAX;
        for _ in 0..10 {
            let began = Instant::now();
            let (status, headers, found) = ask().await;
            fastest = fastest.min(began.elapsed());
            assert_eq!((status, &found["error"]["kind"]), (429, &json!("overloaded")));
            assert_eq!(found["error"]["retry_after_ms"], 500);
            assert!(headers.contains_key("retry-after"));
        }
        drop(hold);
        fastest
    });
    assert_eq!((first.0, second.0), (200, 200));
    assert!(fastest < Duration::from_millis(100), "{fastest:?}");
    rig.end().await;
}

/// Only a request that states a small length is refused before its route, and so before the layer that adds `vary`.
#[tokio::test]
async fn a_refusal_before_the_route_reads_and_counts_like_one_of_the_route() {
    let rig = rig_with("eu", "EU-DE", |routing| routing.limits.concurrency_max = 1).await;
    let state = &rig.router.state;
    let only_place = state.request_permits.try_acquire().unwrap();
    for path in ["/v1/recommendations", "/v1/events"] {
        let mut early = rig.send("POST", path, &[], "{}").await;
        let mut routed = rig.send("POST", path, &[], " ".repeat(5000)).await;
        assert!(routed.1.remove("vary").is_some() && !early.1.contains_key("vary"), "{path}");
        assert!(routed.1.remove("date").is_some() && early.1.remove("date").is_some());
        assert_eq!((early.0, &early), (429, &routed), "{path}");
    }
    let metrics = state.metrics_text();
    assert!(metrics.contains("shed_total 4"), "{metrics}");
    assert!(metrics.contains(r#"{operation="recommend",outcome="overloaded"} 2"#), "{metrics}");
    drop(only_place);
    assert_eq!(rig.send("POST", "/v1/recommendations", &[], "{}").await.0, 200);
    rig.end().await;
}

#[tokio::test]
async fn a_stop_answers_what_is_under_way() {
    let rig = rig("eu", "EU-DE").await;
    let hold = rig.hold_answers().await;
    let request = rig.http.post(rig.url("/v1/recommendations")).send();
    let address = rig.router.public_address();
    let release_when_closed = async {
        let began = Instant::now();
        while TcpStream::connect(address).await.is_ok() {
            assert!(began.elapsed() < WAIT_TIMEOUT, "the port stays open");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        drop(hold);
    };
    let stop = async move {
        rig.until(|rig| !rig.seen("recommend").is_empty()).await;
        tokio::join!(rig.router.stop(WAIT_TIMEOUT), release_when_closed).0
    };
    let (answer, late) = tokio::join!(request, stop);
    assert_eq!(answer.unwrap().status(), 200);
    assert_eq!(late, Vec::<String>::new());
    assert!(TcpStream::connect(address).await.is_err(), "the port is closed");
}

#[tokio::test]
async fn an_impatient_client_marks_no_node_down() {
    let rig = rig("eu", "EU-DE").await;
    for node in rig.nodes.values() {
        node.set(Script::Slow(Duration::from_millis(50)));
    }
    for _ in 0..20 {
        rig.send("POST", "/v1/recommendations", &[("x-request-timeout-ms", "4")], "").await;
        let view = rig.router.state.cluster_view.current();
        assert!(view.nodes.iter().all(|node| node.health.is_up()));
    }
    rig.end().await;
}

#[tokio::test]
async fn a_slow_body_does_not_use_up_the_time_of_the_nodes() {
    let timeout = Duration::from_secs(2);
    let rig = rig_with("eu", "EU-DE", |routing| routing.limits.request_timeout = timeout).await;
    let begun = "POST /v1/recommendations HTTP/1.1\nhost: x\ncontent-length: 2\n\n{";
    let mut stream = raw(rig.router.public_address(), begun).await;
    rig.until(|rig| rig.router.state.metrics.in_flight.get() == 1).await;
    tokio::time::sleep(timeout * 11 / 10).await;
    stream.write_all(b"}").await.unwrap();
    let found = head(&mut stream).await;
    assert!(found.starts_with("HTTP/1.1 200"), "{found}");
    rig.end().await;
}
