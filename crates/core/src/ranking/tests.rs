//! Tests of properties that hold for every slate, whatever the sources bring.

use std::cell::Cell;

use bailiwick_testseed::properties::prop::collection::vec;
use bailiwick_testseed::properties::*;

use super::slate::compose_slate;
use super::*;
use crate::ids::{ItemId, UnixMillis};
use crate::policy::{OriginQuotas, Ratio, Signal, SignalSet};

mod exploration;
mod objectives;
mod search_budget;
mod selection;

/// A catalog of a few items with vectors. Item `n` is called `item-n`.
#[derive(Debug, Default)]
struct Few {
    items: Vec<(ItemMetadata, Vec<f32>)>,
}

fn item(index: usize) -> ItemMetadata {
    ItemMetadata::new(ItemId::new(format!("item-{index}")).unwrap())
}

impl Few {
    fn of(vectors: impl IntoIterator<Item = Vec<f32>>) -> Self {
        let unit = |vector: Vec<f32>| {
            let length = vector.iter().map(|x| x * x).sum::<f32>().sqrt();
            if length > 0.0 { vector.iter().map(|x| x / length).collect() } else { Vec::new() }
        };
        let items = vectors.into_iter().enumerate().map(|(index, v)| (item(index), unit(v)));
        Self { items: items.collect() }
    }

    fn from(mut self, origins: &[usize]) -> Self {
        for ((metadata, _), origin) in self.items.iter_mut().zip(origins) {
            metadata.origin = Some(ORIGINS[*origin].into());
        }
        self
    }

    /// Compares `place` with the prefixes of the item's origin, cut at `-`. This is the definition.
    fn is_from(&self, index: ItemIndex, place: &str) -> bool {
        let origin = self.items[index as usize].0.origin.clone().unwrap();
        let origin: crate::ids::Jurisdiction = origin.parse().unwrap();
        origin.prefixes().any(|prefix| prefix == place)
    }

    fn plain(items: usize) -> Self {
        Self::of((0..items).map(|_| Vec::new()))
    }
}

impl ItemLookup for Few {
    fn count_creator_items(&self, creator: &str) -> usize {
        self.items.iter().filter(|(item, _)| item.creator.as_deref() == Some(creator)).count()
    }

    fn metadata(&self, index: ItemIndex) -> Option<&ItemMetadata> {
        self.items.get(index as usize).map(|(metadata, _)| metadata)
    }

    fn vector(&self, index: ItemIndex) -> Option<&[f32]> {
        self.items.get(index as usize).map(|(_, v)| v.as_slice()).filter(|v| !v.is_empty())
    }
}

/// A source that brings the items it was given, even if they don't pass the filters.
struct Given {
    name: &'static str,
    needs: Vec<Signal>,
    brings: Result<Vec<(ItemIndex, f32)>, &'static str>,
    asked: Cell<u32>,
}

impl Given {
    fn new(name: &'static str, needs: &[Signal], brings: &[(ItemIndex, f32)]) -> Self {
        Self { name, needs: needs.to_vec(), brings: Ok(brings.to_vec()), asked: Cell::new(0) }
    }
}

impl CandidateSource for &Given {
    fn name(&self) -> &'static str {
        self.name
    }

    fn required_signals(&self) -> SignalSet {
        self.needs.iter().copied().collect()
    }

    fn find_candidates(
        &self,
        _: usize,
        _: &ItemFilter<'_>,
    ) -> Result<Vec<(ItemIndex, SourceScore)>, SourceError> {
        self.asked.set(self.asked.get() + 1);
        let indices = self.brings.clone();
        let indices = indices
            .map_err(|reason| SourceError { source_name: self.name, reason: reason.to_owned() })?;
        let source_score =
            |score| SourceScore { source: self.name, signal: None, score, explanation_item: None };
        Ok(indices.into_iter().map(|(index, score)| (index, source_score(score))).collect())
    }
}

/// Returns the given number of items that pass the check, with their scores.
type Bring = dyn Fn(usize, &dyn Fn(ItemIndex) -> bool) -> Vec<(ItemIndex, f32)>;

