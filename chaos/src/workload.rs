//! The load on a cluster. Users send events and requests through the public interface, and a history keeps the
//! acknowledgments.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bailiwick_cli_client::ClientError;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::v1;
use bailiwick_tests::cluster::Cluster;
use bailiwick_tests::person::{TestUser, recommend_request};
use bailiwick_tests::wait::eventually;
use futures::future::{join, join_all};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::invariants::{consent_is_fresh, policy_respected};
use crate::write_history::WriteHistory;

/// The time limit for steps whose duration does not matter.
const LONG: Duration = Duration::from_secs(120);
/// The pause after a failed request, and between two requests for slates.
const PAUSE: Duration = Duration::from_millis(20);
/// A user declares another interest after this many events.
const EVENTS_PER_INTEREST: u64 = 8;
/// After this many events, an acknowledged event is sent again.
const EVENTS_PER_RESEND: u64 = 5;
/// Consent may be this old when it is read.
const CONSENT_AGE_MAX: Duration = Duration::from_millis(1200);

/// Returns the names of the users in a run.
pub fn user_names(count: usize) -> Vec<String> {
    (0..count).map(|at| format!("chaos-{at}")).collect()
}

/// Grants consent for all users, and waits until every replica must know it.
pub async fn grant_consent(cluster: &Cluster, users: &[String]) {
    for name in users {
        let user = TestUser::new(cluster, name, "EU-DE");
        eventually("consent is taken", LONG, || async {
            let body = json!({ "consent": "granted" });
            let put = user.client_at("eu").put::<_, v1::Consent>("/v1/me/consent", &body).await;
            put.map_err(|error| error.to_string())
        })
        .await;
    }
    sleep(CONSENT_AGE_MAX).await;
}

/// A running workload. Only [`Workload::stop`] ends it, dropping it does not.
#[derive(Debug, Clone)]
pub struct Workload {
    ledger: Arc<WriteHistory>,
    stop: Arc<AtomicBool>,
}

impl Workload {
    /// Creates a workload that writes into `history`.
    pub fn new(history: Arc<WriteHistory>) -> Self {
        Self { ledger: history, stop: Arc::default() }
    }

