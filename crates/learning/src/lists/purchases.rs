//! The linked purchases of a domain, as orders.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;

/// Linked purchases with a shorter pause between them are one order. No row keeps the order's id.
const ORDER_PAUSE_MS: i64 = 10 * 60 * 1000;

const SIZE_EXPONENT: f32 = 0.75;

/// One line of a linked order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Purchase {
    pub at: UnixMillis,
    /// The number of its item or kind.
    pub item: u32,
}

/// Returns the weight of an order: 1 for two lines, 0.3 for ten. Two lines of a large order have little in common.
pub fn weigh_order_size(line_count: usize) -> f32 {
    (2.0 / line_count.max(2) as f32).powf(SIZE_EXPONENT)
}

/// Divides one user's purchases, oldest first, into orders.
pub fn split_orders(purchases: &[Purchase]) -> impl DoubleEndedIterator<Item = &[Purchase]> {
    purchases.chunk_by(|before, next| next.at <= before.at.plus_ms(ORDER_PAUSE_MS))
}

/// Returns the time of the newest purchase. Ages count from it, so an imported history has recent sales too.
pub(super) fn find_newest_time(customers: &[Vec<Purchase>]) -> UnixMillis {
    customers.iter().filter_map(|own| own.last()).map(|last| last.at).max().unwrap_or(UnixMillis(0))
}

/// Returns the weight that is left of a purchase at `now`.
pub fn fade_purchase(at: UnixMillis, now: UnixMillis, half_life_days: f32) -> f32 {
    let age_days = now.0.saturating_sub(at.0).max(0) as f32 / DAY_MS as f32;
    (-age_days / half_life_days).exp2()
}

/// Returns the number of customers who bought each of `count` items.
pub(super) fn count_buyers(count: usize, customers: &[Vec<Purchase>]) -> Vec<u32> {
    let mut buyers = vec![0; count];
    for purchases in customers {
        let mut items: Vec<_> = purchases.iter().map(|line| line.item as usize).collect();
        items.sort_unstable();
        items.dedup();
        for item in items {
            if let Some(own) = buyers.get_mut(item) {
                *own += 1;
            }
        }
    }
    buyers
}
