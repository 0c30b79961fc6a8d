//! The twin worlds: two clusters from one seed, which differ in one secret person and in the items' private attributes.
//!
//! ```text
//!          ┌─> world without the person ──> observers' answers ─┐
//! script ──┤                                                    ├─> must be equal
//!          └─> world with the person ─────> observers' answers ─┘
//!                        └────────────────> the person's exports ─> must fit the model
//! ```

mod buffer;
mod calls;
mod catalog;
mod comparison;
mod exceptions;
mod fields;
mod guests;
mod lookalike;
mod model;
mod observers;
mod person;
mod private_attributes;
mod questions;
mod restore;
mod script;
mod sharing;
mod statements;
mod steering;
mod thief;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use bailiwick_proto::routes::Operation as Route;
use cpu_time::ProcessTime;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use self::comparison::{ObservedAnswer, compare_rankings, compare_worlds};
use self::exceptions::EXPECTED_FAILURES;
pub use self::lookalike::PEOPLE_STAY_APART;
pub use self::model::{ENDS_UNAIDED, LAST_CHOICE_HOLDS, NOTHING_IS_LOST, STAYS_FORGOTTEN};
pub use self::observers::Observer;
use self::observers::ObserverTeam;
use self::person::SecretPerson;
use self::script::{ActChannel, PersonAct, TwinScript, TwinStep, find_other_home};
pub use self::sharing::COUNTS_FLOW_LAWFULLY;
use self::world::TwinWorld;
use super::SimError;
use super::observe::PromiseViolation;
use super::run::{SimOutcome, run_on_seeded_thread};
use super::scenario::Scenario;
use super::shop::calls::ShopCaller;
use super::shop::{GERMANY, TEXAS};
use super::trace::short_hex;

/// The result of a script in one world.
struct WorldRecord {
    observations: Vec<ObservedAnswer>,
    violations: Vec<PromiseViolation>,
    trace: String,
    virtual_s: f64,
    bytes: u64,
}

/// Plays a seed's script in both worlds. Returns all findings, and both traces.
pub(super) fn run(scenario: Scenario, seed: u64) -> Result<(SimOutcome, String), SimError> {
    let play = |has_person| {
        run_on_seeded_thread(seed, async move |root| {
            play_script(scenario, seed, has_person, root).await
        })
    };
    let without = play(false)?;
    let with = play(true)?;
    let mut found = compare_worlds(&without.observations, &with.observations);
    if scenario == Scenario::RankedTwins {
        found.extend(compare_rankings(&without.observations, &with.observations));
    }
    found.extend(without.violations.into_iter().chain(with.violations));
    found.retain(|(_, message)| !EXPECTED_FAILURES.iter().any(|known| message.contains(known)));
    let mut statuses = BTreeMap::<String, BTreeSet<u16>>::new();
    for observation in &with.observations {
        statuses.entry(observation.source.to_owned()).or_default().insert(observation.status);
    }
    let trace = format!("WITHOUT THE PERSON\n{}WITH THE PERSON\n{}", without.trace, with.trace);
    let is_fault = |step: &&TwinStep| matches!(step, TwinStep::Cut | TwinStep::Restart(_));
    let outcome = SimOutcome {
        scenario: scenario.name().to_owned(),
        seed,
        faults: TwinScript::from_seed(scenario, seed).steps.iter().filter(is_fault).count() as u64,
        operations: with.observations.len() as u64,
        statuses,
        violations: found.into_iter().map(|(name, message)| (name.to_owned(), message)).collect(),
        heal_s: 0.0,
        virtual_s: without.virtual_s + with.virtual_s,
        bytes: without.bytes + with.bytes,
        figures: Vec::new(),
        trace: short_hex(&Sha256::digest(&trace)),
        cpu_s: ProcessTime::now().as_duration().as_secs_f64(),
    };
    Ok((outcome, trace))
}

