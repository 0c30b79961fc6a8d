//! The life of a run, as one domain records it.

use bailiwick_proto::store::{
    DomainLearning, LearningPhase, LearningRun, ModelManifest, NoteCheckpoint, NoteLearning,
    StartLearning,
};

use super::{ChangeResult, check_options, check_text};

/// The number of bytes of a run's id, and of a model's hash.
const RUN_BYTES: usize = 16;
const HASH_BYTES: usize = 32;

/// Returns whether a run trains, or waits for the domain's review of its model.
pub fn is_running(run: &LearningRun) -> bool {
    run.phase() == LearningPhase::Running
}

/// Returns whether a run needs a coordinator.
pub fn is_training(run: &LearningRun) -> bool {
    is_running(run) && run.candidate.is_none()
}

/// Returns whether a run trains with other domains, or spends the privacy budget. A domain alone can do neither.
pub fn needs_control(run: &LearningRun) -> bool {
    let is_joint = run.terms.as_ref().is_none_or(|terms| terms.domains.len() != 1);
    is_training(run) && (is_joint || run.options.unwrap_or_default().epsilon.is_some())
}

/// Returns whether the schedule started a run. A run that a person starts replaces it.
pub fn is_automatic(run: &LearningRun) -> bool {
    run.options.unwrap_or_default().automatic
}

pub(super) fn start_run(
    state: &mut DomainLearning,
    start: &StartLearning,
    at_ms: i64,
) -> ChangeResult {
    if start.run.len() != RUN_BYTES {
        return Err(format!("a run's id has {RUN_BYTES} bytes"));
    }
    check_options(&start.options.unwrap_or_default()).map_err(|wrong| wrong.to_string())?;
    match &state.run {
        // The same run was proposed twice.
        Some(latest) if latest.run == start.run => return Ok(()),
        Some(latest) if is_automatic(latest) && !start.options.unwrap_or_default().automatic => {}
        Some(latest) if is_training(latest) => return Err("a run of learning is under way".into()),
        _ => {}
    }
    let StartLearning { run, options, terms } = start.clone();
    let phase = LearningPhase::Running.into();
    state.run = Some(LearningRun {
        run,
        options,
        terms,
        phase,
        started_ms: at_ms,
        changed_ms: at_ms,
        ..LearningRun::default()
    });
    Ok(())
}

pub(super) fn require_running<'a>(
    state: &'a mut DomainLearning,
    run: &[u8],
) -> Result<&'a mut LearningRun, String> {
    let running = state.run.as_mut().filter(|latest| latest.run == run && is_running(latest));
    running.ok_or_else(|| "this run of learning is not under way".into())
}

pub(super) fn record_progress(
    state: &mut DomainLearning,
    note: &NoteLearning,
    at_ms: i64,
) -> ChangeResult {
    let progress = note.run.clone().ok_or("there is no run")?;
    let running = require_running(state, &progress.run)?;
    check_text(&progress.why)?;
    let stored = running.clone();
    *running = LearningRun {
        options: stored.options,
        started_ms: stored.started_ms,
        changed_ms: at_ms,
        checkpoint: if is_running(&progress) { stored.checkpoint } else { None },
        asked: stored.asked.max(progress.asked),
        terms: stored.terms,
        coordinator: stored.coordinator,
        claims: stored.claims,
        candidate: None,
        ..progress
    };
    Ok(())
}

/// Records the checkpoint from which the run's next coordinator resumes.
pub(super) fn record_checkpoint(
    state: &mut DomainLearning,
    note: &NoteCheckpoint,
    at_ms: i64,
) -> ChangeResult {
    let running = require_running(state, &note.run)?;
    let checkpoint = note.checkpoint.clone().ok_or("there is no checkpoint")?;
    if checkpoint.sha256.len() != HASH_BYTES || checkpoint.length == 0 {
        return Err("the checkpoint's name is not well-formed".into());
    }
    running.checkpoint = Some(checkpoint);
    running.changed_ms = at_ms;
    Ok(())
}

/// Records the finished model. It has the run's terms, whatever the coordinator says.
pub(super) fn record_candidate(
    state: &mut DomainLearning,
    manifest: &ModelManifest,
    at_ms: i64,
) -> ChangeResult {
    if manifest.sha256.len() != HASH_BYTES || manifest.length == 0 || manifest.items == 0 {
        return Err("the manifest is not well-formed".into());
    }
    let running = require_running(state, &manifest.run)?;
    running.done = manifest.rounds;
    running.changed_ms = at_ms;
    running.checkpoint = None;
    running.why.clear();
    running.candidate = Some(ModelManifest { terms: running.terms.clone(), ..manifest.clone() });
    Ok(())
}

/// Ends a run, and returns its model.
pub(super) fn take_candidate(
    state: &mut DomainLearning,
    run: &[u8],
    at_ms: i64,
) -> Result<ModelManifest, String> {
    let running = require_running(state, run)?;
    let candidate = running.candidate.take().ok_or("this run has no model yet")?;
    running.phase = LearningPhase::Done.into();
    running.changed_ms = at_ms;
    Ok(candidate)
}

pub(super) fn fail_run(run: &mut LearningRun, why: &str, at_ms: i64) {
    run.phase = LearningPhase::Failed.into();
    run.changed_ms = at_ms;
    run.why = why.to_owned();
    run.checkpoint = None;
    run.candidate = None;
}
