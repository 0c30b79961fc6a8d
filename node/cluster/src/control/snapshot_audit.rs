//! The audit of a snapshot of `control`. Its ledger must continue this node's, by statements that this node would have
//! taken from the log too.

use bailiwick_ledger::Ledger;
use bailiwick_proto::peer::LedgerHead;
use bailiwick_proto::store::DomainStatement;
use bailiwick_proto::store::control_record::Row;
use bailiwick_raft::store::machine::KeyValue;

use super::key::ControlKey;
use super::state::decode_row;

/// Rebuilds the ledger of a snapshot, row by row in the order of their keys.
pub(crate) struct SnapshotAudit {
    own_head: LedgerHead,
    rebuilt: Ledger,
}

impl SnapshotAudit {
    pub(crate) fn new(own: &Ledger) -> Self {
        Self { own_head: own.head(), rebuilt: Ledger::default() }
    }

    /// Takes the next row. Returns its statement, if that is new to this node.
    pub(crate) fn add_row(&mut self, row: &KeyValue) -> Result<Option<DomainStatement>, String> {
        let position = self.rebuilt.position() + 1;
        let entry = match decode_row(&row.key, &row.value) {
            Some(Row::Entry(entry)) if row.key == ControlKey::Entry(position).to_bytes() => entry,
            Some(Row::Entry(_)) => return Err(format!("its ledger lacks position {position}")),
            Some(Row::Pack(_) | Row::Node(_) | Row::Domain(_)) if position > 1 => {
                return Err("an unsigned row follows its ledger".into());
            }
            other => {
                other.inspect(|other| self.rebuilt.record_unsigned(&row.key, other));
                return Ok(None);
            }
        };
        let describe = |why| format!("position {position} of its ledger: {why}");
        let new = if position > self.own_head.position { entry.statement.clone() } else { None };
        if let Some(statement) = &new
            && self.rebuilt.judge(statement).map_err(describe)? != entry
        {
            return Err(format!("position {position} of its ledger has false findings"));
        }
        self.rebuilt.record(entry).map_err(describe).map(|()| new)
    }

    pub(crate) fn finish(self) -> Result<(), String> {
        let message = "its ledger does not continue this node's";
        self.rebuilt.extends(&self.own_head).ok_or_else(|| message.into())
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::ids::UnixMillis;
    use bailiwick_ledger::{DomainSigner, SigningKey};
    use bailiwick_proto::store::statement_body::Content;
    use bailiwick_proto::store::{ControlRecord, LedgerEntry, PutDomain};
    use prost::Message as _;

    use super::*;

    fn row(key: Vec<u8>, row: Row) -> KeyValue {
        KeyValue {
            key: key.into(),
            value: ControlRecord { format: 1, row: Some(row) }.encode_to_vec().into(),
        }
    }

    #[test]
    fn a_snapshot_can_add_true_statements_and_nothing_else() {
        let [eu, forger] = [1, 2]
            .map(|n| DomainSigner::new("eu".parse().unwrap(), SigningKey::from_seed(&[n; 32])));
        let settings = PutDomain { domain: "eu".into(), users_groups: 1, ..Default::default() };
        let entry = |signer: &DomainSigner, content| LedgerEntry {
            statement: Some(signer.sign_statement(content, UnixMillis(0))),
            ..Default::default()
        };
        let at = |position, entry| row(ControlKey::Entry(position).to_bytes(), Row::Entry(entry));
        let mut own = Ledger::default();
        own.record(entry(&eu, eu.joining_content())).unwrap();
        let audit = |rows: &[KeyValue]| {
            let mut audit = SnapshotAudit::new(&own);
            rows.iter().try_for_each(|row| audit.add_row(row).map(drop))?;
            audit.finish()
        };
        let first = || at(1, entry(&eu, eu.joining_content()));
        let second = |signer| entry(signer, Content::Settings(settings.clone()));
        let unsigned = |key: &str| row(key.into(), Row::Domain(settings.clone()));
        assert_eq!(audit(&[first(), at(2, second(&eu))]), Ok(()));
        for (rows, message) in [
            (vec![], "does not continue"),
            (vec![at(1, entry(&forger, forger.joining_content()))], "does not continue"),
            (vec![unsigned("deu"), first()], "does not continue"),
            (vec![first(), unsigned("z")], "an unsigned row"),
            (vec![first(), at(2, second(&forger))], "signature does not fit"),
            (vec![first(), at(3, second(&eu))], "lacks position 2"),
            (
                vec![first(), at(2, LedgerEntry { tightening: true, ..second(&eu) })],
                "false findings",
            ),
        ] {
            let refusal = audit(&rows).unwrap_err();
            assert!(refusal.contains(message), "{refusal}");
        }
    }
}
