//! Shares, exposure and answers. One busy user sees, clicks and answers far more often than `k_min` times, but only in the
//! world with the person. That must move no share, debt or weight, and show no answer.

use bailiwick_proto::routes::Operation as Route;
use serde_json::{Value, json};

use super::calls::token_to_caller;
use super::catalog::list_counted_items;
use super::comparison::ObservedAnswer;
use super::observers::Observer;
use super::world::TwinWorld;
use crate::sim::SimError;
use crate::sim::shop::calls::{ShopCaller, list_at, text_at};
use crate::sim::shop::{GERMANY, UserHome};

const TESTED_ROW: &str = "tested";
const ASKING_ROW: &str = "asking";
const FAIR_ROW: &str = "fair";
const EXPLORING_ROW: &str = "exploring";
/// Enough anonymous results for `k_min` people in each arm.
const CROWD_RESULTS: usize = 80;
/// The busy user's results of each row.
const OWN_RESULTS: usize = 80;

impl TwinWorld {
    /// Plays the scene, and returns what a visitor and the shop see afterwards.
    pub(super) async fn try_steering(
        &self,
        has_person: bool,
    ) -> Result<Vec<ObservedAnswer>, SimError> {
        let staff = self.staff(GERMANY)?;
        let rows = [
            (TESTED_ROW, json!({"kind": "for_you", "ask": 1, "experiment": {"goal": "clicks"}})),
            (FAIR_ROW, json!({"kind": "for_you", "objectives": {"fair_attention": 0.5}})),
            (EXPLORING_ROW, json!({"kind": "for_you", "exploration": 0.5})),
        ];
        for (name, row) in &rows {
            self.call(&staff, Route::PutRow, name, row).await;
        }
        self.wait_for_lists().await;
        self.request_results(None, TESTED_ROW, CROWD_RESULTS).await?;

        let user = self.log_in("busy", GERMANY)?;
        for (name, _) in rows {
            let row = if has_person { name } else { "popular" };
            let results = self.request_results(Some("busy"), row, OWN_RESULTS).await?;
            if has_person {
                self.react_to_results(&user, &results).await?;
            }
        }
        self.wait_for_tallies().await;

        let observations = self.observe_steering().await?;
        for name in [TESTED_ROW, FAIR_ROW, EXPLORING_ROW] {
            self.call(&staff, Route::DeleteRow, name, &Value::Null).await;
        }
        Ok(observations)
    }

    /// Lets a visitor answer "Were these useful?", and returns the reply.
    pub(super) async fn answer_question(&self, home: UserHome) -> Result<ObservedAnswer, SimError> {
        let staff = self.staff(home)?;
        self.call(&staff, Route::PutRow, ASKING_ROW, &json!({"kind": "for_you", "ask": 1})).await;
        self.wait_for_lists().await;
        let visitor = token_to_caller("", home);
        let result = self.demand(&visitor, Route::Recommend, json!({"row": ASKING_ROW})).await?;
        let answer = json!({"log_id": text_at(&result, "/decision/log_id"), "useful": true});
        let reply = self.call(&visitor, Route::RecordFeedback, "", &answer).await;
        self.call(&staff, Route::DeleteRow, ASKING_ROW, &Value::Null).await;
        Ok(ObservedAnswer::from_answer(self.step, Observer::Visitor, Route::RecordFeedback, &reply))
    }

    async fn request_results(
        &self,
        user: Option<&str>,
        row: &str,
        count: usize,
    ) -> Result<Vec<Value>, SimError> {
        // The busy user's clicks must not move a released count of an item.
        let request = json!({"row": row, "limit": 2, "exclude": list_counted_items()});
        let entry = match user {
            Some(user) => {
                json!({"user": user, "home": GERMANY.place, "age_band": "18+", "request": request})
            }
            None => json!({"request": request}),
        };
        let batch = json!({"requests": vec![entry; count]});
        let answer =
            self.demand(&self.backend(None, GERMANY), Route::RecommendBatch, batch).await?;
        Ok(list_at(&answer, "/answers").to_vec())
    }

    /// Clicks the last item of each result, but only of three in four of a control. Answers each question.
    async fn react_to_results(&self, user: &ShopCaller, results: &[Value]) -> Result<(), SimError> {
        let mut clicks = Vec::new();
        for (number, result) in results.iter().enumerate() {
            let log_id = text_at(result, "/decision/log_id");
            if text_at(result, "/arm") != "control" || number % 4 > 0 {
                let item = text_at(result, "/items/1/item");
                let id = format!("{}-{number}", text_at(result, "/row"));
                clicks.push(json!({"id": id, "item": item, "kind": "view", "log_id": log_id}));
            }
            if result.get("ask") == Some(&Value::Bool(true)) {
                let answer = json!({"log_id": log_id, "useful": false});
                self.demand(user, Route::RecordFeedback, answer).await?;
            }
        }
        self.demand(user, Route::RecordEvents, json!({"events": clicks})).await.map(drop)
    }

    async fn observe_steering(&self) -> Result<Vec<ObservedAnswer>, SimError> {
        let anonymous = token_to_caller("", GERMANY);
        let known = self.log_in("onlooker", GERMANY)?;
        let mut observations = Vec::new();
        for (caller, row) in [(&anonymous, FAIR_ROW), (&known, EXPLORING_ROW)] {
            let answer =
                self.call(caller, Route::Recommend, "", &json!({"row": row, "limit": 8})).await;
            observations.push(ObservedAnswer::from_answer(
                0,
                Observer::Visitor,
                Route::Recommend,
                &answer,
            ));
        }

        let answer =
            self.call(&self.backend(None, GERMANY), Route::GetReport, "", &Value::Null).await;
        let mut report =
            ObservedAnswer::from_answer(0, Observer::Visitor, Route::GetReport, &answer);
        let pick = |path: &str| report.content.pointer(&format!("/experiments/0/{path}")).cloned();
        if pick("result/main/satisfaction/asked").is_none() {
            self.record_violation("void", "the report lacks the test that asks");
        }
        report.content =
            json!({"share": pick("share"), "answers": pick("result/main/satisfaction/answers")});
        observations.push(report);
        Ok(observations)
    }
}
