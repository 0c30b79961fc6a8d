//! Divides the events of a large file into parts, so that all rows of a person are sent together.
//!
//! The cluster stores the rows of a person in one step. A file in the order of time scatters them, and the longer it is,
//! the fewer meet in one batch. Without parts, ten times the people would take far more than ten times as long.
//!
//! The rows are personal data, and a disk keeps freed blocks. So they are encrypted with a key that never leaves memory.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Seek as _, Write};

use bailiwick_proto::v1;
use prost::Message as _;
use ring::aead::{self, Aad, LessSafeKey, Nonce, UnboundKey};
use sha2::{Digest as _, Sha256};

use super::upload::UploadBrowser;

/// The most parts. Each is an open file, and many systems allow a process 1,024.
const PARTS_MAX: u64 = 512;

/// An event with its line in the file.
pub(super) type NumberedEvent = (u64, v1::ImportedEvent);

/// Returns the name that the rows of one buyer share. An order without a customer has a buyer of its own.
pub(super) fn name_buyer(event: &v1::ImportedEvent) -> [&str; 2] {
    [event.person.as_str(), if event.person.is_empty() { event.order() } else { "" }]
}

/// The bytes of a part. They are written once, and then read once.
pub(super) trait SpoolFile: Write {
    fn into_reader(self: Box<Self>) -> io::Result<Box<dyn Read>>;
}

impl SpoolFile for BufWriter<File> {
    fn into_reader(self: Box<Self>) -> io::Result<Box<dyn Read>> {
        let mut file = self.into_inner()?;
        file.rewind()?;
        Ok(Box::new(file))
    }
}

/// The cipher of one part. It numbers the events, so no nonce is used twice.
struct PartCipher {
    key: LessSafeKey,
    event_count: u64,
}

impl PartCipher {
    fn generate() -> io::Result<Self> {
        let key = UnboundKey::new(&aead::CHACHA20_POLY1305, &rand::random::<[u8; 32]>());
        Ok(Self { key: LessSafeKey::new(key.map_err(|_| describe_damage())?), event_count: 0 })
    }

    fn take_nonce(&mut self) -> Nonce {
        self.event_count += 1;
        let [nonce @ .., _, _, _, _] = u128::from(self.event_count).to_le_bytes();
        Nonce::assume_unique_for_key(nonce)
    }

    fn encrypt_event(&mut self, bytes: &mut Vec<u8>) -> io::Result<()> {
        let nonce = self.take_nonce();
        self.key.seal_in_place_append_tag(nonce, Aad::empty(), bytes).map_err(|_| describe_damage())
    }

    fn decrypt_event<'a>(&mut self, bytes: &'a mut [u8]) -> io::Result<&'a mut [u8]> {
        let nonce = self.take_nonce();
        self.key.open_in_place(nonce, Aad::empty(), bytes).map_err(|_| describe_damage())
    }
}

fn describe_damage() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a temporary file is damaged")
}

struct PartWriter {
    file: Box<dyn SpoolFile>,
    cipher: PartCipher,
}

/// The parts that are still to be sent: in temporary files without names, or in the browser of an upload.
pub(super) struct EventSpool {
    /// The parts by their number from 1. Those that were sent, in this run or an earlier one, are `None`.
    parts: Vec<Option<PartWriter>>,
}

/// The events of one part, in the order of the file.
pub(super) struct SpoolPart {
    pub(super) number: u64,
    reader: BufReader<Box<dyn Read>>,
    cipher: PartCipher,
}

impl EventSpool {
    /// Returns the number of parts for a file. A file that fits in one batch has one, and needs no spool.
    pub(super) fn count_parts(rows: u64, batch_rows: u64) -> u64 {
        // Parts differ in size, and each should fit in one batch.
        if rows <= batch_rows { 1 } else { rows.div_ceil(batch_rows * 3 / 4).min(PARTS_MAX) }
    }

    /// Creates a spool that drops the rows of the parts before `first_part`.
    pub(super) fn new(
        part_count: u64,
        first_part: u64,
        browser: Option<&UploadBrowser>,
    ) -> io::Result<Self> {
        let mut parts = Vec::new();
        for number in 1..=part_count {
            if number < first_part {
                parts.push(None);
                continue;
            }
            let file: Box<dyn SpoolFile> = match browser {
                Some(browser) => browser.create_part(number, part_count),
                None => Box::new(BufWriter::new(tempfile::tempfile()?)),
            };
            parts.push(Some(PartWriter { file, cipher: PartCipher::generate()? }));
        }
        Ok(Self { parts })
    }

