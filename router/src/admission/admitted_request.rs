//! The data that the router takes from the headers of a request, before its body is read.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::{KeyUse, VerifiedToken};
use bailiwick_core::distance::allow_travel_time;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{AgeAssurance, GlobalPrivacyControl, HomeStatus};
use bailiwick_core::routing::RequestRoute;
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::edge;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::{Operation, RouteClass};
use http::{HeaderMap, HeaderName};
use rand::RngExt as _;
use tokio::time::Instant;

use super::fairness::ClientStanding;
use super::location::RequestLocation;
use crate::config::TIMEOUT_MAX;

const GPC: HeaderName = HeaderName::from_static("sec-gpc");
const TIMEOUT_MS: HeaderName = HeaderName::from_static("x-request-timeout-ms");
const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

/// From this round trip on, the way takes many times as long as a list does.
const FAR_ROUND_TRIP_MIN: Duration = Duration::from_millis(40);

/// An admitted request: its user, location, timeout and route.
#[derive(Clone)]
pub(crate) struct AdmittedRequest {
    pub(crate) operation: Operation,
    pub(crate) standing: ClientStanding,
    pub(crate) token: Option<Arc<str>>,
    pub(crate) verified: Option<Arc<VerifiedToken>>,
    /// Present if `token` is an API key.
    pub(crate) server_key: Option<(KeyUse, edge::NamedUser)>,
    pub(crate) location: RequestLocation,
    pub(crate) gpc: GlobalPrivacyControl,
    pub(crate) request_id: Arc<str>,
    pub(crate) started_at: Instant,
    /// The wall-clock time of arrival.
    pub(crate) received_at: UnixMillis,
    pub(crate) request_timeout: Duration,
    /// True if the client has set that timeout. It then includes the way to other domains.
    pub(crate) is_timeout_stated: bool,
    /// The round trip to the farthest other domain that the answer needs.
    pub(crate) round_trip: Duration,
    pub(crate) route: RequestRoute,
    pub(crate) home_edge: Option<String>,
    /// For a recommendation, the edge that takes the user's events.
    pub(crate) event_edge: Option<String>,
}

impl AdmittedRequest {
    /// Returns the oldest version of a node that heeds every restriction in the headers. An older node would decide for a
    /// child by the guardian's age, would believe a guessed age, and would show items that another location bars.
    pub(crate) fn version_needed(&self) -> CallVersion {
        let is_for_child = self.verified.as_ref().is_some_and(|token| token.child.is_some());
        let is_guess =
            self.verified.as_ref().is_some_and(|token| token.age_assurance == AgeAssurance::None);
        match self.operation.route_class() {
            RouteClass::List if !self.location.others.is_empty() => CallVersion::TENTH,
            RouteClass::List | RouteClass::Events if is_guess => CallVersion::THIRD,
            RouteClass::List | RouteClass::Events if is_for_child => CallVersion::SECOND,
            _ => CallVersion::FIRST,
        }
    }

    /// Returns the same request, which the node dates by its own clock.
    pub(crate) fn without_time(&self) -> Self {
        Self { received_at: UnixMillis(0), ..self.clone() }
    }

    /// Returns the same request, which a node of another domain answers as if the user's home were down.
    pub(crate) fn without_home(&self) -> Self {
        let mut same = self.clone();
        if let RequestRoute::Forward(targets) = &mut same.route {
            for target in targets {
                target.home_status = HomeStatus::Unreachable;
            }
        }
        same
    }

    /// Returns the time for the calls to nodes.
    pub(crate) fn time_for_nodes(&self) -> Duration {
        if self.is_timeout_stated {
            self.request_timeout
        } else {
            self.request_timeout + allow_travel_time(self.round_trip)
        }
    }

    /// Returns whether the request spends most of its time on the way, and not in a node.
    pub(crate) fn is_far(&self) -> bool {
        self.round_trip >= FAR_ROUND_TRIP_MIN
    }

    /// Builds the message that describes the caller to a node, which has `timeout` to answer.
    pub(crate) fn to_caller(&self, home: HomeStatus, timeout: Duration) -> edge::Caller {
        edge::Caller {
            token: self.token.as_deref().map(str::to_owned),
            location: self.location.place.to_string(),
            other_locations: self.location.others.iter().map(ToString::to_string).collect(),
            gpc: self.gpc == GlobalPrivacyControl::Sent,
            home_unreachable: home == HomeStatus::Unreachable,
            request_id: self.request_id.to_string(),
            asked_ms: self.received_at.0,
            user: self.server_key.as_ref().map(|(_, user)| user.clone()),
            timeout_ms: timeout.as_millis().try_into().ok(),
        }
    }
}

/// Generates a random request id, which reveals nothing about the user.
pub(crate) fn generate_request_id() -> Arc<str> {
    format!("{:016x}", rand::rng().random::<u64>()).into()
}

