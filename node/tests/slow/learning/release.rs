//! Tests that a new model proves itself, before it is served and afterwards.

use std::ops::Range;
use std::time::Duration;

use bailiwick_core::rng::SplitMix64;
use bailiwick_proto::v1;
use futures::StreamExt as _;

use crate::world::learning::{asked, item, put_items};
use crate::world::{HOMES, TestCluster};

const TASTES: usize = 20;
const TASTE_ITEMS: usize = 15;

async fn put_people(world: &TestCluster, people: Range<usize>) {
    let put = |person: usize| async move {
        let mut rng = SplitMix64::new(person as u64);
        let liked = (0..TASTE_ITEMS).filter(|at| *at == person % 7 || rng.next_f64() < 0.5);
        let items: Vec<_> = liked.map(|at| item(person % TASTES * TASTE_ITEMS + at)).collect();
        world.put_person(&format!("eu-{person}"), HOMES[0], &items).await;
    };
    futures::stream::iter(people).for_each_concurrent(8, put).await;
}

async fn learn(world: &TestCluster, rounds: u32) -> v1::LearningStatus {
    world.start_run(asked(rounds)).await;
    world.until_served("the run's end", |_| true).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worse_model_waits_for_a_person_whom_its_card_then_names() {
    let world = TestCluster::start().await;
    put_items(&world, 0..TASTES * TASTE_ITEMS).await;
    put_people(&world, 0..200).await;
    let good = learn(&world, 60).await.active.unwrap();
    assert_eq!(good.card.as_ref().unwrap().released_by.as_deref(), Some("the review at home"));

    let status = learn(&world, 1).await;
    assert_eq!(status.active.as_ref(), Some(&good));
    let bad = status.waiting.unwrap();
    let card = bad.card.clone().unwrap();
    assert!(card.groups[0].group == "all" && card.groups[0].loss > 0.1, "{card:?}");
    assert_eq!((card.compared_with, card.released_by), (Some(good.sha256.clone()), None));

    for (node, model) in [("us-east-1", &bad), ("eu-west-1", &good)] {
        assert_eq!(world.release(node, model).await.unwrap_err().code(), tonic::Code::NotFound);
    }
    world.release("eu-west-1", &bad).await.unwrap();
    let released =
        world.until_served("the release", |status| status.waiting.is_none()).await.active.unwrap();
    assert_eq!(released.sha256, bad.sha256);
    assert!(released.card.unwrap().released_by.unwrap().starts_with("search team ("));
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_model_before_comes_back_when_new_events_show_that_it_was_better() {
    let mut world = TestCluster::start().await;
    put_items(&world, 0..TASTES * TASTE_ITEMS).await;
    put_people(&world, 0..200).await;
    let good = learn(&world, 60).await.active.unwrap();
    // A lax threshold lets the bad model through, and the default one watches it.
    for (loss_max, rounds) in [(1.0, Some(1)), (0.05, None)] {
        for node in ["eu-west-1", "eu-west-2"] {
            world.kill(node).await;
            world.revive_with(node, |config| config.learning.loss_max = loss_max).await;
        }
        world.until_ready().await;
        if let Some(rounds) = rounds {
            assert_eq!(learn(&world, rounds).await.before.as_ref(), Some(&good));
        }
    }
    put_people(&world, 200..260).await;
    world.pass(Duration::from_secs(3600));
    let status = world
        .until_served("the model before", |status| status.active.as_ref() == Some(&good))
        .await;
    assert!(status.domains[0].notice.as_ref().unwrap().starts_with("the model before is back"));
    world.stop().await;
}
