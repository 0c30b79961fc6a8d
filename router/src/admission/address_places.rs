//! The place of an IP address, from an MMDB file such as those of MaxMind, DB-IP and IPinfo.
//!
//! Loading reads the whole file. So damage shows then, and no lookup of a request can fail.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::places::find_state_code;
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
    /// IPinfo has the state's code here.
    region_code: Option<String>,
    /// The state's name, in the flat files of IPinfo and of those who repack DB-IP.
    #[serde(alias = "state1")]
    region: Option<RawArea>,
}

#[derive(Deserialize)]
struct RawNames {
    en: Option<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum RawArea {
    Text(String),
    /// DB-IP's free file has a state's name, and no code.
    Fields {
        iso_code: Option<String>,
        names: Option<RawNames>,
    },
}

impl RawArea {
    fn into_code(self) -> Option<String> {
        match self {
            Self::Text(code) => Some(code),
            Self::Fields { iso_code, .. } => iso_code,
        }
    }

    fn into_state(self, country: &str) -> Option<String> {
        let name = match self {
            Self::Fields { iso_code: Some(code), .. } if !code.is_empty() => return Some(code),
            Self::Fields { names, .. } => names?.en?,
            Self::Text(code) if (1..=3).contains(&code.len()) => return Some(code),
            Self::Text(name) => name,
        };
        find_state_code(country, &name).map(str::to_owned)
    }
}

impl RawRecord {
    /// Returns a code such as `US-CA`, or `US` if the file has no states.
    fn into_place(self) -> Option<Jurisdiction> {
        let country = self.country_code.or_else(|| self.country?.into_code())?;
        let code = self.region_code.as_deref().and_then(|code| code.rsplit('-').next());
        let code = code.map(|code| RawArea::Text(code.to_owned()));
        let mut areas = self.subdivisions.into_iter().take(1).chain(code).chain(self.region);
        let state = areas.find_map(|area| area.into_state(&country));
        let within = state.and_then(|state| format!("{country}-{state}").parse().ok());
        if country.len() == 2 { within.or_else(|| country.parse().ok()) } else { None }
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
            Ok(loaded) if loaded.places.values().any(Option::is_some) => {
                if loaded.lacks_states() {
                    tracing::warn!(
                        file = %path.display(),
                        "the MMDB file names no state of the US, so no state's law applies to visitors; use a database of cities"
                    );
                }
                return Ok(loaded);
            }
            Ok(_) => "it names no countries; use a database of cities or countries".to_owned(),
            Err(error) => format!("{error}; download it again, and unpack it"),
        };
        Err(format!("{}: {problem}", path.display()))
    }

    fn lacks_states(&self) -> bool {
        let mut places = self.places.values().flatten().map(|place| place.as_str());
        places.clone().any(|place| place == "US") && !places.any(|place| place.starts_with("US-"))
    }

    fn read_all(path: &Path) -> Result<Self, MaxMindDbError> {
        let reader = Reader::open_readfile(path)?;
        let mut places = HashMap::new();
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
            let stamps = FileStamps::read(&[&self.path]);
            let path = self.path.clone();
            if std::mem::replace(&mut known, stamps) == known {
                continue;
            }
            let loaded = tokio::task::spawn_blocking(move || PlaceDatabase::load(&path)).await;
            match loaded.map_err(|error| error.to_string()).flatten() {
                Ok(database) => {
                    *self.database.write() = database;
                    tracing::info!("the GeoIP database was read again");
                }
                Err(problem) => tracing::error!(problem, "the earlier MMDB file stays in use"),
            }
        }
    }
}
