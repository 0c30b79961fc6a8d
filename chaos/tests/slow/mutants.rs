//! Plants bugs to prove that the simulation's checks can fail. Each bug must be found by the promise that it breaks.
//! `bailiwick-chaos mutants --ground real` looks for them on real processes.

use std::process::Command;

use bailiwick_base::mutant::{MUTANT_ENV_VAR, Mutant};

use crate::sim::run_calm_seed;

fn is_found(mutant: &str) {
    let arguments = ["mutants", "--ground", "sim", "--only", mutant];
    let done =
        Command::new(env!("CARGO_BIN_EXE_bailiwick-chaos")).args(arguments).output().unwrap();
    let report = String::from_utf8_lossy(&done.stdout);
    assert!(done.status.success(), "{report}\n{}", String::from_utf8_lossy(&done.stderr));
}

macro_rules! mutants {
    ($($test:ident: $name:literal,)*) => {
        $(#[test] fn $test() { is_found($name); })*

        #[test]
        fn no_mutant_is_forgotten() {
            let all = Mutant::ALL.map(Mutant::name);
            assert_eq!(all.as_slice(), [$($name),*]);
        }
    };
}

mutants! {
    a_sync_that_is_skipped: "skip-sync",
    an_acknowledgement_before_the_quorum: "acknowledge-early",
    a_consent_that_is_never_read_again: "stale-consent",
    an_event_that_counts_twice: "count-twice",
    a_browser_that_speaks_for_the_shop: "browser-is-shop",
    a_pack_that_grants_everything: "widen-pack",
    a_key_that_goes_abroad: "tell-abroad",
    a_vote_that_is_granted_twice: "grant-twice",
    a_position_that_falls: "applied-falls",
    a_command_that_some_skip: "skip-apply",
    a_read_that_is_not_confirmed: "stale-read",
    a_replica_that_gives_up: "give-up",
    a_slow_leader_that_stays: "keep-slow-leader",
    an_excluded_item_that_is_shown: "show-excluded",
    a_floor_that_is_forgotten: "forget-floors",
    counts_that_no_step_releases: "no-count-release",
    a_member_from_abroad: "admit-abroad",
    a_life_that_comes_back: "revive-erased",
    an_outbox_that_nobody_sends: "no-outbox",
    a_word_without_a_record: "no-word-record",
    rules_that_some_apply_too_early: "new-rules-early",
    a_message_in_another_member_s_name: "believe-sender",
    a_pack_that_only_a_leader_vouches_for: "believe-leader",
    a_snapshot_with_another_law: "believe-snapshot",
    a_law_that_is_acknowledged_too_early: "settle-early",
    a_drained_node_that_leads: "lead-while-drained",
    a_removed_node_that_votes: "keep-removed",
    an_epoch_that_one_node_alone_has: "epoch-early",
    a_revoked_certificate_that_counts: "trust-revoked",
    a_rewrite_that_loses_entries: "rewrite-loses-entries",
    a_conversion_that_loses_an_event: "convert-loses-events",
    an_expiry_that_takes_fresh_events: "expire-early",
    a_raft_id_that_returns_with_its_group: "reuse-raft-id",
    a_lease_that_outlives_a_suspension: "long-lease",
    a_prefix_that_two_kinds_of_rows_share: "share-prefix",
    a_slice_under_a_resident_s_key: "share-rows",
    a_rename_without_a_link: "no-rename-link",
    an_erasure_that_keeps_a_refusal_out: "erasure-bars-refusal",
    a_login_that_drops_late_events: "drop-late-events",
    a_child_s_guest_that_keeps_its_slice: "keep-child-slices",
    an_export_with_erased_decisions: "show-erased-decisions",
    a_token_that_outlives_an_erasure: "believe-old-token",
    a_leak_that_only_reorders_a_result: "reorder-ties",
    an_import_that_links_strangers: "link-strangers",
    a_threshold_that_counts_ids: "count-ids",
}

#[test]
fn a_node_says_which_snapshot_it_refuses_and_why() {
    let violations = run_calm_seed(&[(MUTANT_ENV_VAR, Mutant::SharePrefix.name())]).violations;
    let told = format!("{violations:?}");
    for message in [
        "group catalog-0 has not caught up: it refuses the snapshot of",
        "trust.toml does not have that key",
    ] {
        assert!(told.contains(message), "{told}");
    }
}
