//! The staff of `eu`: they change the law of a place where no user lives, and train models.

use std::time::Duration;

use bailiwick_core::ids::Jurisdiction;
use bailiwick_ledger::{
    DraftChange, KeyGrant, SigningKey, StaffAction, StaffRole, StaffStatement, sha256_hex,
};
use bailiwick_proto::routes::Operation as Route;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::acknowledged::AcknowledgedWrite;
use super::calls::{ShopCaller, text_at};
use super::{GERMANY, Shop, ShopHost};

const PLACE: &str = "EU-ES";
/// A run needs 20 users, and after an erasure it leaves out up to 20 others.
const AUDIENCE_COUNT: u64 = 42;
const FILM_COUNT: u64 = 8;
const FILMS_PER_USER: u64 = 4;
/// The first round needs two runs, and a fault may spoil one.
const RUNS_MAX: u64 = 3;
const RUN_POLL_INTERVAL: Duration = Duration::from_millis(500);
const RUN_POLLS_MAX: usize = 120;

/// The desk at which staff sign their statements.
struct StaffDesk<'a, H> {
    shop: &'a Shop<H>,
    caller: ShopCaller,
    audience: String,
}

impl<H: ShopHost> StaffDesk<'_, H> {
    /// Sends a statement. Returns its id, if the ledger has taken it.
    async fn sign(
        &self,
        key: &SigningKey,
        route: Route,
        action: StaffAction,
        source: Option<&str>,
    ) -> Option<String> {
        let draft = match &action {
            StaffAction::Submit { draft, .. }
            | StaffAction::Approve { draft }
            | StaffAction::Activate { draft }
            | StaffAction::Discard { draft } => draft.clone(),
            _ => String::new(),
        };
        let statement = StaffStatement::new(&self.audience, self.shop.host.now(), action);
        let signed = statement.sign(key, source.map(str::to_owned));
        self.shop.offer(&self.caller, route, &draft, json!(signed)).await?;
        Some(StaffStatement::derive_id(&signed.statement, &key.public_key()))
    }
}

fn draft_action(change: DraftChange) -> StaffAction {
    StaffAction::Draft { change, reason: Some("a drill".into()), citation: Some("none".into()) }
}

impl<H: ShopHost> Shop<H> {
    pub(super) async fn change_law(&self, round: u64) -> Option<()> {
        let caller = self.staff(GERMANY);
        let [author, approver, keeper] = self.host.staff_keys();
        let status = self.offer(&caller, Route::LawStatus, "", Value::Null).await?;
        let desk =
            StaffDesk { shop: self, caller, audience: text_at(&status, "/audience").to_owned() };
        let source = format!(
            "schema = 2\npack = '{PLACE}'\nversion = {round}\ntitle = 'Spain'\ninherits = 'EU'\n\
             effective_from = 2026-07-01\n[[rules]]\nat_most = 'popular_k'\ncite = 'a drill'\nstatus = 'firm'\n"
        );
        let change = DraftChange::Pack { sha256: sha256_hex(source.as_bytes()) };
        let draft =
            desk.sign(&author, Route::CreateDraft, draft_action(change), Some(&source)).await?;
        self.note_write(&draft, AcknowledgedWrite::Draft);
        let submit = StaffAction::Submit { draft: draft.clone(), public: false };
        desk.sign(&author, Route::SubmitDraft, submit, None).await?;
        desk.sign(
            &approver,
            Route::ApproveDraft,
            StaffAction::Approve { draft: draft.clone() },
            None,
        )
        .await?;
        desk.sign(&author, Route::ActivateDraft, StaffAction::Activate { draft }, None).await?;

        let place = Jurisdiction::new(PLACE).ok()?;
        let withdraw =
            DraftChange::Withdraw { pack: place.clone(), version: round.try_into().ok()? };
        let draft = desk.sign(&author, Route::CreateDraft, draft_action(withdraw), None).await?;
        desk.sign(&author, Route::DiscardDraft, StaffAction::Discard { draft }, None).await?;
        let place = Some(place);
        let target = "profiling".to_owned();
        // After the first round, it holds already.
        desk.sign(
            &approver,
            Route::Suspend,
            StaffAction::Suspend { place, target, reason: "a drill".into() },
            None,
        )
        .await;

        // A trainee gets a key, loses it, recovers with a new one, and leaves.
        let round = u8::try_from(round).ok()?;
        let [lost, recovery, new] =
            [100, 150, 200].map(|base| SigningKey::from_seed(&[base + round; 32]));
        let grant = KeyGrant {
            person: format!("trainee-{round}"),
            key: lost.public_key(),
            roles: [StaffRole::Author].into(),
        };
        desk.sign(&keeper, Route::ChangeKey, StaffAction::AddKey(grant), None).await?;
        let action = StaffAction::SetRecoveryKey { key: recovery.public_key() };
        desk.sign(&lost, Route::ChangeKey, action, None).await?;

        let key = new.public_key();
        desk.sign(&recovery, Route::ChangeKey, StaffAction::RecoverKey { key }, None).await?;
        self.note_write(
            &key.to_string(),
            AcknowledgedWrite::RecoveredKey { lost: lost.public_key().to_string() },
        );
        desk.sign(&keeper, Route::ChangeKey, StaffAction::RevokeKey { key }, None).await.map(drop)
    }

