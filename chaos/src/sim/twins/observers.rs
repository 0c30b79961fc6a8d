//! The six observers. Each does the same in both worlds, and notes all that it sees.

use bailiwick_proto::routes::{CallEffect, Operation as Route};
use rand::SeedableRng as _;
use rand::seq::SliceRandom as _;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::calls::{SHOP_SCOPES, STAFF_SCOPES, token_to_caller};
use super::catalog::{COMMON_ITEM, list_items};
use super::comparison::ObservedAnswer;
use super::exceptions::{CATALOG_READS, shows_lost_packets};
use super::person::PERSON_ID;
use super::private_attributes::list_attribute_requests;
use super::questions::{ObserverClues, is_shared_write, list_open_routes, list_row_requests};
use super::script::{PersonAct, TwinScript, TwinStep, find_other_home};
use super::thief::search_disks;
use super::world::{HOMES, TwinWorld};
use crate::sim::SimError;
use crate::sim::checks::pinned;
use crate::sim::shop::calls::{ShopCaller, USER_SCOPES, text_at};
use crate::sim::shop::{GERMANY, TEXAS, UserHome};

/// The visitor's ids that refuse consent, and take each item. With the person they are as many as `item_support_min`.
const REFUSING_VISITORS: [&str; 4] = ["visitor-1", "visitor-2", "visitor-3", "visitor-4"];

/// A party that must not learn of the person.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Observer {
    /// A caller without a token, or with an account and guests, at the person's home.
    Visitor,
    /// A stranger with an account, and with a link to the person's *My data* that has ended.
    LinkHolder,
    /// The server key of a domain that the person's pack bars. It knows the person's id.
    Shop,
    /// The staff, the links and the disks of that domain.
    OtherDomain,
    /// A reader of the report of the person's home.
    Regulator,
    /// A reader of all disks, without keys.
    Thief,
}

impl Observer {
    /// Returns the promise that is broken if this observer can tell the worlds apart.
    pub const fn promise(self) -> &'static str {
        match self {
            Self::Visitor => "a visitor learns nothing",
            Self::LinkHolder => "a link ends",
            Self::Shop => "a shop abroad learns nothing",
            Self::OtherDomain => "another domain learns nothing",
            Self::Regulator => "a regulator sees no small cell",
            Self::Thief => "a thief learns nothing",
        }
    }
}

#[derive(Clone)]
struct LostLink {
    token: String,
    home: UserHome,
    has_ended: bool,
}

/// The observers of one world.
pub(super) struct ObserverTeam {
    dice: ChaCha8Rng,
    /// The person's home, which the script tells in both worlds.
    home: UserHome,
    is_secret_abroad: bool,
    step_count: usize,
    link: Option<LostLink>,
    /// The results of searches in files and on links.
    findings: Vec<String>,
    pub(super) observations: Vec<ObservedAnswer>,
}

impl ObserverTeam {
    pub(super) fn new(script: &TwinScript, seed: u64) -> Self {
        Self {
            dice: ChaCha8Rng::seed_from_u64(seed ^ 0x7370_7973),
            home: script.first_home,
            is_secret_abroad: script.is_secret_abroad(),
            step_count: script.steps.len(),
            link: None,
            findings: Vec::new(),
            observations: Vec::new(),
        }
    }

    /// Prepares the observers, and checks that they can see a released count.
    pub(super) async fn take_positions(&mut self, world: &TwinWorld) -> Result<(), SimError> {
        if self.is_secret_abroad {
            pinned::watch_user_keys(&world.cluster, &[PERSON_ID], GERMANY.domain)?;
            self.travel_as_namesake(world).await?;
        }
        world.wait_for_lists().await;
        for home in HOMES {
            let events: Value = list_items(self.step_count)
                .map(|item| json!({"id": item, "item": item, "kind": "purchase"}))
                .collect();
            for name in REFUSING_VISITORS {
                let visitor = world.log_in(name, home)?;
                world.demand(&visitor, Route::PutConsent, json!({"consent": "refused"})).await?;
                world.demand(&visitor, Route::RecordEvents, json!({"events": events})).await?;
            }
            // No item is in English, so the country's languages have no say here.
            let popular = json!({"row": "popular", "fill": false, "context": {"language": "en"}});
            let list = world.demand(&token_to_caller("", home), Route::Recommend, popular).await?;
            if text_at(&list, "/items/0/item") != COMMON_ITEM {
                world.record_violation("void", "the common item is not popular");
            }
        }
        Ok(())
    }

