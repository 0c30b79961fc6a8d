//! The counterfactual check: real histories are ranked again with another age band, place or language.
//!
//! It uses only the histories that may train models. No list is served, logged or counted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bailiwick_core::ids::{ItemId, Jurisdiction};
use bailiwick_core::policy::{AgeBand, Decision, Ratio, RequestFacts, decide_with};
use bailiwick_core::ranking::{ItemIndex, tag_to_language_key};
use bailiwick_core::report::MeanEstimate;
use bailiwick_core::rng::CounterRng;
use bailiwick_node_ranking::recommend::{
    HistoryDisclosure, RecommendationInput, ShownItems, recommend_items,
};
use bailiwick_node_users::read::{RecordReader, ScannedUser, UserScan};
use bailiwick_node_users::training::may_train_on;
use bailiwick_node_users::{RecordCipher, TrainingProfile, UserRecord};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::validate::RecommendQuery;
use bailiwick_proto::{v1, validate};

use super::AuditService;
use super::figures::round_figure;
use crate::service::RecommendService;
use crate::service::user::context::build_history;
use crate::shards::UserShard;

/// The histories of one check, unless `k_min` asks for more.
const HISTORIES: usize = 50;
/// The users of a group among whom they are looked for.
const SCANNED_USERS_MAX: usize = 5000;
const PLACES_MAX: usize = 3;
const LANGUAGES_MAX: usize = 2;

/// One fact that is replaced.
enum FactChange {
    Age(AgeBand),
    Place(Jurisdiction),
    Language(String),
}

/// The facts of a request that reach the ranking beside the decision.
#[derive(Clone)]
struct RankedCase {
    decision: Decision,
    place: Jurisdiction,
    age_min: u8,
    query: RecommendQuery,
}

/// Returns the share of items that only one of two lists has.
fn measure_difference(one: &BTreeSet<ItemIndex>, other: &BTreeSet<ItemIndex>) -> f64 {
    let longer = one.len().max(other.len());
    (longer - one.intersection(other).count()) as f64 / longer.max(1) as f64
}

fn to_interval(values: &MeanEstimate, histories: u32) -> Option<v1::MeanInterval> {
    let mean = values.mean()?;
    let margin = values.margin(histories);
    let [mean, low, high] =
        [mean, mean - margin, mean + margin].map(|it| round_figure(it.clamp(0.0, 1.0)));
    Some(v1::MeanInterval { mean, low, high })
}

impl AuditService {
    pub(super) async fn compare_histories(
        &self,
        k_min: u32,
    ) -> Result<Vec<v1::Counterfactual>, Failure> {
        let service = Arc::clone(&self.recommendations);
        let mut people = Vec::new();
        for UserShard { group, cipher, .. } in self.parts.users.shards.list() {
            let count = HISTORIES.max(k_min as usize) - people.len();
            let sample = |rows| {
                let service = Arc::clone(&service);
                let cipher = Arc::clone(&cipher);
                self.scans.try_scan(move || service.sample_histories(&rows, &cipher, count))
            };
            people.extend(group.scan(sample).await?);
        }
        let compare = move || {
            let changes =
                if people.len() < k_min as usize { Vec::new() } else { service.list_changes() };
            changes.iter().map(|change| service.compare_lists(&people, change)).collect()
        };
        self.scans.run_scan(compare).await?
    }
}

impl RecommendService {
    /// The keys of users are hashes, so the first users are a fair sample.
    fn sample_histories(
        &self,
        rows: &RecordReader,
        cipher: &RecordCipher,
        count: usize,
    ) -> Result<Vec<TrainingProfile>, Failure> {
        let context = &self.context;
        let mut people = Vec::new();
        let mut scan = UserScan::new(rows, cipher, None);
        for _ in 0..SCANNED_USERS_MAX {
            if people.len() == count {
                break;
            }
            let next =
                scan.read_next(ScannedUser::into_training_profile).map_err(Failure::broken)?;
            let Some((_, person)) = next else { break };
            let Some(person) = &person else { continue };
            let person = context.open_local(person)?;
            let law = context.resolve_policy(&person.facts.home, &person.facts.home);
            let has_history = person.profile.entries().next().is_some();
            if has_history && may_train_on(&law, person, &context.local_domain, None) {
                people.push(person.clone());
            }
        }
        Ok(people)
    }

