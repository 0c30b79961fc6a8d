//! The archive of packs: every version that the cluster has stored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_core::policy::{PackFile, PackSet, PackSource};
use jiff::civil::Date;

use crate::LedgerRefusal;
use crate::ledger::StatementOrigin;

/// The most ancestors that are followed. Unsigned packs may inherit in a ring.
const ANCESTORS_MAX: usize = 32;

/// The way by which a version came.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PackOrigin {
    /// The cluster stored it before it had a ledger.
    Unsigned,
    /// A node of this domain had it in `policies_dir`.
    File(DomainId),
    /// Staff signed the draft with this id.
    Draft(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PackPhase {
    /// Some nodes may not have it yet.
    Arriving,
    Settled,
    /// Some nodes may not know yet that it was withdrawn.
    Leaving,
    Withdrawn,
}

#[derive(Debug, Clone)]
pub(crate) struct StoredPack {
    pub(crate) file: Arc<PackFile>,
    pub(crate) origin: PackOrigin,
    pub(crate) phase: PackPhase,
    /// The position of the statement that brought it.
    pub(crate) position: u64,
}

impl StoredPack {
    pub(crate) fn is_foreign_file(&self, domain: &DomainId) -> bool {
        matches!(&self.origin, PackOrigin::File(supplier) if supplier != domain)
    }

    pub(crate) fn is_current(&self) -> bool {
        matches!(self.phase, PackPhase::Arriving | PackPhase::Settled)
    }
}

#[derive(Debug)]
pub(crate) struct CompiledPacks {
    pub(crate) set: PackSet,
    pub(crate) faults: BTreeSet<String>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct PackArchive {
    versions: BTreeMap<(Jurisdiction, u32), StoredPack>,
    /// Stored texts that this release can't read.
    unreadable: BTreeSet<Arc<str>>,
    compiled: OnceLock<Arc<CompiledPacks>>,
}

impl PackArchive {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &StoredPack> {
        self.versions.values()
    }

    /// Returns the versions of one pack, lowest first.
    pub(crate) fn versions_of(
        &self,
        pack: &Jurisdiction,
    ) -> impl DoubleEndedIterator<Item = &StoredPack> {
        self.versions.range((pack.clone(), 0)..=(pack.clone(), u32::MAX)).map(|(_, stored)| stored)
    }

    pub(crate) fn get(&self, pack: &Jurisdiction, version: u32) -> Option<&StoredPack> {
        self.versions.get(&(pack.clone(), version))
    }

    pub(crate) fn current_versions(&self, pack: &Jurisdiction) -> Vec<u32> {
        let current = self.versions_of(pack).filter(|stored| stored.is_current());
        current.map(|stored| stored.file.version()).collect()
    }

    /// Returns the version of a pack that counts on a day.
    pub(crate) fn find_in_force(&self, pack: &Jurisdiction, day: Date) -> Option<&PackFile> {
        let files = self.versions_of(pack).filter(|s| s.is_current()).map(|stored| &*stored.file);
        let started = files.filter(|file| file.effective_from() <= day);
        started.max_by_key(|file| (file.effective_from(), file.version()))
    }

    /// Returns the domain where the people of a pack live.
    pub(crate) fn home_domain<'a>(&'a self, file: &'a PackFile) -> Option<&'a DomainId> {
        self.list_ancestors(file).find_map(PackFile::domain)
    }

    /// Iterates over a pack and the newest versions of its ancestors.
    pub(crate) fn list_ancestors<'a>(
        &'a self,
        file: &'a PackFile,
    ) -> impl Iterator<Item = &'a PackFile> {
        let parent = |file: &&'a PackFile| {
            let newest = self.versions_of(file.parent()?).max_by_key(|stored| stored.is_current());
            newest.map(|stored| &*stored.file)
        };
        std::iter::successors(Some(file), parent).take(ANCESTORS_MAX)
    }

    pub(crate) fn current_sources(&self) -> impl Iterator<Item = (u32, &str)> {
        let current = self.iter().filter(|stored| stored.is_current());
        let read = current.map(|stored| (stored.file.schema(), stored.file.text()));
        read.chain(self.unreadable.iter().map(|text| (1, &**text)))
    }

    fn edit_versions(&mut self) -> &mut BTreeMap<(Jurisdiction, u32), StoredPack> {
        self.compiled.take();
        &mut self.versions
    }

    pub(crate) fn insert(&mut self, stored: StoredPack) {
        self.edit_versions().insert((stored.file.pack().clone(), stored.file.version()), stored);
    }

    pub(crate) fn insert_unreadable(&mut self, text: &str) {
        self.compiled.take();
        self.unreadable.insert(text.into());
    }

    pub(crate) fn set_phase(&mut self, pack: &Jurisdiction, version: u32, phase: PackPhase) {
        if let Some(stored) = self.edit_versions().get_mut(&(pack.clone(), version)) {
            stored.phase = phase;
        }
    }

    pub(crate) fn remove_where(&mut self, is_void: impl Fn(&StoredPack) -> bool) {
        if self.iter().any(&is_void) {
            self.edit_versions().retain(|_, stored| !is_void(stored));
        }
    }

    pub(crate) fn compile(&self, counts: impl Fn(&StoredPack) -> bool) -> CompiledPacks {
        let read = self.iter().filter(|s| counts(s)).map(|s| PackSource::Read(Arc::clone(&s.file)));
        let unreadable = self.unreadable.iter().filter_map(|text| PackFile::guess_id(text));
        let (set, faults) =
            PackSet::compile_lenient(read.chain(unreadable.map(PackSource::Unreadable)));
        CompiledPacks { set, faults: faults.iter().map(ToString::to_string).collect() }
    }

    /// Returns the packs as they hold once all changes have spread.
    pub(crate) fn newest(&self) -> &CompiledPacks {
        self.compiled.get_or_init(|| Arc::new(self.compile(StoredPack::is_current)))
    }

    /// Returns the packs as they hold now. While a change spreads, old and new hold together.
    pub(crate) fn in_force(&self) -> PackSet {
        use PackPhase::{Arriving, Leaving, Settled};
        if !self.iter().any(|stored| matches!(stored.phase, Arriving | Leaving)) {
            return self.newest().set.clone();
        }
        let old = self.compile(|stored| matches!(stored.phase, Settled | Leaving));
        PackSet::for_rollout(&old.set, &self.newest().set)
    }

    /// Refuses a version whose number is not above all before it, withdrawn ones too. Only a withdrawn file of another
    /// domain does not count: it could have used up all numbers.
    pub(crate) fn check_version(
        &self,
        signer: &DomainId,
        file: &PackFile,
    ) -> Result<(), LedgerRefusal> {
        let counts = |stored: &&StoredPack| {
            stored.phase != PackPhase::Withdrawn || !stored.is_foreign_file(signer)
        };
        let highest =
            self.versions_of(file.pack()).rfind(counts).map(|stored| stored.file.version());
        match highest.filter(|highest| *highest >= file.version()) {
            Some(highest) => {
                Err(LedgerRefusal::OlderVersion { pack: file.pack().clone(), highest })
            }
            None => Ok(()),
        }
    }

    /// Refuses a change that brings a fault. Faults of packs from before the ledger must not block their own repair.
    pub(crate) fn check_successor(
        &self,
        next: &Self,
        origin: &StatementOrigin,
    ) -> Result<(), LedgerRefusal> {
        if let Some(fault) = next.newest().faults.difference(&self.newest().faults).next() {
            return Err(LedgerRefusal::Conflict(format!("the packs do not fit together: {fault}")));
        }
        if origin.can_share_codes {
            return Ok(());
        }
        let shared = self.newest().set.list_shared_codes();
        match next.newest().set.list_shared_codes().difference(&shared).next() {
            Some(code) => Err(LedgerRefusal::Conflict(format!(
                "a pack can take the code {code} from its ancestor after `bailiwick cluster finalize-upgrade`"
            ))),
            None => Ok(()),
        }
    }
}

pub(crate) fn parse_pack(source: &str) -> Result<Arc<PackFile>, LedgerRefusal> {
    PackFile::parse(source).map(Arc::new).map_err(|errors| LedgerRefusal::invalid("source", errors))
}