/// A source named `a` that computes its candidates, scores and explanations with closures.
struct Making<'b> {
    bring: &'b Bring,
    opinion: fn(ItemIndex) -> Option<f32>,
    reason: fn(ItemIndex) -> Option<ItemIndex>,
}

impl Making<'_> {
    fn part(score: f32) -> SourceScore {
        SourceScore { source: "a", signal: None, score, explanation_item: None }
    }
}

impl CandidateSource for Making<'_> {
    fn name(&self) -> &'static str {
        "a"
    }

    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn find_candidates(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<(ItemIndex, SourceScore)>, SourceError> {
        let indices = (self.bring)(wanted, &|index| filter.allows(index)).into_iter();
        Ok(indices.map(|(index, score)| (index, Self::part(score))).collect())
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        (self.opinion)(index).map(Self::part)
    }

    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex> {
        (self.reason)(index)
    }
}

fn rules(granted: &[Signal], limit: usize) -> RankingRequest {
    let granted = granted.iter().copied().collect();
    let constraints = SlateConstraints::default();
    let objectives = ObjectiveContext::default();
    RankingRequest {
        pins: Vec::new(),
        granted_signals: granted,
        limit,
        constraints,
        objectives,
        exploration: ExplorationOptions::default(),
    }
}

fn scorer() -> LinearScorer {
    let weight = |source, weight| RankingParameter { source, weight };
    LinearScorer::new(vec![weight("a", 1.0), weight("b", 0.5)])
}

fn ranked(
    request: &RankingRequest,
    sources: &[&Given],
    filters: &[Box<dyn CandidateFilter>],
    catalog: &Few,
) -> RankingResult {
    let sources: Vec<Box<dyn CandidateSource + '_>> =
        sources.iter().map(|s| Box::new(*s) as Box<dyn CandidateSource>).collect();
    rank_items(request, &sources, filters, &scorer(), catalog)
}

fn indices(result: &RankingResult) -> Vec<ItemIndex> {
    result.items.iter().map(|item| item.index).collect()
}

/// Checks whether the filter keeps an item that `change` has modified. `kept` is the expected result.
fn check(filter: &dyn CandidateFilter, change: impl FnOnce(&mut ItemMetadata), kept: bool) {
    let mut metadata = item(7);
    change(&mut metadata);
    assert_eq!(filter.is_allowed(7, &metadata), kept, "{}: {metadata:?}", filter.name());
    let short_verdict = metadata.open_since().and_then(|at| filter.is_open_item_allowed(7, at));
    assert_ne!(short_verdict, Some(!kept), "{}: {metadata:?}", filter.name());
}

#[test]
fn filters_drop_what_they_name() {
    check(&UnavailableFilter, |_| {}, true);
    check(&UnavailableFilter, |item| item.available = false, false);
    let expired = ExpiryFilter { now: UnixMillis(100) };
    check(&expired, |_| {}, true);
    check(&expired, |item| item.expires = Some(UnixMillis(101)), true);
    check(&expired, |item| item.expires = Some(UnixMillis(100)), false);
    let age = MinAgeFilter { age: 13 };
    check(&age, |item| item.min_age = 13, true);
    check(&age, |item| item.min_age = 14, false);
    check(&ExcludedItemsFilter { reason: "seen", indices: ItemSet::from_iter([7]) }, |_| {}, false);
    check(&ExcludedItemsFilter { reason: "seen", indices: ItemSet::from_iter([8]) }, |_| {}, true);
}

#[test]
fn what_is_barred_in_a_place_is_barred_in_its_parts_and_not_beyond() {
    for (location, barred_in, kept) in [
        ("EU-DE", "EU-DE", false),
        ("EU-DE", "EU", false),
        ("EU-DE", "EU-FR", true),
        ("EU", "EU-DE", true),
        ("US-CA", "US", false),
    ] {
        let filter = JurisdictionFilter { location: location.parse().unwrap() };
        check(&filter, |item| item.barred_in = vec![barred_in.parse().unwrap()], kept);
    }
}

