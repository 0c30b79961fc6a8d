//! The state machines of the groups that span domains. The catalog meets the checks of authority here.

use std::sync::Arc;

use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_node_cluster::control::{ControlMachine, ControlState};
use bailiwick_node_cluster::proofs::{CatalogRules, ProofCheckingMachine, RefusalCounters};
use bailiwick_node_ranking::catalog::{
    CatalogMachine, ItemCatalog, check_catalog_proposal, decode_catalog_command, domain_keys,
};
use bailiwick_raft::store::machine::StateMachine;

/// The catalog's rules for the gate and the proofs.
pub const CATALOG_RULES: CatalogRules = CatalogRules {
    check_command: |command| decode_catalog_command(command).map(drop),
    check_proposal: check_catalog_proposal,
    key_rows: &domain_keys::KEY_ROWS,
    settle_key_rows: domain_keys::settle_key_rows,
    find_key_domain: domain_keys::find_key_domain,
};

/// The views in memory that the global groups derive from their rows.
#[derive(Clone, Default)]
pub(crate) struct GlobalViews {
    pub(crate) control: Arc<ControlState>,
    pub(crate) catalog: Arc<ItemCatalog>,
    pub(crate) refusals: Arc<RefusalCounters>,
}

impl GlobalViews {
    /// Builds the state machine of a group that spans domains. Only a restore to an earlier time has `restored_until`.
    pub(crate) fn build_machine(
        self,
        id: &GroupId,
        restored_until: Option<UnixMillis>,
    ) -> Arc<dyn StateMachine> {
        match id {
            GroupId::Control => Arc::new(ControlMachine::new(self.control, self.refusals)),
            _ => Arc::new(ProofCheckingMachine {
                group: id.clone(),
                catalog: Box::new(
                    CatalogMachine::new(self.catalog).with_restore_time(restored_until),
                ),
                rules: CATALOG_RULES,
                refusals: self.refusals,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_ledger::{DomainSigner, SigningKey};
    use bailiwick_node_ranking::catalog::domain_keys::{RECORDS_PER_PAGE, find_key_domain};
    use bailiwick_node_ranking::catalog::{FORMAT, item_to_stored, read, read_item};
    use bailiwick_proto::store::catalog_command::Change;
    use bailiwick_proto::store::{
        CatalogCommand, CatalogOutcome, ChangePrivateAttributes, DeleteItem,
        PrivateAttributesRecord, PutItems,
    };
    use bailiwick_proto::v1;
    use bailiwick_proto::validate::{AttributeAccess, validate_item};
    use bailiwick_raft::types::LogVersion;
    use bailiwick_testkit::replica::BareReplica;
    use prost::Message as _;

    use super::*;

    const GROUP: GroupId = GroupId::Catalog(0);
    /// Its row as the owner of a SKU is as long as a key.
    const LONG_ID: &str = "an-id-of-twenty-eight-bytes-";

    /// A catalog, and the domain that signs the next command.
    struct SignedCatalog {
        rows: BareReplica,
        machine: Arc<dyn StateMachine>,
        signer: DomainSigner,
    }

    impl SignedCatalog {
        fn new() -> Self {
            let machine = GlobalViews::default().build_machine(&GROUP, None);
            Self { rows: BareReplica::new(&GROUP), machine, signer: test_signer("eu", 1) }
        }

        fn apply(&mut self, change: Change) -> CatalogOutcome {
            let command = CatalogCommand { format: FORMAT, at_ms: 1, change: Some(change) };
            let command = self.signer.add_proof(&GROUP, command.encode_to_vec(), "a test");
            CatalogOutcome::decode(&*self.rows.apply(&*self.machine, &command).unwrap()).unwrap()
        }

        fn put_items(&mut self, items: impl IntoIterator<Item = v1::Item>) {
            let to_row = |item| item_to_stored(validate_item(item).unwrap());
            let items: Vec<_> = items.into_iter().map(to_row).collect();
            let count = u32::try_from(items.len()).unwrap();
            assert_eq!(self.apply(Change::PutItems(PutItems { items })).changed, count);
        }

        fn find_item(&self, sku: &str) -> Option<String> {
            read_item(
                &self.rows.reader(),
                &sku.parse().unwrap(),
                AttributeAccess::Full,
                Default::default(),
            )
            .unwrap()
            .map(|found| found.item)
        }

        fn is_obeyed(&mut self, domain: &str, key_byte: u8) -> bool {
            self.signer = test_signer(domain, key_byte);
            self.apply(Change::DeleteItem(DeleteItem { item: "none".into() })).refused.is_empty()
        }

        /// Returns the rows that the audit of a snapshot compares with `trust.toml`.
        fn list_domain_keys(&self) -> Vec<(String, Vec<u8>)> {
            let rows = self.rows.reader().scan_prefix(&[], None, usize::MAX).unwrap();
            rows.iter()
                .filter_map(|row| Some((find_key_domain(row)?.into(), row.value.to_vec())))
                .collect()
        }
    }

    /// Returns the signer of a domain. `key_byte` fills the seed of its key.
    fn test_signer(domain: &str, key_byte: u8) -> DomainSigner {
        DomainSigner::new(domain.parse().unwrap(), SigningKey::from_seed(&[key_byte; 32]))
    }

    fn item_with_skus(id: &str, skus: &[&str]) -> v1::Item {
        let skus = skus.iter().map(|sku| (*sku).into()).collect();
        v1::Item { item: id.into(), title: id.into(), skus, ..v1::Item::default() }
    }

    fn true_key(domain: &str, key_byte: u8) -> (String, Vec<u8>) {
        (domain.into(), SigningKey::from_seed(&[key_byte; 32]).public_key().0.into())
    }

    #[test]
    fn a_restore_to_an_earlier_time_exposes_no_attribute() {
        let keep_private = |name: &str| {
            Change::PutPrivateAttributes(PrivateAttributesRecord {
                format: FORMAT,
                names: vec![name.into()],
                ..Default::default()
            })
        };
        let mut replica = SignedCatalog::new();
        replica.put_items([item_with_skus("plug", &[])]);
        replica.apply(keep_private("cost"));
        replica.machine = GlobalViews::default().build_machine(&GROUP, Some(UnixMillis(0)));
        replica.apply(Change::DeleteItem(DeleteItem { item: "plug".into() }));
        replica.apply(keep_private("margin"));
        let change =
            ChangePrivateAttributes { add: vec!["supplier".into()], remove: vec!["cost".into()] };
        replica.apply(Change::ChangePrivateAttributes(change));
        assert!(replica.find_item("plug").is_some());
        assert_eq!(
            read::read_private_attributes(&replica.rows.reader()).unwrap().names,
            ["cost", "margin", "supplier"]
        );
    }

    #[test]
    fn a_sku_may_have_the_name_of_a_domain() {
        let mut replica = SignedCatalog::new();
        replica.put_items([item_with_skus("plug", &["eu", "us"])]);
        assert!(replica.is_obeyed("us", 2) && replica.is_obeyed("eu", 1));
        assert_eq!(replica.find_item("eu").unwrap(), "plug");
        assert_eq!(
            replica.apply(Change::DeleteItem(DeleteItem { item: "plug".into() })).changed,
            1
        );
        assert_eq!(replica.list_domain_keys(), [true_key("eu", 1), true_key("us", 2)]);
    }

    #[test]
    fn an_upgrade_keeps_all_skus_and_heals_the_key_that_one_overwrote() {
        let mut replica = SignedCatalog::new();
        replica.rows.log_version = LogVersion::RELEASE_0_3;
        assert!(replica.is_obeyed("us", 2) && replica.is_obeyed("eu", 1));
        // They fill more than one page, and sort before the key of `us`.
        let boots = (0..=RECORDS_PER_PAGE / 64).map(|boot| {
            let skus = (0..64).map(|size| format!("boot-{boot}-{size}")).collect();
            v1::Item { skus, ..item_with_skus(&format!("boot-{boot}"), &[]) }
        });
        replica.put_items(boots.chain([item_with_skus(LONG_ID, &["eu"])]));
        assert!(!replica.is_obeyed("eu", 1), "a replica of 0.3 refuses it too");
        assert_eq!(replica.list_domain_keys(), [true_key("us", 2)]);
        assert!(replica.find_item("us").is_none());

        replica.rows.log_version = LogVersion::DOMAIN_KEY_ROWS;
        assert!(replica.is_obeyed("eu", 1));
        assert!(!replica.is_obeyed("us", 3), "the moved key still counts");
        replica.signer = test_signer("us", 2);
        replica.put_items([item_with_skus("flag", &["us"])]);
        assert_eq!(replica.list_domain_keys(), [true_key("eu", 1), true_key("us", 2)]);
        for (sku, item) in [("eu", LONG_ID), ("us", "flag"), ("boot-7-41", "boot-7")] {
            assert_eq!(replica.find_item(sku).unwrap(), item);
        }
    }

    #[test]
    fn the_first_command_under_a_later_key_ends_the_former_one() {
        let mut replica = SignedCatalog::new();
        assert!(replica.is_obeyed("eu", 1));
        replica.signer = test_signer("eu", 1).with_key_number(|| 1);
        replica.signer.add_key(1, SigningKey::from_seed(&[9; 32]), Vec::new());
        replica.put_items([item_with_skus("plug", &[])]);
        let later = replica.signer.list_keys().pop().unwrap().to_bytes();
        assert!(!replica.is_obeyed("eu", 1));
        assert_eq!(replica.list_domain_keys(), [("eu".to_owned(), later)]);
    }

    #[test]
    fn a_leader_that_lowers_the_log_version_moves_no_key_back() {
        let mut replica = SignedCatalog::new();
        assert!(replica.is_obeyed("eu", 1));
        replica.rows.log_version = LogVersion::FIRST;
        assert!(!replica.is_obeyed("eu", 2) && replica.is_obeyed("eu", 1));
    }
}
