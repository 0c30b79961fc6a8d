//! Tests of events that wait for their group.

use std::assert_matches;
use std::cell::RefCell;

use bailiwick_core::pinned::LocalDomain;
use bailiwick_core::policy::{AgeAssurance, AgeBand, GlobalPrivacyControl, Service};
use futures::future::BoxFuture;

use super::*;
use crate::StoredRequestFacts;
use crate::testing::{NOW, cipher_with_epochs, test_cipher, test_event, test_user_key};

const GROUP: &str = "users-eu-0";
const HOUR: i64 = 3_600_000;

fn batch(id: &str, received: UnixMillis) -> BufferedBatch {
    BufferedBatch {
        is_from_backend: true,
        sender_reach: SenderReach { is_for_resident: true, homes: vec!["EU".parse().unwrap()] },
        name: Some(Default::default()),
        issued_at_max: Some(received),
        user_key: test_user_key("alice"),
        received_at: received,
        requested_at: received.plus_ms(-7),
        request_facts: StoredRequestFacts {
            home: "EU-DE".parse().unwrap(),
            location: "EU-FR".parse().unwrap(),
            service: Service::Social,
            age_band: AgeBand::SixteenSeventeen,
            age_assurance: AgeAssurance::Verified,
            gpc: GlobalPrivacyControl::Sent,
            stated_at: received.plus_ms(-7),
        },
        events: vec![test_event(id, "canary-item", "like")],
    }
}

struct Story {
    root: tempfile::TempDir,
    buffer: EventBuffer,
}

impl Story {
    fn new() -> Self {
        Self::within(BufferBounds::default())
    }

    fn within(bounds: BufferBounds) -> Self {
        let root = tempfile::tempdir().unwrap();
        let buffer =
            EventBuffer::open(&root.path().join("buffer"), bounds, BlockingExecutor::Inline)
                .unwrap();
        Self { root, buffer }
    }

    /// Ends the process in any way, and opens the same directory in another one.
    fn restarted(self) -> Self {
        let bounds = self.buffer.bounds;
        let buffer =
            EventBuffer::open(&self.root.path().join("buffer"), bounds, BlockingExecutor::Inline)
                .unwrap();
        Self { root: self.root, buffer }
    }

    fn put(&self, group: &str, id: &str, received: UnixMillis) {
        self.buffer.store_batch(&test_cipher(group), &batch(id, received)).unwrap();
    }

    fn files(&self) -> Vec<PathBuf> {
        let mut files: Vec<_> = fs::read_dir(self.root.path().join("buffer"))
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect();
        files.sort();
        files
    }

    /// Delivers with the outcome that `verdict` gives for each event id. Returns the ids that were offered, in order.
    async fn deliver(
        &self,
        now: UnixMillis,
        verdict: impl Fn(&str) -> DeliveryOutcome,
    ) -> (Vec<String>, FlushReport) {
        let offered = RefCell::new(Vec::new());
        let home = LocalDomain::from_certificate("eu".parse().unwrap());
        let deliver = |found: Pinned<BufferedBatch>| -> BoxFuture<'static, DeliveryOutcome> {
            let found = found.into_local(&home).unwrap();
            assert_eq!(found, batch(found.events[0].id.as_str(), found.received_at));
            let id = found.events[0].id.as_str().to_owned();
            let verdict = verdict(&id);
            offered.borrow_mut().push(id);
            Box::pin(async move { verdict })
        };
        let flushed =
            self.buffer.flush_batches(now, |group| Some(test_cipher(&group.to_string())), deliver);
        let flushed = flushed.await.unwrap();
        (offered.into_inner(), flushed)
    }
}

#[tokio::test]
async fn batches_outlive_the_process_and_arrive_oldest_first() {
    let story = Story::new();
    for (id, hours) in [("b", 2), ("a", 1), ("c", 3)] {
        story.put(GROUP, id, NOW.plus_ms(hours * HOUR));
    }
    let story = story.restarted();
    story.put(GROUP, "d", NOW.plus_ms(4 * HOUR));
    assert_eq!(story.buffer.usage().batches, 4);
    let (offered, flushed) =
        story.deliver(NOW.plus_ms(5 * HOUR), |_| DeliveryOutcome::Delivered).await;
    assert_eq!(offered, ["a", "b", "c", "d"]);
    assert_eq!(flushed, FlushReport { delivered: 4, ..FlushReport::default() });
    assert_eq!(story.buffer.usage(), BufferUsage::default());
    assert!(story.restarted().files().is_empty());
}

