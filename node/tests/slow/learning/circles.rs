//! Tests that nothing learned crosses a border which its people's data may not cross.

use std::time::Duration;

use bailiwick_net::RpcMethod;
use bailiwick_node_ranking::blobs::BlobId;
use bailiwick_proto::peer::LearnAsk;
use bailiwick_proto::peer::learn_ask::Ask;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::{LearningPhase, StartLearning, StoredCircleTerms};
use bailiwick_proto::v1;
use prost::Message as _;

use crate::world::learning::{
    ITEMS, OPEN_BORDERS, TappedFrame, asked, item, lift_eu_over_the_floor, loaded, put_items, taken,
};
use crate::world::{HOMES, TestCluster, until};

const EU: &str = "eu-west-1";
const IN: &str = "in-south-1";
const US: &str = "us-east-1";

fn contains(frame: &TappedFrame, part: &[u8]) -> bool {
    frame.bytes.windows(part.len()).any(|window| window == part)
}

/// Returns which of these the frames hold: a share, a block, a checkpoint, a model.
fn find_learned_data(frames: &[&TappedFrame]) -> [bool; 4] {
    let is_block = |frame: &&TappedFrame| {
        matches!(
            LearnAsk::decode(frame.bytes.as_slice()),
            Ok(LearnAsk { format: 2.., ask: Some(Ask::Model(_)) })
        )
    };
    let has_file = |magic: &[u8]| frames.iter().any(|frame| contains(frame, magic));
    [
        frames.iter().any(|frame| frame.masked_part().is_some()),
        frames.iter().any(is_block),
        has_file(b"BWTRAIN"),
        has_file(b"BWMODEL"),
    ]
}

/// Lets a node ask all others for a file, as a dishonest one would.
async fn can_fetch(
    world: &TestCluster,
    node: &str,
    method: RpcMethod,
    sha256: &[u8],
    length: u64,
) -> bool {
    let learning = &world.components(node).learning;
    let file = BlobId::from_parts(sha256, length).unwrap();
    learning
        .blob_transfer
        .fetch_blob(method, file, learning.models.card_store(), None)
        .await
        .is_ok()
}

