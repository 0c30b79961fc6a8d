//! Properties that hold for any commands, in any order.

use bailiwick_testseed::properties::*;

use super::*;

/// Returns random events of a few users on a few items.
fn some_events() -> impl Strategy<Value = Vec<(u8, UserEvent)>> {
    let one = (0..3_u8, 0..6_u8, 0..9_usize, 0..5_i64);
    prop::collection::vec(one, 1..12).prop_map(|list| {
        let events = list.into_iter().enumerate().map(|(n, (who, item, kind, at))| {
            let kind = EventKind::ALL[kind];
            let mut event = test_event(&format!("e{n}"), &format!("i{item}"), kind.as_str());
            event.at = NOW.plus_ms(-at);
            (who, event)
        });
        events.collect()
    })
}

/// Builds one command per event. All are built before any is applied, as if the proposers raced.
fn commands(replica: &UsersReplica, events: &[(u8, UserEvent)]) -> Vec<Bytes> {
    let reader = replica.reader();
    let build = |(who, event): &(u8, UserEvent)| {
        let who = test_user_key(&format!("p{who}"));
        let one = std::slice::from_ref(event);
        unpin_bytes(
            replica
                .builder
                .record_linked_events(&reader, &who, one, None, CountingPolicy::Counted, NOW)
                .unwrap(),
        )
    };
    events.iter().map(build).collect()
}

/// Returns the group's content without encryption: the users, and the items it would release.
fn meaning(
    replica: &UsersReplica,
) -> (Vec<Option<UserRecord>>, Vec<(bailiwick_core::ids::ItemId, f64)>) {
    let people = (0..3).map(|who| replica.read_user(&format!("p{who}"))).collect();
    (people, replica.popularity.top_items(1, 99))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    /// Replicas that apply the same log hold the same bytes and return the same outcomes.
    #[test]
    fn replicas_are_equal_to_the_byte(events in some_events()) {
        let mut one = UsersReplica::new();
        let mut two = UsersReplica::new();
        for command in commands(&one, &events) {
            prop_assert_eq!(one.apply_raw(&command), two.apply_raw(&command));
        }
        prop_assert_eq!(one.all_records(), two.all_records());
    }

    /// The group's content depends neither on the order of commands nor on repeated ones.
    #[test]
    fn order_and_repetition_do_not_matter(
        events in some_events(),
        order in prop::collection::vec(any::<prop::sample::Index>(), 0..12),
    ) {
        let mut straight = UsersReplica::new();
        let mut shuffled = UsersReplica::new();
        let commands = commands(&straight, &events);
        for command in &commands {
            straight.apply_raw(command);
        }
        for index in &order {
            shuffled.apply_raw(&commands[index.index(commands.len())]);
        }
        for command in commands.iter().rev() {
            shuffled.apply_raw(command);
        }
        prop_assert_eq!(meaning(&straight), meaning(&shuffled));
    }

    /// The group survives any bytes that come as a command. It refuses them, or its records stay consistent.
    #[test]
    fn no_bytes_break_the_machine(
        at in any::<prop::sample::Index>(),
        with in any::<u8>(),
        noise in prop::collection::vec(any::<u8>(), 0..64),
    ) {
        let mut replica = UsersReplica::new();
        replica.group.log_version = LogVersion::FIRST;
        prop_assert!(CommandOutcome::decode(&replica.apply_raw(&noise)).is_err());
        let good = commands(&replica, &[(0, test_event("1", "318", "like"))]).remove(0);
        let mut bad = good.to_vec();
        bad[at.index(good.len())] = with;
        // A changed epoch number or key check names a key that this node lacks. `check_command` keeps such
        // commands out.
        let lacking = |error: &CommandBuildError| matches!(error, CommandBuildError::Seal(e) if e.is_local());
        if !check_command(&replica.cipher, &bad).is_err_and(|error| lacking(&error)) {
            let _answered = replica.apply_raw(&bad);
        }
        let _answered = replica.apply_raw(&good);
        prop_assert!(replica.read_user("p0").is_some());
    }
}
