//! Tests the keys after a theft: a domain replaces them, and the thief's copies are worth nothing.

use std::time::Duration;

use bailiwick_auth::{TokenUser, mint_domain_token};
use bailiwick_core::ids::GroupId;
use bailiwick_ledger::{DomainSigner, SigningKey};
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{MachineChange, VouchedKey};
use bailiwick_proto::v1::recommendations_server::Recommendations as _;
use bailiwick_proto::{edge, v1};
use bailiwick_testseed::draw_key;
use tonic::Code;

use crate::world::{ISSUER, TestCluster, request, until};

const EU: [&str; 2] = ["eu-west-1", "eu-west-2"];
const US: &str = "us-east-1";

fn build_items() -> Vec<v1::Item> {
    let to_item = |rank: u32| v1::Item {
        item: format!("i{rank}"),
        title: format!("Item {rank}"),
        editorial_rank: Some(rank),
        ..Default::default()
    };
    (1..10).map(to_item).collect()
}

/// Asks a node for a short list. Returns the token of its next page.
async fn ask(
    world: &TestCluster,
    node: &str,
    token: Option<&str>,
    page: Option<&str>,
) -> Result<String, Code> {
    let caller = edge::Caller {
        token: token.map(Into::into),
        location: "EU-DE".into(),
        ..Default::default()
    };
    let message =
        v1::RecommendRequest { limit: Some(2), page: page.map(Into::into), ..Default::default() };
    let answer = world.services(node).recommendations.recommend(request(caller, message)).await;
    answer.map(|answer| answer.into_inner().next_page.unwrap()).map_err(|status| status.code())
}

fn mint_token(world: &TestCluster, signer: &DomainSigner) -> String {
    let user = TokenUser {
        issuer: &ISSUER.parse().unwrap(),
        subject: &"anna".parse().unwrap(),
        home: &"EU-DE".parse().unwrap(),
    };
    let sign = |input: &str| signer.sign_token(input);
    mint_domain_token(&"eu".parse().unwrap(), user, "recommend", world.clock()(), sign)
}

async fn give_order(world: &TestCluster, action: Action) {
    for node in EU {
        let order = async || world.services(node).operator.apply_action(action.clone()).await;
        let began = std::time::Instant::now();
        while let Err(failure) = order().await {
            assert!(began.elapsed() < Duration::from_secs(120), "{failure}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_new_keys_a_thief_mints_no_token_and_all_domains_have_a_new_secret() {
    let mut world = TestCluster::start().await;
    world.put_items(build_items()).await;
    let has_items = |node| world.components(node).catalog.view().len() == build_items().len();
    until("all have the items", || world.alive().all(has_items)).await;
    let stolen = std::fs::read(world.keys_dir("eu").join("receipt.key")).unwrap();
    let thief = DomainSigner::new(
        "eu".parse().unwrap(),
        SigningKey::from_seed(&stolen.try_into().unwrap()),
    );
    let forged = mint_token(&world, &thief);
    ask(&world, EU[0], Some(&forged), None).await.unwrap();
    let former_page = ask(&world, EU[0], None, None).await.unwrap();

    // The thief has no root, and that of another domain is of no use.
    let false_key = world.files.roots.make_key("us", 1, draw_key()).unwrap();
    let refusal =
        world.services(EU[0]).operator.apply_action(Action::AddReceiptKey(false_key.clone())).await;
    assert!(refusal.unwrap_err().message.contains("no root"));
    let key = SigningKey::from_seed(&false_key.seed.try_into().unwrap()).public_key().0.into();
    let change = Some(Change::ReplaceKey(VouchedKey {
        number: 1,
        key,
        root_signature: false_key.root_signature,
    }));
    let takeover =
        thief.sign_statement(Content::Machine(MachineChange { change }), world.clock()());
    until("control has a leader", || world.leader(&GroupId::Control.to_string()).is_some()).await;
    for node in world.alive() {
        world.components(node).control_client.commit_statement(takeover.clone()).await.unwrap_err();
    }

    let key = world.files.roots.make_key("eu", 1, draw_key()).unwrap();
    give_order(&world, Action::AddReceiptKey(key)).await;
    give_order(&world, Action::UseReceiptKey(1)).await;
    assert_eq!(ask(&world, EU[0], Some(&forged), None).await, Err(Code::Unauthenticated));
    let minted = mint_token(&world, &world.components(EU[1]).control_client.signer);
    ask(&world, EU[0], Some(&minted), None).await.unwrap();
    world.put_items(build_items()).await;
    ask(&world, EU[0], None, Some(&former_page)).await.unwrap();

    until("us has the new secret", || world.keys_dir("us").join("cluster-eu-1.key").exists()).await;
    for node in [US, EU[1]] {
        world.kill(node).await;
    }
    world.pass(Duration::from_secs(2 * 3600));
    for node in [US, EU[1]] {
        world.revive(node).await;
    }
    world.until_ready().await;
    let page = ask(&world, EU[1], None, None).await.unwrap();
    ask(&world, US, None, Some(&page)).await.unwrap();
    assert_eq!(ask(&world, US, None, Some(&former_page)).await, Err(Code::InvalidArgument));
    world.stop().await;
}
