//! Learns the blends of a domain from its users' last items.
//!
//! Each last item is asked for with the sources that serve requests. The lists have not seen it, and the trends are
//! those of its moment. So a news site finds that stale items are worthless, and a bookshop that they are not.

use std::sync::Arc;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{PrivacyThresholds, Signal};
use bailiwick_core::ranking::{
    Blend, BlendTrial, Blends, CandidateFilter, ExcludedItemsFilter, ExpiryFilter, ItemIndex,
    ItemMetadata, Occasion, PartScores,
};
use bailiwick_learning::{EventTimeline, ItemTrends, TimedHistory};
use bailiwick_proto::validate::EventKind;

use super::short_lives::has_short_lives;
use super::{CASES_MIN, TrialQuestion};
use crate::catalog::{CatalogView, ItemCatalog};
use crate::models::ServedLists;
use crate::recommend::evidence::{Evidence, ReleasedLists};
use crate::recommend::history::PastInteraction;
use crate::recommend::plan::RankingPlan;
use crate::recommend::popular::{PopularItems, PopularityScores};
use crate::recommend::seeds::SeedItems;

/// The occasions that ask for the next item.
const OCCASIONS: [Occasion; 4] =
    [Occasion::NoSeeds, Occasion::Profile, Occasion::Session, Occasion::InView];
/// The last items of a history that stand for a session.
const SESSION_ITEMS: usize = 5;
/// The newest cases that count where items are short-lived. The lists know too much of an older case's future.
const SHORT_LIVED_CASES_MAX: usize = 400;
/// Cases within this time share their trends. Served trends are a few minutes old too.
const TREND_AGE_MS: i64 = 5 * 60 * 1000;

/// The data from which a domain learns its blends.
pub struct BlendTrainingData<'a> {
    /// The lists without the cases' items.
    pub lists: Arc<ServedLists>,
    /// All events. A case reads only those before its moment.
    pub timeline: &'a EventTimeline,
    /// The histories whose last item is a case.
    pub cases: Vec<TimedHistory<'a>>,
    /// The domain's popular items, best first.
    pub popular: PopularItems,
    /// The fewest users of a released count.
    pub thresholds: PrivacyThresholds,
}

/// Drops the items that nobody had taken yet at a case's moment. They may not have existed.
struct LaterItemsFilter<'a> {
    lists: ReleasedLists<'a>,
    timeline: &'a EventTimeline,
    moment: UnixMillis,
}

impl CandidateFilter for LaterItemsFilter<'_> {
    fn name(&self) -> &'static str {
        "later"
    }

    fn is_allowed(&self, index: ItemIndex, item: &ItemMetadata) -> bool {
        item.published.is_some()
            || !self
                .lists
                .index_to_number(index)
                .is_some_and(|item| self.timeline.is_later(item, self.moment))
    }
}

/// The users that each item had at a moment. Today's popularity would know a case's future.
struct PastUsers<'a> {
    later_events: &'a [(UnixMillis, u32)],
    so_far: Vec<u32>,
    in_the_end: Vec<u32>,
}

impl<'a> PastUsers<'a> {
    fn new(timeline: &'a EventTimeline, item_count: usize) -> Self {
        let mut in_the_end = vec![0; item_count];
        count_events(&mut in_the_end, timeline.events());
        Self { later_events: timeline.events(), so_far: vec![0; item_count], in_the_end }
    }

    fn advance_to(&mut self, moment: UnixMillis) {
        let count = self.later_events.partition_point(|(at, _)| *at < moment);
        count_events(&mut self.so_far, self.later_events.split_off(..count).unwrap_or_default());
    }

    /// Returns 1 for an item with only aggregate events, whose times are not known.
    fn share_of(&self, item: u32) -> f32 {
        match self.so_far.get(item as usize).zip(self.in_the_end.get(item as usize)) {
            Some((&so_far, &all)) if all > 0 => so_far as f32 / all as f32,
            _ => 1.0,
        }
    }
}

fn count_events(counts: &mut [u32], events: &[(UnixMillis, u32)]) {
    for (_, item) in events {
        if let Some(count) = counts.get_mut(*item as usize) {
            *count += 1;
        }
    }
}