#[test]
fn a_wish_is_one_value_of_each_list() {
    let wish = AttributeFilter {
        conditions: vec![
            AttributeCondition::from_any("category", vec!["Drama".into(), "Comedy".into()]),
            AttributeCondition::from_any("language", vec!["de".into()]),
        ],
    };
    let drama = |item: &mut ItemMetadata| item.category = ["Drama".into(), "War".into()].into();
    check(&wish, drama, false);
    let german = |item: &mut ItemMetadata| {
        drama(item);
        item.language = Some("de".into());
    };
    check(&wish, german, true);
    check(&wish, |item| item.language = Some("de".into()), false);
    check(&AttributeFilter::default(), |_| {}, true);
}

#[test]
fn a_source_without_its_signals_is_not_even_asked() {
    let catalog = Few::plain(3);
    let free = Given::new("a", &[], &[(0, 0.5)]);
    let behaviour = Given::new("b", &[Signal::Behavior, Signal::Aggregate], &[(1, 1.0)]);
    let ranking = ranked(&rules(&[Signal::Behavior], 10), &[&free, &behaviour], &[], &catalog);
    assert_eq!((indices(&ranking), ranking.queried_sources), (vec![0], vec!["a"]));
    assert_eq!(behaviour.asked.get(), 0);
    let ranking = ranked(
        &rules(&[Signal::Behavior, Signal::Aggregate], 10),
        &[&free, &behaviour],
        &[],
        &catalog,
    );
    assert_eq!(indices(&ranking).len(), 2);
}

#[test]
fn a_source_that_forgets_the_filters_does_not_get_past_them() {
    let mut catalog = Few::plain(4);
    catalog.items[1].0.available = false;
    let careless = Given::new("a", &[], &[(0, 0.9), (1, 0.8), (2, 0.7), (99, 1.0)]);
    let filters: Vec<Box<dyn CandidateFilter>> = vec![
        Box::new(UnavailableFilter),
        Box::new(ExcludedItemsFilter { reason: "seen", indices: ItemSet::from_iter([2]) }),
    ];
    let ranking = ranked(&rules(&[], 10), &[&careless], &filters, &catalog);
    assert_eq!(indices(&ranking), [0], "hidden, seen and deleted items are gone");
}

#[test]
fn a_source_that_fails_is_told_and_the_others_answer() {
    let catalog = Few::plain(2);
    let broken = Given { brings: Err("no index"), ..Given::new("a", &[], &[]) };
    let whole = Given::new("b", &[], &[(1, 1.0)]);
    let ranking = ranked(&rules(&[], 10), &[&broken, &whole], &[], &catalog);
    assert_eq!(indices(&ranking), [1]);
    assert_eq!(ranking.source_errors.len(), 1);
    assert_eq!(ranking.source_errors[0].to_string(), "source a failed: no index");
}

#[test]
fn an_explanation_adds_up_to_the_score() {
    let catalog = Few::plain(3);
    let one = Given::new("a", &[], &[(0, 0.25), (1, 0.5)]);
    let other = Given::new("b", &[], &[(0, 1.0), (2, 0.5)]);
    let unknown = Given::new("c", &[], &[(2, 1.0)]);
    let ranking = ranked(&rules(&[], 10), &[&one, &other, &unknown], &[], &catalog);
    let scores: Vec<(ItemIndex, f32)> = ranking.items.iter().map(|i| (i.index, i.score)).collect();
    assert_eq!(scores, [(0, 0.75), (1, 0.5), (2, 0.25)]);
    for item in &ranking.items {
        assert_eq!(item.contributions.iter().map(|(_, share)| share).sum::<f32>(), item.score);
        assert!(item.contributions.is_sorted_by(|a, b| a.1 >= b.1), "largest first: {item:?}");
    }
}

