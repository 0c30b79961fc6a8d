//! The deduplication hashes of orders, and the revenue of purchases.

use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{
    ChangeOrigin, Expire, LineOutcome, LineState, MarkedLine, OrdersChange, StoredSale,
};
use bailiwick_proto::validate::UndoTarget;

use super::*;
use crate::BuyerCensus;

fn line(number: u8, days_ago: u32) -> MarkedLine {
    let day = (NOW.0 / DAY_MS) as u32 - days_ago;
    MarkedLine {
        hash: vec![number; 16],
        day,
        state: LineState::Counted.into(),
        is_renumbered: false,
    }
}

/// Runs the scan of a later day, under a law that keeps events for 180 days. Returns the number of deduplication hashes
/// that stay.
fn expire(replica: &mut UsersReplica, days: i64) -> usize {
    let now = NOW.plus_ms(days * DAY_MS);
    let limits = Expire {
        counters_before_ms: now.0 - 180 * DAY_MS,
        heads_before_ms: now.0,
        ..Expire::default()
    };
    let rows = read::list_expired_records(&replica.reader(), &limits).unwrap();
    replica.apply(replica.builder.expire(Expire { rows, ..limits }, now)).unwrap();
    kinds(replica).iter().filter(|kind| **kind == UsersRecordKind::OrderHash).count()
}

#[test]
fn marks_expire_and_an_import_must_then_reach_further_back_to_count() {
    let mut replica = UsersReplica::new();
    let lines = vec![line(1, 300), line(2, 200), line(3, 0)];
    let change = Change::Orders(OrdersChange { lines, buyers: Vec::new() });
    replica.apply(replica.builder.encode_command(change, NOW)).unwrap();
    assert_eq!(expire(&mut replica, 1), 3, "an import that broke off can go on");
    assert_eq!(expire(&mut replica, 8), 1);
    let asked = [line(1, 300), line(4, 250), line(5, 301), line(3, 0), line(6, 0)];
    let states = read::read_line_states(&replica.reader(), &asked.each_ref()).unwrap();
    let is_seen: Vec<_> = states.into_iter().map(|state| state != LineState::New).collect();
    assert_eq!(is_seen, [true, true, false, true, false]);
    assert_eq!(expire(&mut replica, 182), 0);
}

#[test]
fn an_import_proves_only_counts_that_have_both_sorts_of_buyers() {
    let joint = |linked: usize, counted: usize, both: usize| {
        let mut census = BuyerCensus::default();
        let tent = [test_event("1", "tent", "purchase")];
        for _ in 0..linked {
            census.add_user(&tent, &[]);
        }
        for _ in 0..counted {
            census.add_user(&[], &tent);
        }
        for _ in 0..both {
            census.add_user(&tent, &tent);
        }
        census.into_joint_buyers().first().map(|buyers| buyers.people)
    };
    assert_eq!([joint(1, 2, 0), joint(3, 0, 0), joint(0, 1, 1)], [Some(3), None, None]);
}

#[test]
fn a_refund_from_a_file_finds_the_purchase_that_an_app_has_sent() {
    let mut replica = UsersReplica::new();
    let user = test_user_key("ann");
    let sale = StoredSale { price: 80.0, quantity: 1, currency: "EUR".into(), booked_day: Some(7) };
    let bought = |id, days: i64| UserEvent {
        at: NOW.plus_ms(-days * DAY_MS),
        sale: Some(sale.clone()),
        ..test_event(id, "tent", "purchase")
    };
    let refund = |is_by_order| UserEvent {
        at: NOW.plus_ms(-3 * DAY_MS - 5000),
        undo: Some(UndoTarget { kind: EventKind::Purchase, event: "import-1".parse().ok() }),
        is_by_order,
        ..test_event("undo-import-1", "tent", "undo")
    };
    let mut send = |events: &[UserEvent]| {
        let reader = replica.reader();
        let counting = CountingPolicy::Counted;
        let command =
            replica.builder.record_linked_events(&reader, &user, events, None, counting, NOW);
        let refunds = replica.apply(command.unwrap()).unwrap().refunds;
        refunds.into_iter().map(|event| event.id).collect::<Vec<_>>()
    };
    send(&[bought("first", 3), bought("second", 1)]);
    assert!(send(&[refund(false)]).is_empty());
    assert_eq!(send(&[refund(true)]), ["first"]);
    assert!(send(&[refund(true)]).is_empty(), "the other order is two days later");
}

