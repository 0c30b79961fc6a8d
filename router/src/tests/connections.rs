use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::tests::bounds::{head, raw, reply};
use crate::tests::fake_node::{WAIT_TIMEOUT, rig, rig_with};

const REQUEST: &str = "GET /v1/nothing HTTP/1.1\nhost: x\n\n";
const LAST_REQUEST: &str = "GET /v1/nothing HTTP/1.1\nhost: x\nconnection: close\n\n";

/// Reads one answer with a body, and leaves the connection open.
async fn answer(stream: &mut TcpStream) -> String {
    let found = head(stream).await;
    let length = found.split("content-length: ").nth(1).unwrap().lines().next().unwrap();
    let mut body = vec![0; length.parse().unwrap()];
    stream.read_exact(&mut body).await.unwrap();
    found
}

#[tokio::test]
async fn a_connection_may_rest_between_requests_but_not_for_ever() {
    let rig = rig_with("eu", "EU-DE", |routing| {
        routing.limits.header_timeout = Duration::from_millis(150);
        routing.limits.idle_timeout = Duration::from_secs(2);
    })
    .await;
    let mut stream = raw(rig.router.public_address(), REQUEST).await;
    assert!(answer(&mut stream).await.starts_with("HTTP/1.1 404"));
    // The connection rests for longer than a first head may take.
    tokio::time::sleep(Duration::from_millis(400)).await;
    stream.write_all(REQUEST.replace('\n', "\r\n").as_bytes()).await.unwrap();
    assert!(answer(&mut stream).await.starts_with("HTTP/1.1 404"));
    // The head of a later request is never finished.
    stream.write_all(b"GET /v1").await.unwrap();
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(Duration::from_secs(6), stream.read_to_end(&mut rest)).await;
    assert!(closed.is_ok(), "the connection is still open");
    rig.end().await;
}

#[tokio::test]
async fn one_address_can_not_take_all_connections_unless_it_is_a_proxy() {
    let check = async |proxies: &[&str], expected: &str| {
        let rig = rig_with("eu", "EU-DE", |routing| {
            routing.limits.connections_per_peer_max = 2;
            routing.trusted_proxies = proxies.iter().map(|text| text.parse().unwrap()).collect();
        })
        .await;
        let mut open = Vec::new();
        for _ in 0..2 {
            let mut stream = raw(rig.router.public_address(), REQUEST).await;
            answer(&mut stream).await;
            open.push(stream);
        }
        let mut third = TcpStream::connect(rig.router.public_address()).await.unwrap();
        // The router may have closed the connection before this is written.
        let _ = third.write_all(LAST_REQUEST.replace('\n', "\r\n").as_bytes()).await;
        let found = reply(&mut third, WAIT_TIMEOUT).await;
        assert_eq!(found.lines().next().unwrap_or_default(), expected, "{proxies:?}");
        drop(open);
        rig.end().await;
    };
    check(&[], "").await;
    check(&["127.0.0.0/8"], "HTTP/1.1 404 Not Found").await;
}

#[tokio::test]
async fn a_client_that_does_not_read_its_answer_loses_the_connection() {
    let rig = rig_with("eu", "EU-DE", |routing| {
        routing.limits.write_timeout = Duration::from_millis(100);
    })
    .await;
    let slow = bailiwick_auth::direct_client_builder()
        .http2_prior_knowledge()
        .http2_initial_stream_window_size(1024)
        .build()
        .unwrap();
    let response = slow.get(rig.url("/openapi.json")).send().await.unwrap();
    assert_eq!(response.status(), 200);
    rig.until(|rig| rig.router.state.metrics.connections.get() == 0).await;
    assert!(response.bytes().await.is_err(), "the rest of the answer was kept");
    rig.end().await;
}

#[tokio::test]
async fn who_has_many_unread_answers_gets_no_more() {
    let rig = rig("eu", "EU-DE").await;
    let peer = "127.0.0.1".parse().ok();
    let unread = rig.router.state.unread_bytes.acquire(peer, 1 << 30);
    assert_eq!(rig.send("POST", "/v1/recommendations", &[], "").await.0, 429);
    drop(unread);
    assert_eq!(rig.send("POST", "/v1/recommendations", &[], "").await.0, 200);
    rig.end().await;
}

/// The limit of requests at the nodes begins at 64.
#[tokio::test]
async fn clients_that_send_no_body_do_not_keep_others_out() {
    let rig = rig("eu", "EU-DE").await;
    let silent = "POST /v1/recommendations HTTP/1.1\nhost: x\ncontent-length: 10\n\n";
    let mut open = Vec::new();
    let mut check = async |clients: usize, expected: (u16, u16)| {
        while open.len() < clients {
            open.push(raw(rig.router.public_address(), silent).await);
        }
        let waiting = i64::try_from(clients).unwrap();
        rig.until(|rig| rig.router.state.metrics.in_flight.get() == waiting).await;
        let with_body = rig.send("POST", "/v1/recommendations", &[], "{}").await.0;
        let without_body = rig.send("POST", "/v1/recommendations", &[], "").await.0;
        assert_eq!((with_body, without_body), expected, "{clients} silent clients");
    };
    check(100, (200, 200)).await;
    // One address may have 128 bodies on their way.
    check(128, (429, 200)).await;
    drop(open);
    rig.end().await;
}