/// Each source also scores the candidates of the others. Explanations are looked up only for shown items.
#[test]
fn a_score_does_not_depend_on_who_brought_the_item() {
    let catalog = Few::plain(3);
    let opinion = |index| (index == 1).then_some(0.9);
    let one = Making { bring: &|_, _| vec![(0, 1.0)], opinion, reason: |index| Some(index + 10) };
    let other = Given::new("b", &[], &[(0, 0.5), (1, 1.0), (2, 1.0)]);
    let sources: [Box<dyn CandidateSource + '_>; 2] = [Box::new(one), Box::new(&other)];
    let ranking = rank_items(&rules(&[], 10), &sources, &[], &scorer(), &catalog);
    let scores: Vec<(ItemIndex, f32)> = ranking.items.iter().map(|i| (i.index, i.score)).collect();
    assert_eq!(scores, [(1, 1.4), (0, 1.25), (2, 0.5)]);
    let by: Vec<Option<ItemIndex>> = ranking
        .items
        .iter()
        .map(|item| item.contributions.first().unwrap().0.explanation_item)
        .collect();
    assert_eq!(by, [Some(11), Some(10), None]);
    let names: Vec<&str> = ranking.main_parameters.iter().map(|w| w.source).collect();
    assert_eq!(names, ["a", "b"]);
}

/// A local item that scores too low to be a candidate is found if a quota needs it.
#[test]
fn what_a_floor_wants_is_looked_for_beyond_the_candidates() {
    let mut catalog = Few::plain(300);
    catalog.items[290].0.origin = Some("EU-PT".into());
    let bring = |wanted: usize, keep: &dyn Fn(ItemIndex) -> bool| {
        let indices = (0..300).filter(|index| keep(*index)).take(wanted);
        indices.map(|index| (index, 1.0 / (index + 1) as f32)).collect::<Vec<(ItemIndex, f32)>>()
    };
    let falling = Making { bring: &bring, opinion: |_| None, reason: |_| None };
    let quotas = OriginQuotas([(Box::from("EU"), Ratio::new(0.2).unwrap())].into());
    let request = RankingRequest {
        constraints: SlateConstraints { diversity: 0.0, origin_quotas: quotas },
        ..rules(&[], 5)
    };
    let sources: [Box<dyn CandidateSource + '_>; 1] = [Box::new(falling)];
    let ranking = rank_items(&request, &sources, &[], &scorer(), &catalog);
    assert_eq!((indices(&ranking), ranking.unmet_constraints), (vec![0, 1, 2, 3, 290], Vec::new()));
    let request = RankingRequest { limit: 6, ..request };
    let ranking = rank_items(&request, &sources, &[], &scorer(), &catalog);
    let short = UnmetConstraint::Origin { place: "EU".into(), wanted: 0.2, reached: 1.0 / 6.0 };
    assert_eq!(ranking.unmet_constraints, [short], "two of six are needed and one exists");
}

#[test]
fn the_main_parameters_are_the_weights_of_what_was_used() {
    let parameters = scorer().main_parameters(&["b", "a"]);
    let parameters: Vec<(&str, f32)> = parameters.iter().map(|w| (w.source, w.weight)).collect();
    assert_eq!(parameters, [("a", 2.0 / 3.0), ("b", 1.0 / 3.0)]);
    assert_eq!(scorer().main_parameters(&["b"])[0].weight, 1.0);
    assert!(scorer().main_parameters(&[]).is_empty());
}

/// Computes the intra-list diversity pair by pair, as defined.
fn by_pairs(catalog: &Few, indices: &[ItemIndex]) -> f64 {
    let cosine = |a: ItemIndex, b: ItemIndex| match (catalog.vector(a), catalog.vector(b)) {
        (Some(a), Some(b)) => a.iter().zip(b).map(|(x, y)| f64::from(x * y)).sum::<f64>(),
        _ => 0.0,
    };
    let mut pairs = Vec::new();
    for (at, &a) in indices.iter().enumerate() {
        pairs.extend(indices.iter().skip(at + 1).map(|&b| (1.0 - cosine(a, b)) / 2.0));
    }
    if pairs.is_empty() { 1.0 } else { pairs.iter().sum::<f64>() / pairs.len() as f64 }
}

const ORIGINS: [&str; 4] = ["EU-FR", "EU-DE", "EUX", "US"];

/// Generates quotas for nested and separate places. Together they need at most the whole slate.
fn shares() -> impl Strategy<Value = OriginQuotas> {
    let places = [("EU", 0.5), ("EU-FR", 0.5), ("US", 0.4), ("EU-XX", 0.1)];
    let share = |(place, most): (&'static str, f64)| {
        (any::<bool>(), 0.0..most).prop_map(move |(there, share)| {
            there.then(|| (Box::from(place), Ratio::new(share).unwrap()))
        })
    };
    places.map(share).prop_map(|found| OriginQuotas(found.into_iter().flatten().collect()))
}

fn vectors() -> impl Strategy<Value = Vec<Vec<f32>>> {
    vec(prop_oneof![4 => vec(-1.0_f32..1.0, 4), 1 => Just(Vec::new())], 1..40)
}

proptest! {
    #[test]
    fn diversity_is_the_mean_over_pairs(vectors in vectors()) {
        let catalog = Few::of(vectors);
        let indices: Vec<ItemIndex> = (0..).take(catalog.items.len()).collect();
        prop_assert!(
            (f64::from(intra_list_diversity(&catalog, &indices)) - by_pairs(&catalog, &indices)).abs()
                < 1e-4
        );
    }

    #[test]
    fn a_slate_keeps_its_floors_or_says_that_it_does_not(
        vectors in vectors(),
        origins in vec(0_usize..ORIGINS.len(), 40),
        quotas in shares(),
        limit in 0_usize..25,
        diversity in 0.0_f32..0.9,
    ) {
        let catalog = Few::of(vectors).from(&origins);
        let falling: Vec<(ItemIndex, f32)> = (0..)
            .take(catalog.items.len())
            .map(|index: ItemIndex| (index, 1.0 / (index + 1) as f32))
            .collect();
        let constraints = SlateConstraints { diversity, origin_quotas: quotas };
        let slate =
            compose_slate(&catalog, &falling, limit, &constraints, &ObjectiveContext::default());
        let indices: Vec<ItemIndex> = slate.items.iter().map(|(index, _)| *index).collect();
        prop_assert_eq!(indices.len(), limit.min(falling.len()));
        prop_assert!(slate.items.iter().all(|item| falling.contains(item)));
        let distinct: std::collections::BTreeSet<_> = indices.iter().collect();
        prop_assert_eq!(distinct.len(), indices.len());
        let mut short = Vec::new();
        let reached = intra_list_diversity(&catalog, &indices);
        if reached < diversity {
            short.push(UnmetConstraint::Diversity { wanted: diversity, reached });
        }
        let wanted: usize =
            constraints.origin_quotas.0.values().map(|share| share.ceil_count(indices.len())).sum();
        for (place, share) in &constraints.origin_quotas.0 {
            let local = indices.iter().filter(|index| catalog.is_from(**index, place)).count();
            let there = falling.iter().filter(|(index, _)| catalog.is_from(*index, place)).count();
            let part = local as f32 / indices.len().max(1) as f32;
            if local < share.ceil_count(indices.len()) {
                let all = local == there || wanted > indices.len();
                prop_assert!(all, "{local} of {there} from {place} are shown");
                let wanted = share.get();
                short.push(UnmetConstraint::Origin { place: place.clone(), wanted, reached: part });
            }
        }
        prop_assert_eq!(slate.unmet_constraints, short);
    }

    #[test]
    fn without_a_floor_the_best_come_first(scores in vec(0.0_f32..1.0, 1..60), limit in 1_usize..30) {
        let catalog = Few::plain(scores.len());
        let brought: Vec<(ItemIndex, f32)> = (0..).zip(scores.iter().copied()).collect();
        let source = Given::new("a", &[], &brought);
        let ranking = ranked(&rules(&[], limit), &[&source], &[], &catalog);
        prop_assert!(ranking.items.is_sorted_by(|a, b| a.score >= b.score));
        let mut best = scores;
        best.sort_by(|a, b| b.total_cmp(a));
        let shown: Vec<f32> = ranking.items.iter().map(|item| item.score).collect();
        prop_assert_eq!(shown, best[..limit.min(best.len())].to_vec());
    }
}
