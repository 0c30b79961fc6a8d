//! Calls the law's API as one person.

use std::path::PathBuf;
use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_cli_client::{ApiClient, staff_key};
use bailiwick_ledger::{StaffAction, StaffStatement};
use bailiwick_proto::v1;
use http::{HeaderName, HeaderValue};
use serde::de::DeserializeOwned;

use super::ChangeError;
use super::args::LawClusterArgs;

/// The time that a router gets for a call. A change waits for all nodes, and an effect replays logged decisions.
const ROUTER_TIMEOUT_MS: &str = "30000";
const CALL_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct LawClient {
    client: ApiClient,
    key_file: Option<PathBuf>,
    /// The state of the law when the command began.
    pub(super) status: v1::LawStatus,
}

impl LawClient {
    pub(super) async fn connect(args: &LawClusterArgs) -> Result<Self, ChangeError> {
        let client = args.router.connect(args.dev_person)?.with_deadline(CALL_TIMEOUT).with_header(
            HeaderName::from_static("x-request-timeout-ms"),
            HeaderValue::from_static(ROUTER_TIMEOUT_MS),
        );
        let dev_key = args.dev_person.map(|person| person.key_file(&args.router.layout()));
        let status = client.get("/v1/policies/status").await?;
        Ok(Self { client, key_file: args.key.clone().or(dev_key), status })
    }

    /// Gets a path below `/v1/policies/`.
    pub(super) async fn fetch<A: DeserializeOwned>(&self, path: &str) -> Result<A, ChangeError> {
        Ok(self.client.get(&format!("/v1/policies/{path}")).await?)
    }

    pub(super) async fn sign_and_send<A: DeserializeOwned>(
        &self,
        action: StaffAction,
        source: Option<String>,
    ) -> Result<A, ChangeError> {
        let message = "this step needs a signature: give --key FILE, or with `dev` a person, such as --as ada";
        let key = staff_key::read_key(self.key_file.as_ref().ok_or(ChangeError::Usage(message))?)?;
        let path = action.http_path();
        let statement = StaffStatement::new(&self.status.audience, system_clock(), action);
        Ok(self.client.post(&path, &statement.sign(&key, source)).await?)
    }

    pub(super) fn find_draft_id(&self, prefix: &str) -> Result<String, ChangeError> {
        complete_id("drafts", self.status.drafts.iter().map(|draft| draft.id.as_str()), prefix)
    }

    pub(super) fn find_suspension_id(&self, prefix: &str) -> Result<String, ChangeError> {
        complete_id(
            "suspensions",
            self.status.suspensions.iter().map(|one| one.id.as_str()),
            prefix,
        )
    }

    pub(super) async fn fetch_draft(&self, prefix: &str) -> Result<v1::PolicyDraft, ChangeError> {
        self.fetch(&format!("drafts/{}", self.find_draft_id(prefix)?)).await
    }

    pub(super) async fn fetch_effect(
        &self,
        prefix: &str,
        days: u32,
    ) -> Result<v1::DraftEffect, ChangeError> {
        self.fetch(&format!("drafts/{}/effect?days={days}", self.find_draft_id(prefix)?)).await
    }

    /// Gets all pages of the log.
    pub(super) async fn fetch_log(&self, after: u32) -> Result<v1::LawLog, ChangeError> {
        let mut log = v1::LawLog { entries: Vec::new(), next: Some(after) };
        while let Some(after) = log.next {
            let page: v1::LawLog = self.fetch(&format!("log?after={after}")).await?;
            log.entries.extend(page.entries);
            log.next = page.next.filter(|next| *next > after);
        }
        Ok(log)
    }
}

fn complete_id<'a>(
    what: &'static str,
    ids: impl Iterator<Item = &'a str>,
    prefix: &str,
) -> Result<String, ChangeError> {
    let prefix = prefix.trim().to_ascii_lowercase();
    // An unset variable in a script must not choose the only draft.
    match ids
        .filter(|id| !prefix.is_empty() && id.starts_with(&prefix))
        .collect::<Vec<_>>()
        .as_slice()
    {
        [id] => Ok((*id).to_owned()),
        found => Err(ChangeError::UnclearId { what, prefix, count: found.len() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_unique_prefix_names_an_id() {
        let complete = |prefix| complete_id("drafts", ["ab1", "ac2"].into_iter(), prefix).ok();
        assert_eq!(["AB", "a", "b"].map(complete), [Some("ab1".to_owned()), None, None]);
        assert!(complete_id("drafts", ["ab1"].into_iter(), "").is_err());
    }
}