    /// Adds an event to its person's part. Returns false if that part was already sent.
    pub(super) fn add_event(&mut self, line: u64, event: &v1::ImportedEvent) -> io::Result<bool> {
        // The hash is the same in every run, so a later run can skip parts.
        let hash: [u8; 32] = Sha256::digest(name_buyer(event).concat()).into();
        let [a, b, c, d, ..] = hash;
        let at = u32::from_le_bytes([a, b, c, d]) as usize % self.parts.len();
        let Some(Some(part)) = self.parts.get_mut(at) else { return Ok(false) };
        let mut message = event.encode_to_vec();
        part.cipher.encrypt_event(&mut message)?;
        part.file.write_all(&line.to_le_bytes())?;
        part.file.write_all(&(message.len() as u64).to_le_bytes())?;
        part.file.write_all(&message).map(|()| true)
    }

    /// Takes the first part that is left.
    pub(super) fn take_part(&mut self) -> io::Result<Option<SpoolPart>> {
        let mut numbered = (1..).zip(&mut self.parts);
        let Some((number, part)) = numbered.find_map(|(at, part)| Some((at, part.take()?))) else {
            return Ok(None);
        };
        let reader = BufReader::new(part.file.into_reader()?);
        Ok(Some(SpoolPart { number, reader, cipher: PartCipher { event_count: 0, ..part.cipher } }))
    }
}

impl SpoolPart {
    /// Reads up to `count` more events. Returns none at the end.
    pub(super) fn read_events(&mut self, count: usize) -> io::Result<Vec<NumberedEvent>> {
        let mut events = Vec::new();
        let mut message = Vec::new();
        while events.len() < count && !self.reader.fill_buf()?.is_empty() {
            let line = self.read_number()?;
            let length = self.read_number()?;
            message.clear();
            self.reader.by_ref().take(length).read_to_end(&mut message)?;
            let plain = self.cipher.decrypt_event(&mut message)?;
            events.push((line, v1::ImportedEvent::decode(&*plain)?));
        }
        Ok(events)
    }

    fn read_number(&mut self) -> io::Result<u64> {
        let mut bytes = [0; 8];
        self.reader.read_exact(&mut bytes).map(|()| u64::from_le_bytes(bytes))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Returns 1,000 events of 100 people who take turns.
    fn build_events() -> Vec<NumberedEvent> {
        let event = |line| v1::ImportedEvent {
            person: format!("p{}", line % 100),
            item: format!("i{line}"),
            ..Default::default()
        };
        (0..1000).map(|line| (line, event(line))).collect()
    }

    /// Returns the events of each part from `first_part` on, read in small batches.
    fn divide_events(first_part: u64) -> Vec<(u64, Vec<NumberedEvent>)> {
        let mut spool = EventSpool::new(4, first_part, None).unwrap();
        for (line, event) in build_events() {
            spool.add_event(line, &event).unwrap();
        }
        let read_part = |mut part: SpoolPart| {
            let batches = std::iter::repeat_with(|| part.read_events(7).unwrap());
            let events = batches.take_while(|batch| !batch.is_empty()).flatten().collect();
            (part.number, events)
        };
        std::iter::from_fn(|| spool.take_part().unwrap()).map(read_part).collect()
    }

    #[test]
    fn a_part_has_all_rows_of_its_people_in_the_order_of_the_file() {
        let parts = divide_events(1);
        assert_eq!(parts.iter().map(|(_, events)| events.len()).sum::<usize>(), 1000);
        for (_, events) in parts {
            let people: BTreeSet<_> = events.iter().map(|(_, event)| &event.person).collect();
            assert!((10..40).contains(&people.len()), "{} people", people.len());
            let mut expected = build_events();
            expected.retain(|(_, event)| people.contains(&event.person));
            assert_eq!(events, expected);
        }
    }

    #[test]
    fn a_part_s_file_names_no_person() {
        let mut spool = EventSpool::new(1, 1, None).unwrap();
        let event = v1::ImportedEvent { person: "anna@example.org".into(), ..Default::default() };
        spool.add_event(1, &event).unwrap();
        let mut bytes = Vec::new();
        spool.take_part().unwrap().unwrap().reader.read_to_end(&mut bytes).unwrap();
        assert!(bytes.len() > event.person.len());
        assert!(!String::from_utf8_lossy(&bytes).contains("anna"));
    }

    #[test]
    fn a_later_run_has_the_same_parts() {
        assert_eq!(divide_events(3), divide_events(1)[2..]);
    }

    #[test]
    fn parts_leave_room_in_a_batch_and_their_number_is_bounded() {
        let counts = [0, 100, 101, 1000, u64::MAX].map(|rows| EventSpool::count_parts(rows, 100));
        assert_eq!(counts, [1, 1, 2, 14, PARTS_MAX]);
    }
}