    /// Trains until there is a model to roll back. Then it releases the newest one if that waits, and rolls it back.
    pub(super) async fn train_models(&self, round: u64) -> Option<()> {
        let staff = self.staff(GERMANY);
        if round == 1 {
            self.import_audience(&staff).await?;
        }
        let mut status = Value::Null;
        for run in 0..RUNS_MAX {
            status = self.train_model(&staff, round * RUNS_MAX + run).await?;
            if status.get("before").is_some() {
                break;
            }
        }
        self.offer(&staff, Route::SetSharing, "", json!({"refuse": "us"})).await;
        self.offer(&staff, Route::SetSharing, "", json!({"accept": "us"})).await;
        let newest = status.get("waiting").or(status.get("active"))?;
        let release = json!({"model": text_at(newest, "/sha256"), "by": "the shop"});
        self.offer(&staff, Route::ReleaseModel, "", release).await;
        self.offer(&staff, Route::RollBackModel, "", json!({"from": text_at(newest, "/sha256")}))
            .await
            .map(drop)
    }

    async fn import_audience(&self, staff: &ShopCaller) -> Option<()> {
        let films =
            (0..FILM_COUNT).map(|film| json!({"item": format!("film-{film}"), "title": "A film"}));
        self.demand(staff, Route::PutItems, "", films.collect()).await?;
        let rows = (0..AUDIENCE_COUNT).flat_map(|user| {
            (user..user + FILMS_PER_USER).map(move |film| {
                let item = format!("film-{}", film % FILM_COUNT);
                json!({
                    "person": format!("viewer-{user}"), "age_band": "18+", "consent": "granted",
                    "id": item, "item": item, "kind": "like",
                })
            })
        });
        self.demand(staff, Route::ImportEvents, "", rows.collect()).await.map(drop)
    }

    /// Starts a run, and returns the status after its end.
    async fn train_model(&self, staff: &ShopCaller, seed: u64) -> Option<Value> {
        let options = json!({"rounds": 2, "dimensions": 8, "seed": seed});
        // A repeated start finds its own run under way.
        self.call(staff, Route::StartLearning, "", &options).await?;
        for _ in 0..RUN_POLLS_MAX {
            sleep(RUN_POLL_INTERVAL).await;
            let status = self.offer(staff, Route::LearningStatus, "", Value::Null).await?;
            if text_at(&status, "/run/phase") != "running" {
                return Some(status);
            }
        }
        None
    }
}
