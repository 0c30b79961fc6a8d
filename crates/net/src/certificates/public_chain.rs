//! The faults for which a browser refuses the certificate of a public port, now or soon.

use std::sync::LazyLock;

use bailiwick_core::ids::UnixMillis;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::CertificateDetails;

/// A renewal is overdue once this share of the certificate's life is left.
const LEFT_SHARE_DIVISOR: i64 = 5;

/// The names of the system's roots.
static ROOT_NAMES: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let roots = rustls_native_certs::load_native_certs().certs;
    roots.iter().filter_map(parse).map(|root| root.subject().as_raw().to_vec()).collect()
});

fn parse<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    X509Certificate::from_der(der).ok().map(|(_, parsed)| parsed)
}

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

/// Returns whether the chain or the system has the certificate that signed the first one.
fn has_issuer(chain: &[CertificateDer<'_>]) -> bool {
    let parsed: Vec<_> = chain.iter().filter_map(parse).collect();
    let Some(issuer) = parsed.first().map(|leaf| leaf.issuer().as_raw()) else { return false };
    parsed.iter().any(|it| it.subject().as_raw() == issuer)
        || ROOT_NAMES.iter().any(|name| name == issuer)
}

/// Returns each fault of a chain with its mend. `host` is the name that browsers call, if it is known.
pub fn list_public_problems(
    chain: &[CertificateDer<'_>],
    host: Option<&str>,
    now: UnixMillis,
) -> Vec<String> {
    let Some(leaf) = chain.first() else { return Vec::new() };
    let mut problems = Vec::new();
    problems.extend(CertificateDetails::from_der(leaf).and_then(|it| find_date_problem(&it, now)));
    if let Some(host) = host.filter(|host| !is_for_host(leaf, host)) {
        problems.push(format!("is not for {host}: get one for that name, or correct `edge`"));
    }
    if !has_issuer(chain) {
        problems.push(
            "lacks the certificate of its issuer: name the whole chain, such as fullchain.pem"
                .into(),
        );
    }
    problems.iter().map(|problem| format!("the public certificate {problem}")).collect()
}

#[cfg(test)]
mod tests {
    use bailiwick_core::time::DAY_MS;
    use rcgen::{CertificateParams, CertifiedIssuer, DnType, KeyPair, date_time_ymd};

    use super::*;

    /// 1 January 2030.
    const FIRST_DAY: UnixMillis = UnixMillis(1_893_456_000_000);

    /// Returns a certificate of 90 days, and its issuer's.
    fn issue_chain() -> Vec<CertificateDer<'static>> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "An issuer");
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let mut params = CertificateParams::new(["*.shop.example".to_owned()]).unwrap();
        params.not_before = date_time_ymd(2030, 1, 1);
        params.not_after = date_time_ymd(2030, 4, 1);
        let leaf = params.signed_by(&KeyPair::generate().unwrap(), &issuer).unwrap();
        vec![leaf.der().clone(), issuer.der().clone()]
    }

    #[test]
    fn each_fault_is_named_with_its_mend() {
        let chain = issue_chain();
        for (length, host, day, expected) in [
            (2, "www.shop.example", 71, ""),
            (2, "www.shop.example", 73, "ends on 2030-04-01: renew it"),
            (2, "www.shop.example", 91, "has expired on 2030-04-01"),
            (2, "www.shop.example", -1, "check this machine's clock"),
            (2, "shop.example", 1, "is not for shop.example: get one"),
            (1, "www.shop.example", 1, "fullchain.pem"),
        ] {
            let now = FIRST_DAY.plus_ms(day * DAY_MS);
            let found = list_public_problems(&chain[..length], Some(host), now);
            assert_eq!(found.len(), usize::from(!expected.is_empty()), "{found:?}");
            assert!(found.concat().contains(expected), "{found:?}");
        }
    }
}
