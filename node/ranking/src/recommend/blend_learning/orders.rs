//! Learns the blends of a shop's rows from its latest orders. The lists have seen only the time before them.

use std::sync::Arc;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{PrivacyThresholds, Signal};
use bailiwick_core::ranking::{
    Blend, BlendPart, BlendTrial, Blends, CandidateFilter, ExcludedItemsFilter, ItemIndex,
    Occasion, PartScores,
};
use bailiwick_proto::validate::RowKind;

use super::{CASES_MIN, TrialQuestion};
use crate::catalog::ItemCatalog;
use crate::models::ServedLists;
use crate::recommend::evidence::Evidence;
use crate::recommend::plan::RankingPlan;
use crate::recommend::seeds::SeedItems;
use crate::recommend::{PastInteraction, ids_to_indices};

/// The lines of one order that each give a case of `together` and of `cart`.
const CASES_PER_ORDER: usize = 2;
/// A larger order is no cart that a request could name.
const CART_ITEMS_MAX: usize = 50;
/// The parts that have seen the held-back orders. They keep the weights of the prior.
const INFORMED_PARTS: [BlendPart; 4] =
    [BlendPart::Model, BlendPart::Popular, BlendPart::Rising, BlendPart::New];

/// An order that the lists have not seen. It is personal data, so there is no `Debug`.
pub struct HeldBackOrder {
    /// The numbers of its items, each once and shuffled.
    pub items: Vec<u32>,
    pub at: UnixMillis,
    /// The customer's history before it.
    pub history: Vec<PastInteraction>,
}

/// The data from which a domain learns the blends of its orders.
pub struct OrderTrainingData {
    /// The lists of the time before the orders.
    pub lists: Arc<ServedLists>,
    pub orders: Vec<HeldBackOrder>,
    /// Whether most histories end with an order of several lines. Their last item then says nothing about a profile.
    pub teaches_profile: bool,
    /// The fewest users of a released count.
    pub thresholds: PrivacyThresholds,
}

impl OrderTrainingData {
    /// The fewest orders that are worth a lesson.
    pub const ORDERS_MIN: usize = CASES_MIN;

    /// Returns the blends near these that find the orders best. Computes for long.
    pub fn improve_blends(&self, mut blends: Blends, catalog: &ItemCatalog) -> Blends {
        if self.teaches_profile {
            blends.set(
                Occasion::Profile,
                self.learn_blend(Occasion::Profile, Blend::for_customers(), catalog),
            );
            blends.set(Occasion::NextOrder, blends.get(Occasion::Profile).with_repeats());
        }
        for occasion in [Occasion::Together, Occasion::Cart, Occasion::Again, Occasion::NextOrder] {
            blends.set(occasion, self.learn_blend(occasion, blends.get(occasion), catalog));
        }
        blends
    }

    fn learn_blend(&self, occasion: Occasion, prior: Blend, catalog: &ItemCatalog) -> Blend {
        let lists = catalog.scan(|view| view.bind_lists(Arc::clone(&self.lists)));
        let mut trial = OrderTrial { occasion, cases: BlendTrial::default() };
        for order in &self.orders {
            // Writers wait for a view, so each order has its own.
            let catalog = catalog.view();
            let evidence = Evidence::from_lists(&catalog, &lists, None, self.thresholds);
            let indices: Vec<_> =
                order.items.iter().filter_map(|item| lists.number_to_index(*item)).collect();
            match occasion {
                Occasion::Together | Occasion::Cart => {
                    trial.ask_for_rest(&evidence, order, &indices)
                }
                _ => trial.ask_for_whole(&evidence, order, &indices),
            }
        }
        // Texts gain only if variety falls too, and the search moves one number at a time.
        let is_basket = matches!(occasion, Occasion::Together | Occasion::Cart);
        let rivals = [Blend::for_baskets(occasion, 1.0), Blend::for_best_sellers(occasion)];
        trial.cases.search_blend(prior, if is_basket { &rivals } else { &[] }).with_minimums(&prior)
    }
}

/// The cases of one occasion.
struct OrderTrial {
    occasion: Occasion,
    cases: BlendTrial,
}

impl OrderTrial {
    /// Gives a part of an order, and asks for the rest.
    fn ask_for_rest(
        &mut self,
        evidence: &Evidence<'_>,
        order: &HeldBackOrder,
        indices: &[ItemIndex],
    ) {
        for &line in indices.iter().take(CASES_PER_ORDER) {
            let others: Vec<_> = indices.iter().copied().filter(|index| *index != line).collect();
            let (kind, given, taken) = match self.occasion {
                Occasion::Cart => (RowKind::Cart, others, vec![line]),
                _ => (RowKind::Together, vec![line], others),
            };
            if indices.len() < 2 || given.len() > CART_ITEMS_MAX {
                return;
            }
            let seeds = SeedItems::from_viewed_items(given.iter().copied());
            let plan = RankingPlan::new(evidence, vec![seeds.into()]).for_row(kind);
            self.add_case(&plan.with_purchases(&order.history, order.at, |_| true), given, &taken);
        }
    }

    /// Gives the customer's history, and asks for the order.
    fn ask_for_whole(
        &mut self,
        evidence: &Evidence<'_>,
        order: &HeldBackOrder,
        indices: &[ItemIndex],
    ) {
        let history = &order.history;
        if history.is_empty() {
            return;
        }
        let seeds =
            SeedItems::from_history(Signal::Behavior, history.iter(), evidence.catalog, order.at);
        let kind = if self.occasion == Occasion::Again { RowKind::Again } else { RowKind::ForYou };
        let plan = RankingPlan::new(evidence, vec![seeds.into()]).for_row(kind);
        if self.occasion == Occasion::Profile {
            let seen = ids_to_indices(evidence.catalog, history.iter().map(|own| &own.item));
            self.add_case(&plan, seen, indices);
        } else {
            self.add_case(&plan.with_purchases(history, order.at, |_| true), Vec::new(), indices);
        }
    }

    fn add_case(&mut self, plan: &RankingPlan<'_>, hidden: Vec<ItemIndex>, taken: &[ItemIndex]) {
        let is_asked = |part| match self.occasion {
            Occasion::Again => part == BlendPart::Repeats,
            _ => !INFORMED_PARTS.contains(&part),
        };
        let weights = BlendPart::ALL.map(|part| f32::from(is_asked(part)));
        let asked = Blends([Blend { weights, ..Blend::prior(self.occasion) }; _]);
        let sources = plan.build_blend_sources(&asked, Arc::default());
        let filters: [Box<dyn CandidateFilter>; 1] = [Box::new(ExcludedItemsFilter {
            reason: "seen",
            indices: hidden.into_iter().collect(),
        })];
        let describe = |index| PartScores {
            currency: 1.0,
            scales: plan.find_scales(index),
            ..PartScores::default()
        };
        TrialQuestion { sources: &sources, filters: &filters, taken }.add_to(
            &mut self.cases,
            plan.evidence.catalog,
            describe,
        );
    }
}
