//! The calls of one person, by every way that reaches a domain.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bailiwick_auth::generate_server_key;
use bailiwick_core::pinned::LocalDomain;
use bailiwick_core::policy::{AgeAssurance, AgeBand, GlobalPrivacyControl, Service};
use bailiwick_node::service::UserShard;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::event_buffer::BufferedBatch;
use bailiwick_node_users::{EventKind, StoredRequestFacts, UserEvent};
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::v1::events_server::Events as _;
use bailiwick_proto::v1::imports_client::ImportsClient;
use bailiwick_proto::v1::person_server::Person as _;
use bailiwick_proto::v1::recommendations_server::Recommendations as _;
use bailiwick_proto::{edge, v1};

use super::Life;
use super::model::{Act, Call};
use crate::world::{HOMES, TestCluster, request, until};

const SCOPES: &str = "person events import";

/// The server keys, by domain and name.
pub type ServerKeys = BTreeMap<(&'static str, &'static str), String>;

pub async fn create_keys(world: &TestCluster) -> ServerKeys {
    let mut keys = ServerKeys::new();
    for (domain, _) in HOMES {
        for (name, scopes) in [("shop", &["events", "person"][..]), ("mails", &["recommend"])] {
            let (secret, hash) = generate_server_key(&domain.parse().unwrap()).unwrap();
            let scopes = scopes.iter().map(|scope| scope.to_string()).collect();
            let key =
                v1::ServerKey { name: name.into(), hash, scopes, quota: 1, ..Default::default() };
            let operator = &world.services(TestCluster::of_domain(domain)).operator;
            operator.apply_action(Action::AddServerKey(key)).await.unwrap();
            keys.insert((domain, name), secret);
        }
    }
    keys
}

