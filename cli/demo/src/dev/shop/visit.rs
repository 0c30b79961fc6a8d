//! One person at one place, with the clients that speak for that person.

use bailiwick_cli_client::{ApiClient, ClientError, UserVisit};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::policy::{ApplicablePolicy, PackFile, PackSet};
use bailiwick_proto::v1;
use http::{HeaderName, HeaderValue};
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::OnceCell;

use super::aisle::{Aisle, ShopPage};
use super::form::{FormFields, encode_component};
use super::people::{Shopper, read_customer};
use super::{Shop, ShopContent, ShopEdge, ShopError};

pub(super) struct ShopVisit<'a> {
    pub(super) shop: &'a Shop,
    pub(super) content: &'a ShopContent,
    pub(super) person: Shopper,
    /// True if the person is an imported customer, whose data the shop leaves as they are.
    pub(super) is_customer: bool,
    pub(super) aisle: Aisle,
    /// The edge where the person is.
    pub(super) edge: &'a ShopEdge,
    /// The edge of the person's home, which takes consent and blocks.
    pub(super) home_edge: &'a ShopEdge,
    pub(super) sends_gpc: bool,
    token: String,
    /// It begins with the first request, because the click before that may bring the first node back.
    routing: OnceCell<UserVisit>,
}

/// The outcome of a request that may have gone to several edges.
pub(super) struct EdgeReply<'a, A> {
    /// The edges that had no answer, in the order in which they were asked.
    pub(super) failed_edges: Vec<&'a ShopEdge>,
    /// `None` if no edge had an answer.
    pub(super) answer: Option<(&'a ShopEdge, A)>,
}

fn is_outage(error: &ClientError) -> bool {
    matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::Uncertain)
}

fn read_today() -> Date {
    Timestamp::now().to_zoned_datetime(TimeZone::UTC).date()
}

impl<'a> ShopVisit<'a> {
    /// A clicked button wins over the URL. A newly chosen person starts at home.
    pub(super) fn new(
        shop: &'a Shop,
        query: &FormFields,
        form: &FormFields,
    ) -> Result<Self, ShopError> {
        let content = shop.content.get().ok_or(ShopError::Starting)?;
        let no_fields = FormFields::default();
        let kept_query = if form.get("person").is_none() { query } else { &no_fields };
        let chosen_person = form.get("person").or(kept_query.get("person"));
        let customer = kept_query.get("customer");
        let person = match customer {
            Some(id) => read_customer(id, query)?,
            None => (content.people.iter())
                .find(|person| chosen_person.is_none_or(|sub| sub == person.subject.as_str()))
                .ok_or(ShopError::UnknownChoice("person"))?
                .clone(),
        };
        let is_customer = customer.is_some();
        let aisle = Aisle::read(query, form)?;
        let home_domain =
            shop.packs.resolve_policy(&person.home, &person.home, read_today()).home.domain;
        // A home whose pack has expired has no domain. Any edge then answers under the strictest rules.
        let home_edge =
            shop.find_edge(home_domain.as_ref().map_or("eu", |domain| domain.as_str()))?;
        let edge = match form.get("place").or(kept_query.get("place")) {
            Some(domain) => shop.find_edge(domain)?,
            None => home_edge,
        };
        let sends_gpc = form.get("gpc").or(kept_query.get("gpc")) == Some("on");
        let token = shop.tokens.mint_user_token(&person.subject, &person.home, person.age_band)?;
        Ok(Self {
            shop,
            content,
            person,
            is_customer,
            aisle,
            edge,
            home_edge,
            sends_gpc,
            token,
            routing: OnceCell::new(),
        })
    }

    /// Returns the person's client of an edge.
    pub(super) fn connect_edge(&self, edge: &ShopEdge) -> Result<ApiClient, ClientError> {
        let client = edge.client.with_token(&self.token)?;
        if self.sends_gpc {
            Ok(client.with_header(HeaderName::from_static("sec-gpc"), HeaderValue::from(1)))
        } else {
            Ok(client)
        }
    }

    /// Sends a request as the SDKs do: with the visit's location, to the edge where the person is, and to the others
    /// while that one has no answer.
    pub(super) async fn post<A: DeserializeOwned>(
        &self,
        path: &str,
        message: &(impl Serialize + Sync),
    ) -> Result<EdgeReply<'a, A>, ClientError> {
        let mut edges: Vec<&ShopEdge> = self.shop.edges.iter().collect();
        edges.sort_by_key(|edge| edge.domain != self.edge.domain);
        // An edge that reaches no node lists no edges.
        let Ok(routing) =
            self.routing.get_or_try_init(|| UserVisit::from_first_edge(&self.edge.client)).await
        else {
            return Ok(EdgeReply { failed_edges: vec![self.edge], answer: None });
        };

