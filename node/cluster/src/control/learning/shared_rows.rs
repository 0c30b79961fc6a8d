//! Learning before log version 5: all domains share one run, one list of models and one ledger. A domain inherits
//! them until it has a row of its own.

use bailiwick_proto::store::DomainLearning;
use bailiwick_proto::store::control_command::Change;
use bailiwick_proto::store::control_record::Row;
use bailiwick_raft::store::machine::StateView;

use super::{ChangeResult, is_running, models, privacy, runs};
use crate::control::key::ControlKey;
use crate::control::rows::{put_row, read_row};

const SHARED_KEYS: [ControlKey<'_>; 3] =
    [ControlKey::Learning, ControlKey::Models, ControlKey::Privacy];

fn set_row(state: &mut DomainLearning, row: Row) {
    match row {
        Row::Learning(run) => state.run = Some(run),
        Row::Models(models) => state.models = Some(models),
        Row::Privacy(ledger) => state.privacy = Some(ledger),
        _ => {}
    }
}

/// Adds a shared row to the state that domains inherit. No node of this release takes part in a run of all domains.
pub(in crate::control) fn adopt_shared_row(state: &mut DomainLearning, row: Row) {
    set_row(state, row);
    if let Some(run) = state.run.as_mut().filter(|run| is_running(run)) {
        runs::fail_run(
            run,
            "an older release began this run; start it again after the upgrade",
            run.changed_ms,
        );
    }
}

pub(super) fn read_shared_rows(
    view: &StateView<'_>,
    add_row: fn(&mut DomainLearning, Row),
) -> DomainLearning {
    let mut state = DomainLearning::default();
    for row in SHARED_KEYS.into_iter().filter_map(|key| read_row(view, key)) {
        add_row(&mut state, row);
    }
    state
}

/// Applies one of the commands about the shared rows.
pub(in crate::control) fn apply_shared_command(
    change: &Change,
    at_ms: i64,
    view: &mut StateView<'_>,
) -> ChangeResult {
    let mut state = read_shared_rows(view, set_row);
    match change {
        Change::StartLearning(start) => runs::start_run(&mut state, start, at_ms)?,
        Change::NoteLearning(note) => runs::record_progress(&mut state, note, at_ms)?,
        Change::NoteCheckpoint(note) => runs::record_checkpoint(&mut state, note, at_ms)?,
        Change::SpendPrivacy(spend) => privacy::record_privacy_cost(&mut state, spend, at_ms)?,
        Change::RollBackModel(back) => {
            models::roll_back_model(state.models.get_or_insert_default(), &back.from)?
        }
        Change::ActivateModel(activate) => {
            let manifest = activate.manifest.as_ref().ok_or("there is no manifest")?;
            runs::record_candidate(&mut state, manifest, at_ms)?;
            let manifest = runs::take_candidate(&mut state, &manifest.run, at_ms)?;
            models::activate_model(state.models.get_or_insert_default(), manifest);
        }
        _ => return Err("a proof does not allow this".into()),
    }
    let rows = [
        state.run.map(Row::Learning),
        state.models.map(Row::Models),
        state.privacy.map(Row::Privacy),
    ];
    SHARED_KEYS
        .into_iter()
        .zip(rows)
        .try_for_each(|(key, row)| row.map_or(Ok(()), |row| put_row(view, key, row)))
}