fn has_failed(world: &TestCluster, node: &str) -> bool {
    world.run(node).is_some_and(|run| run.phase() == LearningPhase::Failed)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tap_on_all_links_finds_nothing_learned_at_the_border_of_a_circle() {
    let world = loaded("").await;
    lift_eu_over_the_floor(&world).await;
    let tap = world.tap_borders();
    world.start_learning(600).await;
    let status = world.until_served("two models", |status| status.active.is_some()).await;
    let models: Vec<_> =
        status.domains.iter().map(|domain| domain.active.clone().unwrap()).collect();
    let sources: Vec<_> =
        models.iter().map(|model| (model.domains.join("+"), model.people)).collect();
    assert_eq!(sources, [("eu".into(), 20), ("in+us".into(), 40), ("in+us".into(), 40)]);
    assert_eq!(status.nodes.len(), 2, "the nodes of eu");
    assert!(world.model_files(EU).is_disjoint(&world.model_files(US)));

    let view = world.components(EU).control.view();
    let model = view.learning_of(&"eu".parse().unwrap()).models.clone().unwrap().active.unwrap();
    assert_eq!(model.blend, None, "control has no figure of the judging");
    for (node, is_given) in [(US, false), ("eu-west-2", true)] {
        assert_eq!(
            can_fetch(&world, node, RpcMethod::ModelFile, &model.sha256, model.length).await,
            is_given
        );
    }
    let frames = std::mem::take(&mut *tap.lock());
    let (of_eu, inside): (Vec<_>, Vec<_>) =
        frames.iter().partition(|frame| frame.domains.contains(&"eu".into()));
    assert_eq!(find_learned_data(&inside), [true; 4], "the tap is blind");
    assert_eq!(find_learned_data(&of_eu), [false; 4]);
    assert!(
        !can_fetch(&world, US, RpcMethod::ModelCard, &model.card_sha256, model.card_length).await
    );

    // An operator copies the model of eu to us by hand.
    let name = format!("{}.model", models[0].sha256);
    std::fs::copy(world.models(EU).join(&name), world.models(US).join(&name)).unwrap();
    until("the stray file is deleted", || !world.model_files(US).contains(&name)).await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_that_ends_stops_the_run_and_deletes_the_model_abroad() {
    let last_day =
        bailiwick_node::environment::system_clock().plus_ms(86_400_000).utc_date().unwrap();
    let world = loaded(&format!("{OPEN_BORDERS}until = {last_day}\n")).await;
    lift_eu_over_the_floor(&world).await;
    world.start_learning(10).await;
    let shared = world
        .until_served("a model of all", |status| status.nodes.len() == 4)
        .await
        .active
        .unwrap();
    world.start_learning(10_000).await;
    until("a checkpoint is abroad", || world.run(US).unwrap().checkpoint.is_some()).await;
    let checkpoint = world.run(US).unwrap().checkpoint.unwrap();

    world.pass(Duration::from_secs(2 * 86_400));
    assert!(
        !can_fetch(&world, US, RpcMethod::CheckpointFile, &checkpoint.sha256, checkpoint.length)
            .await
    );
    for node in [IN, US] {
        let is_clean = || {
            world.model_files(node).is_empty()
                && std::fs::read_dir(world.trainings(node)).unwrap().next().is_none()
                && world.components(node).learning.models.served_hash().is_none()
        };
        until("nothing of eu is left", is_clean).await;
    }
    until("the run ends", || has_failed(&world, EU)).await;
    let status = world.learning(EU).await;
    assert!(status.run.unwrap().why.unwrap().starts_with("the packs no longer let"));
    assert_eq!(status.active, Some(shared), "the packs of in and us still reach eu");

    world.start_learning(10).await;
    let status = world.until_served("the new circles' models", |_| true).await;
    assert_eq!(status.domains[2].active.as_ref().unwrap().domains, ["in", "us"]);
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_enough_noise_widens_a_circle_whatever_another_domain_claims() {
    let world =
        loaded("[[limits]]\ndp_epsilon_max = 50.0\ncite = \"a test\"\nstatus = \"firm\"\n").await;
    let wide = |epsilon| v1::StartLearningRequest {
        circles: Some("eu+in+us".into()),
        epsilon,
        ..asked(2)
    };
    for (epsilon, reason) in
        [(None, "no pack of eu reaches in"), (Some(20.0), "an epsilon of 10.02")]
    {
        let refusal = world.try_start_run(wide(epsilon)).await.unwrap_err();
        assert!(refusal.message().contains(reason), "{refusal}");
    }

    // A node of us starts a run without noise, and writes into its terms that it has some.
    let tap = world.tap_borders();
    let terms = StoredCircleTerms {
        domains: vec!["eu".into(), "us".into()],
        wide_epsilon: Some(1.0),
        ..Default::default()
    };
    let start = StartLearning {
        run: vec![7; 16],
        options: Some(bailiwick_node_cluster::control::default_options()),
        terms: Some(terms),
    };
    world.components(US).learning.propose_action(Action::Start(start)).await.unwrap();
    until("the false run ends", || has_failed(&world, EU)).await;
    assert_eq!(find_learned_data(&tap.lock().iter().collect::<Vec<_>>()), [false; 4]);

    world.start_run(wide(Some(8.0))).await;
    let status = world.until_served("a model of all", |status| status.active.is_some()).await;
    assert_eq!(status.nodes.len(), 4);
    assert!(status.run.unwrap().disclosure.unwrap().contains("at most 77 times in 100"));
    let refusal = world.try_start_run(wide(Some(8.0))).await.unwrap_err();
    assert!(refusal.message().contains("this year's runs leave"), "{refusal}");
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_domain_of_one_person_or_none_gets_no_model_and_holds_up_no_other() {
    let world = TestCluster::start().await;
    let alone = || v1::StartLearningRequest { circles: Some("eu,in,us".into()), ..asked(5) };
    put_items(&world, 0..1).await;
    for person in 0..20 {
        world.put_person(&format!("eu-{person}"), HOMES[0], &[item(0)]).await;
    }
    world.start_run(alone()).await;
    let is_over = |domain: &str| {
        world
            .components(EU)
            .control
            .view()
            .learning_of(&domain.parse().unwrap())
            .run
            .as_ref()
            .unwrap()
            .lacks_people
    };
    until("a catalog of one item teaches nothing", || ["eu", "in", "us"].into_iter().all(is_over))
        .await;

    put_items(&world, 1..ITEMS).await;
    for person in 0..20 {
        world.put_person(&format!("eu-{person}"), HOMES[0], &taken(person)).await;
    }
    lift_eu_over_the_floor(&world).await;
    world.put_person("in-0", HOMES[1], &taken(0)).await;
    world.start_run(alone()).await;
    let status = world.until_served("the model of eu", |status| status.active.is_some()).await;
    for domain in &status.domains[1..] {
        let why = domain.run.clone().unwrap().why.unwrap();
        assert!(why.starts_with(&format!("{} has fewer than 20 people", domain.domain)), "{why}");
        assert_eq!(domain.active, None);
    }
    assert!(!world.recommend("in-0", HOMES[1]).await.items.is_empty());
    world.stop().await;
}
