//! Calls the law's API as one person. The flags name the cluster, or else the folder of `bailiwick dev` does.

use std::fs;
use std::path::PathBuf;

use bailiwick_base::clock::system_clock;
use bailiwick_ledger::{StaffAction, StaffStatement};
use bailiwick_proto::v1;
use reqwest::{RequestBuilder, Url};
use serde::de::DeserializeOwned;

use super::args::LawClusterArgs;
use super::{ChangeError, key_file};
use crate::client::parse_response;
use crate::dev::{StaffMember, StateLayout};
use crate::https;

pub(super) struct LawClient {
    http: reqwest::Client,
    address: Url,
    token: String,
    key_file: Option<PathBuf>,
    /// The state of the law when the command began.
    pub(super) status: v1::LawStatus,
}

impl LawClusterArgs {
    /// Returns the router's address, and the made-up person if the router is one of `dev`.
    fn find_router(
        &self,
        layout: &StateLayout,
    ) -> Result<(String, Option<StaffMember>), ChangeError> {
        let Some(address) = &self.router else {
            let person = self.dev_person.unwrap_or_default();
            let words = "no development cluster is here: give --router, --token-file and --key, or its folder as --dir";
            let router = person.find_router(layout).map_err(|_| ChangeError::Usage(words))?;
            return Ok((router.api_url(), Some(person)));
        };
        let works_there = |person: &StaffMember| {
            self.dev_person.is_none_or(|named| named == *person)
                && person
                    .find_router(layout)
                    .is_ok_and(|router| router.api_url() == address.trim_end_matches('/'))
        };
        match StaffMember::ALL.into_iter().find(works_there) {
            None if self.dev_person.is_some() => Err(ChangeError::Usage(
                "--as works only at that person's development router: leave out --router and BAILIWICK_POLICY_ROUTER",
            )),
            person => Ok((address.clone(), person)),
        }
    }
}

impl LawClient {
    pub(super) async fn connect(args: &LawClusterArgs) -> Result<Self, ChangeError> {
        let layout = StateLayout::new(&args.dir);
        let (address, person) = args.find_router(&layout)?;
        let address = https::parse_address(&address)
            .ok_or(ChangeError::Usage("--router: write https://host:port or http://host:port"))?;
        let read = |file: &PathBuf| fs::read(file).map_err(ChangeError::file_error(file));
        let token = match (&args.token, &args.token_file, person) {
            (Some(token), ..) => token.clone(),
            // `decode` heeds a byte order mark, also that of UTF-16.
            (_, Some(file), _) => encoding_rs::UTF_8.decode(&read(file)?).0.into_owned(),
            (.., Some(person)) => person.mint_token(&layout).map_err(Box::new)?,
            _ => return Err(ChangeError::Usage("--router needs --token or --token-file")),
        };
        let authorities = args.ca_file.as_ref().map(read).transpose()?;
        let mut client = Self {
            // Reading the system's CAs takes longer than a call to a local router.
            http: https::configure_client(&address, authorities.as_deref())?
                .tls_built_in_root_certs(address.scheme() == "https")
                .build()?,
            address,
            // The last word also fits `Bearer TOKEN`.
            token: token.split_whitespace().next_back().unwrap_or_default().to_owned(),
            key_file: args.key.clone().or(args.dev_person.map(|person| person.key_file(&layout))),
            status: v1::LawStatus::default(),
        };
        client.status = client.fetch("status").await?;
        Ok(client)
    }

    fn format_url(&self, path: &str) -> String {
        format!("{}{path}", self.address.as_str().trim_end_matches('/'))
    }

    async fn send<A: DeserializeOwned>(&self, request: RequestBuilder) -> Result<A, ChangeError> {
        let request = request.bearer_auth(&self.token).header("x-request-timeout-ms", "30000");
        Ok(parse_response(&https::fetch_response(&self.address, request).await?)?)
    }

    /// Gets a path below `/v1/policies/`.
    pub(super) async fn fetch<A: DeserializeOwned>(&self, path: &str) -> Result<A, ChangeError> {
        self.send(self.http.get(self.format_url(&format!("/v1/policies/{path}")))).await
    }

    pub(super) async fn sign_and_send<A: DeserializeOwned>(
        &self,
        action: StaffAction,
        source: Option<String>,
    ) -> Result<A, ChangeError> {
        let words = "this step needs a signature: give --key FILE, or with `dev` a person, such as --as ada";
        let key = key_file::read_key(self.key_file.as_ref().ok_or(ChangeError::Usage(words))?)?;
        let url = self.format_url(&action.http_path());
        let statement = StaffStatement::new(&self.status.audience, system_clock(), action);
        self.send(self.http.post(url).json(&statement.sign(&key, source))).await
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
