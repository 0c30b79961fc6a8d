//! Turns the histories of a domain's users into the data of a run: without the test items, and weighted by group.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::{ApplicablePolicy, PackSet, Signal, decide_with};
use bailiwick_core::ranking::{ItemLookup as _, tag_to_language_key};
use bailiwick_learning::{
    CircleTerms, InteractionMatrix, ItemNumbering, LanguageShares, ProbeSampler, TasteGroups,
    TextIndex, TrainingOptions, count_test_items,
};
use bailiwick_node_users::TrainingProfile;
use bailiwick_node_users::training::{
    DepartedUsers, DomainHistories, GroupRows, HistorySampler, INTERACTIONS_MAX, TrainingDataError,
    TrainingPermission, UserHistory, UserSample, build_matrix, drop_unsupported_skips,
    may_train_on,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::LearningRun;
use bailiwick_raft::types::LogVersion;

use super::domain::TrainingSession;
use crate::learning::circles::{CircleView, terms_from_proto};
use crate::learning::learner::CALL_TIMEOUT;
use crate::learning::{FederatedLearning, PrivacyTerms, training_options};
use crate::shards::UserShard;

/// The number of items whose texts are read in one view of the catalog. Writers wait meanwhile.
const TEXTS_PER_VIEW: usize = 2000;
/// The fewest items of a user who gives a training example.
const EXAMPLE_ITEMS_MIN: usize = 2;

/// The law and the terms under which the served model was learned.
struct ModelOrigin {
    learned_at: UnixMillis,
    packs: PackSet,
    terms: CircleTerms,
}

/// Decides for each user whether a run may read their history.
struct TrainingJudge<'a> {
    learning: &'a FederatedLearning,
    view: CircleView,
    audience: Option<&'a RunAudience>,
    /// The law of each home on the day when the served model was learned.
    former_laws: RefCell<BTreeMap<Jurisdiction, ApplicablePolicy>>,
}

impl TrainingJudge<'_> {
    fn find_permission(&self, person: &TrainingProfile) -> TrainingPermission {
        let is_lawful = self.may_train_under(&self.resolve_policy(person), person);
        if is_lawful && self.audience.is_none_or(|run| self.can_join(&run.terms, person)) {
            TrainingPermission::Granted
        } else if let Some(model) = self.audience.and_then(|run| run.served.as_ref())
            && self.was_lawful(model, person)
            && (!is_lawful || self.can_join(&model.terms, person))
        {
            TrainingPermission::Ended
        } else {
            TrainingPermission::Denied
        }
    }

    fn has_sensitive_signal(&self, person: &TrainingProfile) -> bool {
        let facts = person.to_request_facts();
        decide_with(&self.resolve_policy(person), &facts)
            .granted_signals
            .contains(Signal::Sensitive)
    }

    fn resolve_policy(&self, person: &TrainingProfile) -> Arc<ApplicablePolicy> {
        let home = &person.facts.home;
        let policy = &self.learning.policy;
        policy.apply_leases(&policy.resolve(home, home, self.view.now), home, home)
    }

    fn was_lawful(&self, model: &ModelOrigin, person: &TrainingProfile) -> bool {
        let home = &person.facts.home;
        let day = model.learned_at.utc_date().unwrap_or_default();
        let mut laws = self.former_laws.borrow_mut();
        let law =
            laws.entry(home.clone()).or_insert_with(|| model.packs.resolve_policy(home, home, day));
        self.may_train_under(law, person)
    }

    fn may_train_under(&self, law: &ApplicablePolicy, person: &TrainingProfile) -> bool {
        let epsilon = self.audience.and_then(|run| run.total_epsilon);
        may_train_on(law, person, &self.learning.local_domain, epsilon)
    }

    fn can_join(&self, terms: &CircleTerms, person: &TrainingProfile) -> bool {
        self.view.law().may_take_part(terms, &person.facts.home)
    }
}

/// The conditions of a run on the users that it reads.
pub(crate) struct RunAudience {
    terms: CircleTerms,
    /// The epsilon of the year's runs, with this one. `None` without noise.
    total_epsilon: Option<f64>,
    served: Option<ModelOrigin>,
    run: Vec<u8>,
    missing_users_min: u32,
}

impl RunAudience {
    fn departed(&self) -> DepartedUsers<'_> {
        let Self { ref run, missing_users_min, .. } = *self;
        let model_learned_at = self.served.as_ref().map(|model| model.learned_at);
        DepartedUsers { model_learned_at, run, missing_users_min }
    }
}

