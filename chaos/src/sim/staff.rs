//! The staff of `eu`. They tighten and loosen the law of Portugal, by a pack and by a suspension in turn. After each
//! change that is reported as active, a Portuguese user asks at every edge.
//!
//! The user has not consented, so any node may answer, also one that is cut off from the staff's domain. Drawn faults
//! seldom cut one off at the right moment. So the last change begins with a cut of its own.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bailiwick_core::ids::{Jurisdiction, NodeName};
use bailiwick_ledger::{
    DomainOwners, DraftChange, KeyGrant, SigningKey, StaffAction, StaffRole, StaffStatement,
    sha256_hex,
};
use bailiwick_proto::v1;
use futures::future::{join, join_all};
use http::Method;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::SimError;
use super::client::SimClient;
use super::cluster::SimCluster;
use super::node::read_clock;
use super::scenario::Scenario;
use super::wire::SimLinks;

use super::faults::cut_off_domain;

/// The number of the first of the staff of `us`. Only twin worlds have them.
pub(super) const FIRST_US_PERSON: u8 = 10;
const PLACE: &str = "EU-PT";
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// A step that is not taken after this many attempts has failed.
const ATTEMPTS_MAX: usize = 900;
/// The domain that misses the last change for a while.
const CUT_DOMAIN: &str = "in";
/// Longer than an election and a roll-out together, and shorter than a lease on the packs.
const CUT_DURATION: Duration = Duration::from_secs(8);
/// Even rounds tighten by a suspension.
const FIRST_SUSPENSION: u32 = 2;
/// The first fault of a run has begun by this time.
const LONG_CUT_BEGUN: Duration = Duration::from_secs(2);

/// Returns the key of one person. It protects nothing.
pub(super) fn staff_key(person: u8) -> SigningKey {
    SigningKey::from_seed(&[person; 32])
}

/// Returns the keys of three people, from this number on. Their loosenings start without a wait.
pub(super) fn first_keys(first_person: u8) -> DomainOwners {
    let grant = |n| KeyGrant {
        person: format!("staff-{n}"),
        key: staff_key(n).public_key(),
        roles: StaffRole::ALL.into(),
    };
    DomainOwners {
        hosts: Vec::new(),
        places: Vec::new(),
        trial_wait_seconds: Some(0),
        keys: (first_person..first_person + 3).map(grant).collect(),
    }
}

pub(super) struct SimStaff {
    console: SimClient,
    user_apps: Vec<SimClient>,
    audience: String,
    place: Jurisdiction,
    began: Instant,
    links: SimLinks,
    /// The name and the domain of each process.
    processes: Vec<(NodeName, String)>,
}

impl SimStaff {
    pub(super) async fn new(cluster: &SimCluster) -> Result<Self, SimError> {
        let token =
            cluster.tokens.mint("staff", "EU-DE", "policy:read policy:write policy:approve")?;
        let router = cluster.routers.get("eu").ok_or_else(|| SimError::from_error("no router"))?;
        let console = SimClient::new(router, &token);
        let status = console.get("/v1/policies/status").await;
        let status: v1::LawStatus =
            status.parse_body().ok_or_else(|| SimError::Component(status.summarize()))?;
        let token = cluster.tokens.mint("ines", PLACE, "recommend")?;
        let user_apps =
            cluster.routers.values().map(|router| SimClient::new(router, &token)).collect();
        let place = PLACE.parse().map_err(SimError::from_error)?;
        let links = cluster.links.clone();
        let processes = cluster.list_processes();
        let audience = status.audience;
        let began = cluster.began;
        Ok(Self { console, user_apps, audience, place, began, links, processes })
    }

    /// Changes the law until `is_stopped`. Returns the number of checked answers, or the first violation.
    pub(super) async fn run(
        &self,
        scenario: Scenario,
        is_stopped: &AtomicBool,
    ) -> Result<u64, String> {
        let mut checked = 0;
        let mut round = 1;
        if scenario == Scenario::Alone {
            // A lease shows only if a change misses one side. So the first one is a suspension, made during the cut.
            sleep(LONG_CUT_BEGUN).await;
            round = FIRST_SUSPENSION;
        }
        while !is_stopped.load(Ordering::Relaxed) {
            checked += self.tighten_and_loosen(round).await?;
            round += 1;
        }
        self.wait_until_loosened().await?;
        checked += join(self.cut_for_a_while(), self.tighten_and_loosen(round)).await.1?;
        self.wait_until_loosened().await?;
        Ok(checked)
    }

    /// Suspends an algorithm, and waits until that is reported as active.
    pub(super) async fn suspend_and_confirm(&self) -> Result<(), String> {
        let (id, _) = self.tighten(FIRST_SUSPENSION).await?;
        self.wait_until_active(&id).await?;
        self.check_answers().await.map(drop)
    }