#[test]
fn a_claim_gives_way_to_the_shop_and_expires_without_a_trace() {
    let mut replica = UsersReplica::new();
    let claim = |number| MarkedLine { state: LineState::Claimed.into(), ..line(number, 300) };
    let lines = vec![claim(1), line(1, 0), line(2, 0), claim(2), claim(3)];
    let change = Change::Orders(OrdersChange { lines, buyers: Vec::new() });
    replica.apply(replica.builder.encode_command(change, NOW)).unwrap();
    assert_eq!(expire(&mut replica, 8), 2);
    let states = read::read_line_states(&replica.reader(), &[1, 2, 3].map(claim).each_ref());
    assert_eq!(states.unwrap(), [LineState::Counted, LineState::Counted, LineState::New]);
}

fn buy_line(id: &str, line: u64) -> UserEvent {
    UserEvent { order_line: Some(line), ..test_event(id, "tent", "purchase") }
}

#[test]
fn a_user_stores_a_line_once_under_any_id_and_also_after_its_refund() {
    let mut replica = UsersReplica::new();
    let user = test_user_key("ann");
    let mut send = |event: UserEvent| {
        let counting = CountingPolicy::Counted;
        let command = replica.builder.record_linked_events(
            &replica.reader(),
            &user,
            &[event],
            None,
            counting,
            NOW,
        );
        replica.apply(command.unwrap()).unwrap()
    };
    assert_eq!(send(buy_line("page", 1)).lines[&1], LineOutcome::First);
    assert_eq!(send(buy_line("file", 1)).lines[&1], LineOutcome::Repeated);
    assert!(send(buy_line("page", 2)).lines.is_empty(), "its id is taken, so it is not stored");
    assert_eq!(send(buy_line("next", 2)).lines[&2], LineOutcome::New);
    let undo = Some(UndoTarget { kind: EventKind::Purchase, event: "file".parse().ok() });
    let refund = UserEvent { kind: EventKind::Undo, undo, ..buy_line("refund", 1) };
    assert_eq!([send(refund.clone()).undone, send(refund).undone], [1, 0]);
    assert_eq!(send(buy_line("later file", 1)).accepted, 0);
}

#[test]
fn a_browser_without_consent_claims_an_item_in_one_order_a_day() {
    let mut replica = UsersReplica::new();
    let user = test_user_key("ann");
    let outcomes = [buy_line("a", 1), buy_line("b", 1), buy_line("c", 2)].map(|event| {
        let counting = CountingPolicy::Unconfirmed;
        let command = replica.builder.record_anonymous_events(
            &replica.reader(),
            &user,
            &[event],
            counting,
            NOW,
        );
        replica.apply(command.unwrap()).unwrap().lines.into_values().next().unwrap()
    });
    assert_eq!(outcomes, [LineOutcome::First, LineOutcome::Repeated, LineOutcome::New]);
}

#[test]
fn a_file_that_log_version_13_has_imported_adds_nothing_after_the_upgrade() {
    let mut replica = UsersReplica::new();
    replica.builder = replica.builder.with_origin(ChangeOrigin::Import);
    replica.group.log_version = LogVersion::SALES;
    let file = [buy_line("import-1", 1)];
    replica.record_events("ann", &file);
    let marks = Change::Orders(OrdersChange { lines: vec![line(2, 0)], buyers: Vec::new() });
    replica.apply(replica.builder.encode_command(marks, NOW)).unwrap();
    let before = replica.read_user("ann");

    super::baskets::upgrade_counters(&mut replica, NOW);
    assert_eq!(replica.record_events("ann", &file).lines[&1], LineOutcome::Repeated);
    assert_eq!(replica.read_user("ann"), before);
    assert_eq!(
        read::read_line_states(&replica.reader(), &[&line(2, 0)]).unwrap(),
        [LineState::Counted]
    );
    let accepted =
        ["next", "renamed"].map(|id| replica.record_events("ann", &[buy_line(id, 3)]).accepted);
    assert_eq!(accepted, [1, 0]);
}
