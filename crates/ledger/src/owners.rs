//! The owners of places, and the packs that nodes take from their `policies_dir`.
//!
//! A place belongs to the domain of its name: `EU` to `eu`. So no domain gains it by starting earlier. Else it belongs to
//! the domain where its first pack lets its people live, else to the one that claimed it. A place includes its parts and
//! all its spellings.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_core::policy::PackFile;

use crate::ledger::StatementOrigin;
use crate::packs::{PackArchive, PackOrigin, PackPhase, StoredPack, parse_pack};
use crate::refusal::require;
use crate::registry::require_own;
use crate::{Ledger, LedgerRefusal};

fn list_codes(file: &PackFile) -> impl Iterator<Item = &Jurisdiction> {
    std::iter::once(file.pack()).chain(file.codes())
}

/// Returns the domain that is named like a country or a union: `de` for `EU-DE`, but none for `US-DE`.
fn namesake_domain(canonical: &str) -> Option<DomainId> {
    let last: Jurisdiction = canonical.rsplit('-').next()?.parse().ok()?;
    if last.to_canonical().as_str() != canonical {
        return None;
    }
    last.as_str().to_ascii_lowercase().parse().ok()
}

impl Ledger {
    fn is_member(&self, domain: &DomainId) -> bool {
        self.first_keys.contains_key(domain) && !self.is_closed(domain)
            || self.registry.domains.contains_key(domain)
    }

    /// Returns the domain that may change the law of a place.
    pub fn find_owner(&self, place: &Jurisdiction) -> Option<DomainId> {
        let canonical = place.to_canonical();
        let mut codes = place.prefixes().chain(canonical.prefixes());
        let namesake =
            canonical.prefixes().filter_map(namesake_domain).find(|domain| self.is_member(domain));
        namesake.or_else(|| codes.find_map(|code| self.find_stated_owner(code)).cloned())
    }

    fn find_stated_owner(&self, code: &str) -> Option<&DomainId> {
        let is_code = |other: &Jurisdiction| other.as_str().eq_ignore_ascii_case(code);
        let packs = self.packs.iter().filter(|stored| list_codes(&stored.file).any(is_code));
        let mut homes = packs.filter_map(|stored| self.packs.home_domain(&stored.file));
        let claim = || self.claims.iter().find(|(place, _)| is_code(place)).map(|(_, owner)| owner);
        homes.find(|domain| self.is_member(domain)).or_else(claim)
    }

    pub(crate) fn check_not_foreign(
        &self,
        signer: &DomainId,
        place: &Jurisdiction,
    ) -> Result<(), LedgerRefusal> {
        if let Some(owner) = self.find_owner(place) {
            return require_own(signer, &owner, place.as_str());
        }
        // The law of a place that nobody owns also holds in its parts and descendants, which somebody may own.
        let is_descendant = |file: &&PackFile| {
            self.packs.list_ancestors(file).any(|ancestor| ancestor.pack() == place)
        };
        let descendants = self
            .packs
            .iter()
            .map(|stored| &*stored.file)
            .filter(is_descendant)
            .flat_map(list_codes);
        let mut below = descendants.chain(self.claims.keys().filter(|part| part.is_within(place)));
        below.try_for_each(|part| {
            self.find_owner(part).map_or(Ok(()), |owner| require_own(signer, &owner, part.as_str()))
        })
    }

    /// Checks that a domain may host a pack: the cluster lacks the pack's own domain, and the pack reaches this one.
    pub(crate) fn check_host(
        &self,
        StatementOrigin { domain, day, .. }: &StatementOrigin,
        pack: &Jurisdiction,
    ) -> Result<(), LedgerRefusal> {
        self.check_not_foreign(domain, pack)?;
        let rules = self.packs.newest().set.resolve_place(pack, *day);
        let problem = match (rules.resolution.as_pack(), &rules.domain) {
            (Some(found), _) if found.pack() != pack => format!("name its pack, {}", found.pack()),
            (None, _) | (_, None) => format!("{pack} has no pack in force"),
            (_, Some(own)) if self.is_member(own) => format!("{pack} lives in domain {own}"),
            _ if !rules.reach.contains(domain) => format!("{pack} allows no transfer to {domain}"),
            _ => return Ok(()),
        };
        Err(LedgerRefusal::invalid("place", problem))
    }

    /// Returns the host of each pack. It stays when the pack's own domain joins, since it has the users' refusals.
    pub fn list_hosts(&self) -> BTreeMap<Jurisdiction, DomainId> {
        self.hosts.clone()
    }

    pub(crate) fn check_owner(
        &self,
        signer: &DomainId,
        place: &Jurisdiction,
    ) -> Result<(), LedgerRefusal> {
        let owner = self.find_owner(place).ok_or(LedgerRefusal::UnownedPlace(place.clone()))?;
        require_own(signer, &owner, place.as_str())
    }

    /// Checks that a pack touches no other domain: not by its codes, its parent, or the home that it gives its people.
    pub(crate) fn check_pack_scope(
        &self,
        signer: &DomainId,
        file: &PackFile,
    ) -> Result<(), LedgerRefusal> {
        let mut places = list_codes(file).chain(file.parent());
        places.try_for_each(|place| self.check_not_foreign(signer, place))?;
        let home = self.packs.home_domain(file).filter(|home| self.is_member(home));
        home.map_or(Ok(()), |home| require_own(signer, home, "the home that the pack names"))
    }

    pub(crate) fn check_pack_file(
        &self,
        origin: &StatementOrigin,
        source: &str,
    ) -> Result<(), LedgerRefusal> {
        let signer = &origin.domain;
        let file = parse_pack(source)?;
        let mut next = self.without_stand_ins(signer, file.pack());
        let stored = next.get(file.pack(), file.version());
        require(stored.is_none_or(|s| s.file.hash() != file.hash()), LedgerRefusal::AlreadyStated)?;
        self.check_pack_scope(signer, &file)?;
        require(!self.staff.contains_key(signer), LedgerRefusal::HasStaff(signer.clone()))?;
        next.check_version(signer, &file)?;
        next.insert(self.file_to_stored(signer, file));
        self.packs.check_successor(&next, origin)
    }

    pub(crate) fn record_pack_file(&mut self, signer: &DomainId, file: Arc<PackFile>) {
        self.packs = self.without_stand_ins(signer, file.pack());
        self.packs.insert(self.file_to_stored(signer, file));
    }

    fn file_to_stored(&self, signer: &DomainId, file: Arc<PackFile>) -> StoredPack {
        let origin = PackOrigin::File(signer.clone());
        StoredPack { file, origin, phase: PackPhase::Settled, position: self.position() + 1 }
    }

    /// Returns the archive without the files that others supplied for a place and its parts, before its owner joined.
    fn without_stand_ins(&self, signer: &DomainId, place: &Jurisdiction) -> PackArchive {
        let mut packs = self.packs.clone();
        if self.find_owner(place).as_ref() == Some(signer) {
            let is_part = |code: &Jurisdiction| code.is_within(place);
            packs.remove_where(|stored| {
                stored.is_foreign_file(signer)
                    && list_codes(&stored.file).any(is_part)
                    && self.find_owner(stored.file.pack()).as_ref() == Some(signer)
            });
        }
        packs
    }
}