    /// Returns the number of checked answers.
    async fn tighten_and_loosen(&self, round: u32) -> Result<u64, String> {
        let (id, undo) = self.tighten(round).await?;
        self.wait_until_active(&id).await?;
        let mut checked = self.check_answers().await?;
        let loosening = self.approve_change(undo, None, &[1, 2]).await?;
        checked += self.check_answers().await?;
        self.sign(0, StaffAction::Activate { draft: loosening.clone() }, None).await?;
        self.wait_until_active(&loosening).await?;
        Ok(checked)
    }

    async fn cut_for_a_while(&self) {
        cut_off_domain(&self.links, &self.processes, CUT_DOMAIN);
        sleep(CUT_DURATION).await;
        self.links.heal();
    }

    async fn wait_until_loosened(&self) -> Result<(), String> {
        for _ in 0..ATTEMPTS_MAX {
            if self.ask_all_edges().await == ["contextual"; 3] {
                return Ok(());
            }
            sleep(RETRY_INTERVAL).await;
        }
        Err("the last loosening did not reach all edges".into())
    }

    /// Returns the id of the change, and the change that takes it back.
    async fn tighten(&self, version: u32) -> Result<(String, DraftChange), String> {
        if version.is_multiple_of(2) {
            let place = Some(self.place.clone());
            let target = "contextual".into();
            let id = self
                .sign(1, StaffAction::Suspend { place, target, reason: "a drill".into() }, None)
                .await?;
            return Ok((id.clone(), DraftChange::Lift { suspension: id }));
        }
        let source = format!(
            "schema = 2\npack = '{PLACE}'\nversion = {version}\ntitle = 'Portugal'\ninherits = 'EU'\n\
             effective_from = 2026-07-01\n[[rules]]\nat_most = 'popular_k'\ncite = 'a drill'\nstatus = 'firm'\n"
        );
        let change = DraftChange::Pack { sha256: sha256_hex(source.as_bytes()) };
        let id = self.approve_change(change, Some(source), &[1]).await?;
        self.sign(0, StaffAction::Activate { draft: id.clone() }, None).await?;
        Ok((id, DraftChange::Withdraw { pack: self.place.clone(), version }))
    }

    async fn approve_change(
        &self,
        change: DraftChange,
        source: Option<String>,
        approvers: &[u8],
    ) -> Result<String, String> {
        let [reason, citation] = ["a drill", "none"].map(|text| Some(text.to_owned()));
        let id = self.sign(0, StaffAction::Draft { change, reason, citation }, source).await?;
        self.sign(0, StaffAction::Submit { draft: id.clone(), public: false }, None).await?;
        for person in approvers {
            self.sign(*person, StaffAction::Approve { draft: id.clone() }, None).await?;
        }
        Ok(id)
    }

    /// Sends one statement until the ledger has it. Returns its id.
    async fn sign(
        &self,
        person: u8,
        action: StaffAction,
        source: Option<String>,
    ) -> Result<String, String> {
        let now = read_clock(self.began);
        let path = action.http_path();
        let key = staff_key(person);
        let signed = StaffStatement::new(&self.audience, now, action).sign(&key, source);
        let mut last = String::new();
        for _ in 0..ATTEMPTS_MAX {
            let answer = self.console.send(Method::POST, &path, &json!(signed)).await;
            last = answer.summarize();
            if answer.status.is_success() || last.contains("was used before") {
                return Ok(StaffStatement::derive_id(&signed.statement, &key.public_key()));
            }
            sleep(RETRY_INTERVAL).await;
        }
        Err(format!("{path}: {last}"))
    }

    async fn wait_until_active(&self, id: &str) -> Result<(), String> {
        for _ in 0..ATTEMPTS_MAX {
            let status: v1::LawStatus =
                self.console.get("/v1/policies/status").await.parse_body().unwrap_or_default();
            let drafts = status.drafts.iter().map(|draft| (&*draft.id, &*draft.state));
            if drafts
                .chain(status.suspensions.iter().map(|s| (&*s.id, &*s.state)))
                .any(|found| found == (id, "active"))
            {
                return Ok(());
            }
            sleep(RETRY_INTERVAL).await;
        }
        Err("a change does not become active".into())
    }

    async fn ask_all_edges(&self) -> Vec<String> {
        let body = json!({ "limit": 1 });
        let answers = join_all(
            self.user_apps.iter().map(|app| app.send(Method::POST, "/v1/recommendations", &body)),
        )
        .await;
        let decisions = answers
            .iter()
            .filter_map(|answer| answer.parse_body::<v1::RecommendResponse>()?.decision);
        decisions.map(|decision| decision.variant).collect()
    }

    async fn check_answers(&self) -> Result<u64, String> {
        let variants = self.ask_all_edges().await;
        match variants
            .iter()
            .find(|variant| !["popular_k", "editorial"].contains(&variant.as_str()))
        {
            Some(variant) => {
                Err(format!("{variant} was served while the law allowed at most popular_k"))
            }
            None => Ok(variants.len() as u64),
        }
    }
}
