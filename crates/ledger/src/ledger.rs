//! The chain of accepted statements, and the state that follows from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bailiwick_core::ids::{DomainId, Jurisdiction, NodeId, UnixMillis};
use bailiwick_core::policy::{PackSet, Suspension};
use bailiwick_proto::peer::LedgerHead;
use bailiwick_proto::store::control_record::Row;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{DomainStatement, LedgerEntry, StatementBody};
use jiff::civil::Date;
use prost::Message as _;

use crate::draft::{DraftPhase, DraftRecord, LawChange, SuspensionPhase, SuspensionRecord};
use crate::edges::EdgeRecords;
use crate::machines::MachineRecords;
use crate::packs::{PackArchive, PackOrigin, PackPhase, StoredPack, parse_pack};
use crate::refusal::require;
use crate::registry::{FormerGroups, NodeRegistry};
use crate::sharing::SharingRecords;
use crate::signing::domain::statement_message;
use crate::signing::keys::hash_parts;
use crate::staff::DomainStaff;
use crate::{
    DomainRecord, KeyChange, LedgerRefusal, NodeRecord, PublicKey, has_only_hosts, sha256_hex,
};

/// The domain that makes a statement, and the time by its clocks.
pub(crate) struct StatementOrigin {
    pub(crate) domain: DomainId,
    pub(crate) at: UnixMillis,
    pub(crate) day: Date,
    /// False for the statements of logs before version 14.
    pub(crate) can_share_codes: bool,
    /// True if the domain joins with release 0.7 or a later one.
    is_new_domain: bool,
}

/// The findings about a statement that the ledger takes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum StatementVerdict {
    Accepted,
    /// The statement drafts a change that is nowhere laxer.
    Tightening,
    /// The statement should start a draft that no longer fits, for this reason.
    Lapsed(String),
}

#[derive(Debug)]
pub(crate) struct ChainedEntry {
    pub(crate) entry: LedgerEntry,
    /// The hash of the unsigned rows and of all entries up to this one.
    digest: [u8; 32],
}

/// The statements of all domains, in the order of the control group's log.
#[derive(Debug, Clone, Default)]
pub struct Ledger {
    /// The hash of each row from before the first statement, by its key.
    unsigned_rows: BTreeMap<Vec<u8>, [u8; 32]>,
    pub(crate) entries: Vec<Arc<ChainedEntry>>,
    pub(crate) first_keys: BTreeMap<DomainId, PublicKey>,
    pub(crate) key_changes: Vec<KeyChange>,
    pub(crate) registry: NodeRegistry,
    pub(crate) machines: MachineRecords,
    pub(crate) edges: EdgeRecords,
    pub(crate) sharing: SharingRecords,
    pub(crate) closed_domains: BTreeSet<DomainId>,
    pub(crate) packs: PackArchive,
    /// The packs from before the first statement.
    pub(crate) first_packs: PackArchive,
    pub(crate) claims: BTreeMap<Jurisdiction, DomainId>,
    pub(crate) hosts: BTreeMap<Jurisdiction, DomainId>,
    pub(crate) staff: BTreeMap<DomainId, DomainStaff>,
    pub(crate) staff_statement_ids: BTreeSet<String>,
    pub(crate) drafts: BTreeMap<String, DraftRecord>,
    pub(crate) suspensions: BTreeMap<String, SuspensionRecord>,
}

pub(crate) fn open_statement(
    statement: &DomainStatement,
) -> Result<(StatementOrigin, Option<Content>), LedgerRefusal> {
    let domain = statement.domain.parse().map_err(|e| LedgerRefusal::invalid("domain", e))?;
    let body = StatementBody::decode(statement.body.as_slice());
    let body = body.map_err(|error| LedgerRefusal::invalid("body", error))?;
    let at = UnixMillis(body.at_ms);
    let day = at.utc_date().ok_or_else(|| LedgerRefusal::invalid("at_ms", "it is no date"))?;
    let StatementBody { can_share_codes, is_new_domain, content, .. } = body;
    Ok((StatementOrigin { domain, at, day, can_share_codes, is_new_domain }, content))
}