impl Life<'_> {
    fn caller(&self, name: &str, call: &Call) -> edge::Caller {
        let mut caller = self.world.caller_of_age(name, call.home.1, call.age, SCOPES);
        if call.is_by_key {
            let home = Some(call.home.1.into());
            let age_band = Some(call.age.to_string());
            caller.user = Some(edge::NamedUser {
                sub: Some(name.into()),
                home,
                age_band,
                age_assurance: None,
            });
            caller.token = Some(self.keys[&(call.home.0, "shop")].clone());
        }
        caller.asked_ms = call.at.0 + if call.is_edge_ahead { 3_600_000 } else { 0 };
        caller
    }

    pub async fn find_rows(&self, name: &str, domain: &str) -> (UserKey, UserShard, LocalDomain) {
        let shards = self.world.components(TestCluster::of_domain(domain)).users.shards();
        let key = self.world.user_key(TestCluster::of_domain(domain), name, domain);
        let shard = shards.shard_of(&key);
        shard.group.read_barrier(Duration::from_secs(60)).await.unwrap();
        (key, shard, LocalDomain::from_certificate(domain.parse().unwrap()))
    }

    async fn deliver_from_buffer(&self, call: &Call, item: &str) {
        let (key, shard, _) = self.find_rows(&self.name, call.home.0).await;
        let node = TestCluster::of_domain(call.home.0);
        let event = UserEvent {
            progress: None,
            id: item.parse().unwrap(),
            item: item.parse().unwrap(),
            kind: EventKind::View,
            value: None,
            at: call.at,
            log_id: None,
            position: None,
            order: None,
            undo: None,
            sale: None,
            item_kind: None,
            is_sensitive: false,
            is_by_order: false,
            order_line: None,
            reason: None,
        };
        let request_facts = StoredRequestFacts {
            home: call.home.1.parse().unwrap(),
            location: call.home.1.parse().unwrap(),
            service: Service::General,
            age_band: call.age,
            age_assurance: AgeAssurance::Declared,
            gpc: GlobalPrivacyControl::Absent,
            stated_at: call.at,
        };
        let received_at = call.at;
        let requested_at = call.at;
        let events = vec![event];
        let issued_at_max = Some(call.at);
        let batch = BufferedBatch {
            is_from_backend: false,
            sender_reach: Default::default(),
            name: None,
            user_key: key,
            received_at,
            requested_at,
            issued_at_max,
            request_facts,
            events,
        };
        let buffer = Arc::clone(&self.world.components(node).event_buffer);
        buffer.store_batch(&shard.cipher, &batch).unwrap();
        self.world.services(node).events.flush_buffer().await;
        until("the buffer is empty", || buffer.usage().batches == 0).await;
    }

    async fn choose(&self, caller: edge::Caller, domain: &str, choice: Option<&str>) -> bool {
        let consent = choice.map(Into::into);
        let sensitive = choice.is_none().then(|| "no".into());
        let change = v1::PutConsentRequest { consent, sensitive, ..Default::default() };
        let users = &self.world.services(TestCluster::of_domain(domain)).users;
        users.put_consent(request(caller, change)).await.is_ok()
    }

    async fn view(&self, caller: edge::Caller, call: &Call, item: &str) -> bool {
        let at = call.is_edge_ahead.then(|| "2099-01-01T00:00:00Z".to_owned());
        let id = item.into();
        let item = item.into();
        let kind = "view".into();
        let events = vec![v1::Event { id, item, kind, at, ..Default::default() }];
        let batch = request(caller, v1::RecordEventsRequest { events, receipt: None });
        let recorded =
            self.world.services(TestCluster::of_domain(call.home.0)).events.record(batch).await;
        recorded.is_ok_and(|own| own.get_ref().past == 0)
    }

    /// Returns the list of an advertisement.
    pub async fn fetch_mail(
        &self,
        domain: &'static str,
        home: &'static str,
    ) -> v1::RecommendResponse {
        let entry = v1::BatchRequestEntry {
            user: Some(self.name.clone()),
            home: Some(home.into()),
            age_band: Some("18+".into()),
            request: Some(v1::RecommendRequest {
                purpose: Some("advertising".into()),
                ..Default::default()
            }),
            ..Default::default()
        };
        let token = Some(self.keys[&(domain, "mails")].clone());
        let caller = edge::Caller { token, location: home.into(), ..Default::default() };
        let batch = request(caller, v1::RecommendBatchRequest { requests: vec![entry] });
        let lists = &self.world.services(TestCluster::of_domain(domain)).recommendations;
        lists.recommend_batch(batch).await.unwrap().into_inner().answers.remove(0)
    }

    async fn log_in(&mut self, call: &Call, item: &str) -> bool {
        let guest = format!("guest-{item}");
        let unknown = Call { age: AgeBand::Unknown, is_by_key: false, ..*call };
        let device = self.caller(&guest, &unknown);
        self.choose(device.clone(), call.home.0, Some("granted")).await;
        self.view(device.clone(), &unknown, &guest).await;
        let merge = request(
            self.caller(&self.name, call),
            v1::MergeRequest { token: device.token.unwrap() },
        );
        let is_merged = self
            .world
            .services(TestCluster::of_domain(call.home.0))
            .users
            .merge(merge)
            .await
            .is_ok();
        self.model.guests.extend(is_merged.then_some(guest));
        is_merged
    }

    /// Returns whether the row was taken. After days have passed, a node refuses it until a peer confirms its clock.
    async fn import(&self, caller: edge::Caller, domain: &str, row: v1::ImportedEvent) -> bool {
        let services = self.world.services(TestCluster::of_domain(domain));
        let mut client = ImportsClient::new(services.build_routes());
        let began = Instant::now();
        loop {
            let rows = futures::stream::iter([row.clone()]);
            match client.events(request(caller.clone(), rows)).await {
                Err(refusal) if refusal.message().contains("clock has jumped") => {
                    assert!(began.elapsed() < Duration::from_secs(120), "{refusal}");
                }
                answer => return answer.unwrap().get_ref().left_out.is_empty(),
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Returns whether the call was acknowledged.
    pub async fn send(&mut self, call: &Call, item: &str) -> bool {
        let services = self.world.services(TestCluster::of_domain(call.home.0));
        let caller = self.caller(&self.name, call);
        let as_guest = Call { age: AgeBand::Unknown, ..*call };
        let guest = self.model.guests.last().map(|guest| self.caller(guest, &as_guest));
        let id = item.to_owned();
        let kind = "view".to_owned();
        match call.act {
            Act::Choose(choice) => self.choose(caller, call.home.0, Some(choice)).await,
            Act::Switch => self.choose(caller, call.home.0, None).await,
            Act::View => self.view(caller, call, item).await,
            Act::LogIn => self.log_in(call, item).await,
            Act::GuestChoose(choice) => match guest {
                Some(guest) => self.choose(guest, call.home.0, Some(choice)).await,
                None => false,
            },
            Act::GuestView => match guest {
                Some(guest) => self.view(guest, call, item).await,
                None => false,
            },
            Act::OldTokenView => {
                let token = self.old_token.clone();
                token.is_some()
                    && self.view(edge::Caller { token, user: None, ..caller }, call, item).await
            }
            Act::OldAddressView(home) if self.model.told.contains(home.0) => {
                let call = Call { home, ..*call };
                self.view(self.caller(&self.name, &call), &call, item).await
            }
            Act::OldAddressView(_) | Act::Mail(_) => false,
            Act::BufferedView => {
                self.deliver_from_buffer(call, item).await;
                true
            }
            Act::Erase => {
                self.model.note_erasure_sent();
                services.users.erase(request(caller, v1::EraseRequest {})).await.is_ok()
            }
            Act::Import(choice, age) => {
                let at = jiff::Timestamp::from_millisecond(call.at.0).ok().map(|at| at.to_string());
                let person = self.name.clone();
                let age_band = Some(age.to_string());
                let consent = Some(choice.into());
                let item = item.to_owned();
                let row = v1::ImportedEvent {
                    person,
                    age_band,
                    consent,
                    id,
                    item,
                    kind,
                    at,
                    ..Default::default()
                };
                self.import(caller, call.home.0, row).await
            }
            Act::Move => {
                let moved =
                    services.users.move_home(request(caller, v1::MoveRequest::default())).await;
                moved.is_ok_and(|own| {
                    own.get_ref().not_asked.is_empty() && own.get_ref().unreachable.is_empty()
                })
            }
        }
    }
}
