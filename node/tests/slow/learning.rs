//! Tests of federated training: real nodes of three domains on an in-memory network, from users' events to their
//! recommendations.

mod circles;
mod release;
mod sharing;

use std::assert_matches;
use std::time::{Duration, Instant};

use bailiwick_node::learning::RetrainingSchedule;
use bailiwick_proto::store::LearningPhase;
use bailiwick_proto::v1;

use crate::world::learning::{
    ITEMS, OPEN_BORDERS, TappedFrame, asked, item, lift_eu_over_the_floor, loaded, put_items,
    put_people, taken,
};
use crate::world::{HOMES, TestCluster, unevenness, until};

/// Two clear tastes are soon learned. 150 people are enough to test that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_without_rounds_stops_when_it_gains_no_more() {
    let world = loaded(OPEN_BORDERS).await;
    for at in HOMES {
        for person in 20..50 {
            world.put_person(&format!("{}-{person}", at.0), at, &taken(person)).await;
        }
    }
    world.start_run(v1::StartLearningRequest { rounds: None, ..asked(1) }).await;
    let status = world.until_served("the model", |status| status.active.is_some()).await;
    let run = status.run.unwrap();
    assert!((50..168).contains(&run.done), "{run:?}");
    assert_eq!([run.rounds, status.active.unwrap().rounds], [run.done; 2]);
}

/// Checks a whole run: the masked updates on the network, the recommendations, and the rollback of a later model.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_learned_together_is_served_everywhere() {
    let mut world = loaded(OPEN_BORDERS).await;
    assert_eq!(world.learning("eu-west-1").await.active, None);

    let tap = world.tap_borders();
    world.start_learning(40).await;
    let first = world.until_served("the first model", |status| status.active.is_some()).await;
    let run = first.run.unwrap();
    let model = first.active.unwrap();
    assert_eq!((run.phase.as_str(), run.done, run.items), ("done", 40, 40));
    assert_eq!(run.domains, ["eu", "in", "us"]);
    assert_eq!(model.people, 60, "each user counts once");

    // One of the 3 domains coordinates. Each of the other two sends a census and 40 masked updates to it.
    let tapped: Vec<_> = tap.lock().iter().filter_map(TappedFrame::masked_part).collect();
    assert!(tapped.len() >= 2 * 41, "{}", tapped.len());
    // An update has two blocks of 32-bit integers, each sent as its own part, and a few numbers.
    let blocks = || tapped.iter().filter(|part| part.len() == 40 * 16 * 4);
    assert_eq!(blocks().count(), 2 * 2 * 40);
    for part in blocks() {
        // The limit is 8 standard deviations above the mean of uniform bytes. An unmasked part is above 10,000,
        // because most of its values are zero.
        assert!(unevenness(part) < 440.0, "an update is readable: {}", unevenness(part));
    }

    // A reason names an item only if the domain's lists join the two.
    let has_lists = |status: &v1::LearningStatus| {
        let mut nodes = status.domains.iter().flat_map(|domain| &domain.nodes);
        nodes.all(|node| node.lists_run.as_ref() == Some(&run.run))
    };
    world.until_served("the lists after the run", has_lists).await;
    for at in HOMES {
        for person in [0, 1] {
            let answer = world.recommend(&format!("{}-{person}", at.0), at).await;
            let taste = |item: &v1::RankedItem| {
                usize::from(item.item.as_str() >= item_of_second().as_str()) == person
            };
            let fitting = answer.items.iter().filter(|item| taste(item)).count();
            assert!(fitting >= 4, "{at:?} {person}: {:?}", answer.items);
            let why = &answer.items[0].why[0];
            assert_eq!(why.signal, "beh");
            let from = why.from.as_deref().unwrap();
            assert!(taken(person).iter().any(|taken| taken == from), "{from}");
        }
    }

    // A node that lost its models fetches them from a peer.
    world.kill("eu-west-2").await;
    world.forget_models("eu-west-2");
    world.revive("eu-west-2").await;
    world.until_served("the model, fetched", |status| status.active.is_some()).await;

    world.start_learning_under(41, Some(1000.0)).await;
    let second = world
        .until_served("the second model", |s| s.active.as_ref().is_some_and(|m| m.rounds == 41))
        .await;
    // The ledger holds the privacy budget of each run. With noise, the census is still close to the real number.
    let ledger = second.privacy.as_ref().unwrap();
    let epsilons: Vec<Option<f64>> = ledger.spent.iter().map(|spent| spent.epsilon).collect();
    assert_matches!(epsilons[..], [None, Some(e)] if (e - 1000.0).abs() < 1e-6, "{ledger:?}");
    assert!((ledger.epsilon - 1000.0).abs() < 1e-6 && ledger.delta == 1e-6, "{ledger:?}");
    assert_eq!(second.run.as_ref().unwrap().epsilon, Some(1000.0));
    assert!(second.active.as_ref().unwrap().people.abs_diff(60) < 20, "{second:?}");
    assert_eq!(second.before.as_ref(), Some(&model));
    let refusal = world.roll_back(&model).await.unwrap_err();
    assert!(refusal.message().contains("not the active one"), "{refusal}");
    let began = Instant::now();
    world.roll_back(second.active.as_ref().unwrap()).await.unwrap();
    let back = world.until_served("the first again", |s| s.active.as_ref() == Some(&model)).await;
    assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
    assert_eq!(back.before, None);
    world.stop().await;
}

