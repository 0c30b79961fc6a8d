//! Applies the commands of learning circles. A domain changes only the run of its own circle, and it alone decides
//! which new model it serves.

use std::collections::BTreeMap;

use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::control_record::Row;
use bailiwick_proto::store::{
    AdoptModel, CircleCommand, ClaimRun, DomainLearning, LearningRun, ModelManifest, StartLearning,
    StopRun,
};
use bailiwick_raft::store::machine::StateView;

use super::shared_rows::read_shared_rows;
use super::{
    ChangeResult, adopt_shared_row, check_text, is_training, models, needs_control, privacy, runs,
};
use crate::control::key::ControlKey;
use crate::control::rows::{put_row, read_row};

/// One command at work on the rows of all domains. After a refusal the rows are thrown away.
pub(super) struct CircleChange<'a> {
    pub(super) rows: BTreeMap<String, DomainLearning>,
    pub(super) proposer: &'a NodeId,
    pub(super) at_ms: i64,
}

/// Applies a command that `signer` signed, in a cluster of these domains.
pub(in crate::control) fn apply_circle_command<'a>(
    command: &CircleCommand,
    signer: Option<DomainId>,
    domains: impl Iterator<Item = &'a DomainId>,
    at_ms: i64,
    view: &mut StateView<'_>,
) -> ChangeResult {
    let proposer =
        command.node.parse().ok().filter(|node: &NodeId| Some(&node.domain) == signer.as_ref());
    let proposer = proposer.ok_or("the node is not of the signing domain")?;
    let read = |domain: &DomainId| match read_row(view, ControlKey::DomainLearning(domain.as_str()))
    {
        Some(Row::DomainLearning(row)) => row,
        _ => DomainLearning {
            domain: domain.to_string(),
            ..read_shared_rows(view, adopt_shared_row)
        },
    };
    let before: BTreeMap<_, _> = domains.map(|domain| (domain.to_string(), read(domain))).collect();
    let mut change = CircleChange { rows: before.clone(), proposer: &proposer, at_ms };
    change.apply_action(command.action.as_ref().ok_or("there is no action")?)?;
    let mut changed =
        change.rows.into_iter().filter(|(domain, row)| before.get(domain) != Some(row));
    changed.try_for_each(|(domain, row)| {
        put_row(view, ControlKey::DomainLearning(&domain), Row::DomainLearning(row))
    })
}

/// Returns the learning of a domain that is alone, after one of its actions. A new run replaces one that needs `control`.
pub fn apply_alone(
    before: &DomainLearning,
    proposer: &NodeId,
    action: &Action,
    at_ms: i64,
) -> Result<DomainLearning, String> {
    let domain = proposer.domain.to_string();
    let mut row = DomainLearning { domain: domain.clone(), ..before.clone() };
    row.run.take_if(|run| matches!(action, Action::Start(_)) && needs_control(run));
    let mut change = CircleChange { rows: [(domain, row)].into(), proposer, at_ms };
    change.apply_action(action)?;
    let after = change.own_row()?.clone();
    let is_of_run = after.run != before.run || after.privacy != before.privacy;
    if is_of_run && after.run.as_ref().is_some_and(needs_control) {
        return Err("this run needs the other domains".into());
    }
    Ok(DomainLearning { home_revision: before.home_revision + 1, ..after })
}