impl Ledger {
    /// Decides whether a statement counts. Returns the entry for [`Ledger::record`].
    ///
    /// # Errors
    /// [`LedgerRefusal`] with the first rule that the statement breaks.
    pub fn judge(&self, statement: &DomainStatement) -> Result<LedgerEntry, LedgerRefusal> {
        let (origin, content) = open_statement(statement)?;
        let key = match (self.domain_key(&origin.domain), &content) {
            (Some(key), _) => key,
            (None, Some(Content::Join(key))) => PublicKey::from_slice(key)?,
            (None, _) => return Err(LedgerRefusal::UnknownDomain(origin.domain)),
        };
        let mut earlier =
            self.entries.iter().filter_map(|chained| chained.entry.statement.as_ref());
        let is_new =
            earlier.all(|other| other.domain != statement.domain || other.body != statement.body);
        if statement.key_number == self.key_number(&origin.domain) {
            key.verify(&statement_message(statement), &statement.signature)?;
        } else if is_new {
            return Err(LedgerRefusal::OtherKey);
        }
        require(is_new, LedgerRefusal::AlreadyStated)?;
        require(!self.is_closed(&origin.domain), LedgerRefusal::Closed(origin.domain.clone()))?;
        let entry = LedgerEntry { statement: Some(statement.clone()), ..LedgerEntry::default() };
        Ok(match self.judge_content(&origin, &content.ok_or(LedgerRefusal::NewerRelease)?)? {
            StatementVerdict::Accepted => entry,
            StatementVerdict::Tightening => LedgerEntry { tightening: true, ..entry },
            StatementVerdict::Lapsed(reason) => LedgerEntry { lapse_reason: Some(reason), ..entry },
        })
    }

    fn judge_content(
        &self,
        origin: &StatementOrigin,
        content: &Content,
    ) -> Result<StatementVerdict, LedgerRefusal> {
        let domain = &origin.domain;
        match content {
            Content::Join(_) => {
                require(self.domain_key(domain).is_none(), LedgerRefusal::AlreadyStated)?
            }
            Content::Settings(settings) => self.registry.check_settings(domain, settings)?,
            Content::Node(node) => self.registry.check_node(domain, node)?,
            Content::Machine(change) => self.check_machine_change(origin, change)?,
            Content::PackFile(pack) => self.check_pack_file(origin, &pack.source)?,
            Content::FirstStaff(first) => {
                require(!self.has_staff(domain), LedgerRefusal::AlreadyStated)?;
                if has_only_hosts(first) {
                    let is_new = |pack: &Jurisdiction| self.hosts.get(pack) != Some(domain);
                    require(
                        parse_places(&first.hosts)?.iter().any(is_new),
                        LedgerRefusal::AlreadyStated,
                    )?;
                } else {
                    DomainStaff::from_first_keys(first)?;
                }
                let places = parse_places(&first.places)?;
                places.iter().try_for_each(|place| self.check_not_foreign(domain, place))?;
                parse_places(&first.hosts)?
                    .iter()
                    .filter(|pack| self.hosts.get(*pack) != Some(domain))
                    .try_for_each(|pack| self.check_host(origin, pack))?;
            }
            Content::Staff(signed) => return self.check_staff_statement(origin, signed),
            Content::Start(draft) => return self.check_start(origin, draft),
            Content::Settle(reached) => self.check_settling(domain, *reached)?,
            Content::SettleStatement(signature) => {
                let reached =
                    self.find_position(signature).ok_or(LedgerRefusal::NotFound("statement"))?;
                self.check_settling(domain, reached)?;
            }
        }
        Ok(StatementVerdict::Accepted)
    }

    fn check_settling(&self, domain: &DomainId, reached: u64) -> Result<(), LedgerRefusal> {
        let ends_some = self.spreading_positions(domain).any(|position| position <= reached);
        require(ends_some, LedgerRefusal::AlreadyStated)
    }

    /// Adds an entry that [`Ledger::judge`] returned, now or before a restart.
    ///
    /// # Errors
    /// [`LedgerRefusal::NewerRelease`] if this release can't read the entry. The ledger is of no use then.
    pub fn record(&mut self, entry: LedgerEntry) -> Result<(), LedgerRefusal> {
        self.record_content(&entry).ok_or(LedgerRefusal::NewerRelease)?;
        let digest = hash_parts(&[&self.head().digest, &entry.encode_to_vec()]);
        self.entries.push(Arc::new(ChainedEntry { entry, digest }));
        Ok(())
    }

