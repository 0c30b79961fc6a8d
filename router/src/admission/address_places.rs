//! The place of an IP address, from an MMDB file such as those of MaxMind, DB-IP and IPinfo.
//!
//! Loading reads the whole file. So damage shows then, and no lookup of a request can fail.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_core::ids::Jurisdiction;
use bailiwick_net::certificates::{FILE_CHECK_INTERVAL, FileStamps};
use maxminddb::{MaxMindDbError, Reader, WithinOptions};
use parking_lot::RwLock;
use serde::Deserialize;

#[derive(Deserialize)]
struct RawRecord {
    country: Option<RawArea>,
    /// IPinfo has the code here, and the name in `country`.
    country_code: Option<String>,
    #[serde(default)]
    subdivisions: Vec<RawArea>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum RawArea {
    Text(String),
    Fields { iso_code: Option<String> },
}

impl RawArea {
    fn into_code(self) -> Option<String> {
        match self {
            Self::Text(code) => Some(code),
            Self::Fields { iso_code } => iso_code,
        }
    }
}

impl RawRecord {
    /// Returns a code such as `US-CA`, or `US` if the file has no states.
    fn into_place(self) -> Option<Jurisdiction> {
        let country = self.country_code.or_else(|| self.country?.into_code())?;
        let state = self.subdivisions.into_iter().next().and_then(RawArea::into_code);
        let within = state.and_then(|state| format!("{country}-{state}").parse().ok());
        within.or_else(|| country.parse().ok()).filter(|_| country.len() == 2)
    }
}

struct PlaceDatabase {
    reader: Reader<Vec<u8>>,
    /// The place of each record, by its offset in the file.
    places: HashMap<usize, Option<Arc<Jurisdiction>>>,
}

impl PlaceDatabase {
    fn load(path: &Path) -> Result<Self, String> {
        let problem = match Self::read_all(path) {
            Ok(loaded) if loaded.places.values().any(Option::is_some) => return Ok(loaded),
            Ok(_) => "it names no countries; use a database of cities or countries".to_owned(),
            Err(error) => format!("{error}; download it again, and unpack it"),
        };
        Err(format!("{}: {problem}", path.display()))
    }

    fn read_all(path: &Path) -> Result<Self, MaxMindDbError> {
        let (reader, mut places) = (Reader::open_readfile(path)?, HashMap::new());
        let mut shared: BTreeSet<Arc<Jurisdiction>> = BTreeSet::new();
        for network in reader.networks(WithinOptions::default())? {
            let network = network?;
            let Some(offset) = network.offset().filter(|at| !places.contains_key(at)) else {
                continue;
            };
            let place = network.decode()?.and_then(RawRecord::into_place);
            let place =
                place.map(|place| shared.get(&place).cloned().unwrap_or_else(|| place.into()));
            shared.extend(place.clone());
            places.insert(offset, place);
        }
        Ok(Self { reader, places })
    }
}

/// The operator's MMDB file.
pub struct AddressPlaces {
    path: PathBuf,
    first_stamps: FileStamps,
    database: RwLock<PlaceDatabase>,
}

impl fmt::Debug for AddressPlaces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AddressPlaces({})", self.path.display())
    }
}

impl AddressPlaces {
    pub(crate) fn open(path: PathBuf) -> Result<Self, String> {
        let first_stamps = FileStamps::read(&[&path]);
        Ok(Self { database: PlaceDatabase::load(&path)?.into(), first_stamps, path })
    }

    pub(crate) fn find_place(&self, address: IpAddr) -> Option<Jurisdiction> {
        let database = self.database.read();
        let offset = database.reader.lookup(address.to_canonical()).ok()?.offset()?;
        database.places.get(&offset)?.as_deref().cloned()
    }

    /// Reads the file again when it changes. The earlier one stays in use while the new one is damaged.
    pub(crate) async fn follow_file(self: Arc<Self>) {
        let mut known = self.first_stamps.clone();
        loop {
            tokio::time::sleep(FILE_CHECK_INTERVAL).await;
            let (stamps, path) = (FileStamps::read(&[&self.path]), self.path.clone());
            if std::mem::replace(&mut known, stamps) == known {
                continue;
            }
            let loaded = tokio::task::spawn_blocking(move || PlaceDatabase::load(&path)).await;
            match loaded.map_err(|error| error.to_string()).flatten() {
                Ok(database) => {
                    *self.database.write() = database;
                    tracing::info!("the places of addresses were read again");
                }
                Err(problem) => tracing::error!(problem, "the earlier MMDB file stays in use"),
            }
        }
    }
}