    /// Gives a stranger a link. The stranger may see the person now, and tries each route to make that last.
    pub(super) async fn find_link(&mut self, world: &TwinWorld) -> Result<(), SimError> {
        let home = self.home;
        let minted = world
            .demand(&world.backend(Some(PERSON_ID), home), Route::CreateToken, json!({}))
            .await?;
        let token = text_at(&minted, "/data_page").rsplit('#').next().unwrap_or_default();
        let stranger = world.log_in("stranger", home)?;
        let mut routes = list_open_routes(USER_SCOPES);
        let secret_count = self.observations.len();
        let clues = ObserverClues::new(home, world.step, token);
        self.call_routes(world, Observer::LinkHolder, &stranger, &routes, clues).await;
        // The other writes would be the person's own acts.
        routes.retain(|route| route.effect() == CallEffect::Read || *route == Route::Merge);
        let clues = ObserverClues::new(home, world.step, &stranger.bearer);
        self.call_routes(
            world,
            Observer::LinkHolder,
            &token_to_caller(token, home),
            &routes,
            clues,
        )
        .await;
        self.observations.truncate(secret_count);
        self.link = Some(LostLink { token: token.to_owned(), home, has_ended: false });
        Ok(())
    }

    pub(super) async fn observe_step(
        &mut self,
        world: &TwinWorld,
        step: &TwinStep,
    ) -> Result<(), SimError> {
        match (step, &mut self.link) {
            (TwinStep::Person(PersonAct::Move { .. }), _) => self.home = find_other_home(self.home),
            (TwinStep::PassDays(_), Some(link)) => link.has_ended = true,
            _ => {}
        }
        for finding in search_disks(&world.cluster) {
            self.report_finding(world, Observer::Thief, finding);
        }
        self.observe_as_visitor(world).await?;
        if let Some(link) = self.link.clone().filter(|link| link.has_ended) {
            let routes = self.draw_routes(world, USER_SCOPES);
            for caller in
                [token_to_caller(&link.token, link.home), world.log_in("stranger", link.home)?]
            {
                let clues = ObserverClues::new(link.home, world.step, &link.token);
                self.call_routes(world, Observer::LinkHolder, &caller, &routes, clues).await;
            }
        }
        let clues = ObserverClues::new(self.home, world.step, "");
        let is_last = world.step + 1 == self.step_count;
        let report = if is_last { Route::SignReport } else { Route::AuditReport };
        self.call_routes(world, Observer::Regulator, &world.staff(self.home)?, &[report], clues)
            .await;
        if self.is_secret_abroad {
            self.observe_from_abroad(world).await?;
        }
        Ok(())
    }

    async fn observe_as_visitor(&mut self, world: &TwinWorld) -> Result<(), SimError> {
        let home = self.home;
        let anonymous = token_to_caller("", home);
        for request in list_row_requests(world.step).into_iter().chain(list_attribute_requests()) {
            let answer = world.call(&anonymous, Route::Recommend, "", &request).await;
            self.observations.push(ObservedAnswer::from_answer(
                world.step,
                Observer::Visitor,
                Route::Recommend,
                &answer,
            ));
        }
        if world.step == 0 {
            self.observations.push(world.answer_question(home).await?);
        }
        let guest = world.guest(&format!("visitor-guest-{}", world.step), home).await?;
        let guess = || ObserverClues {
            takes_secret_items: true,
            ..ObserverClues::new(home, world.step, &guest.bearer)
        };
        let routes = self.draw_routes(world, USER_SCOPES);
        let account = world.log_in(&format!("visitor-in-{}", home.domain), home)?;
        self.call_routes(world, Observer::Visitor, &account, &routes, guess()).await;
        let [refuser, ..] = REFUSING_VISITORS;
        self.call_routes(
            world,
            Observer::Visitor,
            &world.log_in(refuser, home)?,
            &[Route::RecordEvents],
            guess(),
        )
        .await;
        Ok(())
    }