    fn record_content(&mut self, entry: &LedgerEntry) -> Option<()> {
        let (origin, content) = open_statement(entry.statement.as_ref()?).ok()?;
        let domain = &origin.domain;
        match content? {
            Content::Join(key) => {
                self.first_keys.insert(domain.clone(), PublicKey::from_slice(&key).ok()?);
                // A domain of release 0.1 joins the ledger with its upgrade, long after it has registered.
                if origin.is_new_domain && !self.domains().contains_key(domain) {
                    self.sharing.record_switch(&origin, true);
                }
            }
            Content::Settings(settings) => {
                let (domain, record) = DomainRecord::from_proto(&settings).ok()?;
                self.registry.put_settings(domain, record, origin.at)
            }
            Content::Node(node) => {
                self.registry.put_node(NodeRecord::from_proto(&node)?, origin.at)
            }
            Content::Machine(change) => self.record_machine_change(&origin, change)?,
            Content::PackFile(pack) => {
                self.record_pack_file(domain, parse_pack(&pack.source).ok()?)
            }
            Content::FirstStaff(first) => {
                if !has_only_hosts(&first) {
                    self.staff.insert(domain.clone(), DomainStaff::from_first_keys(&first).ok()?);
                }
                let own = |place| (place, domain.clone());
                let hosts: Vec<_> = parse_places(&first.hosts).ok()?.into_iter().map(own).collect();
                self.claims.extend(parse_places(&first.places).ok()?.into_iter().map(own));
                self.claims.extend(hosts.iter().cloned());
                self.hosts.extend(hosts);
            }
            Content::Staff(signed) => {
                self.record_staff_statement(&origin, &signed, entry.tightening)?
            }
            Content::Start(draft) => match entry.lapse_reason.clone() {
                Some(reason) => self.drafts.get_mut(&draft)?.phase = DraftPhase::Lapsed(reason),
                None => self.start_draft(&draft)?,
            },
            Content::Settle(reached) => self.settle_changes(domain, reached),
            Content::SettleStatement(signature) => {
                self.settle_changes(domain, self.find_position(&signature)?)
            }
        }
        Some(())
    }

    /// Adds a pack, node or domain from before the first statement. Other rows are none of the ledger's.
    pub fn record_unsigned(&mut self, key: &[u8], row: &Row) {
        match row {
            Row::Pack(pack) => match parse_pack(&pack.source) {
                Ok(file) => {
                    let origin = PackOrigin::Unsigned;
                    let phase = PackPhase::Settled;
                    self.packs.insert(StoredPack { file, origin, phase, position: 0 });
                }
                Err(_) => self.packs.insert_unreadable(&pack.source),
            },
            Row::Node(node) => {
                // Such rows have the bare name as their key.
                self.registry.nodes.retain(|id, _| id.name.as_str() != node.name);
                self.registry
                    .nodes
                    .extend(NodeRecord::from_proto(node).map(|r| (r.site.node_id(), r)));
            }
            Row::Domain(settings) => {
                self.registry.domains.extend(DomainRecord::from_proto(settings))
            }
            _ => return,
        }
        self.first_packs.clone_from(&self.packs);
        let mut bytes = Vec::new();
        row.encode(&mut bytes);
        self.unsigned_rows.insert(key.to_vec(), hash_parts(&[key, &bytes]));
    }

