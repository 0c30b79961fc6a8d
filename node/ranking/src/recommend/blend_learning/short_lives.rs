//! Tells a catalog whose items are wanted for a day or two from one whose items last.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_learning::{EventTimeline, TimedHistory};

/// An item is young for this time after its first event.
const YOUTH_MS: i64 = 2 * DAY_MS;
/// In a domain's first week, lasting items look young too.
const OPENING_MS: i64 = 7 * DAY_MS;

/// Returns whether most cases take a young item.
///
/// A case that is its item's first event does not count as one, since a long tail has many of these.
pub(super) fn has_short_lives(timeline: &EventTimeline, cases: &[TimedHistory<'_>]) -> bool {
    let Some(&(opened, _)) = timeline.events().first() else { return false };
    let is_young = |&(item, at): &(u32, UnixMillis)| {
        at > opened.plus_ms(OPENING_MS)
            && timeline.is_later(item, at.plus_ms(-YOUTH_MS))
            && !timeline.is_later(item, at.plus_ms(-1))
    };
    let taken = cases.iter().filter_map(|case| case.events().next_back());
    2 * taken.filter(is_young).count() > cases.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each hour, another user takes one item.
    fn judge_site(days: u32, item_of_hour: fn(u32) -> u32) -> bool {
        let hours = 0..days * 24;
        let items: Vec<_> = hours.clone().map(item_of_hour).collect();
        let times: Vec<_> = hours.map(|hour| UnixMillis(i64::from(hour) * DAY_MS / 24)).collect();
        let users = items.chunks(1).zip(times.chunks(1));
        let cases: Vec<_> = users.map(|(items, times)| TimedHistory { items, times }).collect();
        has_short_lives(&EventTimeline::new(items.len(), &cases, Vec::new(), 5), &cases)
    }

    #[test]
    fn only_an_article_a_day_makes_a_news_site() {
        assert!(judge_site(30, |hour| hour / 24));
        assert!(!judge_site(30, |hour| hour % 10), "ten lasting items");
        assert!(!judge_site(2, |hour| hour % 10), "the same shop in its first days");
        assert!(!judge_site(30, |hour| hour), "a long tail");
    }
}
