//! The floor under the cells of a report. Sums are taken from its result, so no sum minus its parts gives a small cell.

use std::collections::BTreeMap;

use super::Tally;

/// The name under which small cells are joined.
pub const OTHER: &str = "(other)";

/// Cells by their names, each with its arms.
pub type NamedCells<const NAMES: usize, const ARMS: usize> =
    BTreeMap<[String; NAMES], [Tally; ARMS]>;

/// Joins the cells in which an arm has fewer than `k_min` people. First their last name becomes [`OTHER`], then the one
/// before. Also returns the rest that is left out, since even all of it together is too small.
pub fn fold_small_cells<const NAMES: usize, const ARMS: usize>(
    mut cells: NamedCells<NAMES, ARMS>,
    k_min: u32,
) -> (NamedCells<NAMES, ARMS>, Option<[Tally; ARMS]>) {
    let is_small = |arms: &[Tally; ARMS]| arms.iter().any(|arm| arm.people.count_people() < k_min);
    for kept in (0..NAMES).rev() {
        for (mut names, arms) in cells.extract_if(.., |_, arms| is_small(arms)).collect::<Vec<_>>()
        {
            for name in names.iter_mut().skip(kept) {
                OTHER.clone_into(name);
            }
            let sums = cells.entry(names).or_insert_with(|| [(); ARMS].map(|()| Tally::default()));
            for (sum, arm) in sums.iter_mut().zip(&arms) {
                sum.add_tally(arm);
            }
        }
    }
    let rest = cells.extract_if(.., |_, arms| is_small(arms)).next().map(|(_, arms)| arms);
    (cells, rest)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::report::TallyKind;

    fn fold(cells: &[(&str, &str, Range<u64>)]) -> (String, bool) {
        let to_cell = |(row, place, people): &(&str, &str, Range<u64>)| {
            let mut tally = Tally::default();
            for person in people.clone() {
                tally.people.add_person(person);
                tally.add_counts(0, &TallyKind::List.to_counts(1));
            }
            ([row, place].map(|name| name.to_string()), [tally])
        };
        let (shown, rest) = fold_small_cells(cells.iter().map(to_cell).collect(), 20);
        let lines = shown.iter().map(|([row, place], [tally])| {
            format!("{row} {place} {}", tally.sum_kind(TallyKind::List))
        });
        (lines.collect::<Vec<_>>().join(", "), rest.is_some())
    }

    #[test]
    fn small_places_join_and_a_rest_that_is_still_small_is_left_out() {
        let cells = [
            ("new", "DE", 0..20),
            ("new", "BE", 20..30),
            ("new", "NL", 30..40),
            ("cart", "DE", 0..19),
        ];
        assert_eq!(fold(&cells), ("new (other) 20, new DE 20".into(), true));
    }

    #[test]
    fn the_same_people_in_two_small_cells_are_no_crowd() {
        assert_eq!(fold(&[("new", "DE", 0..15), ("cart", "DE", 0..15)]), (String::new(), true));
        let others = [("new", "DE", 0..15), ("cart", "DE", 5..20)];
        assert_eq!(fold(&others), ("(other) (other) 30".into(), false));
    }
}
