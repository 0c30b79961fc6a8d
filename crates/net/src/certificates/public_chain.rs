//! The faults for which a browser refuses the certificate of a public port, now or soon.

use std::sync::LazyLock;
use std::time::Duration;

use bailiwick_base::tls::crypto_provider;
use bailiwick_core::ids::UnixMillis;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};

use super::CertificateDetails;

/// A renewal is overdue once this share of the certificate's life is left.
const LEFT_SHARE_DIVISOR: i64 = 5;

static SYSTEM_ROOTS: LazyLock<RootCertStore> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
});

fn format_day(at: UnixMillis) -> String {
    let time = jiff::Timestamp::from_millisecond(at.0).unwrap_or_default();
    time.strftime("%Y-%m-%d").to_string()
}

fn find_date_problem(leaf: &CertificateDetails, now: UnixMillis) -> Option<String> {
    let life_ms = leaf.not_after.0 - leaf.not_before.0;
    let last_day = format_day(leaf.not_after);
    if now > leaf.not_after {
        Some(format!("has expired on {last_day}, so browsers refuse it: renew it"))
    } else if now < leaf.not_before {
        Some(format!("begins only on {}: check this machine's clock", format_day(leaf.not_before)))
    } else if leaf.not_after.0 - now.0 < life_ms / LEFT_SHARE_DIVISOR {
        Some(format!("ends on {last_day}: renew it, and find out why no renewal has come"))
    } else {
        None
    }
}

fn is_for_host(leaf: &CertificateDer<'_>, host: &str) -> bool {
    let name = ServerName::try_from(host.trim_matches(['[', ']']));
    match (ParsedCertificate::try_from(leaf), name) {
        (Ok(parsed), Ok(name)) => verify_server_name(&parsed, &name).is_ok(),
        _ => false,
    }
}

/// Checks the path from the first certificate to a root, as a client does.
fn find_path_problem(
    chain: &[CertificateDer<'_>],
    private_roots: &[CertificateDer<'_>],
    now: UnixMillis,
) -> Option<String> {
    let (leaf, intermediates) = chain.split_first()?;
    let mut roots = SYSTEM_ROOTS.clone();
    roots.add_parsable_certificates(private_roots.iter().cloned());
    // A machine without roots can't tell what browsers trust. Clients that pin a certificate need no path.
    if roots.is_empty() || private_roots.contains(leaf) {
        return None;
    }
    let now = UnixTime::since_unix_epoch(Duration::from_millis(now.0.unsigned_abs()));
    let algorithms = crypto_provider().signature_verification_algorithms.all;
    let verified = ParsedCertificate::try_from(leaf).and_then(|leaf| {
        verify_server_cert_signed_by_trust_anchor(&leaf, &roots, intermediates, now, algorithms)
    });
    let remedy = "name the whole chain of its issuer, such as fullchain.pem";
    Some(match verified.err()? {
        Error::InvalidCertificate(CertificateError::ExpiredContext { .. }) => {
            format!("has an intermediate that has expired: {remedy}")
        }
        Error::InvalidCertificate(CertificateError::BadSignature) => {
            format!("was not signed by the intermediate that comes with it: {remedy}")
        }
        _ => format!(
            "leads to no trusted root, so browsers refuse it: {remedy}; get one from a public CA; or name your private root in `tls.root`"
        ),
    })
}

/// Returns each fault of a chain with its mend. `host` is the name that browsers call, if it is known. `private_roots`
/// count beside those of the system.
pub fn list_public_problems(
    chain: &[CertificateDer<'_>],
    private_roots: &[CertificateDer<'_>],
    host: Option<&str>,
    now: UnixMillis,
) -> Vec<String> {
    let Some(leaf) = chain.first() else { return Vec::new() };
    let details = CertificateDetails::from_der(leaf);
    let mut problems = Vec::from_iter(details.as_ref().and_then(|it| find_date_problem(it, now)));
    if let Some(host) = host.filter(|host| !is_for_host(leaf, host)) {
        problems.push(format!("is not for {host}: get one for that name, or correct `edge`"));
    }
    if details.is_none_or(|it| (it.not_before..=it.not_after).contains(&now)) {
        problems.extend(find_path_problem(chain, private_roots, now));
    }
    problems.iter().map(|problem| format!("the public certificate {problem}")).collect()
}

#[cfg(test)]
mod tests {
    use bailiwick_core::time::DAY_MS;
    use rcgen::{
        BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
    };

    use super::*;

    /// 1 January 2030.
    const FIRST_DAY: UnixMillis = UnixMillis(1_893_456_000_000);

    type Authority = CertifiedIssuer<'static, KeyPair>;

    fn issue_authority(name: &str, last_year: i32, parent: Option<&Authority>) -> Authority {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(last_year, 1, 1);
        let key = KeyPair::generate().unwrap();
        match parent {
            Some(parent) => CertifiedIssuer::signed_by(params, key, parent).unwrap(),
            None => CertifiedIssuer::self_signed(params, key).unwrap(),
        }
    }

    /// Returns a certificate of 90 days.
    fn issue_leaf(issuer: Option<&Authority>) -> CertificateDer<'static> {
        let mut params = CertificateParams::new(["*.shop.example".to_owned()]).unwrap();
        params.not_before = date_time_ymd(2030, 1, 1);
        params.not_after = date_time_ymd(2030, 4, 1);
        let key = KeyPair::generate().unwrap();
        let leaf = issuer.map_or_else(|| params.self_signed(&key), |it| params.signed_by(&key, it));
        leaf.unwrap().der().clone()
    }

    #[track_caller]
    fn assert_only(found: &[String], expected: &str) {
        assert_eq!(found.len(), usize::from(!expected.is_empty()), "{found:?}");
        assert!(found.concat().contains(expected), "{found:?}");
    }

    #[test]
    fn each_fault_is_named_with_its_mend() {
        let root = issue_authority("Root", 2040, None);
        let chain = [issue_leaf(Some(&root))];
        for (host, day, expected) in [
            ("www.shop.example", 71, ""),
            ("www.shop.example", 73, "ends on 2030-04-01: renew it"),
            ("www.shop.example", 91, "has expired on 2030-04-01"),
            ("www.shop.example", -1, "check this machine's clock"),
            ("shop.example", 1, "is not for shop.example: get one"),
        ] {
            let now = FIRST_DAY.plus_ms(day * DAY_MS);
            let roots = [root.der().clone()];
            assert_only(&list_public_problems(&chain, &roots, Some(host), now), expected);
        }
    }

    #[test]
    fn a_chain_that_clients_refuse_is_named() {
        let root = issue_authority("Root", 2040, None);
        let staging = issue_authority("Staging", 2040, None);
        let upper = issue_authority("Upper", 2040, Some(&root));
        let lower = issue_authority("Lower", 2040, Some(&upper));
        let ended = issue_authority("Ended", 2029, Some(&root));
        let namesake = issue_authority("Upper", 2040, Some(&root));
        for (issuer, intermediates, expected) in [
            (Some(&lower), vec![&lower, &upper], ""),
            (Some(&staging), vec![&staging], "no trusted root"),
            (None, vec![], "no trusted root"),
            (Some(&lower), vec![&lower], "fullchain.pem"),
            (Some(&ended), vec![&ended], "intermediate that has expired"),
            (Some(&upper), vec![&namesake], "not signed by the intermediate"),
        ] {
            let mut chain = vec![issue_leaf(issuer)];
            chain.extend(intermediates.iter().map(|it| it.der().clone()));
            let found = list_public_problems(&chain, &[root.der().clone()], None, FIRST_DAY);
            assert_only(&found, expected);
        }
    }
}
