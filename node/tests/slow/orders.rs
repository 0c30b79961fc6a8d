//! Orders over several days: each counts once, and so does its price.

use bailiwick_core::time::DAY_MS;
use bailiwick_node::upkeep::ScanOrder;
use bailiwick_node_users::read::{GroupCounts, read_counts};
use bailiwick_proto::v1;
use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::v1::imports_client::ImportsClient;
use bailiwick_proto::v1::person_server::Person as _;
use bailiwick_proto::v1::reports_server::Reports as _;

use crate::retention::pass_days;
use crate::world::learning::{item, put_items};
use crate::world::{TestCluster, request};

const NODE: &str = "us-east-1";
const AT_HOME: (&str, &str) = ("us", "US-CA");

/// Returns the two lines of a customer's order. Every second customer has refused.
fn build_order(world: &TestCluster, customer: usize, days_ago: i64) -> [v1::ImportedEvent; 2] {
    let at = jiff::Timestamp::from_millisecond(world.clock()().0 - days_ago * DAY_MS).unwrap();
    [0, 1].map(|number| v1::ImportedEvent {
        person: format!("c{customer}"),
        age_band: Some("18+".into()),
        consent: Some(if customer.is_multiple_of(2) { "granted" } else { "refused" }.into()),
        id: format!("import-{days_ago}-{number}"),
        item: item(number),
        kind: "purchase".into(),
        at: Some(at.to_string()),
        order: Some(format!("{customer}-{days_ago}")),
        ..Default::default()
    })
}

async fn send_rows(world: &TestCluster, rows: &[v1::ImportedEvent]) -> v1::ImportEventsResponse {
    let mut client = ImportsClient::new(world.services(NODE).build_routes());
    let rows = futures::stream::iter(rows.to_vec());
    let answer = client.events(request(world.caller("shop", "US-CA", "import"), rows)).await;
    answer.unwrap().into_inner()
}

/// Returns the numbers of linked, counted and repeated rows.
async fn import(world: &TestCluster, rows: &[v1::ImportedEvent]) -> [u32; 3] {
    let answer = send_rows(world, rows).await;
    assert_eq!(answer.left_out, []);
    [answer.linked, answer.counted, answer.duplicates]
}

async fn send(world: &TestCluster, user: &str, event: v1::Event) -> v1::RecordEventsResponse {
    let message = v1::RecordEventsRequest { events: vec![event], receipt: None };
    let call = request(world.caller(user, "US-CA", "events"), message);
    world.services(NODE).events.record(call).await.unwrap().into_inner()
}