        let mut failed_edges = Vec::new();
        for edge in edges {
            match routing.post(&self.connect_edge(edge)?, path, message).await {
                Ok(answer) => return Ok(EdgeReply { failed_edges, answer: Some((edge, answer)) }),
                Err(error) if is_outage(&error) => failed_edges.push(edge),
                Err(error) => return Err(error),
            }
        }
        Ok(EdgeReply { failed_edges, answer: None })
    }

    /// Returns the law behind a decision.
    pub(super) async fn fetch_law(
        &self,
        edge: &ShopEdge,
        decision: &v1::Decision,
    ) -> ApplicablePolicy {
        let default_law =
            self.shop.packs.resolve_policy(&self.person.home, &self.edge.location, read_today());
        let is_default = |used: &v1::PackRef| {
            default_law
                .packs
                .iter()
                .any(|own| *own.pack == used.pack && own.version == used.version)
        };
        if decision.packs.iter().all(is_default) {
            return default_law;
        }
        self.fetch_changed_law(edge, decision).await.unwrap_or(default_law)
    }

    /// Fetches the packs with which staff have replaced the default ones.
    async fn fetch_changed_law(
        &self,
        edge: &ShopEdge,
        decision: &v1::Decision,
    ) -> Option<ApplicablePolicy> {
        let token = self.shop.tokens.mint_operator_token(&edge.location).ok()?;
        let client = edge.client.with_token(&token).ok()?;
        let mut files = Vec::new();
        for v1::PackRef { pack, version, .. } in &decision.packs {
            let policy: v1::Policy =
                client.get(&format!("/v1/policies/{pack}?version={version}")).await.ok()?;
            files.push(PackFile::parse(&policy.source).ok()?);
        }
        Some(PackSet::compile(files).ok()?.resolve_policy(
            &self.person.home,
            &self.edge.location,
            read_today(),
        ))
    }

    /// Returns the fields of the URL that name the person and the place.
    pub(super) fn list_person_fields(&self) -> Vec<(&'static str, String)> {
        let Shopper { subject, home, age_band, .. } = &self.person;
        let subject = subject.as_str().to_owned();
        let mut fields = if self.is_customer {
            vec![("customer", subject), ("home", home.to_string()), ("age", age_band.to_string())]
        } else {
            vec![("person", subject)]
        };
        fields.push(("place", self.edge.domain.clone()));
        fields.extend(self.sends_gpc.then(|| ("gpc", "on".to_owned())));
        fields
    }

    /// Returns the URL of a page, with the same person, place, cart and prices.
    pub(super) fn format_address(&self, page: ShopPage) -> String {
        let fields = [self.list_person_fields(), self.aisle.with_page(page).list_fields()].concat();
        format!(
            "/?{}",
            form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
        )
    }

    /// Returns the shell commands that ask for the same list.
    pub(super) fn format_command(&self, edge: &ShopEdge, request: &serde_json::Value) -> String {
        let Shopper { subject, home, age_band, .. } = &self.person;
        let subject = quote_for_shell(subject.as_str());
        let dir = quote_for_shell(&self.shop.layout.root().to_string_lossy());
        let gpc = if self.sends_gpc { " -H 'Sec-GPC: 1'" } else { "" };
        let location = if edge.domain == self.edge.domain {
            String::new()
        } else {
            format!(" -H 'X-Visit-Location: {}'", self.edge.location)
        };
        format!(
            "TOKEN=$(bailiwick dev token \\\n  --dir={dir} --sub={subject} \\\n  --home={home} --age={age_band})\n\
             curl {}/v1/recommendations \\\n  -H \"Authorization: Bearer $TOKEN\" \\\n  -d {}{gpc}{location}",
            edge.client.address(),
            quote_for_shell(&request.to_string())
        )
    }

    /// Fetches an item. One that can't be fetched or has no title, such as a deleted one, goes by its id.
    pub(super) async fn fetch_item(&self, id: &str) -> v1::Item {
        let path = format!("/v1/items/{}", encode_component(id));
        let fetched = async { self.connect_edge(self.edge)?.get(&path).await };
        let item: v1::Item = fetched.await.unwrap_or_default();
        let title = if item.title.is_empty() { id.to_owned() } else { item.title };
        v1::Item { item: id.to_owned(), title, ..item }
    }
}

fn quote_for_shell(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