    /// Lets all users finish what they are doing.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::SeqCst);
    }

    fn is_running(&self) -> bool {
        !self.stop.load(Ordering::SeqCst)
    }

    /// Runs all users until [`Workload::stop`]. `round` is part of all ids, so each round has its own.
    pub async fn run(&self, cluster: &Cluster, users: &[String], round: u64) {
        let acting = join_all(users.iter().map(|name| self.send_user_events(cluster, name, round)));
        let acting = join(acting, self.toggle_consent(cluster));
        let asking = join_all(["eu", "us", "in"].map(|at| self.request_slates(cluster, users, at)));
        join(join(acting, self.put_items(cluster, round)), asking).await;
    }

    /// Sends one event after the other. Each is repeated until it is acknowledged.
    async fn send_user_events(&self, cluster: &Cluster, name: &str, round: u64) {
        let user = TestUser::new(cluster, name, "EU-DE");
        let mut number = 0;
        while self.is_running() {
            let id = format!("{round}-{number}");
            let body = json!([{ "id": id, "item": "drama-1", "kind": "view" }]);
            self.ledger.mark_sent(name, &id);
            while self.is_running() {
                match user.send_events("eu", &body).await {
                    Ok(raw) if matches!(raw.status.as_u16(), 200 | 202) => {
                        let said =
                            bailiwick_cli_client::parse_response::<v1::RecordEventsResponse>(&raw);
                        let stored =
                            said.map_or_else(|error| error.to_string(), |said| said.stored);
                        self.ledger.mark_acknowledged(name, &id, &stored);
                        break;
                    }
                    Ok(raw) => {
                        let answer = bailiwick_cli_client::parse_response::<Value>(&raw);
                        check_failure(&self.ledger, &answer);
                    }
                    Err(_) => {}
                }
                sleep(PAUSE).await;
            }
            number += 1;
            if number % EVENTS_PER_RESEND == 0 {
                // This is an app that missed the acknowledgment. The second answer proves nothing.
                let _ = user.send_events("eu", &body).await;
            }
            if number % EVENTS_PER_INTEREST == 0 {
                self.declare_interest(&user, name).await;
            }
        }
    }

    /// Declares the next interest. Its number only rises.
    async fn declare_interest(&self, user: &TestUser<'_>, name: &str) {
        let next = {
            let mut entries = self.ledger.lock_entries();
            let writes = entries.users.entry(name.to_owned()).or_default();
            let next = writes.interest_sent.map_or(1, |sent| sent + 1);
            writes.interest_sent = Some(next);
            next
        };
        let body = json!({ "categories": [format!("c-{next}")] });
        let put = user.client_at("eu").put::<_, Value>("/v1/me/interests", &body).await;
        check_failure(&self.ledger, &put);
        if put.is_ok() {
            let mut entries = self.ledger.lock_entries();
            entries.users.entry(name.to_owned()).or_default().interest_acknowledged = Some(next);
        }
    }

    /// Grants and refuses consent in turn, and requests a slate after each change. The answer must know the latest
    /// choice.
    async fn toggle_consent(&self, cluster: &Cluster) {
        let user = TestUser::new(cluster, "chaos-fickle", "EU-DE");
        for choice in ["granted", "refused"].into_iter().cycle() {
            let body = json!({ "consent": choice });
            let client = user.client_at("eu");
            while self.is_running() {
                let put = client.put::<_, v1::Consent>("/v1/me/consent", &body).await;
                check_failure(&self.ledger, &put);
                if put.is_ok() {
                    break;
                }
                sleep(PAUSE).await;
            }
            if !self.is_running() {
                return;
            }
            sleep(CONSENT_AGE_MAX).await;
            let answer = client.post("/v1/recommendations", &recommend_request(5)).await;
            check_failure(&self.ledger, &answer);
            if let Ok(answer) = answer {
                let mut entries = self.ledger.lock_entries();
                entries.answers += 1;
                entries.violations.extend(consent_is_fresh::check(choice, &answer));
            }
        }
    }

    /// Writes items. Each is repeated until it is acknowledged.
    async fn put_items(&self, cluster: &Cluster, round: u64) {
        let operator = cluster.operator_client("us");
        let mut number: u64 = 0;
        while self.is_running() {
            let item = format!("stock-{round}-{number}");
            let put =
                v1::Item { item: item.clone(), title: number.to_string(), ..v1::Item::default() };
            while self.is_running() {
                let answer = operator.put_items(std::slice::from_ref(&put)).await;
                check_failure(&self.ledger, &answer);
                if let Ok(answer) = answer {
                    let mut entries = self.ledger.lock_entries();
                    entries.items.insert(item.clone(), number);
                    if answer.upserted != 1 || !answer.errors.is_empty() {
                        entries
                            .violations
                            .push(format!("item {item} was answered with {answer:?}"));
                    }
                    break;
                }
                sleep(PAUSE).await;
            }
            number += 1;
        }
    }

    /// Requests slates for all users in turn at one router.
    async fn request_slates(&self, cluster: &Cluster, users: &[String], at: &str) {
        for name in users.iter().cycle() {
            if !self.is_running() {
                return;
            }
            let user = TestUser::new(cluster, name, "EU-DE");
            let answer =
                user.client_at(at).post("/v1/recommendations", &recommend_request(5)).await;
            record_answer(&self.ledger, at, &answer);
            sleep(PAUSE).await;
        }
    }
}

/// Records a failure as a violation, unless the answer was only late or refused for now.
fn check_failure<T>(history: &WriteHistory, answer: &Result<T, ClientError>) {
    let Err(error) = answer else { return };
    if !matches!(
        error.kind(),
        ErrorKind::Overloaded | ErrorKind::Unavailable | ErrorKind::Uncertain
    ) {
        history.lock_entries().violations.push(format!("a wrong answer: {error}"));
    }
}

/// Returns whether an answer says that the user's home could not be reached.
pub fn is_without_home(answer: &v1::RecommendResponse) -> bool {
    let codes = answer.decision.iter().flat_map(|decision| &decision.reason_codes);
    codes.into_iter().any(|code| code == "HOME_UNREACHABLE")
}

/// Checks and counts an edge's answer to an adult from Germany who has consented.
pub fn record_answer(
    history: &WriteHistory,
    at: &str,
    answer: &Result<v1::RecommendResponse, ClientError>,
) {
    check_failure(history, answer);
    let mut entries = history.lock_entries();
    match answer {
        Ok(answer) => {
            entries.answers += 1;
            entries.without_home += u64::from(is_without_home(answer));
            entries.violations.extend(policy_respected::check(at, answer));
        }
        Err(error) => *entries.failures.entry(format!("{at}: {error}")).or_default() += 1,
    }
}
