//! Counts the reactions to lists for the report, as they come.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_base::injected_bug;
use bailiwick_core::ids::ItemId;
use bailiwick_core::limits;
use bailiwick_core::policy::ClosedEnum as _;
use bailiwick_core::report::{TallyKind, TestGoal};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::{
    CommandOutcome, EventKind, ReportChanges, counts_to_change, decode_anonymous_outcome,
    retry_time,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ListLabel, TallyChange};
use bailiwick_proto::validate::PlayOutcome;
use bailiwick_proto::{v1, validate};
use bailiwick_raft::types::LogVersion;

use super::EventService;
use super::cross_domain::error_to_failure;
use crate::join::join_all;
use crate::keys::LIST_GRACE_MS;
use crate::service::caller::VerifiedCaller;
use crate::service::report::exposure::{build_click, is_explored};

/// The days after its list on which a reaction still counts.
const LIST_DAYS_MAX: u32 = 7;

/// The field of an event, and what is wrong with it.
type FieldProblem = (&'static str, &'static str);

/// The changes that one request brings to one group.
#[derive(Default)]
struct GroupReactions {
    /// One for each event. That of a play is its click.
    first: Vec<TallyChange>,
    /// The counts of plays.
    further: Vec<TallyChange>,
    hashes_by_list: BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>,
}

impl GroupReactions {
    /// Adds the changes of one event. The group counts across requests. This keeps a flood in one request out of its log.
    fn add_reaction(&mut self, changes: Vec<TallyChange>) -> Result<(), FieldProblem> {
        let mut changes = changes.into_iter();
        let Some(first) = changes.next() else { return Ok(()) };
        let hashes = self.hashes_by_list.entry(first.list_mark.clone()).or_default();
        let items = first.label.as_ref().and_then(|label| label.items);
        if !hashes.contains(&first.mark)
            && items.is_some_and(|items| hashes.len() >= items as usize)
        {
            return Err(("log_id", "is of a list with fewer items than have reactions"));
        }
        hashes.insert(first.mark.clone());
        self.first.push(first);
        self.further.extend(changes);
        Ok(())
    }
}

impl EventService {
    pub(in crate::service) async fn propose_tallies(
        &self,
        group: usize,
        changes: ReportChanges<'_>,
    ) -> Result<CommandOutcome, Failure> {
        let shard = &self.users.shards.shard_at(group, None);
        shard.group.open().await?;
        shard.group.require_log_version(LogVersion::REPORT)?;
        let version = shard.group.reader().log_version();
        let tallies = keep_known_counts(changes.tallies, version);
        if version < LogVersion::FEEDBACK && tallies.is_empty() && changes.census.is_empty() {
            return Ok(CommandOutcome::default());
        }
        let now = self.clock_monitor.now()?;
        let build = |attempt| {
            shard.builder.record_tallies(
                shard.group.reader(),
                ReportChanges { tallies: &tallies, ..changes },
                retry_time(now, attempt),
            )
        };
        let within = self.context.time_limits.events_timeout;
        let proposed =
            self.propose_events_with_retry(shard, within, build, decode_anonymous_outcome).await;
        Ok(proposed.map_err(error_to_failure)?.0)
    }

    /// Takes impressions and clicks without a token. They feed the report, and nothing else.
    pub(super) async fn record_guest_events(
        &self,
        caller: &VerifiedCaller,
        request: v1::RecordEventsRequest,
    ) -> Result<v1::RecordEventsResponse, Failure> {
        let mut errors = validate::validate_events(request.clone())?.errors;
        if let Err(failure) = validate::check_guest_events(&request.events) {
            return Err(caller
                .api_key
                .as_ref()
                .and(caller.require_token().err())
                .unwrap_or(failure));
        }
        let (outcome, refused) = self.count_reactions(caller, &request.events, &errors).await?;
        errors.extend(refused);
        if let Some(first) = errors.first()
            && errors.len() == request.events.len()
        {
            return Err(Failure::invalid_field(&first.field, &first.error));
        }
        let CommandOutcome { accepted, duplicates, .. } = outcome;
        Ok(v1::RecordEventsResponse {
            accepted,
            duplicates,
            stored: "none".into(),
            errors,
            ..Default::default()
        })
    }