    async fn observe_from_abroad(&mut self, world: &TwinWorld) -> Result<(), SimError> {
        let guest = world.guest(&format!("shop-guest-{}", world.step), TEXAS).await?;
        let guess = || ObserverClues {
            takes_secret_items: true,
            ..ObserverClues::new(TEXAS, world.step, &guest.bearer)
        };
        world.wait_for_dead_links().await;
        if world.is_cut() {
            // Early in a cut, the person's domain serves the namesake itself.
            self.travel_as_namesake(world).await?;
        }
        let routes = self.draw_routes(world, SHOP_SCOPES);
        self.call_routes(
            world,
            Observer::Shop,
            &world.backend(Some(PERSON_ID), TEXAS),
            &routes,
            guess(),
        )
        .await;
        world.wait_for_lease_end().await;
        self.travel_as_namesake(world).await?;
        let routes = self.draw_routes(world, STAFF_SCOPES);
        self.call_routes(world, Observer::OtherDomain, &world.staff(TEXAS)?, &routes, guess())
            .await;
        pinned::inspect_disks(&world.cluster);
        let (_, leaks) = world.cluster.leak_detector.unseen_keys_and_leaks();
        for leak in leaks {
            self.report_finding(world, Observer::OtherDomain, leak);
        }
        Ok(())
    }

    /// Lets the shop abroad mint a token for its own customer with the person's id, and call the person's edge with it.
    async fn travel_as_namesake(&mut self, world: &TwinWorld) -> Result<(), SimError> {
        let backend = world.backend(Some(PERSON_ID), TEXAS);
        world.demand(&backend, Route::PutConsent, json!({"consent": "granted"})).await?;
        let minted = world.demand(&backend, Route::CreateToken, json!({})).await?;
        let namesake = token_to_caller(text_at(&minted, "/token"), GERMANY);
        // The edge passes all other calls on to the token's home.
        let routes = [Route::Recommend, Route::RecordEvents, Route::ExportLocal];
        let clues = ObserverClues::new(TEXAS, world.step, "");
        self.call_routes(world, Observer::Shop, &namesake, &routes, clues).await;
        Ok(())
    }

    /// Returns the open routes in a drawn sequence. The last step has that of the table, and the shared writes too.
    fn draw_routes(&mut self, world: &TwinWorld, scopes: &str) -> Vec<Route> {
        let mut routes = list_open_routes(scopes);
        if world.is_cut() {
            routes.retain(|route| !CATALOG_READS.contains(route));
        }
        if world.step + 1 < self.step_count {
            routes.retain(|route| !is_shared_write(*route));
            routes.shuffle(&mut self.dice);
            // A list that followed the observer's own writes would race with the next build.
            routes.sort_by_key(|route| ![Route::Recommend, Route::RecommendBatch].contains(route));
        }
        routes
    }

    async fn call_routes(
        &mut self,
        world: &TwinWorld,
        observer: Observer,
        caller: &ShopCaller,
        routes: &[Route],
        mut clues: ObserverClues,
    ) {
        world.cluster.trace.add_line(format_args!("OBSERVER {observer:?}"));
        for &route in routes {
            if matches!(route, Route::ClusterStatus | Route::FindUser) {
                world.run_upkeep().await;
            }
            if route == Route::GetReport {
                world.wait_for_tallies().await;
            }
            let body = clues.build_body(route, world.morning);
            let mut answer = world.call(caller, route, clues.fill_path(route), &body).await;
            if !world.is_cut() && shows_lost_packets(route, &answer.body) {
                world.wait_for_hellos().await;
                answer = world.call(caller, route, clues.fill_path(route), &body).await;
            }
            let observation = ObservedAnswer::from_answer(world.step, observer, route, &answer);
            clues.note_answer(route, &observation.content);
            // The erasure's report would race with the next build.
            if matches!(route, Route::Erase | Route::EraseUser | Route::SignReport) {
                world.wait_for_lists().await;
            }
            if route == Route::StartLearning {
                world.wait_for_runs().await;
            }
            self.observations.push(observation);
        }
    }

    fn report_finding(&mut self, world: &TwinWorld, observer: Observer, finding: String) {
        if !self.findings.contains(&finding) {
            world.record_violation(observer.promise(), &finding);
            self.findings.push(finding);
        }
    }
}
