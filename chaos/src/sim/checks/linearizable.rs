//! Checks that each register is linearizable. A register is an item, or the interests of a user. Some order of its
//! operations must agree with the times when they began and ended. In this order, every read finds the write before
//! it.
//!
//! The search is the one of Wing and Gong. It remembers states that led nowhere (Lowe, 2017).

use std::collections::{BTreeMap, BTreeSet};

use crate::sim::history::{RegisterAction, RegisterOperation};

/// Returns the registers whose history no order explains.
pub fn check(histories: &BTreeMap<String, Vec<RegisterOperation>>) -> Vec<String> {
    let wrong = histories.iter().filter(|(_, history)| !is_linearizable(history));
    wrong
        .map(|(register, history)| {
            format!("{register}: no order explains {}", describe_history(history))
        })
        .collect()
}

fn describe_history(history: &[RegisterOperation]) -> String {
    let mut history = history.to_vec();
    history.sort_by_key(|operation| operation.began_us);
    let operations = history.iter().map(|operation| {
        let end = operation.ended_us.map_or_else(|| "?".to_owned(), |end| (end / 1000).to_string());
        format!("{:?}@{}..{end}", operation.action, operation.began_us / 1000)
    });
    operations.collect::<Vec<_>>().join(" ")
}

/// A state of the search: the finished operations, one bit each, and the value after them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SearchState {
    done: u128,
    value: Option<u64>,
}

/// Returns whether some order explains `history`, which has at most 128 operations.
pub fn is_linearizable(history: &[RegisterOperation]) -> bool {
    let due =
        (0..history.len()).filter(|at| history.get(*at).is_some_and(|o| o.ended_us.is_some()));
    let due = due.fold(0_u128, |bits, at| bits | 1 << at);
    let mut seen: BTreeSet<SearchState> = BTreeSet::new();
    let mut open = vec![SearchState { done: 0, value: None }];
    while let Some(state) = open.pop() {
        if state.done & due == due {
            return true;
        }
        if seen.insert(state) {
            open.extend(next_states(history, state));
        }
    }
    false
}

/// Returns the states after each operation that may come next. It must have begun before any remaining one ended.
///
/// A write with an unknown outcome comes only right before a read that finds it. Anywhere else it explains nothing, and
/// each such write would double the states.
fn next_states(
    history: &[RegisterOperation],
    SearchState { done, value }: SearchState,
) -> Vec<SearchState> {
    let left = || history.iter().enumerate().filter(move |(at, _)| done & (1 << at) == 0);
    let first_end =
        left().filter_map(|(_, operation)| operation.ended_us).min().unwrap_or(u64::MAX);
    let may = left().filter(|(_, operation)| operation.began_us <= first_end);
    let mut awaited = BTreeSet::new();
    for (_, operation) in may.clone() {
        if let RegisterAction::Read(Some(found)) = operation.action {
            awaited.insert(found);
        }
    }
    let after = may.filter_map(|(at, operation)| match operation.action {
        RegisterAction::Write(new) if operation.ended_us.is_none() && !awaited.contains(&new) => {
            None
        }
        RegisterAction::Write(new) => Some(SearchState { done: done | 1 << at, value: Some(new) }),
        RegisterAction::Read(found) => {
            (found == value).then_some(SearchState { done: done | 1 << at, value })
        }
    });
    after.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(value: u64, began_us: u64, ended_us: Option<u64>) -> RegisterOperation {
        RegisterOperation { action: RegisterAction::Write(value), began_us, ended_us }
    }

    fn read(value: Option<u64>, began_us: u64, ended_us: u64) -> RegisterOperation {
        RegisterOperation {
            action: RegisterAction::Read(value),
            began_us,
            ended_us: Some(ended_us),
        }
    }

    #[test]
    fn histories_are_judged() {
        let check = |history: &[RegisterOperation], expected| {
            assert_eq!(is_linearizable(history), expected, "{history:?}");
        };
        check(&[], true);
        check(&[write(1, 0, Some(1)), read(Some(1), 2, 3)], true);
        check(&[write(1, 0, Some(1)), read(None, 2, 3)], false);
        // A read during a write may find either value. Two reads in a row can't go back.
        check(&[write(1, 0, Some(9)), read(Some(1), 1, 2), read(None, 1, 2)], true);
        check(&[write(1, 0, Some(9)), read(Some(1), 1, 2), read(None, 3, 4)], false);
        // A write with an unknown outcome may take effect late, or never.
        check(&[write(1, 0, Some(1)), write(2, 2, None), read(Some(1), 5, 6)], true);
        check(
            &[write(1, 0, Some(1)), write(2, 2, None), read(Some(1), 5, 6), read(Some(2), 7, 8)],
            true,
        );
        check(
            &[write(1, 0, Some(1)), write(2, 2, None), read(Some(2), 5, 6), read(Some(1), 7, 8)],
            false,
        );
        // The write is lost: it was acknowledged, and then the older value is back.
        check(&[write(1, 0, Some(1)), write(2, 2, Some(3)), read(Some(1), 5, 6)], false);
    }

    #[test]
    fn a_long_outage_with_a_hundred_unanswered_writes_is_judged() {
        let mut history: Vec<_> = (0..100).map(|number| write(number, number, None)).collect();
        history.extend([read(Some(70), 200, 201), read(Some(7), 202, 203)]);
        assert!(is_linearizable(&history));
        history.push(read(Some(70), 204, 205));
        assert!(!is_linearizable(&history));
    }
}
