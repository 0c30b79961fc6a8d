//! The location of a request.
//!
//! A visit has one location, but its requests reach several routers, after a redirect or a failover. A router without
//! GeoIP would take each of them as made where it runs. So the first router signs what it has found, and the app
//! sends that statement along.
//!
//! The signature is bound to no user or address. It replaces only a router's default, and a caller who could fetch it could
//! also have called the router that signed it. Every other statement can only add rules.

use std::net::IpAddr;

use bailiwick_base::injected_bug;
use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_core::policy::{RequestFacts, is_at_least_as_strict};
use bailiwick_proto::failure::Failure;
use data_encoding::BASE64URL_NOPAD;
use http::request::Parts;
use http::{HeaderMap, HeaderName, Uri};
use ring::hmac;

use super::admitted_request::parse_address;
use crate::config::RoutingConfig;
use crate::topology::ClusterView;

const JURISDICTION: HeaderName = HeaderName::from_static("x-client-jurisdiction");
const CLIENT_ADDRESS: HeaderName = HeaderName::from_static("x-client-address");
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const VISIT_LOCATION: HeaderName = HeaderName::from_static("x-visit-location");

/// The query parameter of a redirect, which a statement follows. Routers of every release accept `_`.
const REDIRECT_MARK: &str = "_=redirected.";
/// The SDKs fetch a new statement every five minutes.
const SIGNATURE_LIFE_MS: i64 = 15 * 60 * 1000;
/// The clock of the router that signs may be ahead by this much.
const CLOCK_SKEW_MS_MAX: i64 = 60 * 1000;

/// The evidence for a location.
#[derive(Clone, PartialEq, Eq)]
enum LocationSource {
    /// An API key, a trusted proxy, or the visitor's address.
    Request,
    /// The statement that another router has signed.
    Signature(String),
    /// None. It is the router's own location.
    Default,
}

/// The location of a request.
#[derive(Clone)]
pub(crate) struct RequestLocation {
    /// The jurisdiction whose policy applies.
    pub(crate) place: Jurisdiction,
    /// The other jurisdictions where the visitor may be. None of them has a stricter policy.
    pub(crate) others: Vec<Jurisdiction>,
    /// The place that `source` gives.
    proven_place: Jurisdiction,
    source: LocationSource,
}

impl RequestLocation {
    /// Returns the place that a trusted proxy or an API key names, else that of the visitor's address, else the
    /// router's own.
    pub(crate) fn from_request(
        config: &RoutingConfig,
        headers: &HeaderMap,
        peer: Option<IpAddr>,
        has_server_key: bool,
    ) -> Result<Self, Failure> {
        let is_proxy = config.is_trusted_proxy(peer);
        if is_proxy || has_server_key {
            let as_place = |text: &str| text.parse().ok();
            if let Some(place) =
                read_single(headers, &JURISDICTION, as_place, "a jurisdiction such as EU-DE")?
            {
                return Ok(Self::new(place, LocationSource::Request));
            }
        }
        let address = match (has_server_key, is_proxy) {
            // The address of a backend says nothing about its user.
            (true, _) => read_single(headers, &CLIENT_ADDRESS, parse_address, "an IP address")?,
            (false, true) => find_forwarded_address(config, headers),
            (false, false) => peer,
        };
        Ok(Self::from_address(config, address))
    }

    /// Returns the place of an address, or else the router's own.
    pub(crate) fn from_address(config: &RoutingConfig, address: Option<IpAddr>) -> Self {
        match config.address_places.as_ref().and_then(|places| places.find_place(address?)) {
            Some(place) => Self::new(place, LocationSource::Request),
            None => Self::new(config.location.clone(), LocationSource::Default),
        }
    }

    fn new(place: Jurisdiction, source: LocationSource) -> Self {
        Self { proven_place: place.clone(), place, others: Vec::new(), source }
    }

    /// Returns whether the request itself has shown where the visitor is.
    pub(crate) fn is_known(&self) -> bool {
        self.source == LocationSource::Request
    }

    /// Takes in what the app states about its visit.
    pub(crate) fn add_statements(&mut self, parts: &Parts, visit: &VisitContext<'_>) {
        if injected_bug!(LoseLocation) {
            return;
        }
        if self.source == LocationSource::Default {
            for statement in list_statements(parts) {
                if visit.is_signed(statement) {
                    let source = LocationSource::Signature(statement.to_owned());
                    *self = Self::new(parse_place(statement), source);
                    break;
                }
            }
        }
        for statement in list_statements(parts) {
            self.add_rules(parse_place(statement), visit);
        }
    }

