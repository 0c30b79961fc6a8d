//! The signed steps of a change, and the wait until all nodes know it.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::time::{Duration, Instant};

use bailiwick_core::limits::BODY_BYTES_MAX;
use bailiwick_core::policy::PackFile;
use bailiwick_ledger::{DraftChange, StaffAction, sha256_hex};
use bailiwick_proto::v1;

use super::args::{DraftGrounds, DraftSubject};
use super::{ChangeError, CommandReport, LawClient, wording};

/// Longer than the lease of a node that is cut off.
const SPREADING_WAIT_MAX: Duration = Duration::from_secs(90);
const POLL_PAUSE: Duration = Duration::from_millis(100);

type StepResult = Result<CommandReport, ChangeError>;

/// Reads a pack as `policy check` does. UTF-8 stays as it is, so that `sha256sum` prints the signed hash.
fn read_pack(file: &Path) -> Result<String, ChangeError> {
    let mut bytes = Vec::new();
    let read =
        File::open(file).and_then(|open| open.take(BODY_BYTES_MAX as u64).read_to_end(&mut bytes));
    read.map_err(ChangeError::file_error(file))?;
    let pack = PackFile::from_bytes(&bytes).map_err(|errors| {
        ChangeError::Pack(
            errors.0.iter().map(|error| format!("{}:{error}", file.display())).collect(),
        )
    })?;
    Ok(pack.text().to_owned())
}

pub(super) async fn draft_subject(
    client: &LawClient,
    subject: &DraftSubject,
    grounds: &DraftGrounds,
) -> StepResult {
    let source = subject.file.as_deref().map(read_pack).transpose()?;
    let change = match (&source, &subject.lift, &subject.claim, &subject.host) {
        (Some(source), ..) => DraftChange::Pack { sha256: sha256_hex(source.as_bytes()) },
        (_, Some(id), ..) => DraftChange::Lift { suspension: client.find_suspension_id(id)? },
        (.., Some(place), _) => DraftChange::Claim { place: place.clone() },
        (.., Some(place)) => DraftChange::Host { place: place.clone() },
        _ => return Err(ChangeError::Usage("name a file, --lift, --claim or --host")),
    };
    create_draft(client, change, source, grounds).await
}

pub(super) async fn create_draft(
    client: &LawClient,
    change: DraftChange,
    source: Option<String>,
    grounds: &DraftGrounds,
) -> StepResult {
    let reason = grounds.reason.clone();
    let citation = grounds.citation.clone();
    let action = StaffAction::Draft { change, reason, citation };
    report_draft(client, client.sign_and_send(action, source).await?).await
}

pub(super) async fn take_step(
    client: &LawClient,
    prefix: &str,
    action: impl FnOnce(String) -> StaffAction,
) -> StepResult {
    let action = action(client.find_draft_id(prefix)?);
    report_draft(client, client.sign_and_send(action, None).await?).await
}

pub(super) async fn report_draft(client: &LawClient, draft: v1::PolicyDraft) -> StepResult {
    let path = format!("drafts/{}", draft.id);
    let fetch = async || client.fetch(&path).await.ok();
    let draft = wait_while_spreading(draft, |draft| &draft.state, fetch).await;
    let mut lines = wording::describe_draft(&draft);
    lines.push(wording::advise_next_step(&draft));
    Ok(CommandReport::new(&draft, lines))
}

pub(super) async fn suspend(client: &LawClient, action: StaffAction) -> StepResult {
    let stored: v1::PolicySuspension = client.sign_and_send(action, None).await?;
    let fetch = async || {
        let status: v1::LawStatus = client.fetch("status").await.ok()?;
        status.suspensions.into_iter().find(|found| found.id == stored.id)
    };
    let suspension = wait_while_spreading(stored.clone(), |found| &found.state, fetch).await;
    let next = match suspension.state.as_str() {
        "spreading" => wording::SPREADING_ADVICE.to_owned(),
        _ => format!(
            "All nodes heed it. To end it: bailiwick policy draft --lift {:.12} --reason … --citation …",
            stored.id
        ),
    };
    Ok(CommandReport::new(&suspension, vec![wording::describe_suspension(&suspension), next]))
}

/// Returns the last known form of a change. It is stored already, so a failed look is no error.
async fn wait_while_spreading<T>(
    mut change: T,
    state: fn(&T) -> &String,
    fetch: impl AsyncFn() -> Option<T>,
) -> T {
    let began = Instant::now();
    if state(&change) == "spreading" {
        eprintln!("The change is stored and spreading. Waiting until all nodes know it.");
    }
    while state(&change) == "spreading" && began.elapsed() < SPREADING_WAIT_MAX {
        tokio::time::sleep(POLL_PAUSE.max(began.elapsed() / 20)).await;
        change = fetch().await.unwrap_or(change);
    }
    change
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_wait_outlasts_a_failed_look() {
        let looks = std::cell::RefCell::new(vec![Some("active".to_owned()), None]);
        let fetch = async || looks.borrow_mut().pop().unwrap();
        assert_eq!(
            wait_while_spreading("spreading".to_owned(), |state| state, fetch).await,
            "active"
        );
    }
}
