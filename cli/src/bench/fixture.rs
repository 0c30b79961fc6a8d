//! The preparation of a bench: tokens, users who consent, items, and the sizes of the echo requests.

use std::collections::BTreeSet;
use std::path::Path;

use bailiwick_auth::{NewToken, TokenMinter, TokenScope};
use bailiwick_cli_client::{ApiClient, ClientError};
use bailiwick_core::ids::{Issuer, Subject, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::AgeBand;
use bailiwick_learning::Matrix;
use bailiwick_proto::v1;

use super::{BenchArgs, BenchError};
use crate::bench::clients::BenchClient;

/// Items of one upload.
const ITEMS_PER_UPLOAD: usize = 2000;
/// Seed of the made-up vectors.
const SEED: u64 = 7;
/// Length of a slate under load.
pub(super) const SLATE_LEN: u32 = limits::SLATE_ITEMS_DEFAULT;

/// The client, tokens, items and echo requests that the load needs.
pub(super) struct BenchFixture {
    pub(super) address: String,
    pub(super) client: BenchClient,
    pub(super) user_tokens: Vec<String>,
    pub(super) admin_token: String,
    /// Items to report events on.
    pub(super) item_ids: Vec<String>,
    /// The part of the event ids that differs between runs. Without it a second run would send duplicates.
    pub(super) run_id: String,
    pub(super) echo_recommend: v1::EchoRequest,
    pub(super) echo_event: v1::EchoRequest,
}

impl BenchFixture {
    pub(super) async fn prepare(
        args: &BenchArgs,
        client: &ApiClient,
        say: &mut impl FnMut(&str),
    ) -> Result<Self, BenchError> {
        let (user_tokens, admin_token) = obtain_tokens(args)?;
        if args.items > 0 {
            put_items(client, &admin_token, args, say).await?;
        }
        let item_ids = consent_and_collect_items(client, &user_tokens, say).await?;
        let bench_client = BenchClient::open(
            args.over,
            &client.with_deadline(crate::bench::load_generator::DEADLINE),
        )
        .await?;
        let run_id = format!("{:x}", jiff::Timestamp::now().as_millisecond());
        let echo = v1::EchoRequest::default();
        let echo_recommend = echo.clone();
        let echo_event = echo;
        let fixture = Self {
            address: client.address().to_owned(),
            client: bench_client,
            user_tokens,
            admin_token,
            item_ids,
            run_id,
            echo_recommend,
            echo_event,
        };
        fixture.with_measured_echoes().await
    }

    /// Sizes the echo requests by one real request of each kind.
    async fn with_measured_echoes(mut self) -> Result<Self, BenchError> {
        let token = self.user_tokens.first().cloned().unwrap_or_default();
        let slate = build_recommend_request();
        let event = self.build_event_request(0);
        let answer =
            self.client.recommend(&token, &slate).await.map_err(first_request_error("a slate"))?;
        self.echo_recommend =
            self.client.build_echo_request(self.client.encoded_len(&slate), answer);
        let answer = self
            .client
            .record_events(&token, &event)
            .await
            .map_err(first_request_error("an event"))?;
        self.echo_event = self.client.build_echo_request(self.client.encoded_len(&event), answer);
        self.client
            .echo(&self.admin_token, &self.echo_event)
            .await
            .map_err(first_request_error("an echo"))?;
        Ok(self)
    }

    /// Builds the request for an event. Each number gives the event its own id.
    pub(super) fn build_event_request(&self, number: u64) -> v1::RecordEventsRequest {
        let item = get_cyclic(&self.item_ids, number).cloned().unwrap_or_default();
        let id = format!("bench-{}-{number}", self.run_id);
        let event = v1::Event { id, item, kind: "view".to_owned(), ..v1::Event::default() };
        v1::RecordEventsRequest { events: vec![event], receipt: None }
    }

    /// Returns the token of the user whose turn it is.
    pub(super) fn user_token(&self, number: u64) -> &str {
        get_cyclic(&self.user_tokens, number).map_or("", String::as_str)
    }
}

/// Builds the request for a slate.
pub(super) fn build_recommend_request() -> v1::RecommendRequest {
    v1::RecommendRequest { limit: Some(SLATE_LEN), ..v1::RecommendRequest::default() }
}

fn get_cyclic<T>(list: &[T], number: u64) -> Option<&T> {
    let at = number.checked_rem(list.len() as u64)?;
    list.get(usize::try_from(at).ok()?)
}

fn preparation_error(step: &'static str) -> impl Fn(ClientError) -> BenchError {
    move |source| BenchError::PreparationFailed { step, source }
}

fn first_request_error(step: &'static str) -> impl Fn(&'static str) -> BenchError {
    move |kind| BenchError::FirstRequestFailed { step, kind }
}

fn obtain_tokens(args: &BenchArgs) -> Result<(Vec<String>, String), BenchError> {
    match (&args.key, &args.tokens) {
        (Some(key), _) => mint_tokens(args, key),
        (None, Some(file)) => {
            let admin = args.cluster.read_token()?.ok_or(BenchError::NoAdminToken)?;
            let mut user_tokens = read_token_file(file)?;
            user_tokens.truncate(usize::try_from(args.people).unwrap_or(usize::MAX));
            Ok((user_tokens, admin))
        }
        (None, None) if args.cluster.find_dev_router().is_some() => {
            mint_tokens(args, &args.cluster.layout().token_key_file())
        }
        (None, None) => Err(BenchError::NoUsers),
    }
}

fn read_token_file(file: &Path) -> Result<Vec<String>, BenchError> {
    let file = file.to_owned();
    match std::fs::read_to_string(&file) {
        Err(source) => Err(BenchError::File { file, source }),
        Ok(text) => {
            let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
            let lines: Vec<String> = lines.map(str::to_owned).collect();
            if lines.is_empty() { Err(BenchError::NoTokens { file }) } else { Ok(lines) }
        }
    }
}

fn mint_tokens(args: &BenchArgs, key: &Path) -> Result<(Vec<String>, String), BenchError> {
    if !key.is_file() {
        return Err(BenchError::NoKey { file: key.to_owned() });
    }
    let minter = TokenMinter::open(key, Issuer::new(&*args.issuer)?, &args.audience)?;
    let now = UnixMillis(jiff::Timestamp::now().as_millisecond());
    let mint = |subject: String, scopes: &[TokenScope]| {
        let token = NewToken {
            subject: Subject::new(subject)?,
            home: args.home.clone(),
            azp: args.client.clone(),
            age_band: AgeBand::Adult,
            scopes: scopes.iter().copied().collect::<BTreeSet<_>>(),
            child: None,
            lifetime_s: limits::TOKEN_LIFE_S_MAX,
        };
        minter.mint(&token, now).map_err(|e| BenchError::Signing { problem: e.to_string() })
    };
    let user_scopes = [TokenScope::Recommend, TokenScope::Events, TokenScope::Person];
    let user_tokens = (0..args.people).map(|number| mint(format!("bench-{number}"), &user_scopes));
    let admin_token =
        mint("bench-admin".to_owned(), &[TokenScope::ClusterAdmin, TokenScope::ItemsWrite])?;
    Ok((user_tokens.collect::<Result<_, _>>()?, admin_token))
}

/// Lets every user consent and request a slate. Returns the items of these slates, on which events will report.
async fn consent_and_collect_items(
    client: &ApiClient,
    user_tokens: &[String],
    say: &mut impl FnMut(&str),
) -> Result<Vec<String>, BenchError> {
    say(&format!("{} users consent and request their first recommendations", user_tokens.len()));
    let consent = v1::PutConsentRequest {
        consent: Some("granted".to_owned()),
        ..v1::PutConsentRequest::default()
    };
    let mut items = BTreeSet::new();
    for token in user_tokens {
        let client = client.with_token(token).map_err(preparation_error("a token"))?;
        let _: v1::Consent = client
            .put("/v1/me/consent", &consent)
            .await
            .map_err(preparation_error("a user's consent"))?;
        let slate: v1::RecommendResponse = client
            .post("/v1/recommendations", &build_recommend_request())
            .await
            .map_err(preparation_error("the first recommendations"))?;
        items.extend(slate.items.into_iter().map(|item| item.item));
    }
    if items.is_empty() {
        return Err(BenchError::NoItems);
    }
    Ok(items.into_iter().collect())
}

async fn put_items(
    client: &ApiClient,
    admin: &str,
    args: &BenchArgs,
    say: &mut impl FnMut(&str),
) -> Result<(), BenchError> {
    let count = args.items;
    let dimensions = args.dimensions;
    say(&format!("adding {count} made-up items with vectors of {dimensions} values"));
    let client = client.with_token(admin).map_err(preparation_error("the admin token"))?;
    let columns = usize::try_from(dimensions).unwrap_or(1);
    for start in (0..count).step_by(ITEMS_PER_UPLOAD) {
        let numbers: Vec<u32> = (start..count).take(ITEMS_PER_UPLOAD).collect();
        let vectors = Matrix::from_seed(numbers.len(), columns, SEED ^ u64::from(start) << 20);
        let items: Vec<v1::Item> = numbers
            .iter()
            .zip(vectors.rows())
            .map(|(number, vector)| build_synthetic_item(*number, vector))
            .collect();
        let answer =
            client.put_items(&items).await.map_err(preparation_error("an upload of items"))?;
        if let Some(first) = answer.errors.first() {
            let count = answer.errors.len();
            let line = first.line;
            let error = first.error.clone();
            return Err(BenchError::ItemsRejected { count, line, error });
        }
    }
    Ok(())
}

fn build_synthetic_item(number: u32, vector: &[f32]) -> v1::Item {
    v1::Item {
        item: format!("bench-{number}"),
        title: format!("Made-up item {number}"),
        category: vec![format!("made-up {}", number % 20)],
        vector: vector.to_vec(),
        ..v1::Item::default()
    }
}