/// Returns the bearer token, if there is one.
pub(crate) fn parse_bearer_token(headers: &HeaderMap) -> Result<Option<&str>, Failure> {
    let refused = |message| Failure::new(ErrorKind::Unauthenticated, message);
    let mut found = headers.get_all(http::header::AUTHORIZATION).iter();
    let Some(first) = found.next() else { return Ok(None) };
    if found.next().is_some() {
        return Err(refused("the header authorization came twice"));
    }
    let text = first.to_str().map_err(|_| refused("the header authorization is not text"))?;
    let (scheme, token) = text.split_once(' ').unwrap_or((text, ""));
    if !scheme.eq_ignore_ascii_case("bearer") {
        return Err(refused("the header authorization must be `Bearer <token>`"));
    }
    Ok(Some(token.trim()))
}

/// Reads the Global Privacy Control signal from the headers.
pub(crate) fn parse_gpc(headers: &HeaderMap) -> GlobalPrivacyControl {
    let sent = headers.get_all(GPC).iter().any(|value| value.as_bytes().trim_ascii() == b"1");
    if sent { GlobalPrivacyControl::Sent } else { GlobalPrivacyControl::Absent }
}

/// Some balancers add the port.
pub(crate) fn parse_address(text: &str) -> Option<IpAddr> {
    let text = text.trim();
    text.parse().ok().or_else(|| text.parse().ok().map(|with_port: SocketAddr| with_port.ip()))
}

/// Returns the timeout that the client set, if any.
pub(crate) fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, Failure> {
    let read_timeout = |name: &HeaderName, read: fn(&str) -> Option<Duration>| {
        let Some(value) = headers.get(name) else { return Ok(None) };
        let read = value.to_str().ok().and_then(read).filter(|time| !time.is_zero());
        read.map(|time| Some(time.min(TIMEOUT_MAX))).ok_or_else(|| {
            Failure::invalid_field(name.as_str(), format!("{name} is not a time above zero"))
        })
    };
    match read_timeout(&GRPC_TIMEOUT, grpc_timeout)? {
        Some(time) => Ok(Some(time)),
        None => read_timeout(&TIMEOUT_MS, |text| text.parse().ok().map(Duration::from_millis)),
    }
}

/// Parses a gRPC timeout: at most eight digits and a unit. For example, `1500m` is 1.5 s.
fn grpc_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let plain = digits.len() <= 8 && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !plain {
        return None;
    }
    let count: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(count.checked_mul(3600)?),
        "M" => Duration::from_secs(count.checked_mul(60)?),
        "S" => Duration::from_secs(count),
        "m" => Duration::from_millis(count),
        "u" => Duration::from_micros(count),
        "n" => Duration::from_nanos(count),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
        let mut map = HeaderMap::new();
        for (name, value) in pairs {
            map.append(name.parse::<HeaderName>().unwrap(), value.as_bytes().try_into().unwrap());
        }
        map
    }

    #[test]
    fn a_timeout_is_read_from_either_header_and_bounded() {
        let check = |name: &str, value: &str, expected: Option<u64>| {
            let found = timeout(&headers(&[(name, value)]));
            let found = found.ok().flatten().map(|time| time.as_micros());
            assert_eq!(found, expected.map(u128::from), "{name}: {value}");
        };
        check("grpc-timeout", "250m", Some(250_000));
        check("grpc-timeout", "2S", Some(2_000_000));
        check("grpc-timeout", "99999999H", Some(60_000_000));
        check("grpc-timeout", "500u", Some(500));
        check("x-request-timeout-ms", "40", Some(40_000));
        for bad in ["", "m", "1", "1x", "-1m", "123456789m", "0m", "é"] {
            check("grpc-timeout", bad, None);
        }
        check("x-request-timeout-ms", "0", None);
        check("x-request-timeout-ms", "soon", None);
        assert!(timeout(&headers(&[("x-request-timeout-ms", "soon")])).is_err());
        assert_eq!(timeout(&HeaderMap::new()), Ok(None));
    }

    #[test]
    fn only_one_bearer_token_is_taken() {
        let check = |pairs: &[(&str, &str)], expected: Result<Option<&str>, ()>| {
            let headers = headers(pairs);
            assert_eq!(parse_bearer_token(&headers).map_err(|_| ()), expected, "{pairs:?}");
        };
        check(&[], Ok(None));
        check(&[("authorization", "Bearer abc")], Ok(Some("abc")));
        check(&[("authorization", "bearer abc")], Ok(Some("abc")));
        check(&[("authorization", "Bearer")], Ok(Some("")));
        check(&[("authorization", "Basic abc")], Err(()));
        check(&[("authorization", "Bearer a"), ("authorization", "Bearer b")], Err(()));
    }

    #[test]
    fn the_privacy_control_is_one_or_absent() {
        assert_eq!(parse_gpc(&headers(&[("sec-gpc", "1")])), GlobalPrivacyControl::Sent);
        assert_eq!(parse_gpc(&headers(&[("sec-gpc", "0")])), GlobalPrivacyControl::Absent);
        assert_eq!(parse_gpc(&HeaderMap::new()), GlobalPrivacyControl::Absent);
    }
}