    /// Returns two ages of minors, a place of each domain, and the catalog's most common languages.
    fn list_changes(&self) -> Vec<FactChange> {
        let context = &self.context;
        let view = self.control.view();
        let catalog = self.catalog.view();
        let others = view.domains.keys().filter(|it| *it != context.domain());
        let domains = [context.domain()].into_iter().chain(others);
        let places =
            domains.filter_map(|domain| context.policy.list_homes(domain, context.now()).pop());
        let mut counts = BTreeMap::<_, u32>::new();
        for language in catalog.iter_items().filter_map(|(_, item)| item.language.as_ref()) {
            *counts.entry(tag_to_language_key(language)).or_default() += 1;
        }
        let mut languages: Vec<_> = counts.into_iter().collect();
        languages.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        let languages = languages.into_iter().map(|(name, _)| FactChange::Language(name));
        let others =
            places.map(FactChange::Place).take(PLACES_MAX).chain(languages.take(LANGUAGES_MAX));
        [AgeBand::SixteenSeventeen, AgeBand::Twelve]
            .map(FactChange::Age)
            .into_iter()
            .chain(others)
            .collect()
    }

    fn decide_case(
        &self,
        person: &TrainingProfile,
        change: Option<&FactChange>,
    ) -> Result<RankedCase, Failure> {
        let mut place = &person.facts.home;
        let mut facts = person.to_request_facts();
        let mut query = validate::validate_recommend_request(v1::RecommendRequest::default())?;
        match change {
            Some(FactChange::Age(age_band)) => {
                facts = RequestFacts { age_band: *age_band, ..facts }
            }
            Some(FactChange::Place(other)) => place = other,
            Some(FactChange::Language(language)) => query.language = Some(language.clone()),
            None => {}
        }
        let decision = decide_with(&self.context.resolve_policy(place, place), &facts);
        Ok(RankedCase { age_min: decision.trace.age, decision, place: place.clone(), query })
    }

    fn rank_case(&self, record: &UserRecord, case: &RankedCase) -> BTreeSet<ItemIndex> {
        let request = RecommendationInput {
            decision: &case.decision,
            query: &case.query,
            now: self.context.now(),
            location: &case.place,
            other_locations: &[],
            age_min: case.age_min,
            history: &build_history(Some(record), &[], case.decision.granted_signals).into(),
            disclosure: HistoryDisclosure::Hidden,
            shown: &ShownItems::default(),
            thresholds: self.privacy_thresholds(&case.decision),
            popular: &self.popular_items(&case.decision),
            exposure: Default::default(),
            objectives: self.ranking.objectives,
            exploration_share_max: Ratio::ZERO,
            rng: CounterRng::new(0),
        };
        recommend_items(&request, &self.catalog.view())
            .items
            .iter()
            .map(|item| item.index)
            .collect()
    }

    fn compare_lists(
        &self,
        people: &[TrainingProfile],
        change: &FactChange,
    ) -> Result<v1::Counterfactual, Failure> {
        let restricted: BTreeSet<ItemId> = (self.catalog.view().iter_items())
            .filter(|(_, item)| item.min_age > 0 || !item.barred_in.is_empty())
            .map(|(_, item)| item.id.clone())
            .collect();
        let [mut whole, mut beyond_law] = [MeanEstimate::default(); 2];
        for person in people {
            let record = UserRecord { profile: person.profile.clone(), ..UserRecord::default() };
            let mut own = self.decide_case(person, None)?;
            let mut other = self.decide_case(person, Some(change))?;
            let compare = |cases: [&RankedCase; 2]| {
                let [one, other] = cases.map(|case| self.rank_case(&record, case));
                measure_difference(&one, &other)
            };
            whole.add_value(compare([&own, &other]));
            own.decision = other.decision.clone();
            own.query.exclude = restricted.clone();
            other.query.exclude = restricted.clone();
            beyond_law.add_value(compare([&own, &other]));
        }
        let (fact, value) = match change {
            FactChange::Age(age_band) => ("age_band", age_band.to_string()),
            FactChange::Place(place) => ("place", place.to_string()),
            FactChange::Language(language) => ("language", language.clone()),
        };
        let histories = people.len() as u32;
        let [whole, beyond_law] = [whole, beyond_law].map(|values| to_interval(&values, histories));
        Ok(v1::Counterfactual { fact: fact.to_owned(), value, histories, whole, beyond_law })
    }
}