fn item_of_second() -> String {
    item(20)
}

/// Waits for the first checkpoint of the current run in the control group, and returns its round.
async fn checkpointed(world: &TestCluster) -> u32 {
    let any = world.alive().next().unwrap();
    let named = || {
        let run = world.run(any).unwrap();
        assert_eq!(run.phase(), LearningPhase::Running, "it ended before: {run:?}");
        run.checkpoint.map(|checkpoint| checkpoint.done)
    };
    until("a checkpoint is named", || named().is_some()).await;
    named().unwrap()
}

/// Waits until a living node knows the run's checkpoint. Returns the lowest number of finished rounds that the run
/// reports from then until it ends.
async fn fewest_done(world: &TestCluster) -> u32 {
    let any = world.alive().next().unwrap();
    let knows = || {
        let run = world.run(any).unwrap();
        run.checkpoint.is_some() || run.phase() != LearningPhase::Running
    };
    until("the checkpoint is known", knows).await;
    let mut fewest = u32::MAX;
    let ended = || {
        let run = world.run(any).unwrap();
        fewest = fewest.min(run.done);
        run.phase() != LearningPhase::Running
    };
    until("the run ends", ended).await;
    fewest
}

/// The coordinator dies in the middle of a run. Another node resumes the run from its checkpoint and finishes it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_outlives_its_coordinator() {
    let mut world = loaded(OPEN_BORDERS).await;
    world.start_learning(1000).await;
    let named = checkpointed(&world).await;
    assert!(named >= 100, "{named}");
    // The two nodes of `eu` can't spare their voter, so a node of another domain must be the one that dies.
    if world.coordinator().unwrap().starts_with("eu") {
        world.depose("").await;
        until("another domain coordinates", || world.coordinator() == Some("in-south-1")).await;
    }
    let coordinator = world.coordinator().unwrap();
    world.kill(coordinator).await;
    // The model crosses a border only while the lease on the lost domain's law lasts.
    let any = world.alive().next().unwrap();
    let killed_at = Instant::now();
    let mut fewest = u32::MAX;
    until("the run ends, or the lease soon does", || {
        let run = world.run(any).unwrap();
        fewest = fewest.min(run.done);
        run.phase() != LearningPhase::Running || killed_at.elapsed() > Duration::from_secs(40)
    })
    .await;
    if world.run(any).unwrap().phase() == LearningPhase::Running {
        world.revive(coordinator).await;
        fewest = fewest.min(fewest_done(&world).await);
    }
    assert!(fewest >= named, "it went back to {fewest}, though {named} were written down");
    let ended = world.until_served("a model all the same", |s| s.active.is_some()).await;
    let run = ended.run.unwrap();
    assert_eq!((run.phase.as_str(), run.done), ("done", 1000));
    assert!(run.attempts > 1, "{run:?}");
    assert!(ended.active.unwrap().people >= 40);
    if world.alive().all(|name| name != coordinator) {
        world.revive(coordinator).await;
    }
    world.until_served("the model, where it was missed", |s| s.active.is_some()).await;
    world.stop().await;
}

/// Another node becomes coordinator in the middle of a run, and the domains stay the same. The model is then
/// bit-identical. With noise, the ledger also counts the sums that were computed twice, and nothing else.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_taken_over_is_the_same_to_the_bit() {
    let world = loaded(OPEN_BORDERS).await;
    let is_done = |status: &v1::LearningStatus| status.run.as_ref().unwrap().phase == "done";
    world.start_learning(600).await;
    let whole = world.until_served("the run in one piece", is_done).await.active.unwrap();
    let vectors = || {
        let served = world.components("us-east-1").learning.models.served_model().unwrap();
        served.embeddings().clone()
    };
    let in_one_piece = vectors();

    world.start_learning(600).await;
    let named = checkpointed(&world).await;
    let first = world.coordinator().unwrap();
    world.depose(first).await;
    until("another coordinates", || world.coordinator().is_some_and(|next| next != first)).await;
    let fewest = fewest_done(&world).await;
    assert!(fewest >= named, "it went back to {fewest}, though {named} were written down");
    let ended = world.until_served("the run in two pieces", is_done).await;
    let run = ended.run.unwrap();
    let active = ended.active.unwrap();
    assert!(run.attempts > 1, "no node took it over: {run:?}");
    assert_eq!((active.people, active.domains), (60, whole.domains));
    assert!(vectors() == in_one_piece, "the vectors differ");
    for node in world.alive() {
        let folder = world.trainings(node);
        let none = || std::fs::read_dir(&folder).unwrap().next().is_none();
        until("no checkpoint is kept of a run that ended", none).await;
    }

    world.start_learning_under(600, Some(1000.0)).await;
    checkpointed(&world).await;
    let first = world.coordinator().unwrap();
    world.depose(first).await;
    let ended = world.until_served("a run with noise in two pieces", is_done).await;
    let spent = ended.privacy.unwrap().spent;
    let epsilons: Vec<f64> = spent.iter().filter_map(|spent| spent.epsilon).collect();
    assert!(epsilons.len() > 1, "sums computed twice must cost twice: {epsilons:?}");
    // 60 of the 601 sums are a tenth of the cost. Epsilon grows roughly with the square root of the cost.
    assert!((epsilons[0] - 1000.0).abs() < 1e-6 && epsilons[1] < 400.0, "{epsilons:?}");
    world.stop().await;
}

