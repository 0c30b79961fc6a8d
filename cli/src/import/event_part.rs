//! The events of one part in memory, by buyer. They wait encoded, which takes a fraction of the memory of messages.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io;

use bailiwick_proto::v1;
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use super::event_spool::{NumberedEvent, name_buyer};

/// The most events of a part. Another number would change the identity of [`SharedOrders`] in files that come again.
pub(super) const PART_ROWS_MAX: usize = 350_000;

#[derive(Default)]
pub(super) struct EventPart {
    pub(super) buyers: BTreeMap<[String; 2], BuyerEvents>,
    pub(super) homes: BTreeSet<String>,
    pub(super) row_count: usize,
}

/// The events of one buyer with their lines, in the order of the file.
#[derive(Default)]
pub(super) struct BuyerEvents(Vec<(u64, Box<[u8]>)>);

impl EventPart {
    pub(super) fn add_event(&mut self, line: u64, event: v1::ImportedEvent) {
        let buyer = self.buyers.entry(name_buyer(&event).map(str::to_owned)).or_default();
        buyer.0.push((line, event.encode_to_vec().into()));
        self.homes.extend(event.home);
        self.row_count += 1;
    }
}

impl BuyerEvents {
    pub(super) fn decode_events(&self) -> io::Result<Vec<NumberedEvent>> {
        self.0
            .iter()
            .map(|(line, bytes)| Ok((*line, v1::ImportedEvent::decode(&**bytes)?)))
            .collect()
    }
}

/// The numbers that several people have, as in a file that counts each customer's orders from 1. The cluster would take
/// them for one order.
#[derive(Default)]
pub(super) struct SharedOrders {
    first_buyers: HashMap<String, usize>,
    shared: HashSet<String>,
}

impl SharedOrders {
    /// Notes an order of the buyer with this position in the part.
    pub(super) fn add_order(&mut self, order: Option<&String>, buyer: usize) {
        if let Some(order) = order
            && *self.first_buyers.entry(order.clone()).or_insert(buyer) != buyer
        {
            self.shared.insert(order.clone());
        }
    }

    /// Replaces a shared number by one that only this person has.
    pub(super) fn make_unique(&self, order: Option<&mut String>, person: &str) {
        if let Some(order) = order.filter(|order| self.shared.contains(*order)) {
            let hash = Sha256::digest(format!("{order}\0{person}"));
            *order = hash.iter().take(16).map(|byte| format!("{byte:02x}")).collect();
        }
    }
}