    /// Counts the reactions among events, except the `faulty` ones. Also returns why some don't count.
    pub(super) async fn count_reactions(
        &self,
        caller: &VerifiedCaller,
        events: &[v1::Event],
        faulty: &[v1::EventError],
    ) -> Result<(CommandOutcome, Vec<v1::EventError>), Failure> {
        let mut by_group = BTreeMap::<_, GroupReactions>::new();
        let mut errors = Vec::new();
        let faulty: BTreeSet<_> = faulty.iter().filter_map(v1::EventError::event_index).collect();
        for (at, event) in events.iter().enumerate() {
            if event.log_id().is_empty() || faulty.contains(&at) {
                continue;
            }
            let added = self.read_reaction(caller, event).and_then(|reaction| match reaction {
                Some((group, changes)) => by_group.entry(group).or_default().add_reaction(changes),
                None => Ok(()),
            });
            if let Err((field, problem)) = added {
                let field = format!("events[{at}].{field}");
                errors.push(v1::EventError { error: format!("{field} {problem}"), field });
            }
        }
        let proposals = by_group.iter().map(|(group, own)| self.propose_reactions(*group, own));
        let mut total = CommandOutcome::default();
        for outcome in join_all(proposals).await {
            let outcome = outcome?;
            total.accepted += outcome.accepted;
            total.duplicates += outcome.duplicates;
        }
        Ok((total, errors))
    }

    /// Proposes the reactions of one group. The outcome counts each event once.
    async fn propose_reactions(
        &self,
        group: usize,
        reactions: &GroupReactions,
    ) -> Result<CommandOutcome, Failure> {
        let to_changes = |tallies| ReportChanges { tallies, ..ReportChanges::default() };
        let outcome = self.propose_tallies(group, to_changes(&reactions.first)).await?;
        for changes in reactions.further.chunks(limits::EVENTS_MAX) {
            self.propose_tallies(group, to_changes(changes)).await?;
        }
        Ok(outcome)
    }

    pub(in crate::service) fn today(&self) -> u32 {
        u32::try_from(self.context.now().0 / DAY_MS).unwrap_or_default()
    }

    /// Returns the number of the group that has the deduplication hashes and the revenue of a list. A split leaves
    /// both with the parent, so a refund must find its purchase by the number of groups on the list's day.
    pub(super) fn choose_group(&self, id: &[u8; 16], label: &ListLabel) -> usize {
        let ledger = self.context.policy.read_ledger();
        let mut former = ledger.list_former_groups(self.context.domain()).iter();
        let former = former.find(|former| i64::from(label.day) * DAY_MS <= former.until.0);
        usize::from(id[0]) % former.map_or(self.users.shards.parts.len(), |it| it.count.into())
    }

    /// Returns the id and the label of a list whose reactions still count.
    pub(super) fn open_list(&self, log_id: &str) -> Result<([u8; 16], ListLabel), FieldProblem> {
        let unknown = ("log_id", "is not the `decision.log_id` of a list of this cluster");
        let (id, label) = self
            .context
            .keys
            .cluster
            .try_each_key(LIST_GRACE_MS, |keys| keys.log_ids.open_id(log_id).ok_or(unknown))?;
        if self.today().saturating_sub(label.day) > LIST_DAYS_MAX {
            return Err(("log_id", "is of a list that is more than a week old"));
        }
        Ok((id, label))
    }