/// The language and the origin of numbered items.
pub(crate) struct ItemGroups(Vec<(Option<String>, Option<String>)>);

impl ItemGroups {
    pub(crate) fn list_languages(&self) -> impl Iterator<Item = Option<&str>> {
        self.0.iter().map(|(language, _)| language.as_deref())
    }

    pub(crate) fn group_user(&self, user: &UserHistory) -> TasteGroups<'_> {
        let items = user.items.iter().filter_map(|item| self.0.get(*item as usize));
        TasteGroups::from_items(items.map(|(language, origin)| TasteGroups {
            language: language.as_deref(),
            origin: origin.as_deref(),
        }))
    }
}

pub(crate) fn count_interactions(users: &[UserHistory]) -> usize {
    users.iter().map(|user| user.items.len()).sum()
}

impl FederatedLearning {
    /// Reads the users who take part in a session, as they are now.
    pub(crate) async fn load_training_data(
        self: &Arc<Self>,
        session: &TrainingSession,
        numbering: Arc<ItemNumbering>,
    ) -> Result<(Pinned<InteractionMatrix>, PrivacyTerms), Failure> {
        let shards = self.confirm_users().await?;
        let options = training_options(&session.run);
        let audience = self.describe_audience(&session.run, &options);
        let mut users = self.collect_histories(shards, &numbering, Some(audience)).await?.users;
        let users = self
            .run_blocking(move |learning| {
                // Under noise, no user's part may depend on the others.
                if options.budget.is_none() {
                    let item_min = learning.domain_floors().support.item_min;
                    drop_unsupported_skips(numbering.len(), &mut users, item_min);
                }
                Ok(learning.build_training_data(&users, &options, &numbering)?)
            })
            .await?;
        Ok((users, PrivacyTerms { options, domain_count: session.participants.len() }))
    }

    /// Returns the groups with the users' latest choices, if this node has packs to decide by.
    pub(crate) async fn confirm_users(&self) -> Result<Vec<UserShard>, Failure> {
        let shards = self.shards.list_confirmed(CALL_TIMEOUT).await?;
        self.require_lease().map(|()| shards)
    }

    fn describe_audience(&self, run: &LearningRun, options: &TrainingOptions) -> RunAudience {
        let view = self.circle_view();
        let served = view.lawful_models(self.domain()).active.map(|model| ModelOrigin {
            learned_at: UnixMillis(model.learned_ms),
            packs: self.policy.read_ledger().restore_law(UnixMillis(model.learned_ms)),
            terms: terms_from_proto(model.terms.as_ref()),
        });
        RunAudience {
            terms: terms_from_proto(run.terms.as_ref()),
            // The ledger includes this run: the coordinator records its cost before it requests anything.
            total_epsilon: options
                .budget
                .map(|budget| view.spent_privacy(self.domain()).to_epsilon(budget.delta())),
            served,
            run: run.run.clone(),
            missing_users_min: options.people_min,
        }
    }

    fn build_training_data(
        &self,
        users: &[UserHistory],
        options: &TrainingOptions,
        numbering: &ItemNumbering,
    ) -> Result<Pinned<InteractionMatrix>, TrainingDataError> {
        // Noise hides one user only if no other user's part depends on them. So no count may choose probes or weights.
        let may_count = options.budget.is_none();
        let items = self.read_item_groups(numbering);
        let mut probes =
            ProbeSampler::new(numbering.item_ids(), may_count.then(|| count_interactions(users)));
        if may_count {
            let shares = self.find_language_shares(users, &items);
            probes = probes.with_languages(items.list_languages(), &shares);
        }
        let last_items =
            count_test_items(&users.iter().map(UserHistory::timed).collect::<Vec<_>>());
        let without_tests = users.iter().zip(last_items).map(|(user, last)| {
            let last =
                if may_count && user.items.len() >= last + EXAMPLE_ITEMS_MIN { last } else { 0 };
            (user.tag, probes.split_history(user.tag, user.timed().without_last(last).items).known)
        });
        let floor = self.domain_floors().support;
        let mut matrix = build_matrix(numbering, without_tests)?.with_support_floor(floor);
        if may_count && options.balance.exponent() > 0.0 {
            let origins: Vec<_> = users.iter().map(|user| items.group_user(user).origin).collect();
            matrix = matrix.with_user_weights(options.balance.user_weights(&origins));
        }
        Ok(Pinned::new(self.domain().clone(), matrix))
    }

