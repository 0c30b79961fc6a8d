//! The start of every outgoing HTTP client: its cryptography, and the certificate authorities (CAs) that it trusts.

use bailiwick_base::tls::crypto_provider;
use reqwest::{Certificate, ClientBuilder, Url, redirect};
use rustls::RootCertStore;

/// Returns a builder that trusts no CA and uses no proxy, for plain HTTP or a pinned certificate.
///
/// A proxy could read and change plain text, and loading the system's CAs takes longer than a local request.
pub fn direct_client_builder() -> ClientBuilder {
    builder_with_roots([]).no_proxy()
}

/// Returns a builder that trusts the system's CAs, and uses the proxy that the environment names. It blocks while it
/// reads the CAs.
pub fn https_client_builder() -> ClientBuilder {
    // reqwest's own verifier fails on a system without CAs, even for a client that only speaks plain HTTP.
    let roots = rustls_native_certs::load_native_certs().certs.into_iter();
    let usable = roots.filter(|root| RootCertStore::empty().add(root.clone()).is_ok());
    builder_with_roots(usable.filter_map(|root| Certificate::from_der(&root).ok()))
}

/// Returns a builder for requests that carry a secret to `address`. It follows no redirect, since nobody has checked
/// where one leads.
pub fn client_builder_for(address: &str) -> ClientBuilder {
    let is_plain = Url::parse(address).is_ok_and(|url| url.scheme() == "http");
    let builder = if is_plain { direct_client_builder() } else { https_client_builder() };
    builder.redirect(redirect::Policy::none())
}

#[expect(clippy::disallowed_methods, reason = "the one place that creates a builder")]
fn builder_with_roots(roots: impl IntoIterator<Item = Certificate>) -> ClientBuilder {
    // reqwest panics without a process-wide provider. An error only says that one is installed already.
    let _ = crypto_provider().install_default();
    reqwest::Client::builder().tls_certs_only(roots)
}