    /// A decision has one location. So the stricter of the two places applies, and STRICT if neither is.
    fn add_rules(&mut self, stated: Jurisdiction, visit: &VisitContext<'_>) {
        if stated.to_canonical() == self.place.to_canonical() {
            return;
        }
        if visit.can_stand_for(&self.place, &stated) {
            self.others.push(stated);
        } else if visit.can_stand_for(&stated, &self.place) {
            self.others.push(std::mem::replace(&mut self.place, stated));
        } else {
            self.others.extend([stated, std::mem::replace(&mut self.place, strict_place())]);
        }
    }

    /// Returns the statement for other routers. It never signs what an app has stated, so no signature gets a longer
    /// life. Without a key from the nodes, it is unsigned.
    pub(crate) fn to_statement(&self, view: &ClusterView, now: UnixMillis) -> String {
        match (&self.source, &view.location_key) {
            (LocationSource::Signature(statement), _) => statement.clone(),
            (_, Some(key)) => sign_place(key, &self.proven_place, now),
            (_, None) => self.proven_place.to_string(),
        }
    }
}

/// The facts by which a router judges the statements of a request.
pub(crate) struct VisitContext<'a> {
    pub(crate) view: &'a ClusterView,
    /// `None` for an anonymous visitor, whose home is the location.
    pub(crate) home: Option<&'a Jurisdiction>,
    pub(crate) facts: RequestFacts,
    pub(crate) now: UnixMillis,
}

impl VisitContext<'_> {
    fn is_signed(&self, statement: &str) -> bool {
        self.view.location_key.as_ref().is_some_and(|key| is_signed(key, statement, self.now))
    }

    /// Returns whether a decision for `place` grants nothing that one for `other` would not.
    fn can_stand_for(&self, place: &Jurisdiction, other: &Jurisdiction) -> bool {
        let today = self.now.utc_date().unwrap_or_default();
        let [law, other_law] = [place, other]
            .map(|place| self.view.resolve_last_known(self.home.unwrap_or(place), place, today));

        // Without a domain, a place has no pack. The router's packs also lack the suspensions.
        let (Some(_), Some(other_domain)) = (&law.location.domain, &other_law.location.domain)
        else {
            return false;
        };
        self.view.suspensions.iter().all(|suspension| suspension.domain != other_domain.as_str())
            && is_at_least_as_strict(&law, &other_law, &self.facts)
    }
}

/// Returns the path and query of a redirect that carries `statement`.
pub(crate) fn mark_redirect(uri: &Uri, statement: &str) -> String {
    let mark = format!("{REDIRECT_MARK}{statement}");
    let kept = list_parameters(uri).filter(|parameter| !parameter.starts_with(REDIRECT_MARK));
    format!("{}?{}", uri.path(), kept.chain([mark.as_str()]).collect::<Vec<_>>().join("&"))
}

/// Returns whether a request has followed a marked redirect.
pub(crate) fn is_redirected(uri: &Uri) -> bool {
    read_redirect_statement(uri).is_some()
}

fn list_parameters(uri: &Uri) -> impl Iterator<Item = &str> {
    uri.query().into_iter().flat_map(|query| query.split('&'))
}

fn read_redirect_statement(uri: &Uri) -> Option<&str> {
    list_parameters(uri).find_map(|parameter| parameter.strip_prefix(REDIRECT_MARK))
}

/// Lists at most three statements. A trusted proxy's own header is among them, and adds nothing.
fn list_statements(parts: &Parts) -> impl Iterator<Item = &str> {
    let values = [VISIT_LOCATION, JURISDICTION].map(|name| parts.headers.get(name));
    let headers = values.into_iter().flatten().map(|value| value.to_str().unwrap_or_default());
    headers.chain(read_redirect_statement(&parts.uri))
}

/// Returns the place of a statement, signed or not.
fn parse_place(statement: &str) -> Jurisdiction {
    let place = statement.split_once('.').map_or(statement, |(place, _)| place);
    place.parse().map_or_else(|_| strict_place(), |place: Jurisdiction| place.to_canonical())
}

/// Returns a place that has no pack.
#[expect(clippy::expect_used, reason = "the text is a constant")]
fn strict_place() -> Jurisdiction {
    Jurisdiction::new("STRICT").expect("letters are a jurisdiction")
}

/// Returns `<place>.<end in milliseconds>.<HMAC of both>`.
fn sign_place(key: &hmac::Key, place: &Jurisdiction, now: UnixMillis) -> String {
    let covered = format!("{place}.{}", now.plus_ms(SIGNATURE_LIFE_MS).0);
    format!("{covered}.{}", BASE64URL_NOPAD.encode(hmac::sign(key, covered.as_bytes()).as_ref()))
}