    /// Returns the share of probes for each language. A node of release 0.6 would train on them, so there are none while
    /// such a node may run.
    pub(crate) fn find_language_shares(
        &self,
        users: &[UserHistory],
        items: &ItemGroups,
    ) -> LanguageShares {
        if self.order.client.group.require_log_version(LogVersion::LANGUAGES).is_err() {
            return LanguageShares::default();
        }
        let interactions = users.iter().flat_map(|user| &user.items);
        let languages = interactions.filter_map(|item| items.0.get(*item as usize)?.0.as_deref());
        LanguageShares::from_interactions(languages)
    }

    /// Indexes the texts of the numbered items.
    pub(crate) fn index_texts(&self, numbering: &ItemNumbering) -> TextIndex {
        let read = |texts: TextIndex, items: &[ItemId]| {
            let catalog = self.catalog.view();
            texts.with_items(items.iter().map(|item| catalog.metadata(catalog.find_index(item)?)))
        };
        numbering.item_ids().chunks(TEXTS_PER_VIEW).fold(TextIndex::default(), read)
    }

    pub(crate) fn read_item_groups(&self, numbering: &ItemNumbering) -> ItemGroups {
        let read = |item: &ItemId| {
            let catalog = self.catalog.view();
            let item = catalog.find_index(item).and_then(|row| catalog.metadata(row));
            let language = item.and_then(|item| item.language.as_deref()).map(tag_to_language_key);
            (language, item.and_then(|item| item.origin.as_deref().map(str::to_owned)))
        };
        ItemGroups(numbering.item_ids().iter().map(read).collect())
    }

    /// Returns the numbering in which the former ids of an item have its number.
    pub(crate) fn add_former_ids(&self, numbering: &Arc<ItemNumbering>) -> Arc<ItemNumbering> {
        if self.catalog.view().former_ids().is_empty() {
            return Arc::clone(numbering);
        }
        let mut all_ids = ItemNumbering::clone(numbering);
        for (former, present) in self.catalog.view().former_ids().iter() {
            all_ids.add_former_id(former, present);
        }
        Arc::new(all_ids)
    }

    /// Reads the users who may be learned from now: by a run, or else at home without noise. The rows that were fetched
    /// for one part of a group are freed before the next.
    pub(crate) async fn collect_histories(
        self: &Arc<Self>,
        shards: Vec<UserShard>,
        numbering: &Arc<ItemNumbering>,
        audience: Option<RunAudience>,
    ) -> Result<UserSample, Failure> {
        let mut sampler = HistorySampler::new(INTERACTIONS_MAX, (self.clock)());
        let audience = Arc::new(audience);
        let numbering = &self.add_former_ids(numbering);
        for UserShard { group, cipher, .. } in shards {
            let mut after = None;
            loop {
                let read = |reader| {
                    let cipher = Arc::clone(&cipher);
                    let numbering = Arc::clone(numbering);
                    let audience = Arc::clone(&audience);
                    self.run_blocking(move |learning| {
                        let rows = GroupRows {
                            reader: &reader,
                            cipher: &cipher,
                            group_count: learning.shards.parts.len(),
                            interactions_max: INTERACTIONS_MAX,
                            after,
                        };
                        Ok(learning.read_histories(rows, &numbering, (*audience).as_ref())?)
                    })
                };
                let part = group.scan(read).await?;
                after = part.next_after;
                let add_part = move |_: &Self| {
                    sampler.add_part(part);
                    Ok(sampler)
                };
                sampler = self.run_blocking(add_part).await?;
                if after.is_none() {
                    break;
                }
                // A barrier replaces the fetched rows.
                group.read_barrier(CALL_TIMEOUT).await?;
            }
        }
        self.run_in_background(move || {
            Ok(sampler.into_sample((*audience).as_ref().map(RunAudience::departed)))
        })
        .await
    }

    fn read_histories(
        &self,
        rows: GroupRows<'_>,
        numbering: &ItemNumbering,
        audience: Option<&RunAudience>,
    ) -> Result<DomainHistories, TrainingDataError> {
        let judge = TrainingJudge {
            learning: self,
            view: self.circle_view(),
            audience,
            former_laws: RefCell::default(),
        };
        let sensitive = self.list_sensitive_items();
        DomainHistories::read_group(
            rows,
            &self.local_domain,
            numbering,
            &|person| judge.find_permission(person),
            &|person, item| !sensitive.contains(item) || judge.has_sensitive_signal(person),
            audience.map(RunAudience::departed),
        )
    }
}
