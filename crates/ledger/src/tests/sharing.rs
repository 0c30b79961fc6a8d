//! The statements about sharing counts and models.

use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::{MachineChange, PutDomain};

use super::*;

fn state_change(cluster: &mut TestCluster, domain: &str, change: Change) -> StepResult {
    cluster.state(domain, Content::Machine(MachineChange { change: Some(change) }))
}

#[test]
fn a_new_domain_shares_and_one_of_an_earlier_release_waits_for_its_operator() {
    let [new, earlier, first] = ["eu", "us", "in"].map(|name| name.parse().unwrap());
    let mut cluster = TestCluster::empty();
    let settings = PutDomain { domain: "in".into(), users_groups: 1, ..Default::default() };
    cluster
        .ledger
        .record_unsigned(b"in", &bailiwick_proto::store::control_record::Row::Domain(settings));
    for (name, is_of_today) in [("eu", true), ("us", false), ("in", true)] {
        let signer = signer_of(name);
        let sign = if is_of_today {
            DomainSigner::sign_statement
        } else {
            DomainSigner::sign_with_shared_codes
        };
        let entry = cluster.ledger.judge(&sign(&signer, signer.joining_content(), UnixMillis(1)));
        cluster.ledger.record(entry.unwrap()).unwrap();
    }
    assert_eq!(
        [&new, &earlier, &first].map(|it| cluster.ledger.is_sharing(it)),
        [true, false, false]
    );

    state_change(&mut cluster, "us", Change::ShareLearning(true)).unwrap();
    state_change(&mut cluster, "eu", Change::ShareLearning(false)).unwrap();
    assert_eq!([&new, &earlier].map(|it| cluster.ledger.is_sharing(it)), [false, true]);
    assert!(cluster.ledger.has_shared_since(&new, UnixMillis(0)));
    assert!(!cluster.ledger.has_shared_since(&first, UnixMillis(0)));

    state_change(&mut cluster, "eu", Change::RefuseSender("in".into())).unwrap();
    assert!(cluster.ledger.is_refused(&first, &new) && !cluster.ledger.is_refused(&new, &first));
    assert_refused(
        state_change(&mut cluster, "eu", Change::RefuseSender("jp".into())),
        "no other domain jp",
    );
}
