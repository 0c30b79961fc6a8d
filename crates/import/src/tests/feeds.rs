//! Feeds that a server on loopback sends well or badly.

use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use super::*;

const LIMITS: FeedLimits = FeedLimits { size_mib_max: 1, ..FeedLimits::DEFAULT };

/// Downloads what `serve` writes, and shows its items or the error.
fn fetch_items(limits: FeedLimits, serve: impl FnOnce(TcpStream) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let body = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    body.set_read_timeout(Some(limits.silence_max)).unwrap();
    std::thread::spawn(move || serve(listener.accept().unwrap().0));
    match limits.copy_feed(body) {
        Ok(copy) => {
            let options = ReadOptions { download: Some(Arc::new(copy)), ..ReadOptions::default() };
            show_result(read_items_with(Path::new("https://shop.example/…"), &options), show_item)
        }
        Err(error) => error.to_string(),
    }
}

fn fetch_text(text: &'static str) -> String {
    fetch_items(LIMITS, move |mut stream| stream.write_all(text.as_bytes()).unwrap())
}

#[test]
fn a_feed_is_read_like_a_file() {
    assert_eq!(fetch_text("id,title\n1,<html> for beginners"), "1 <html> for beginners []");
    let feed = "<?xml version=\"1.0\"?><rss><title>Shop</title><item><id>1</id><title>Mug</title></item></rss>";
    assert_eq!(fetch_text(feed), "1 Mug []");
}

#[test]
fn a_login_page_is_no_feed() {
    for page in
        ["\n<!DOCTYPE html><p>Log in", "<!-- shop --><HTML lang=en>", "<form action=/login>"]
    {
        assert!(fetch_text(page).contains("login page"), "{page}");
    }
}

#[test]
fn a_feed_that_never_ends_is_given_up() {
    let flood = |mut stream: TcpStream| while stream.write_all(&[b'a'; 4096]).is_ok() {};
    assert!(fetch_items(LIMITS, flood).starts_with("has not ended after 1 MiB"));
    let drip = |mut stream: TcpStream| {
        while stream.write_all(b"a").is_ok() {
            std::thread::sleep(Duration::from_millis(10));
        }
    };
    let moment = Duration::from_millis(50);
    assert!(fetch_items(FeedLimits { time_max: moment, ..LIMITS }, drip).contains("seconds"));
    let wait = |mut stream: TcpStream| _ = std::io::copy(&mut stream, &mut std::io::sink());
    assert!(
        fetch_items(FeedLimits { silence_max: moment, ..LIMITS }, wait).contains("fell silent")
    );
}

#[test]
fn a_cut_line_gives_no_price() {
    let rows: String = (10..22).map(|id| format!("p{id},Lamp,120.50\n")).collect();
    let whole = format!("id,title,price\n{rows}");
    for lost_bytes in [0, 1, 2, 4, 6, 9] {
        let is_cut = lost_bytes > 1;
        with_file(&whole[..whole.len() - lost_bytes], |path| {
            let file = ItemFile::open(path, &ReadOptions::default()).unwrap();
            assert_eq!(file.has_broken_end(), is_cut);
            assert_eq!(read_items(path).unwrap().0.len(), if is_cut { 11 } else { 12 });
        });
    }
}