fn is_signed(key: &hmac::Key, statement: &str, now: UnixMillis) -> bool {
    let Some((covered, tag)) = statement.rsplit_once('.') else { return false };
    let Ok(tag) = BASE64URL_NOPAD.decode(tag.as_bytes()) else { return false };
    let end = covered.split_once('.').and_then(|(_, end)| end.parse().ok()).map(UnixMillis);
    let latest_end = now.plus_ms(SIGNATURE_LIFE_MS + CLOCK_SKEW_MS_MAX);

    end.is_some_and(|end| now < end && end <= latest_end)
        && hmac::verify(key, covered.as_bytes(), &tag).is_ok()
}

fn read_single<T>(
    headers: &HeaderMap,
    name: &HeaderName,
    parse: impl Fn(&str) -> Option<T>,
    expected: &str,
) -> Result<Option<T>, Failure> {
    let refused =
        |problem: &str| Failure::invalid_field(name.as_str(), format!("{name} {problem}"));
    let mut found = headers.get_all(name).iter();
    let Some(value) = found.next() else { return Ok(None) };
    if found.next().is_some() {
        // One of them may be the client's own, and a client must not choose its law.
        return Err(refused("came twice; the proxy must replace the client's header"));
    }
    let parsed = value.to_str().ok().and_then(parse);
    parsed.map(Some).ok_or_else(|| refused(&format!("is not {expected}")))
}

/// Returns the last address in `X-Forwarded-For` that is no trusted proxy. The client may have written the earlier ones.
fn find_forwarded_address(config: &RoutingConfig, headers: &HeaderMap) -> Option<IpAddr> {
    let lists =
        headers.get_all(FORWARDED_FOR).into_iter().map(|list| list.to_str().unwrap_or_default());
    let mut hops = lists.flat_map(|list| list.split(',')).rev().map(parse_address);
    hops.find(|hop| !config.is_trusted_proxy(*hop)).flatten()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::config::RouterLimits;

    const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

    #[test]
    fn a_signature_holds_for_its_place_its_cluster_and_a_short_time() {
        let [key, other_key] = [[1; 32], [2; 32]].map(|it| hmac::Key::new(hmac::HMAC_SHA256, &it));
        let statement = sign_place(&key, &"EU-DE".parse().unwrap(), NOW);
        assert!(is_signed(&key, &statement, NOW.plus_ms(SIGNATURE_LIFE_MS - 1)));
        assert!(!is_signed(&key, &statement, NOW.plus_ms(SIGNATURE_LIFE_MS)));
        assert!(!is_signed(&key, &statement, NOW.plus_ms(-CLOCK_SKEW_MS_MAX - 1)));
        assert!(!is_signed(&other_key, &statement, NOW));

        let later = statement.replace("900000.", "900001.");
        for forged in [&statement.replace("EU-DE", "US-TX"), &later, "EU-DE", "..", ""] {
            assert!(!is_signed(&key, forged, NOW), "{forged}");
        }
    }

    #[test]
    fn a_redirect_keeps_the_query_and_has_one_mark() {
        for (path, expected) in [
            ("/v1/events", "/v1/events?_=redirected.IN"),
            ("/v1/events?_=17&_=redirected.US", "/v1/events?_=17&_=redirected.IN"),
        ] {
            assert_eq!(mark_redirect(&path.parse().unwrap(), "IN"), expected);
        }
        assert!(!is_redirected(&"/v1/events?_=17".parse().unwrap()));
    }

    /// A router without ports knows no peers.
    #[test]
    fn an_unknown_peer_is_no_trusted_proxy() {
        let config = RoutingConfig {
            location: "EU-DE".parse().unwrap(),
            seeds: Vec::new(),
            edge_urls: BTreeMap::new(),
            own_edge_url: None,
            nodes_file: None,
            address_places: None,
            trusted_proxies: ["0.0.0.0/0", "::/0"].map(|all| all.parse().unwrap()).into(),
            limits: RouterLimits::default(),
        };
        let headers = HeaderMap::from_iter([(JURISDICTION, "US-CA".parse().unwrap())]);
        let check = |peer: Option<IpAddr>, expected: &str| {
            let found = RequestLocation::from_request(&config, &headers, peer, false).unwrap();
            assert_eq!(found.place.to_string(), expected, "{peer:?}");
        };
        check(None, "EU-DE");
        check("192.0.2.1".parse().ok(), "US-CA");
    }
}