impl CircleChange<'_> {
    pub(super) fn apply_action(&mut self, action: &Action) -> ChangeResult {
        let at_ms = self.at_ms;
        match action {
            Action::Start(start) => self.start_run(start),
            Action::Claim(claim) => self.claim_run(claim),
            Action::NoteProgress(note) => {
                self.change_as_coordinator(|row| runs::record_progress(row, note, at_ms))
            }
            Action::NoteCheckpoint(note) => {
                self.change_as_coordinator(|row| runs::record_checkpoint(row, note, at_ms))
            }
            Action::SpendPrivacy(spend) => {
                self.change_as_coordinator(|row| privacy::record_privacy_cost(row, spend, at_ms))
            }
            Action::Finish(model) => {
                self.change_as_coordinator(|row| runs::record_candidate(row, model, at_ms))
            }
            Action::Stop(stop) => self.stop_run(stop),
            Action::Resume(alone) => self.resume_learning(alone),
            Action::Adopt(adopt) => self.adopt_model(adopt),
            Action::RollBack(back) => self.roll_back_model(&back.from),
            Action::Release(release) => {
                check_text(&release.released_by)?;
                let models = self.own_row()?.models.get_or_insert_default();
                let waiting = models.waiting.take_if(|model| model.sha256 == release.sha256);
                let waiting = waiting.ok_or("this model does not wait")?;
                let released_by = release.released_by.clone();
                models::activate_model(
                    models,
                    ModelManifest { released_by, released_ms: at_ms, ..waiting },
                );
                Ok(())
            }
            Action::Withdraw(withdraw) => {
                check_text(&withdraw.notice)?;
                let models = self.own_row()?.models.get_or_insert_default();
                models::remove_model(models, &withdraw.sha256);
                models.notice.clone_from(&withdraw.notice);
                Ok(())
            }
        }
    }

    fn own_row(&mut self) -> Result<&mut DomainLearning, String> {
        self.rows
            .get_mut(self.proposer.domain.as_str())
            .ok_or_else(|| "the signing domain is not registered".into())
    }

    /// Takes over what the signer did alone. With a copy of another circle's run it could steer that circle.
    fn resume_learning(&mut self, alone: &DomainLearning) -> ChangeResult {
        let own = self.proposer.domain.to_string();
        let at_ms = self.at_ms;
        let row = self.own_row()?;
        if alone.home_revision <= row.home_revision {
            return Ok(());
        }
        let is_own = |run: &LearningRun| {
            !is_training(run)
                || run.terms.as_ref().is_some_and(|terms| terms.domains == [own.as_str()])
        };
        let is_newer = |run: &LearningRun| {
            row.run
                .as_ref()
                .is_none_or(|known| known.run == run.run || known.started_ms < run.started_ms)
        };
        if let Some(run) = alone.run.clone().filter(|run| is_own(run) && is_newer(run)) {
            row.run = Some(run);
        }
        privacy::merge_plain_runs(row, alone, at_ms);
        row.models = alone.models.clone();
        row.home_revision = alone.home_revision;
        Ok(())
    }

    /// Any domain may start a run. Each domain of the circle holds its terms against the law before it takes part.
    fn start_run(&mut self, start: &StartLearning) -> ChangeResult {
        for domain in &start.terms.as_ref().ok_or("the run has no circle")?.domains {
            let row =
                self.rows.get_mut(domain).ok_or("a domain of the circle is not registered")?;
            runs::start_run(row, start, self.at_ms)?;
        }
        Ok(())
    }

    /// Changes the rows of all domains that train together with the signer.
    fn change_circle(
        &mut self,
        change: impl FnMut(&mut DomainLearning) -> ChangeResult,
    ) -> ChangeResult {
        let run = self
            .own_row()?
            .run
            .clone()
            .filter(is_training)
            .ok_or("this run of learning is not under way")?;
        // The terms are compared too, because a stranger could start its own run under the same id.
        self.rows.values_mut().filter(|row| row.run.as_ref() == Some(&run)).try_for_each(change)
    }

    fn change_as_coordinator(
        &mut self,
        change: impl FnMut(&mut DomainLearning) -> ChangeResult,
    ) -> ChangeResult {
        let proposer = self.proposer.to_string();
        if self.own_row()?.run.as_ref().is_some_and(|run| run.coordinator == proposer) {
            self.change_circle(change)
        } else {
            Err(format!("{proposer} does not coordinate the run"))
        }
    }

    fn claim_run(&mut self, claim: &ClaimRun) -> ChangeResult {
        let proposer = self.proposer.to_string();
        let at_ms = self.at_ms;
        self.change_circle(|row| {
            let run = runs::require_running(row, &claim.run)?;
            if run.claims != claim.claims {
                return Err("the run was claimed in the meantime".into());
            }
            run.coordinator = proposer.clone();
            run.claims = run.claims.wrapping_add(1);
            run.changed_ms = at_ms;
            Ok(())
        })
    }

    /// Once there is a model, a domain stops only its own review.
    fn stop_run(&mut self, stop: &StopRun) -> ChangeResult {
        check_text(&stop.why)?;
        let at_ms = self.at_ms;
        let fail = |row: &mut DomainLearning| {
            runs::require_running(row, &stop.run).map(|run| runs::fail_run(run, &stop.why, at_ms))
        };
        if self.own_row()?.run.as_ref().is_some_and(is_training) {
            self.change_circle(fail)
        } else {
            fail(self.own_row()?)
        }
    }

    fn adopt_model(&mut self, adopt: &AdoptModel) -> ChangeResult {
        let at_ms = self.at_ms;
        let row = self.own_row()?;
        let manifest = ModelManifest {
            options: row.run.as_ref().and_then(|run| run.options),
            card_sha256: adopt.card_sha256.clone(),
            card_length: adopt.card_length,
            released_by: String::new(),
            released_ms: if adopt.waits { 0 } else { at_ms },
            ..runs::take_candidate(row, &adopt.run, at_ms)?
        };
        let models = row.models.get_or_insert_default();
        if adopt.waits {
            models.waiting = Some(manifest)
        } else {
            models::activate_model(models, manifest)
        }
        Ok(())
    }

    fn roll_back_model(&mut self, from: &[u8]) -> ChangeResult {
        models::roll_back_model(self.own_row()?.models.get_or_insert_default(), from)?;
        let signer = self.proposer.domain.to_string();
        for models in self.rows.values_mut().filter_map(|row| row.models.as_mut()) {
            let terms = models.active.as_ref().and_then(|model| model.terms.as_ref());
            if terms.is_none_or(|terms| terms.domains.contains(&signer)) {
                // A domain that serves another model, or has none before it, stays as it is.
                let _ = models::roll_back_model(models, from);
            }
        }
        Ok(())
    }
}
