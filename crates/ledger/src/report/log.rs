//! The history of the policies: who stated what, and when.

use bailiwick_core::ids::DomainId;
use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{LedgerEntry, MachineChange, StaffSignature};
use bailiwick_proto::v1;

use crate::ledger::open_statement;
use crate::packs::parse_pack;
use crate::signing::statement::format_time;
use crate::{Ledger, StaffAction, StaffStatement};

const PAGE_ENTRIES_MAX: usize = 1000;

impl Ledger {
    /// Returns a page of the statements about the law. Those about machines are left out.
    pub fn report_log(&self, after: u64) -> v1::LawLog {
        let later = (1..).zip(&self.entries).filter(|(position, _)| *position > after);
        let mut described =
            later.filter_map(|(at, chained)| self.describe_entry(at, &chained.entry));
        let entries: Vec<_> = described.by_ref().take(PAGE_ENTRIES_MAX).collect();
        let next = described.next().and_then(|next| u32::try_from(next.position - 1).ok());
        v1::LawLog { entries, next }
    }

    fn describe_entry(&self, position: u64, entry: &LedgerEntry) -> Option<v1::LawLogEntry> {
        let (origin, content) = open_statement(entry.statement.as_ref()?).ok()?;
        let at = format_time(origin.at);
        let domain = origin.domain.to_string();
        let mut report = v1::LawLogEntry { position, at, domain, ..v1::LawLogEntry::default() };
        report.summary = match content? {
            Content::Machine(MachineChange { change }) => match change? {
                Change::Close(_) => "closed, and gave up its places".to_owned(),
                Change::ShareLearning(true) => "began to share its counts and models".to_owned(),
                Change::ShareLearning(false) => "stopped sharing its counts and models".to_owned(),
                Change::RefuseSender(sender) => {
                    format!("refused the counts and models of {sender}")
                }
                Change::AcceptSender(sender) => {
                    format!("accepted the counts and models of {sender} again")
                }
                _ => return None,
            },
            Content::Join(_) | Content::Settings(_) | Content::Node(_) => return None,
            Content::PackFile(pack) => {
                let file = parse_pack(&pack.source).ok()?;
                format!("took {} version {} from policies_dir", file.pack(), file.version())
            }
            Content::FirstStaff(first) if crate::has_only_hosts(&first) => {
                format!("took the hosted places from owners.toml: {}", first.hosts.join(", "))
            }
            Content::FirstStaff(first) => {
                let people: Vec<&str> = first.keys.iter().map(|key| &*key.person).collect();
                format!("took the first keys from owners.toml: {}", people.join(", "))
            }
            Content::Start(draft) => match &entry.lapse_reason {
                Some(reason) => format!("did not start {}: {reason}", self.name_draft(&draft)?),
                None => format!("started {}", self.name_draft(&draft)?),
            },
            Content::Settle(reached) => format!("found that all nodes heed position {reached}"),
            Content::SettleStatement(signature) => {
                format!("found that all nodes heed position {}", self.find_position(&signature)?)
            }
            Content::Staff(signed) => {
                let summary = self.summarize_action(&origin.domain, &signed)?;
                // A recovery key has no handle, but the key that it brings has its holder's.
                let own_key = match StaffStatement::parse(&signed.statement).ok()?.action {
                    StaffAction::RecoverKey { key } => key,
                    _ => signed.key.parse().ok()?,
                };
                report.person = Some(self.report_key(&origin.domain, &own_key)?.person);
                report.statement = Some(signed.statement);
                report.key = Some(signed.key);
                report.signature = Some(signed.signature);
                summary
            }
        };
        Some(report)
    }

    fn summarize_action(&self, domain: &DomainId, signed: &StaffSignature) -> Option<String> {
        let id = StaffStatement::derive_id(&signed.statement, &signed.key.parse().ok()?);
        Some(match StaffStatement::parse(&signed.statement).ok()?.action {
            StaffAction::Draft { .. } => format!("drafted {}", self.name_draft(&id)?),
            StaffAction::Submit { draft, .. } => format!("submitted {}", self.name_draft(&draft)?),
            StaffAction::Approve { draft } => format!("approved {}", self.name_draft(&draft)?),
            StaffAction::Activate { draft } => format!("activated {}", self.name_draft(&draft)?),
            StaffAction::Discard { draft } => format!("discarded {}", self.name_draft(&draft)?),
            StaffAction::Suspend { reason, .. } => {
                format!("suspended {}: {reason}", self.name_suspension(&id))
            }
            StaffAction::AddKey(grant) => format!("added a key of {}", grant.person),
            StaffAction::SetRecoveryKey { .. } => "named a recovery key".to_owned(),
            StaffAction::RecoverKey { .. } => "replaced a lost key, by the recovery key".to_owned(),
            StaffAction::RevokeKey { key } => {
                format!("revoked a key of {}", self.report_key(domain, &key)?.person)
            }
        })
    }

    fn name_draft(&self, id: &str) -> Option<String> {
        self.drafts.get(id).map(|draft| self.name_change(&draft.change))
    }
}
