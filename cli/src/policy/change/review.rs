//! `bailiwick policy approve`: shows a change, and proves that it is the one that the approval will cover.
//!
//! An approval names only an id. The id is the hash of the author's statement, which names the hash of the file.
//! This module computes both again, so a router can't show one file and have another approved.

use std::io::{self, IsTerminal as _};

use bailiwick_core::policy::PackFile;
use bailiwick_ledger::{DraftChange, StaffAction, StaffStatement, sha256_hex};
use bailiwick_pages::console::find_base_version;
use bailiwick_proto::v1;
use similar::TextDiff;

use super::args::EFFECT_DAYS;
use super::{ChangeError, CommandReport, LawClient, output, steps, wording};

pub(super) async fn approve_draft(
    client: &LawClient,
    prefix: &str,
    is_confirmed: bool,
) -> Result<CommandReport, ChangeError> {
    let id = client.find_draft_id(prefix)?;
    let draft = client.fetch_draft(prefix).await?;
    let signed =
        verify_draft(&client.fetch_log(0).await?, &id, &draft).ok_or(ChangeError::ForgedDraft)?;
    let mut lines = wording::describe_draft(&draft);
    lines.push(format!("Checked against the signed log: the id covers {signed}."));
    lines.extend(compare_with_base(client, &draft).await?);
    lines.extend(wording::describe_effect(&client.fetch_effect(&id, EFFECT_DAYS).await?));
    lines.push(String::new());
    output::write_lines(io::stderr(), &lines)?;
    if !is_confirmed {
        ask_for_approval()?;
    }
    steps::take_step(client, &id, |draft| StaffAction::Approve { draft }).await
}

fn ask_for_approval() -> Result<(), ChangeError> {
    if !io::stdin().is_terminal() {
        return Err(ChangeError::Usage(
            "nothing was approved; read the change above, then repeat with --yes",
        ));
    }
    eprint!("Approve this change? [y/N] ");
    let answer = io::stdin().lines().next().transpose()?.unwrap_or_default().to_lowercase();
    matches!(answer.trim(), "y" | "yes").ok_or(ChangeError::Declined)
}

fn find_signed_action(log: &v1::LawLog, id: &str) -> Option<StaffAction> {
    log.entries.iter().find_map(|entry| {
        let is_wanted =
            StaffStatement::derive_id(entry.statement(), &entry.key().parse().ok()?) == id;
        if !is_wanted {
            return None;
        }
        Some(StaffStatement::parse(entry.statement()).ok()?.action)
    })
}

/// Describes the change that `id` covers. Returns `None` if `shown` is another one.
fn verify_draft(log: &v1::LawLog, id: &str, shown: &v1::PolicyDraft) -> Option<String> {
    let StaffAction::Draft { change, reason, citation } = find_signed_action(log, id)? else {
        return None;
    };
    let (is_same, message) = match &change {
        DraftChange::Pack { sha256 } => {
            let file = PackFile::parse(shown.source()).ok()?;
            let message = format!(
                "this file of {} version {}, SHA-256 {sha256}",
                file.pack(),
                file.version()
            );
            (*sha256 == sha256_hex(shown.source().as_bytes()), message)
        }
        DraftChange::Withdraw { pack, version } => (
            (pack.as_str(), *version) == (shown.pack(), shown.version()),
            format!("the withdrawal of {pack} version {version}"),
        ),
        DraftChange::Lift { suspension } => {
            let StaffAction::Suspend { place, target, .. } = find_signed_action(log, suspension)?
            else {
                return None;
            };
            let place = place.as_ref().map_or("the whole domain", |place| place.as_str());
            (
                suspension == shown.suspension(),
                format!("the end of the suspension of {target} in {place}"),
            )
        }
        DraftChange::Claim { place } => {
            (place.to_canonical().as_str() == shown.pack(), format!("the claim to {place}"))
        }
        DraftChange::Host { place } => {
            (place.to_canonical().as_str() == shown.pack(), format!("the hosting of {place}"))
        }
    };
    let has_same_kind = shown.source.is_some() == matches!(change, DraftChange::Pack { .. });
    (is_same && has_same_kind && reason == shown.reason && citation == shown.citation)
        .then_some(message)
}

/// Returns the whole file, with a mark at each changed line. The id does not cover the old version, so that version
/// must not decide which lines the approver sees.
async fn compare_with_base(
    client: &LawClient,
    draft: &v1::PolicyDraft,
) -> Result<Vec<String>, ChangeError> {
    let fetch_source = async |version: Option<u32>| match version {
        Some(version) => {
            let path = format!("{}?version={version}", draft.pack());
            client.fetch(&path).await.map(|policy: v1::Policy| policy.source)
        }
        None => Ok(String::new()),
    };
    let own = match &draft.source {
        Some(source) => source.clone(),
        None if draft.state == "submitted" => fetch_source(draft.version).await?,
        None => fetch_source(None).await?,
    };
    let Ok(file) = PackFile::parse(&own) else { return Ok(Vec::new()) };
    let base = fetch_source(find_base_version(&client.status.packs, &file)).await?;
    let (old, new) = if draft.source.is_some() { (base, own) } else { (own, base) };
    let [old, new] =
        [&old, &new].map(|text| text.trim_start_matches('\u{feff}').lines().collect::<Vec<_>>());
    let diff = TextDiff::from_slices(&old, &new);
    let marked = diff.iter_all_changes().map(|line| format!("{} {}", line.tag(), line.value()));
    Ok([String::new()].into_iter().chain(marked).chain([String::new()]).collect())
}

#[cfg(test)]
mod tests {
    use bailiwick_core::ids::UnixMillis;
    use bailiwick_ledger::SigningKey;

    use super::*;

    #[test]
    fn only_the_signed_file_and_reason_pass() {
        let source = include_str!("../../../../deploy/policies/EU-DE.toml");
        let change = DraftChange::Pack { sha256: sha256_hex(source.as_bytes()) };
        let action = StaffAction::Draft { change, reason: None, citation: None };
        let key = SigningKey::from_seed(&[1; 32]);
        let signed = StaffStatement::new("eu", UnixMillis(0), action).sign(&key, None);
        let id = StaffStatement::derive_id(&signed.statement, &key.public_key());
        let entry = v1::LawLogEntry {
            statement: Some(signed.statement),
            key: Some(signed.key),
            ..Default::default()
        };
        let log = v1::LawLog { entries: vec![entry], next: None };
        let shown = v1::PolicyDraft { source: Some(source.into()), ..Default::default() };
        assert!(verify_draft(&log, &id, &shown).unwrap().contains("EU-DE"));
        assert_eq!(verify_draft(&log, "another id", &shown), None);
        for other in [
            v1::PolicyDraft { source: Some(format!("{source}\n")), ..shown.clone() },
            v1::PolicyDraft { source: None, ..shown.clone() },
            v1::PolicyDraft { reason: Some("harmless".into()), ..shown },
        ] {
            assert_eq!(verify_draft(&log, &id, &other), None);
        }
    }
}