impl BlendTrainingData<'_> {
    /// Returns the blends that rank the cases' items best. Computes for long.
    pub fn learn_blends(mut self, catalog: &ItemCatalog) -> Blends {
        if self.cases.len() < CASES_MIN {
            return Blends::default();
        }
        self.cases.sort_by_key(|case| case.times.last());
        let has_short_lives = has_short_lives(self.timeline, &self.cases);
        if has_short_lives {
            self.cases.drain(..self.cases.len().saturating_sub(SHORT_LIVED_CASES_MAX));
        }
        let lists = catalog.scan(|view| view.bind_lists(Arc::clone(&self.lists)));
        let mut trials = OCCASIONS.map(|_| BlendTrial::default());
        let mut trends = ItemTrends::default();
        let mut trends_until = UnixMillis(i64::MIN);
        let mut past = PastUsers::new(self.timeline, self.lists.numbering.len());
        for case in &self.cases {
            let Some(&moment) = case.times.last() else { continue };
            if moment > trends_until {
                // The case's own event would give its item away, and so would a date that stems from it.
                trends = self.timeline.trends_at(moment.plus_ms(-1), moment.plus_ms(-1), &[]);
                trends_until = moment.plus_ms(TREND_AGE_MS);
            }
            // Writers wait for a view, so each case has its own.
            let catalog = catalog.view();
            let evidence = Evidence::from_lists(&catalog, &lists, Some(&trends), self.thresholds);
            past.advance_to(moment);
            let share_of =
                |index| lists.index_to_number(index).map_or(1.0, |item| past.share_of(item));
            let popular = Arc::new(self.popular.find_scores(&catalog).scale_scores(share_of));
            for (occasion, trial) in OCCASIONS.into_iter().zip(&mut trials) {
                self.ask_case(&evidence, &popular, occasion, *case, trial);
            }
        }
        let mut blends = Blends::default();
        for (occasion, trial) in OCCASIONS.into_iter().zip(trials) {
            let prior = if has_short_lives {
                Blend::for_short_lives(occasion)
            } else {
                Blend::prior(occasion)
            };
            let taste = (occasion == Occasion::Profile).then(Blend::for_taste);
            let mut learned = trial.search_blend(prior, taste.as_slice());
            if has_short_lives {
                // Cases end a visit, while most requests begin one. The neighbors of their seeds are long past.
                learned.stale = learned.stale.min(prior.stale);
            }
            blends.set(occasion, learned.with_minimums(&prior));
        }
        blends
    }

    /// Adds a case to the trial of an occasion.
    fn ask_case(
        &self,
        evidence: &Evidence<'_>,
        popular: &Arc<PopularityScores>,
        occasion: Occasion,
        case: TimedHistory<'_>,
        trial: &mut BlendTrial,
    ) {
        let Some(lists) = evidence.lists else { return };
        let Some((taken, moment)) = case.events().next_back() else { return };
        let Some(taken) = lists.number_to_index(taken) else { return };
        let seeds = build_seeds(occasion, case.without_last(1), moment, lists, evidence.catalog);
        // A request without a token does not say what the user took before.
        let seen = seeds.items.iter().map(|seed| seed.index).collect();
        let filters: [Box<dyn CandidateFilter>; 3] = [
            Box::new(ExpiryFilter { now: moment }),
            Box::new(LaterItemsFilter { lists, timeline: self.timeline, moment }),
            Box::new(ExcludedItemsFilter { reason: "seen", indices: seen }),
        ];

        let plan = RankingPlan::new(evidence, vec![seeds.into()]);

        let sources = plan.build_blend_sources(&Blends::default(), Arc::clone(popular));
        let describe = |index| PartScores {
            currency: if plan.occasion() == Occasion::NoSeeds {
                1.0
            } else {
                evidence.currency(index, plan.trend_share)
            },
            ..PartScores::default()
        };
        TrialQuestion { sources: &sources, filters: &filters, taken: &[taken] }.add_to(
            trial,
            evidence.catalog,
            describe,
        );
    }
}

fn build_seeds(
    occasion: Occasion,
    before: TimedHistory<'_>,
    moment: UnixMillis,
    lists: ReleasedLists<'_>,
    catalog: &CatalogView<'_>,
) -> SeedItems {
    let last_items = |count: usize| {
        let last = before.items.iter().skip(before.items.len().saturating_sub(count));
        last.filter_map(|item| lists.number_to_index(*item)).collect::<Vec<_>>()
    };
    match occasion {
        Occasion::NoSeeds => SeedItems::from_viewed_items(None),
        Occasion::InView | Occasion::Together | Occasion::Cart => {
            SeedItems::from_viewed_items(last_items(1))
        }
        Occasion::Session => SeedItems::from_session(&last_items(SESSION_ITEMS)),
        Occasion::Profile | Occasion::Again | Occasion::NextOrder => {
            let to_interaction = |(item, at): (u32, UnixMillis)| {
                let item = lists.number_to_id(item)?.clone();
                Some(PastInteraction::new(item, EventKind::View, 1.0, at))
            };
            let history: Vec<_> = before.events().filter_map(to_interaction).collect();
            SeedItems::from_history(Signal::Behavior, history.iter(), catalog, moment)
        }
    }
}
