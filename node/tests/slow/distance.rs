//! A Californian in Germany, whose home is first far, then silent, and then gone.

use std::time::{Duration, Instant};

use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::v1::items_server::Items;
use bailiwick_proto::v1::recommendations_server::Recommendations as _;
use bailiwick_proto::{edge, v1};
use bailiwick_testkit::network::Distance;
use tonic::{Code, Status};

use crate::world::{TestCluster, request, until};

const EDGE: &str = "eu-west-1";

async fn send_like(world: &TestCluster, caller: &edge::Caller) -> Result<String, Status> {
    let like =
        v1::Event { id: "1".into(), item: "b".into(), kind: "like".into(), ..Default::default() };
    let batch = v1::RecordEventsRequest { events: vec![like], receipt: None };
    let answer = world.services(EDGE).events.record(request(caller.clone(), batch)).await?;
    Ok(answer.into_inner().stored)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_far_home_is_waited_for_and_answers_without_it_say_so() {
    let world = TestCluster::start().await;
    world.put_items(vec![v1::Item { item: "b".into(), ..Default::default() }]).await;
    world.put_person("joe", ("us", "US-CA"), &["b".to_owned()]).await;
    let joe = world.caller("joe", "US-CA", "events recommend");
    let joe = edge::Caller { location: "EU-DE".into(), ..joe };

    let far = Distance { round_trip: Duration::from_millis(350), loss_rate: 0.0 };
    world.net.set_distance(&"eu".parse().unwrap(), &"us".parse().unwrap(), far);
    let began = Instant::now();
    let stored = loop {
        match send_like(&world, &joe).await {
            Ok(stored) => break stored,
            Err(late) => assert!(began.elapsed() < Duration::from_secs(60), "{late}"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    assert_eq!(stored, "linked@eu");

    for here in [EDGE, "eu-west-2"] {
        for there in ["us-east-1", "in-south-1"] {
            world.net.partition(&here.parse().unwrap(), &there.parse().unwrap());
        }
    }
    assert_eq!(send_like(&world, &joe).await.unwrap_err().code(), Code::Unavailable);

    let mesh = &world.components(EDGE).mesh;
    let peers = mesh.peer_directory().node_ids();
    let abroad: Vec<_> = peers.iter().filter(|peer| peer.domain.as_str() != "eu").collect();
    until("the links have ended", || abroad.iter().all(|peer| !mesh.has_link(peer))).await;
    let joe = edge::Caller { home_unreachable: true, ..joe };
    assert_eq!(send_like(&world, &joe).await.unwrap(), "aggregate");

    let services = world.services(EDGE);
    let list = services.recommendations.recommend(request(joe.clone(), Default::default())).await;
    let notices = list.unwrap().into_inner().notices;
    assert!(notices.iter().any(|notice| notice.key == "home_unreachable"), "{notices:?}");
    let wanted = v1::GetItemRequest { item: "b".into() };
    let item = Items::get(&*services.items, request(joe, wanted)).await.unwrap();
    assert_eq!(item.get_ref().is_unconfirmed, Some(true));
    world.stop().await;
}