#[tokio::test]
async fn a_group_that_is_not_back_keeps_its_order_and_holds_up_nobody_else() {
    let story = Story::new();
    story.put(GROUP, "a", NOW);
    story.put("users-eu-1", "b", NOW.plus_ms(1));
    story.put(GROUP, "c", NOW.plus_ms(2));
    let not_a =
        |id: &str| if id == "a" { DeliveryOutcome::Deferred } else { DeliveryOutcome::Delivered };
    let (offered, flushed) = story.deliver(NOW.plus_ms(HOUR), not_a).await;
    assert_eq!(offered, ["a", "b"]);
    assert_eq!((flushed.delivered, flushed.waiting), (1, 2));
    let (offered, _) = story.deliver(NOW.plus_ms(HOUR), |_| DeliveryOutcome::Delivered).await;
    assert_eq!(offered, ["a", "c"]);
}

#[tokio::test]
async fn a_batch_whose_law_is_not_known_waits_alone() {
    let story = Story::new();
    story.put(GROUP, "a", NOW);
    story.put(GROUP, "b", NOW.plus_ms(1));
    let not_a =
        |id: &str| if id == "a" { DeliveryOutcome::Undecided } else { DeliveryOutcome::Delivered };
    let (_, flushed) = story.deliver(NOW.plus_ms(HOUR), not_a).await;
    assert_eq!((flushed.delivered, flushed.waiting), (1, 1));
}

#[tokio::test]
async fn what_was_withdrawn_meanwhile_is_dropped_for_good() {
    let story = Story::new();
    story.put(GROUP, "a", NOW);
    let (_, flushed) = story.deliver(NOW, |_| DeliveryOutcome::Dropped).await;
    assert_eq!((flushed.dropped, flushed.waiting), (1, 0));
    assert!(story.files().is_empty());
}

#[tokio::test]
async fn a_day_old_batch_is_not_delivered() {
    let story = Story::new();
    story.put(GROUP, "old", NOW);
    story.put(GROUP, "new", NOW.plus_ms(1));
    let (offered, flushed) =
        story.deliver(NOW.plus_ms(24 * HOUR + 1), |_| DeliveryOutcome::Delivered).await;
    assert_eq!(offered, ["new"]);
    assert_eq!(flushed.expired, 1);
}

#[tokio::test]
async fn a_crash_leaves_whole_batches_or_none() {
    let story = Story::new();
    story.put(GROUP, "whole", NOW);
    for id in ["cut", "flipped", "empty"] {
        story.put(GROUP, id, NOW.plus_ms(1));
    }
    let files = story.files();
    let bytes = fs::read(&files[1]).unwrap();
    fs::write(&files[1], &bytes[..bytes.len() / 2]).unwrap();
    let mut bytes = fs::read(&files[2]).unwrap();
    bytes[40] ^= 1;
    fs::write(&files[2], &bytes).unwrap();
    fs::write(&files[3], b"").unwrap();
    // The process was killed before the rename, so this batch was never acknowledged.
    for ending in ["part", "events.part"] {
        fs::write(files[0].with_file_name(format!("{:020}-{:020}.{ending}", 7, 7)), b"half")
            .unwrap();
    }
    fs::write(files[0].with_file_name("notes.txt"), b"not ours").unwrap();
    let story = story.restarted();
    assert_eq!(story.buffer.usage().batches, 1);
    let (offered, _) = story.deliver(NOW.plus_ms(1), |_| DeliveryOutcome::Delivered).await;
    assert_eq!(offered, ["whole"]);
    let endings: Vec<_> =
        story.files().iter().map(|f| f.extension().unwrap().to_str().unwrap().to_owned()).collect();
    assert_eq!(endings, ["torn", "torn", "torn", "txt"]);
    // Files that were moved aside are personal too, and are removed after a day.
    story.deliver(NOW.plus_ms(25 * HOUR), |_| DeliveryOutcome::Delivered).await;
    assert_eq!(story.files().len(), 1);
}

