//! The floor under the cells of a report. Sums are taken from its result, so no sum minus its parts gives a small cell.

use std::collections::BTreeMap;

use super::{PeopleSketch, Tally};

/// The name under which small cells are joined.
pub const OTHER: &str = "(other)";

/// The figures of a cell, with the people behind them.
pub trait FlooredCell: Clone + Default {
    /// Returns the people.
    fn people(&self) -> &PeopleSketch;

    /// Adds the figures and the people of another cell.
    fn add_cell(&mut self, other: &Self);
}

impl FlooredCell for Tally {
    fn people(&self) -> &PeopleSketch {
        &self.people
    }

    fn add_cell(&mut self, other: &Self) {
        self.add_tally(other);
    }
}

/// Cells by their names, each with its arms.
pub type NamedCells<C, const NAMES: usize, const ARMS: usize> =
    BTreeMap<[String; NAMES], [C; ARMS]>;

/// Adds arms to those of a cell.
pub fn add_arms<C: FlooredCell, const NAMES: usize, const ARMS: usize>(
    cells: &mut NamedCells<C, NAMES, ARMS>,
    names: [String; NAMES],
    arms: &[C; ARMS],
) {
    let sums = cells.entry(names).or_insert_with(|| [(); ARMS].map(|()| C::default()));
    sums.iter_mut().zip(arms).for_each(|(sum, arm)| sum.add_cell(arm));
}

/// Returns the names of the cell that a small one joins, if it keeps its first names.
pub(super) fn keep_names<const NAMES: usize>(
    mut names: [String; NAMES],
    kept: usize,
) -> [String; NAMES] {
    names.iter_mut().skip(kept).for_each(|name| OTHER.clone_into(name));
    names
}

/// Joins the cells in which an arm has fewer than `k_min` people. First their last name becomes [`OTHER`], then the one
/// before. Also returns whether cells were left out, since even all of them together are too small.
pub fn fold_small_cells<C: FlooredCell, const NAMES: usize, const ARMS: usize>(
    mut cells: NamedCells<C, NAMES, ARMS>,
    k_min: u32,
) -> (NamedCells<C, NAMES, ARMS>, bool) {
    let is_small = |arms: &[C; ARMS]| arms.iter().any(|arm| arm.people().count_people() < k_min);
    for kept in (0..NAMES).rev() {
        for (names, arms) in Vec::from_iter(cells.extract_if(.., |_, arms| is_small(arms))) {
            add_arms(&mut cells, keep_names(names, kept), &arms);
        }
    }
    let has_gaps = cells.extract_if(.., |_, arms| is_small(arms)).count() > 0;
    (cells, has_gaps)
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
        let (shown, has_gaps) = fold_small_cells(cells.iter().map(to_cell).collect(), 20);
        let lines = shown.iter().map(|([row, place], [tally])| {
            format!("{row} {place} {}", tally.sum_kind(TallyKind::List))
        });
        (Vec::from_iter(lines).join(", "), has_gaps)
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