/// Runs start without a request. The first starts once there are people. The next starts when the catalog has changed
/// and an hour has passed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_begin_by_themselves_when_items_move() {
    let schedule = RetrainingSchedule { interval: None, catalog_change_min: Some(0.25) };
    let world = TestCluster::with_law(schedule, str::to_owned, OPEN_BORDERS).await;
    let any = world.alive().next().unwrap();
    let phase = || world.run(any).map(|run| run.phase());
    let ended = || phase().is_some_and(|phase| phase != LearningPhase::Running);
    put_items(&world, 0..ITEMS).await;
    put_people(&world).await;
    lift_eu_over_the_floor(&world).await;
    assert_eq!(phase(), None, "events still arrive");
    until("the first run begins", || {
        world.pass(Duration::from_secs(1));
        phase().is_some()
    })
    .await;
    let served =
        world.until_served("the first run's model", |s| s.active.is_some() && ended()).await;
    assert_eq!(served.active.unwrap().items, 40);
    let first = world.run(any).unwrap();

    put_items(&world, ITEMS..ITEMS + 10).await;
    world.pass(Duration::from_secs(3601));
    until("another run begins", || world.run(any).unwrap().run != first.run).await;
    let more = |s: &v1::LearningStatus| s.active.as_ref().is_some_and(|model| model.items == 50);
    world.until_served("the second run's model", more).await;
    assert_eq!(world.run(any).unwrap().options, first.options, "a run like the latest");
    world.stop().await;
}

/// The users of a small domain have another taste than those of two large ones. With `balance`, the small domain
/// counts more.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_balance_gives_a_small_domain_more() {
    let world = TestCluster::with_law(RetrainingSchedule::NEVER, str::to_owned, OPEN_BORDERS).await;
    put_items(&world, 0..30).await;
    // All users like some of the first ten items. The large domains also like the second ten, the small one
    // the third.
    let takes = |person: usize, also: usize| -> Vec<String> {
        let of = |from: usize, at: usize| item(from + (person * 3 + at) % 10);
        (0..8).flat_map(|at| [of(0, at), of(also, at)]).collect()
    };
    for (at, people, also) in [(HOMES[0], 70, 10), (HOMES[2], 70, 10), (HOMES[1], 20, 20)] {
        for person in 0..people {
            let who = format!("{}-{person}", at.0);
            world.put_person(&who, at, &takes(person, also)).await;
        }
    }
    let mut leaning = Vec::new();
    for balance in [0.0, 1.0] {
        let request = v1::StartLearningRequest { balance: Some(balance), ..asked(60) };
        world.start_run(request).await;
        let is_of = |status: &v1::LearningStatus| {
            let run = status.run.as_ref().unwrap();
            run.phase == "done" && run.balance.to_bits() == balance.to_bits()
        };
        world.until_served("a model", is_of).await;
        leaning.push(few_over_most(&world));
    }
    assert!(leaning[1] > leaning[0] + 0.02, "balance has no effect: {leaning:?}");
    world.stop().await;
}

/// Scores the items for a user who likes the first ten, with the model that the small domain serves. Returns the mean
/// score of the small domain's items minus that of the large domains' items.
fn few_over_most(world: &TestCluster) -> f32 {
    let model = world.components("in-south-1").learning.models.served_model().unwrap();
    let number = |at: usize| model.number_of(&item(at).parse().unwrap()).unwrap();
    let pooled = model.embeddings().pool_history((0..10).map(|at| (number(at), 1.0))).unwrap();
    let scores = model.embeddings().score_catalog(&pooled);
    let mean = |from: usize| (from..from + 10).map(|at| scores[number(at) as usize]).sum::<f32>();
    (mean(20) - mean(10)) / 10.0
}