/// An operator deletes files of the buffer while the node runs. The other batches are still delivered.
#[tokio::test]
async fn a_file_that_vanished_holds_up_no_other() {
    let story = Story::new();
    for (id, ms) in [("gone", 0), ("a", 1), ("old", -25 * HOUR)] {
        story.put(GROUP, id, NOW.plus_ms(ms));
    }
    let files = story.files();
    fs::remove_file(&files[0]).unwrap();
    fs::remove_file(&files[1]).unwrap();
    let (offered, flushed) = story.deliver(NOW.plus_ms(1), |_| DeliveryOutcome::Delivered).await;
    assert_eq!(offered, ["a"]);
    assert_eq!((flushed.expired, flushed.missing, flushed.delivered), (1, 1, 1));
    assert_eq!(story.buffer.usage(), BufferUsage::default());
}

/// A folder in the place of a file can't be read, like a file on a bad sector.
#[tokio::test]
async fn a_file_that_can_not_be_read_is_reported_and_holds_up_no_other() {
    let story = Story::new();
    story.put(GROUP, "bad", NOW);
    story.put(GROUP, "a", NOW.plus_ms(1));
    let bad = story.files().remove(0);
    fs::remove_file(&bad).unwrap();
    fs::create_dir(&bad).unwrap();
    let taken =
        |_| -> BoxFuture<'static, _> { Box::pin(std::future::ready(DeliveryOutcome::Delivered)) };
    let flushed = story.buffer.flush_batches(NOW, |_| Some(test_cipher(GROUP)), taken).await;
    assert_matches!(flushed, Err(BufferError::Io { what: "read", .. }));
    assert_eq!(story.buffer.usage().batches, 1, "the other one is delivered");
}

#[tokio::test]
async fn a_node_that_lacks_the_key_keeps_the_batch() {
    let story = Story::new();
    story.put(GROUP, "a", NOW);
    let other = |_: &GroupId| Some(cipher_with_epochs(GROUP, &[(2, 2)]));
    let never =
        |_| -> BoxFuture<'static, _> { Box::pin(std::future::ready(DeliveryOutcome::Delivered)) };
    let flushed = story.buffer.flush_batches(NOW, other, never).await.unwrap();
    assert_eq!(flushed, FlushReport { waiting: 1, ..FlushReport::default() });
    let flushed = story.buffer.flush_batches(NOW, |_| None, never).await.unwrap();
    assert_eq!(flushed.waiting, 1, "its group is not on this node now");
    assert_eq!(story.deliver(NOW, |_| DeliveryOutcome::Delivered).await.1.delivered, 1);
}

#[test]
fn the_bounds_refuse_and_leave_nothing() {
    let story = Story::within(BufferBounds { batches_max: 1, ..BufferBounds::default() });
    story.put(GROUP, "a", NOW);
    let refused = story.buffer.store_batch(&test_cipher(GROUP), &batch("b", NOW)).unwrap_err();
    assert_matches!(refused, BufferError::Full { batches: 1, .. });
    assert_eq!(story.files().len(), 1);
    let story = Story::within(BufferBounds { bytes_max: 10, ..BufferBounds::default() });
    assert!(story.buffer.store_batch(&test_cipher(GROUP), &batch("b", NOW)).is_err());
    assert_eq!(story.buffer.usage(), BufferUsage::default());
}

#[test]
fn a_failing_disk_is_told_and_frees_its_room() {
    let story = Story::new();
    fs::remove_dir_all(story.root.path().join("buffer")).unwrap();
    let error = story.buffer.store_batch(&test_cipher(GROUP), &batch("a", NOW)).unwrap_err();
    assert_eq!(error.kind(), bailiwick_core::error_kind::ErrorKind::Unavailable);
    assert_eq!(story.buffer.usage(), BufferUsage::default());
}

#[test]
fn files_and_their_names_tell_nothing() {
    let story = Story::new();
    story.put(GROUP, "canary-event", NOW);
    for file in story.files() {
        let mut bytes = fs::read(&file).unwrap();
        bytes.extend(file.to_string_lossy().bytes());
        for canary in ["canary-item", "canary-event", "alice", "EU-DE", "16-17"] {
            assert!(!bytes.windows(canary.len()).any(|w| w == canary.as_bytes()), "{canary}");
        }
    }
}