    /// Returns the number of statements.
    pub fn position(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Returns the number of statements, and a hash of the whole ledger.
    pub fn head(&self) -> LedgerHead {
        let unsigned =
            || hash_parts(&self.unsigned_rows.values().map(|h| h.as_slice()).collect::<Vec<_>>());
        let digest = self.entries.last().map_or_else(unsigned, |last| last.digest);
        LedgerHead { position: self.position(), digest: digest.to_vec() }
    }

    /// Returns a number that differs between ledgers with other statements.
    pub fn fingerprint(&self) -> u64 {
        self.entries
            .last()
            .and_then(|last| last.digest.first_chunk())
            .map_or(0, |start| u64::from_be_bytes(*start))
    }

    /// Iterates over the statements after a position.
    pub fn list_statements(&self, after: u64) -> impl Iterator<Item = &DomainStatement> {
        let later = self.entries.iter().skip(usize::try_from(after).unwrap_or(usize::MAX));
        later.filter_map(|chained| chained.entry.statement.as_ref())
    }

    /// Returns the position of the statement with a signature.
    pub fn find_position(&self, signature: &[u8]) -> Option<u64> {
        let is_it = |chained: &Arc<ChainedEntry>| {
            chained.entry.statement.as_ref().is_some_and(|it| it.signature == signature)
        };
        self.entries.iter().rposition(is_it).map(|index| index as u64 + 1)
    }

    /// Returns whether this ledger begins with the whole of another one.
    pub fn extends(&self, other: &LedgerHead) -> bool {
        let Some(last) = other.position.checked_sub(1) else { return true };
        let own = usize::try_from(last).ok().and_then(|last| self.entries.get(last));
        own.is_some_and(|own| own.digest == *other.digest)
    }

    /// Returns the name by which staff address a domain. It differs between clusters, even if they share a name.
    pub fn audience(&self, domain: &DomainId) -> String {
        let fingerprint =
            self.first_keys.get(domain).map(|key| sha256_hex(&key.0)).unwrap_or_default();
        format!("{domain}@{fingerprint:.16}")
    }

    /// Returns whether a domain has policy keys.
    pub fn has_staff(&self, domain: &DomainId) -> bool {
        self.staff.contains_key(domain)
    }

    /// Returns all nodes.
    pub fn nodes(&self) -> &BTreeMap<NodeId, NodeRecord> {
        &self.registry.nodes
    }

    /// Returns the settings of all domains.
    pub fn domains(&self) -> &BTreeMap<DomainId, DomainRecord> {
        &self.registry.domains
    }

    /// Returns the numbers of users groups that a domain has had before, the oldest first.
    pub fn list_former_groups(&self, domain: &DomainId) -> &[FormerGroups] {
        self.registry.former_groups.get(domain).map_or(&[], Vec::as_slice)
    }

    /// Returns the node that registered with a Raft id, now or earlier.
    pub fn find_holder(&self, raft_id: u64) -> Option<&NodeId> {
        self.registry.find_holder(raft_id)
    }

    /// Returns the files of the packs up to a schema, without withdrawn ones.
    pub fn pack_sources(&self, schema_max: u32) -> Vec<String> {
        let readable = self.packs.current_sources().filter(|(schema, _)| *schema <= schema_max);
        readable.map(|(_, text)| text.to_owned()).collect()
    }

    /// Returns the packs and suspensions that decide requests.
    pub fn law_in_force(&self) -> PackSet {
        self.packs
            .in_force()
            .with_suspensions(&self.suspensions_except(None))
            .with_hosts(self.list_hosts())
    }

    /// Returns the time by which each statement and all earlier ones of its domain were made. A domain that was alone
    /// has statements that are older than those before them.
    pub fn list_statement_times(&self) -> impl Iterator<Item = UnixMillis> {
        self.list_statements(0).scan(BTreeMap::new(), |latest, statement| {
            let at = open_statement(statement).map(|(origin, _)| origin.at).unwrap_or_default();
            let latest = latest.entry(&statement.domain).or_insert(at);
            *latest = at.max(*latest);
            Some(*latest)
        })
    }

    /// Returns the law that follows from the statements up to a time.
    pub fn restore_law(&self, until: UnixMillis) -> PackSet {
        let mut past = Self { packs: self.first_packs.clone(), ..Self::default() };
        for (chained, at) in self.entries.iter().zip(self.list_statement_times()) {
            if at <= until {
                // A statement about a node from before the ledger may fail here. It changes no law.
                past.record_content(&chained.entry);
            }
            past.entries.push(Arc::clone(chained));
        }
        past.law_in_force()
    }

    pub(crate) fn suspensions_except(&self, lifted: Option<&String>) -> Vec<Suspension> {
        let others = self.suspensions.iter().filter(|(id, _)| Some(*id) != lifted);
        let holding = others.filter(|(_, record)| record.phase != SuspensionPhase::Lifted);
        holding.map(|(_, record)| record.rule.clone()).collect()
    }

    /// Returns the law without and with a draft, and the first day on which they may differ. For a draft that has
    /// started, the first is the law as if it had not.
    ///
    /// # Errors
    /// [`LedgerRefusal`] if the domain has no such draft.
    pub fn compare_draft(
        &self,
        domain: &DomainId,
        id: &str,
        today: Date,
    ) -> Result<([PackSet; 2], Date), LedgerRefusal> {
        let change = &self.find_draft(domain, id)?.change;
        let mut before = self.packs.clone();
        let after = self.packs_after(change);
        // Packs are compared without suspensions. Those would hide what a loosening allows after their end.
        let mut suspended_before = Vec::new();
        let mut suspended_after = Vec::new();
        let mut day = today;
        let mut hosts_before = self.list_hosts();
        let mut hosts_after = self.list_hosts();
        match change {
            LawChange::Pack(file) => {
                before.remove_where(|stored| stored.origin == PackOrigin::Draft(id.to_owned()));
                day = day.max(file.effective_from());
            }
            LawChange::Withdraw(pack, version) => {
                before.set_phase(pack, *version, PackPhase::Settled);
                day = before.get(pack, *version).map_or(day, |s| day.max(s.file.effective_from()));
            }
            LawChange::Lift(lifted) => {
                suspended_after = self.suspensions_except(Some(lifted));
                suspended_before.clone_from(&suspended_after);
                suspended_before.extend(self.suspensions.get(lifted).map(|s| s.rule.clone()));
            }
            LawChange::Claim(_) => {}
            LawChange::Host(pack) => {
                hosts_before.remove(pack);
                hosts_after.insert(pack.clone(), domain.clone());
            }
        }
        let before = before.newest().set.with_suspensions(&suspended_before);
        let after = after.newest().set.with_suspensions(&suspended_after);
        Ok(([before.with_hosts(hosts_before), after.with_hosts(hosts_after)], day))
    }
}

fn parse_places(places: &[String]) -> Result<Vec<Jurisdiction>, LedgerRefusal> {
    let parse = |place: &String| place.parse().map(|place: Jurisdiction| place.to_canonical());
    places
        .iter()
        .map(parse)
        .collect::<Result<_, _>>()
        .map_err(|e| LedgerRefusal::invalid("places", e))
}
