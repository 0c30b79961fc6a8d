//! Sorts the stored revenue by currency and day, and lets the floor choose what shows.

use std::collections::BTreeMap;

use bailiwick_core::report::{CensusPeriod, RevenueCells, RevenueTally, add_arms, release_revenue};
use bailiwick_proto::store::ListLabel;

/// The stored cells of all days and groups.
pub(super) type StoredRevenue = Vec<(ListLabel, RevenueTally)>;

/// The amounts of a line, by currency.
pub(super) type CurrencyAmounts = BTreeMap<String, RevenueTally>;

/// The cells of one period and currency that may be shown.
pub(super) struct ShownRevenue<const NAMES: usize, const ARMS: usize> {
    pub(super) currency: String,
    pub(super) period: CensusPeriod,
    pub(super) cells: RevenueCells<NAMES, ARMS>,
}

/// Releases the cells to which `place_cell` gives names and an arm.
pub(super) fn release_cells<const NAMES: usize, const ARMS: usize>(
    stored: &StoredRevenue,
    place_cell: impl Fn(&ListLabel) -> Option<([String; NAMES], usize)>,
    today: u32,
    k_min: u32,
) -> Vec<ShownRevenue<NAMES, ARMS>> {
    let mut currencies = BTreeMap::<_, BTreeMap<_, RevenueCells<NAMES, ARMS>>>::new();
    for (label, tally) in stored {
        let Some((names, arm)) = place_cell(label) else { continue };
        let arms =
            std::array::from_fn(
                |at| if at == arm { tally.clone() } else { RevenueTally::default() },
            );
        add_arms(
            currencies.entry(&label.currency).or_default().entry(label.day).or_default(),
            names,
            &arms,
        );
    }
    let mut shown = Vec::new();
    for (currency, days) in currencies {
        for (period, cells) in release_revenue(days, today, k_min) {
            shown.push(ShownRevenue { currency: currency.clone(), period, cells });
        }
    }
    shown
}

pub(super) fn amounts_to_proto(amounts: &CurrencyAmounts) -> BTreeMap<String, f64> {
    amounts.iter().map(|(currency, tally)| (currency.clone(), tally.sum_amounts())).collect()
}
