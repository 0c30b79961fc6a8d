//! Routers get addresses of their own, die, and are revoked.

use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::{MachineChange, NamedKey, PutDomain, RouterEdge};

use super::*;

const DOMAIN_URL: &str = "https://eu.example";
const PARIS_URL: &str = "https://paris.example";

fn hash_of(name: &str) -> Vec<u8> {
    key_of(name).public_key().0.into()
}

impl TestCluster {
    /// The routers `berlin` and `paris` have joined `eu`, and `paris` has an address of its own.
    fn with_routers() -> Self {
        let mut story = Self::new();
        story.set_domain_url("eu", DOMAIN_URL);
        story.set_domain_url("us", "https://US.example:443/");
        for name in ["berlin", "paris"] {
            let new = NamedKey { name: name.into(), key: hash_of(name), invitation: hash_of(name) };
            story.change("eu", Change::Admit(new)).unwrap();
        }
        story.set_edge("eu", "paris", PARIS_URL).unwrap();
        story
    }

    fn set_domain_url(&mut self, domain: &str, url: &str) {
        let settings = PutDomain {
            domain: domain.into(),
            users_groups: 1,
            edge: url.into(),
            ..Default::default()
        };
        self.state(domain, Content::Settings(settings)).unwrap();
    }

    fn change(&mut self, domain: &str, change: Change) -> StepResult {
        self.state(domain, Content::Machine(MachineChange { change: Some(change) }))
    }

    fn set_edge(&mut self, domain: &str, name: &str, url: &str) -> StepResult {
        let edge = RouterEdge {
            name: name.into(),
            region: "west".into(),
            url: url.into(),
            key: hash_of(name),
        };
        self.change(domain, Change::SetEdge(edge))
    }

    /// Returns the living addresses of `eu`, if the routers have been silent for these seconds.
    fn list_living(&self, silences_s: &[(&str, u64)]) -> Vec<String> {
        let silences_s = silences_s.iter().map(|(name, it)| (name.to_string(), *it)).collect();
        let edges = self.ledger.list_edges(&eu(), &silences_s);
        edges.into_iter().filter(|edge| !edge.is_down).map(|edge| edge.url).collect()
    }

    fn count_edges(&self) -> usize {
        self.ledger.list_edges(&eu(), &Default::default()).len()
    }
}

#[test]
fn an_address_is_a_url_that_nobody_else_has() {
    let mut story = TestCluster::with_routers();
    for (domain, url, message) in [
        ("eu", "berlin.example", "such as https://"),
        ("eu", "https://Paris.example/", "write it as https://paris.example"),
        ("eu", "https://us.example", "the address of domain us"),
        ("eu", DOMAIN_URL, "needs no `edge`"),
        ("eu", PARIS_URL, "router paris in domain eu"),
        ("us", PARIS_URL, "router paris in domain eu"),
    ] {
        assert_refused(story.set_edge(domain, "berlin", url), message);
    }
    assert_eq!(story.set_edge("eu", "paris", PARIS_URL), Err(LedgerRefusal::AlreadyStated));
    assert_eq!(story.set_edge("us", "paris", ""), Err(LedgerRefusal::AlreadyStated));
    story.set_edge("eu", "paris", "").unwrap();
    story.set_edge("eu", "berlin", PARIS_URL).unwrap();
}

#[test]
fn an_address_ends_with_the_name_or_the_key_of_its_router() {
    for revocation in [Change::RevokeName("paris".into()), Change::RevokeKey(hash_of("paris"))] {
        let mut story = TestCluster::with_routers();
        story.change("us", revocation.clone()).unwrap();
        assert_eq!(story.count_edges(), 2, "another domain revokes only its own");
        story.change("eu", revocation).unwrap();
        assert_eq!(story.count_edges(), 1);
        assert_refused(story.set_edge("eu", "paris", PARIS_URL), "revoked");
    }
}

#[test]
fn the_domain_s_address_dies_with_the_routers_behind_it() {
    let mut story = TestCluster::with_routers();
    assert_eq!(story.list_living(&[("berlin", 1), ("paris", 0)]), [DOMAIN_URL, PARIS_URL]);
    assert_eq!(story.list_living(&[("berlin", 1), ("paris", 3)]), [DOMAIN_URL]);
    assert_eq!(story.list_living(&[("berlin", 3), ("paris", 0)]), [PARIS_URL]);
    assert_eq!(story.list_living(&[("paris", 0)]), [PARIS_URL], "the nodes have restarted");
    story.change("eu", Change::RevokeName("berlin".into())).unwrap();
    assert_eq!(story.list_living(&[("paris", 0)]), [PARIS_URL], "a revocation revives nothing");
    assert_eq!(story.list_living(&[("bonn", 0), ("paris", 0)]), [DOMAIN_URL, PARIS_URL]);
    story.set_domain_url("eu", PARIS_URL);
    assert_eq!(story.list_living(&[("paris", 0)]), [PARIS_URL], "it is listed once");
}

#[test]
fn a_balancer_lives_as_long_as_any_router_does() {
    let mut story = TestCluster::with_routers();
    story.set_edge("eu", "berlin", "https://berlin.example").unwrap();
    let silences_s = [("berlin", 9), ("paris", 0)];
    assert_eq!(story.list_living(&silences_s), [DOMAIN_URL, PARIS_URL]);
    story.change("eu", Change::RevokeName("berlin".into())).unwrap();
    assert_eq!(story.list_living(&silences_s), [DOMAIN_URL, PARIS_URL]);
    assert!(story.list_living(&[("paris", 9)]).is_empty());
}

#[test]
fn a_router_can_t_fill_the_ledger() {
    let mut story = TestCluster::with_routers();
    for port in 1..20 {
        story.set_edge("eu", "paris", &format!("{PARIS_URL}:{port}")).unwrap();
    }
    assert_refused(story.set_edge("eu", "paris", PARIS_URL), "20 times today");
    story.now.0 += 24 * HOUR_MS;
    story.set_edge("eu", "paris", PARIS_URL).unwrap();
}
