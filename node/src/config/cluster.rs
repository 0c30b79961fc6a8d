//! Reads the tables `[cluster]` and `[vault]`.

use std::path::PathBuf;
use std::time::Duration;

use bailiwick_node_users::crypto::VaultTransit;
use schemars::JsonSchema;
use serde::Deserialize;

use super::ErrorCollector;

const ABSENCE_SECONDS_DEFAULT: u32 = 300;
const CERTIFICATE_SECONDS_DEFAULT: u32 = 180 * 24 * 60 * 60;
/// Shorter times would end before the checks that they start.
const SECONDS_MIN: u32 = 10;
const REQUEST_TIMEOUT_MS_DEFAULT: u32 = 1000;
/// The longest timeout that a router accepts.
const REQUEST_TIMEOUT_MS_MAX: u32 = 60_000;

/// The table `[cluster]` as it is written.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawCluster {
    /// With this setting, the node founds groups only while this file exists, and then deletes it.
    /// So a wiped node waits for its peers, whatever its seeds.
    #[schemars(example = &"/etc/bailiwick/may-found")]
    pub founding_permit: Option<PathBuf>,
    /// The silence after which a voter's vote goes to a node that has none. It outlasts a reboot.
    #[schemars(extend("default" = ABSENCE_SECONDS_DEFAULT))]
    pub absence_seconds: Option<u32>,
    /// The life of the certificates that this node issues. They renew after a third, so the issuer may be down for
    /// the rest.
    #[schemars(extend("default" = CERTIFICATE_SECONDS_DEFAULT))]
    pub certificate_seconds: Option<u32>,
    /// Use a new release's rules as soon as all nodes run it. Otherwise `bailiwick cluster finalize-upgrade` does
    /// that, and until then the former release can be put back.
    #[schemars(extend("default" = false))]
    pub finalize_upgrades: Option<bool>,
    /// The time that routers give a request. The node waits 0.3 of it for a leader, 0.7 before it buffers events, and
    /// twice as long for other writes. Raise it together with the routers' setting if disks or links are slow.
    #[schemars(extend("default" = REQUEST_TIMEOUT_MS_DEFAULT))]
    pub request_timeout_ms: Option<u32>,
}

/// The checked settings of the cluster's life. [`RawCluster`] explains them.
#[derive(Debug, Clone)]
pub struct ClusterSettings {
    /// The file that lets the node found groups.
    pub founding_permit: Option<PathBuf>,
    /// The silence after which a voter is replaced.
    pub absence_max: Duration,
    /// The life of issued certificates.
    pub certificate_lifetime: Duration,
    /// True if upgrades need no operator.
    pub finalize_upgrades: bool,
    /// The time that routers give a request.
    pub request_timeout: Duration,
    /// The Vault that wraps epoch keys.
    pub vault: Option<VaultTransit>,
}

impl Default for ClusterSettings {
    fn default() -> Self {
        parse_cluster(&mut ErrorCollector::default(), RawCluster::default(), None)
    }
}

pub(super) fn parse_cluster(
    errors: &mut ErrorCollector,
    raw: RawCluster,
    vault: Option<VaultTransit>,
) -> ClusterSettings {
    errors
        .ok_or_record("vault.address", vault.as_ref().map_or(Ok(()), VaultTransit::check_address));
    let timeout_ms = raw.request_timeout_ms.unwrap_or(REQUEST_TIMEOUT_MS_DEFAULT);
    if !(REQUEST_TIMEOUT_MS_DEFAULT..=REQUEST_TIMEOUT_MS_MAX).contains(&timeout_ms) {
        errors.0.push(format!(
            "  cluster.request_timeout_ms: {timeout_ms} is not from {REQUEST_TIMEOUT_MS_DEFAULT} to {REQUEST_TIMEOUT_MS_MAX}"
        ));
    }
    let mut to_time = |name: &str, seconds: u32| {
        if seconds < SECONDS_MIN {
            errors.0.push(format!("  cluster.{name}: {seconds} is not {SECONDS_MIN} or more"));
        }
        Duration::from_secs(seconds.into())
    };
    ClusterSettings {
        founding_permit: raw.founding_permit,
        absence_max: to_time(
            "absence_seconds",
            raw.absence_seconds.unwrap_or(ABSENCE_SECONDS_DEFAULT),
        ),
        certificate_lifetime: to_time(
            "certificate_seconds",
            raw.certificate_seconds.unwrap_or(CERTIFICATE_SECONDS_DEFAULT),
        ),
        finalize_upgrades: raw.finalize_upgrades.unwrap_or_default(),
        request_timeout: Duration::from_millis(timeout_ms.into()),
        vault,
    }
}