fn list_counts(world: &TestCluster) -> Vec<GroupCounts> {
    let shards = world.components(NODE).users.shards().list();
    shards
        .iter()
        .map(|shard| read_counts(shard.group.reader(), &shard.cipher, Default::default()).unwrap())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_counts_once_on_whichever_day_and_by_whichever_way_it_comes() {
    let world = TestCluster::with_one_node().await;
    put_items(&world, 0..2).await;
    let mut file: Vec<_> = (0..6)
        .flat_map(|customer| [1, 300].map(|days| build_order(&world, customer, days)))
        .flatten()
        .collect();
    assert_eq!(import(&world, &file).await, [6, 18, 0], "old orders are only counted");

    // The shop's page knows this customer under another id than its export does.
    let order = build_order(&world, 6, 0);
    for line in &order {
        let id = line.item.clone();
        let item = line.item.clone();
        let kind = line.kind.clone();
        let event = v1::Event { id, item, kind, order: Some("#6-0".into()), ..Default::default() };
        assert_eq!(send(&world, "guest", event).await.accepted, 1);
    }
    let counts = list_counts(&world);
    assert_eq!(import(&world, &order).await, [2, 0, 0], "no token keeps the buyer's order out");
    assert!(list_counts(&world) == counts, "it has added its weight before");
    file.extend(order);
    for days in [0, 1, 1, 20] {
        pass_days(&world, days).await;
        world.services(NODE).operator.upkeep.expire(ScanOrder::NowByThisClock).await.unwrap();
        assert_eq!(import(&world, &file).await, [0, 0, 26]);
        assert!(list_counts(&world) == counts);
    }
    assert_eq!(import(&world, &build_order(&world, 7, 400)).await, [0, 2, 0], "it reaches further");

    for customer in [1, 3, 5] {
        world.put_person(&format!("c{customer}"), AT_HOME, &["uncounted".to_owned()]).await;
    }
    for row in &mut file {
        row.consent = Some("granted".into());
    }
    let counts = list_counts(&world);
    assert_eq!(
        import(&world, &file[..24]).await,
        [6, 0, 18],
        "a later consent links what was counted"
    );
    assert!(list_counts(&world) == counts);
    confirm_page_order(&world).await;
    renumber_orders(&world).await;
    rename_people(&world).await;
    world.stop().await;
}

/// Returns a line under a new id and order number, with the old ones as its former identity.
fn renumber_line(line: &v1::ImportedEvent, order: &str) -> v1::ImportedEvent {
    v1::ImportedEvent {
        id: format!("{order}-{}", line.id),
        order: Some(order.into()),
        former: Some(v1::FormerIdentity {
            ids: vec![line.id.clone()],
            order: line.order.clone(),
            person: None,
        }),
        ..line.clone()
    }
}

/// An earlier import took the payment's id for the order's number. Two of its four orders had none yet.
async fn renumber_orders(world: &TestCluster) {
    let mut old = [10, 11, 12, 13].map(|customer| build_order(world, customer, 1)[0].clone());
    old[2].order = None;
    old[3].order = None;
    assert_eq!(import(world, &old).await, [2, 2, 0]);
    let new = old.each_ref().map(|line| renumber_line(line, &format!("of-{}", line.person)));
    assert_eq!(import(world, &new[2..]).await, [0, 0, 2]);
    pass_days(world, 1).await;
    assert_eq!(import(world, &new).await, [0, 0, 4]);

    let [mut other, _] = build_order(world, 14, 1);
    other.order.clone_from(&new[0].order);
    let other = [renumber_line(&other, "of-c14")];
    assert_eq!(import(world, &other).await, [1, 0, 0], "its invoice has another order's number");

    let refunds = [&new[0], &new[2], &other[0]].map(|line| v1::ImportedEvent {
        id: "refund".into(),
        kind: "undo".into(),
        of: Some("purchase".into()),
        event: Some(line.id.clone()),
        ..line.clone()
    });
    let mut client = ImportsClient::new(world.services(NODE).build_routes());
    let call = request(world.caller("shop", "US-CA", "import"), futures::stream::iter(refunds));
    assert_eq!(client.events(call).await.unwrap().into_inner().undone, 3);
    assert_eq!(import(world, &new).await, [0, 0, 4]);
}

/// An earlier import named people by an analytics tool's own ids.
async fn rename_people(world: &TestCluster) {
    let list_views = |customer| {
        build_order(world, customer, 1).map(|line| v1::ImportedEvent {
            kind: "view".into(),
            order: None,
            ..line
        })
    };
    let rename = |line: v1::ImportedEvent| v1::ImportedEvent {
        person: format!("app-{}", line.person),
        former: Some(v1::FormerIdentity { person: Some(line.person), ..Default::default() }),
        ..line
    };
    let [linked, refused, erased] = [20, 21, 22].map(list_views);
    assert_eq!(
        import(world, &[&linked[..1], &refused[..1], &erased[..1]].concat()).await,
        [2, 1, 0]
    );
    let linked = linked.map(rename);
    assert_eq!(import(world, &linked).await, [1, 0, 1]);
    assert_eq!(import(world, &refused.map(rename)).await, [0, 1, 1]);
    let later = v1::ImportedEvent { former: None, ..linked[1].clone() };
    assert_eq!(import(world, &[later]).await, [0, 0, 1], "the new view has the app's id");

    let call = request(world.caller("c22", "US-CA", "person"), v1::EraseRequest {});
    world.services(NODE).users.erase(call).await.unwrap();
    let answer = send_rows(world, &erased.map(rename)).await;
    assert_eq!([answer.linked, answer.counted], [0, 0], "{answer:?}");
}

/// A page sends the order of a customer who has refused, and the shop's file has it a day later.
async fn confirm_page_order(world: &TestCluster) {
    put_items(world, 2..3).await;
    let refusal = v1::PutConsentRequest { consent: Some("refused".into()), ..Default::default() };
    let call = request(world.caller("c9", "US-CA", "person"), refusal);
    world.services(NODE).users.put_consent(call).await.unwrap();
    let [mut line, _] = build_order(world, 9, 0);
    line.item = item(2);
    let event = v1::Event {
        id: "page".into(),
        item: item(2),
        kind: line.kind.clone(),
        order: line.order.clone(),
        ..Default::default()
    };
    assert_eq!(send(world, "c9", event).await.stored, "aggregate");
    let count_confirmed = || -> u32 {
        let items = list_counts(world).into_iter().flat_map(|group| group.confirmed_items);
        items.filter(|(id, _)| id.as_str() == item(2)).map(|(_, it)| it.users).sum()
    };
    assert_eq!(count_confirmed(), 0);
    pass_days(world, 1).await;
    let file = [line];
    assert_eq!(import(world, &file).await, [0, 1, 0]);
    assert_eq!(import(world, &file).await, [0, 0, 1]);
    assert_eq!(count_confirmed(), 1);
    let items = list_counts(world).into_iter().flat_map(|group| group.items);
    let weight: f32 = items.filter(|(id, _)| id.as_str() == item(2)).map(|(_, it)| it.weight).sum();
    assert!((0.9..=1.0).contains(&weight), "{weight}");
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_without_a_customer_count_once_and_as_no_person() {
    let world = TestCluster::with_one_node().await;
    put_items(&world, 0..2).await;
    let mut file: Vec<_> = (0..6).flat_map(|customer| build_order(&world, customer, 1)).collect();
    for row in &mut file {
        row.person.clear();
    }
    assert_eq!(import(&world, &file).await, [0, 12, 0], "no consent links them");
    pass_days(&world, 1).await;
    assert_eq!(import(&world, &file).await, [0, 0, 12]);
    let items: Vec<_> = list_counts(&world).into_iter().flat_map(|group| group.items).collect();
    assert!(items.iter().all(|(_, count)| count.users + count.joint_users == 0));
    assert_eq!(items.iter().map(|(_, count)| count.weight).sum::<f32>(), 12.0);
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn revenue_shows_at_once_and_a_refund_takes_its_part_back() {
    let world = TestCluster::with_one_node().await;
    put_items(&world, 0..2).await;
    let read_revenue = || async {
        let call = request(world.caller("audrey", "US-CA", "reports:read"), Default::default());
        world
            .services(NODE)
            .events
            .get(call)
            .await
            .unwrap()
            .into_inner()
            .revenue
            .into_iter()
            .collect::<Vec<_>>()
    };
    let mut reloads = Vec::new();
    for customer in 0..30 {
        let name = format!("c{customer}");
        world.put_person(&name, AT_HOME, &[item(1)]).await;
        let list = world.recommend(&name, AT_HOME).await;
        for id in ["first", "reloaded"] {
            let event = v1::Event {
                id: id.into(),
                item: item(0),
                kind: "purchase".into(),
                order: Some(customer.to_string()),
                log_id: list.decision.as_ref().map(|decision| decision.log_id.clone()),
                price: Some(19.9),
                quantity: Some(2),
                currency: Some(if customer == 0 { "CAD" } else { "USD" }.into()),
                ..Default::default()
            };
            send(&world, &name, event.clone()).await;
            reloads.push(event);
        }
    }
    let in_dollars = |amount| [("CAD".to_owned(), 39.8), ("USD".to_owned(), amount)];
    assert_eq!(read_revenue().await, in_dollars(1154.2));
    pass_days(&world, 1).await;
    assert_eq!(send(&world, "another device", reloads.remove(0)).await.accepted, 1);
    assert_eq!(read_revenue().await, in_dollars(1154.2));
    let refund = v1::Event {
        id: "refund".into(),
        item: item(0),
        kind: "undo".into(),
        of: Some("purchase".into()),
        ..Default::default()
    };
    for _ in 0..2 {
        send(&world, "c1", refund.clone()).await;
    }
    assert_eq!(read_revenue().await, in_dollars(1114.4));
    world.stop().await;
}
