//! Plants bugs to prove that the simulation's checks can fail. Each bug must be found by the promise that it breaks.
//! `bailiwick-chaos mutants --ground real` looks for them on real processes.

use std::process::Command;

use bailiwick_base::mutant::{MUTANT_ENV_VAR, Mutant};

use crate::sim::run_calm_seed;

fn is_found(mutant: Mutant) {
    let arguments = ["mutants", "--ground", "sim", "--only", mutant.name()];
    let done =
        Command::new(env!("CARGO_BIN_EXE_bailiwick-chaos")).args(arguments).output().unwrap();
    let report = String::from_utf8_lossy(&done.stdout);
    assert!(done.status.success(), "{report}\n{}", String::from_utf8_lossy(&done.stderr));
}

macro_rules! mutants {
    ($($test:ident: $mutant:ident,)*) => {
        $(#[test] fn $test() { is_found(Mutant::$mutant); })*

        // CI compiles these tests but doesn't run them, so a bug without a test must be a compile error.
        const _: fn(Mutant) = |mutant| match mutant {
            $(Mutant::$mutant)|* => {}
        };

        /// `bailiwick-chaos mutants` injects only the bugs in `Mutant::ALL`.
        #[test]
        fn no_mutant_is_forgotten() {
            assert_eq!(Mutant::ALL, [$(Mutant::$mutant),*]);
        }
    };
}

mutants! {
    a_sync_that_is_skipped: SkipSync,
    an_acknowledgement_before_the_quorum: AcknowledgeEarly,
    a_consent_that_is_never_read_again: StaleConsent,
    an_event_that_counts_twice: CountTwice,
    a_browser_that_speaks_for_the_shop: BrowserIsShop,
    a_pack_that_grants_everything: WidenPack,
    a_key_that_goes_abroad: TellAbroad,
    a_vote_that_is_granted_twice: GrantTwice,
    a_position_that_falls: AppliedFalls,
    a_command_that_some_skip: SkipApply,
    a_read_that_is_not_confirmed: StaleRead,
    a_replica_that_gives_up: GiveUp,
    a_slow_leader_that_stays: KeepSlowLeader,
    an_excluded_item_that_is_shown: ShowExcluded,
    a_floor_that_is_forgotten: ForgetFloors,
    counts_that_no_step_releases: NoCountRelease,
    a_member_from_abroad: AdmitAbroad,
    a_life_that_comes_back: ReviveErased,
    an_outbox_that_nobody_sends: NoOutbox,
    a_word_without_a_record: NoChoiceRecord,
    rules_that_some_apply_too_early: NewRulesEarly,
    a_message_in_another_member_s_name: BelieveSender,
    a_pack_that_only_a_leader_vouches_for: BelieveLeader,
    a_snapshot_with_another_law: BelieveSnapshot,
    a_law_that_is_acknowledged_too_early: SettleEarly,
    a_drained_node_that_leads: LeadWhileDrained,
    a_removed_node_that_votes: KeepRemoved,
    an_epoch_that_one_node_alone_has: EpochEarly,
    a_revoked_certificate_that_counts: TrustRevoked,
    a_rewrite_that_loses_entries: RewriteLosesEntries,
    a_conversion_that_loses_an_event: ConvertLosesEvents,
    an_expiry_that_takes_fresh_events: ExpireEarly,
    a_raft_id_that_returns_with_its_group: ReuseRaftId,
    a_lease_that_outlives_a_suspension: LongLease,
    a_prefix_that_two_kinds_of_rows_share: SharePrefix,
    a_slice_under_a_resident_s_key: ShareRows,
    a_rename_without_a_link: NoRenameLink,
    an_erasure_that_keeps_a_refusal_out: ErasureBarsRefusal,
    a_login_that_drops_late_events: DropLateEvents,
    a_child_s_guest_that_keeps_its_slice: KeepChildSlices,
    an_export_with_erased_decisions: ShowErasedDecisions,
    a_token_that_outlives_an_erasure: BelieveOldToken,
    a_leak_that_only_reorders_a_result: ReorderTies,
    an_import_that_links_strangers: LinkStrangers,
    a_threshold_that_counts_ids: CountIds,
    counts_that_go_beyond_a_pack_s_reach: ShareBeyondReach,
    shared_counts_that_include_every_visitor: CountAllVisitors,
    one_user_who_steers_as_many: SteerByOnePerson,
    a_router_that_loses_a_traveler_s_location: LoseLocation,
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
