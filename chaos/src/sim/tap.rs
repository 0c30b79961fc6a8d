//! The tap that sees every byte on every link. It looks for personal data that left home.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use bailiwick_core::ids::NodeName;
use data_encoding::HEXLOWER;
use memchr::memmem;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use super::trace::short_hex;

/// The mark in everything that a user writes in a simulation.
pub const CANARY_PREFIX: &str = "cnry-";

/// The frames that one process has sent.
#[derive(Debug, Clone, Copy, Default)]
pub struct SentTraffic {
    /// Their number.
    pub frames: u64,
    /// Their bytes.
    pub bytes: u64,
}

#[derive(Default)]
struct TrafficRecord {
    by_sender: BTreeMap<NodeName, SentTraffic>,
    frames: u64,
    bytes: u64,
    /// The digest of all frames, in their order.
    digest: u64,
    /// The keys that stand for users, each with its hexadecimal digits and the user's home.
    keys: BTreeMap<Vec<u8>, (String, String)>,
    /// The keys that were seen at home.
    at_home: BTreeSet<Vec<u8>>,
    leaks: Vec<String>,
}

/// The tap on all links and disks.
pub struct LeakDetector {
    /// The domain of each process.
    domains: BTreeMap<NodeName, String>,
    /// The run's folder. The errors of a disk carry its random name to peers, and the real disk's free bytes.
    root: Vec<u8>,
    seen: Mutex<TrafficRecord>,
}

impl LeakDetector {
    /// Creates a tap that knows the domain of each process.
    pub fn new(domains: BTreeMap<NodeName, String>, root: &Path) -> Self {
        Self { domains, root: root.as_os_str().as_encoded_bytes().into(), seen: Mutex::default() }
    }

    /// Looks for `key` from now on. It stands for a user whose home is the domain `home`.
    pub fn watch_key(&self, key: &[u8], home: &str) {
        let hex = HEXLOWER.encode(key);
        self.seen.lock().keys.insert(key.to_vec(), (hex, home.to_owned()));
    }

    /// Inspects bytes that one process sends to another.
    pub fn inspect_traffic(&self, from: &NodeName, to: &NodeName, bytes: &[u8]) {
        let at = |name| self.domains.get(name).map_or("", String::as_str);
        let mut record = self.seen.lock();
        let sent = record.by_sender.entry(from.clone()).or_default();
        sent.frames += 1;
        sent.bytes += bytes.len() as u64;
        record.frames += 1;
        record.bytes += bytes.len() as u64;
        let digest = Sha256::new().chain_update(record.digest.to_be_bytes());
        let digest = digest.chain_update(from.as_str()).chain_update(to.as_str());
        let is_disk_error = memmem::find(bytes, &self.root).is_some();
        let digest = digest.chain_update(if is_disk_error { &[] } else { bytes }).finalize();
        record.digest = u64::from_be_bytes(digest.first_chunk().copied().unwrap_or_default());
        let link = format!("on the link from {from} to {to}");
        if at(from) == at(to) {
            record.record_home_keys(at(from), bytes);
        }
        record.record_leaks(&link, &[at(from), at(to)], bytes);
    }

    /// Inspects a file on a disk in `domain`.
    pub fn inspect_disk(&self, node: &NodeName, domain: &str, what: &str, bytes: &[u8]) {
        let mut record = self.seen.lock();
        record.record_home_keys(domain, bytes);
        record.record_leaks(&format!("on the disk of {node}, {what}"), &[domain], bytes);
    }

    /// Returns the keys that were never seen at home, and the leaks.
    pub fn unseen_keys_and_leaks(&self) -> (Vec<String>, Vec<String>) {
        let record = self.seen.lock();
        let unseen = record.keys.keys().filter(|key| !record.at_home.contains(*key));
        (unseen.map(|key| short_hex(key)).collect(), record.leaks.clone())
    }

    /// Returns what each process has sent since the last call.
    pub fn take_sent_traffic(&self) -> BTreeMap<NodeName, SentTraffic> {
        std::mem::take(&mut self.seen.lock().by_sender)
    }

    /// Returns the number of frames, the number of bytes, and a digest of both links and contents.
    pub fn summarize_traffic(&self) -> (u64, u64, String) {
        let record = self.seen.lock();
        (record.frames, record.bytes, format!("{:016x}", record.digest))
    }
}

impl TrafficRecord {
    fn record_home_keys(&mut self, domain: &str, bytes: &[u8]) {
        let here = self.keys.iter().filter(|(key, (hex, home))| {
            *home == domain && !self.at_home.contains(*key) && contains_user_key(bytes, key, hex)
        });
        let here: Vec<Vec<u8>> = here.map(|(key, _)| key.clone()).collect();
        self.at_home.extend(here);
    }

    fn record_leaks(&mut self, place: &str, domains: &[&str], bytes: &[u8]) {
        let foreign = |home: &String| domains.iter().any(|domain| domain != home);
        let found = self
            .keys
            .iter()
            .filter(|(key, (hex, home))| foreign(home) && contains_user_key(bytes, key, hex));
        let found: Vec<_> =
            found.map(|(key, _)| format!("{place}: key {}", short_hex(key))).collect();
        self.leaks.extend(found);
        let plain = self.keys.values().any(|(_, home)| foreign(home))
            && memmem::find(bytes, CANARY_PREFIX.as_bytes()).is_some();
        if plain {
            self.leaks.push(format!("{place}: text of a user, in the clear"));
        }
    }
}

/// Returns whether the bytes contain a key, as it is or in hexadecimal digits.
fn contains_user_key(bytes: &[u8], key: &[u8], hex: &str) -> bool {
    memmem::find(bytes, key).is_some() || memmem::find(bytes, hex.as_bytes()).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_abroad_is_found_and_one_that_was_never_seen_at_home_is_told() {
        let name = |text: &str| text.parse::<NodeName>().unwrap();
        let places = [("eu-1", "eu"), ("eu-2", "eu"), ("us-1", "us")];
        let tap = LeakDetector::new(
            places.map(|(n, d)| (name(n), d.to_owned())).into(),
            Path::new("/run"),
        );
        tap.watch_key(&[7; 32], "eu");
        tap.inspect_traffic(&name("eu-1"), &name("eu-2"), b"nothing");
        assert_eq!(tap.unseen_keys_and_leaks().0.len(), 1);
        tap.inspect_traffic(&name("eu-1"), &name("eu-2"), &[7; 40]);
        assert_eq!(tap.unseen_keys_and_leaks(), (vec![], vec![]));
        tap.inspect_traffic(&name("eu-1"), &name("us-1"), &[7; 40]);
        tap.inspect_traffic(&name("us-1"), &name("us-1"), &[7; 40]);
        tap.inspect_traffic(&name("eu-1"), &name("us-1"), "07".repeat(32).as_bytes());
        assert_eq!(tap.unseen_keys_and_leaks().1.len(), 3);
    }
}