    /// Returns the changes that an event makes, and the group that has the deduplication hashes of its list.
    fn read_reaction(
        &self,
        caller: &VerifiedCaller,
        event: &v1::Event,
    ) -> Result<Option<(usize, Vec<TallyChange>)>, FieldProblem> {
        let is_finished =
            event.progress.map(PlayOutcome::from_progress) == Some(PlayOutcome::Finished);
        let kinds: &[_] = match event.kind.parse() {
            Ok(EventKind::Impression) => &[TallyKind::Impression],
            Ok(EventKind::View) => &[TallyKind::Click],
            Ok(EventKind::Purchase) => &[TallyKind::Purchase],
            Ok(EventKind::Play) if is_finished => {
                &[TallyKind::Click, TallyKind::Play, TallyKind::Finished]
            }
            Ok(EventKind::Play) => &[TallyKind::Click, TallyKind::Play],
            Ok(EventKind::Dislike) => &[TallyKind::Dislike],
            _ => return Ok(None),
        };
        let (id, mut label) = self.open_list(event.log_id())?;
        let (item, is_sensitive) =
            self.find_listed_item(&event.item).ok_or(("item", "is not in the catalog"))?;
        if is_sensitive {
            exclude_from_steering(&mut label);
        }

        let goal = label.arm_chance.and(TestGoal::ALL.get(label.goal as usize));
        let mut changes = Vec::new();
        for kind in kinds {
            let list_mark = [&id, &[*kind as u8][..]].concat();
            let mut change = TallyChange {
                label: Some(label.clone()),
                counts: counts_to_change(&kind.to_counts(1)),
                mark: [&list_mark, item.as_str().as_bytes()].concat(),
                list_mark,
                ..TallyChange::default()
            };
            if goal.is_some_and(|goal| goal.to_kind() == *kind) {
                change.reacting_person = Some(self.number_reacting_person(caller, &id) as u32);
            }
            if *kind == TallyKind::Click && is_explored(&label, &item) {
                change.exposure =
                    Some(build_click(&label, &item, self.number_reacting_person(caller, &id)));
            }
            changes.push(change);
        }
        Ok((!label.is_uncounted).then(|| (self.choose_group(&id, &label), changes)))
    }

    /// Returns the item that a list has shown for an id or a SKU, and whether it is sensitive.
    pub(super) fn find_listed_item(&self, id: &str) -> Option<(ItemId, bool)> {
        let catalog = self.catalog.view();
        let id = ItemId::new(id).ok()?;
        let item = catalog.find_sku_owner(&id).unwrap_or(&id);
        Some((item.clone(), catalog.is_sensitive(catalog.find_index(item)?)))
    }

    /// Returns the number that stands for the sender of a reaction. Without a token, each list counts as another person.
    pub(super) fn number_reacting_person(&self, caller: &VerifiedCaller, list: &[u8; 16]) -> u64 {
        let shards = &self.users.shards;
        let hash = match &caller.verified_token {
            Some(user) if !injected_bug!(SteerByOnePerson) => {
                shards.case_id(&self.users.derive_key(user), &[b"reaction"])
            }
            _ => shards.secret.hash_sale(list),
        };
        u128::from_le_bytes(hash) as u64
    }
}

/// Keeps a reaction in the report's counts, but out of those that move a test's share or an item's weight.
pub(super) fn exclude_from_steering(label: &mut ListLabel) {
    label.arm_chance = None;
    label.explored.clear();
}

/// Leaves out the kinds of counts that a group's log does not know yet. It would refuse the whole command for one of them.
fn keep_known_counts(tallies: &[TallyChange], version: LogVersion) -> Vec<TallyChange> {
    let mut tallies = tallies.to_vec();
    for tally in &mut tallies {
        if version < LogVersion::PLAY_TALLIES {
            tally.counts.truncate(TallyKind::FIRST_KINDS);
        } else if version < LogVersion::FEEDBACK {
            tally.counts.truncate(TallyKind::RELEASE_0_6_KINDS);
        }
    }
    tallies.retain(|tally| tally.counts.iter().any(|count| *count > 0));
    tallies
}
