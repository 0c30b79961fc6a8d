//! Follows the runs of all circles to their ends.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::time::Duration;

use bailiwick_proto::v1;
use tokio::time::Instant;

use super::{LearnError, is_running};

/// Another domain counts as down if its run shows no change for this long. A coordinator changes it every 2 s.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// A review changes nothing until it ends.
const REVIEW_TIME_MAX: Duration = Duration::from_secs(300);

/// The progress that was shown so far.
#[derive(Default)]
pub(super) struct RunProgress {
    shown_lines: BTreeSet<String>,
    /// The latest state of each domain's run, and the time when it was first seen.
    last_changes: BTreeMap<String, (v1::LearningRun, Instant)>,
}

impl RunProgress {
    /// Shows the new lines of progress. Returns whether all runs have ended.
    ///
    /// # Errors
    /// [`LearnError::RunFailed`] after the end. A circle without people is no error if another one has learned.
    pub(super) fn follow_runs(
        &mut self,
        status: &v1::LearningStatus,
        say: &mut impl FnMut(&str),
    ) -> Result<bool, LearnError> {
        let listed =
            status.domains.iter().filter_map(|domain| Some((&domain.domain, domain.run.as_ref()?)));
        let runs: Vec<_> = status
            .run
            .iter()
            .chain(listed.filter(|(domain, run)| self.is_alive(domain, run)).map(|(_, run)| run))
            .collect();
        // A circle without people has nothing to show, unless it is the one that was asked.
        for line in runs
            .iter()
            .filter(|run| !run.lacks_people || run.circle.contains(&status.domain))
            .flat_map(|run| run.disclosure.clone().into_iter().chain([format_progress(run)]))
        {
            if self.shown_lines.insert(line.clone()) {
                say(&line);
            }
        }
        if runs.iter().copied().any(is_running) {
            return Ok(false);
        }
        let has_model = runs.iter().any(|run| run.phase == "done");
        match runs.iter().find(|run| run.phase == "failed" && !(run.lacks_people && has_model)) {
            Some(run) => Err(LearnError::RunFailed(run.why.clone().unwrap_or_default())),
            None => Ok(true),
        }
    }

    fn is_alive(&mut self, domain: &str, run: &v1::LearningRun) -> bool {
        let seen_now = || (run.clone(), Instant::now());
        let last = self.last_changes.entry(domain.to_owned()).or_insert_with(seen_now);
        if last.0 != *run {
            *last = seen_now();
        }
        let is_in_review = run.done == run.rounds && run.domains.iter().any(|name| name == domain);
        !is_running(run)
            || last.1.elapsed() < if is_in_review { REVIEW_TIME_MAX } else { SILENCE_MAX }
    }
}

/// Formats the progress of a run as one line.
pub fn format_progress(run: &v1::LearningRun) -> String {
    let v1::LearningRun { phase, done, rounds, attempts, items, domains, why, .. } = run;
    if let Some(why) = why.as_ref()
        && run.lacks_people
    {
        return format!("no personal model: {why}");
    }
    let mut line = format!("{phase}: round {done} of {rounds}, {items} items");
    let domains = if domains.is_empty() { &run.circle } else { domains };
    if !domains.is_empty() {
        let _ = write!(line, ", {}", domains.join(" "));
    }
    if *attempts > 1 {
        let _ = write!(line, ", {attempts} attempts");
    }
    if let Some(why) = why {
        let _ = write!(line, " ({why})");
    }
    line
}