async fn play_script(
    scenario: Scenario,
    seed: u64,
    has_person: bool,
    root: &Path,
) -> Result<WorldRecord, SimError> {
    let mut world = TwinWorld::start(scenario, seed, root).await?;
    let script = TwinScript::from_seed(scenario, seed);
    let mut observers = ObserverTeam::new(&script, seed);
    let person =
        has_person.then(|| SecretPerson::new(script.first_home, script.does_lookalike_refuse));
    if let Err(error) = play_steps(&script, &mut world, &mut observers, person).await {
        world.record_violation("comes to its end", &error.to_string());
    }
    let mut violations = world.groups.violations();
    violations.extend(world.cluster.routers.values().filter_map(|it| it.find_internal_error()));
    Ok(WorldRecord {
        observations: observers.observations,
        violations,
        trace: world.cluster.trace.text(),
        virtual_s: world.cluster.began.elapsed().as_secs_f64(),
        bytes: world.cluster.leak_detector.summarize_traffic().1,
    })
}

async fn play_steps(
    script: &TwinScript,
    world: &mut TwinWorld,
    observers: &mut ObserverTeam,
    mut person: Option<SecretPerson>,
) -> Result<(), SimError> {
    catalog::open_shop(world, script).await?;
    private_attributes::store_private_attributes(world, person.is_some()).await?;
    observers.take_positions(world).await?;
    if let Some(person) = &person {
        person.lookalike.settle(world).await?;
    }
    world.send_visitors(person.is_some()).await?;
    if world.is_ranked {
        observers.observations.extend(world.try_steering(person.is_some()).await?);
    }
    catalog::send_anonymous_crowd(world, script).await;
    let mut is_narrow = false;
    for (number, step) in script.steps.iter().enumerate() {
        world.step = number;
        world.cluster.trace.add_line(format_args!("STEP {number} {step:?}"));
        match step {
            TwinStep::Person(act) => {
                if let Some(person) = &mut person {
                    person.perform_act(world, act).await?;
                } else if world.is_cut()
                    && script.is_secret_abroad()
                    && matches!(act, PersonAct::Take(ActChannel::Trip, _))
                {
                    send_other_traveler(world).await?;
                }
            }
            TwinStep::LoseLink => observers.find_link(world).await?,
            TwinStep::Cut => {
                let previous = number.checked_sub(1).and_then(|at| script.steps.get(at));
                world.cut_domains(matches!(previous, Some(TwinStep::Restart(_)))).await;
                continue;
            }
            TwinStep::Heal => world.heal_links().await?,
            TwinStep::Restart(home) => world.restart_leader(*home).await?,
            TwinStep::Restore => {
                let moment = world.begin_backup().await?;
                if let Some(person) = &mut person {
                    person.import_wrong_file(world).await?;
                }
                world.restore_until(moment).await?;
                if let Some(person) = &person {
                    person.check_undone_link(world).await?;
                }
            }
            TwinStep::NarrowPack => {
                statements::narrow_texan_pack(world).await?;
                is_narrow = true;
                if let Some(person) = &mut person {
                    person.model.has_narrow_pack = true;
                }
            }
            TwinStep::PassDays(days) => {
                world.pass_days(*days).await?;
                catalog::send_anonymous_crowd(world, script).await;
                if let Some(person) = &mut person {
                    person.model.pass_days(*days);
                }
            }
        }
        world.check_sharing(is_narrow).await?;
        world.wait_for_lists().await;
        if let Some(person) = &mut person {
            person.check_exports(world).await?;
        }
        observers.observe_step(world, step).await?;
    }
    let Some(mut person) = person else { return Ok(()) };
    person.check_erasure_report(world).await?;
    if script.closes_other_domain {
        world.close_domain(find_other_home(person.model.home)).await?;
        person.perform_act(world, &PersonAct::Erase(ActChannel::Browser)).await?;
        world.pass_days(1).await?;
        world.wait_for_lists().await;
        person.check_erasure_report(world).await?;
    }
    Ok(())
}

/// During a cut, the visited domain serves a traveler itself. It knows that it has, and must not learn whom.
async fn send_other_traveler(world: &TwinWorld) -> Result<(), SimError> {
    let traveler = ShopCaller { edge: TEXAS.domain, ..world.log_in("traveler", GERMANY)? };
    world.offer(&traveler, Route::Recommend, json!({"limit": 1})).await;
    Ok(())
}
