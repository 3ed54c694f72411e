//! Gives redis.conf's TLS parameters to the host, and logs what the host finds wrong with certificates.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_net::{Address, ClientCertificates, Host, Identity, SessionCache, TlsSettings};
use squall_node::config::TlsAuthClients;
use squall_node::{Config, LogLevel};

use crate::driver::Driver;
use crate::{LogLine, socket};

/// Servers connect again at once after a failed handshake, so the log names each peer only once in this time.
const REPORT_PERIOD: Nanos = Nanos::from_secs(60);

/// When the log has last named each peer with which a handshake has failed.
#[derive(Default)]
pub(crate) struct FailedHandshakes(RefCell<BTreeMap<String, Mono>>);

impl FailedHandshakes {
    /// The line for the log, if a connection to `address` has failed in its handshake.
    pub fn of_outgoing(&self, address: &Address, error: &io::Error, now: Mono) -> Option<String> {
        let is_of_tls = error.kind() == io::ErrorKind::InvalidData;
        let peer = format!("{}:{}", address.host, address.port);
        let is_reported = is_of_tls && self.is_news(&peer, now);
        is_reported.then(|| format!("The TLS handshake with {peer} has failed: {error}"))
    }

    /// The same for an accepted connection. The port of `peer` changes with each attempt, so only its host counts.
    pub fn of_incoming(&self, peer: &str, error: &io::Error, now: Mono) -> Option<String> {
        let reason = socket::refusal(error)?;
        let host = peer.rsplit_once(':').map_or(peer, |(host, _)| host);
        self.is_news(host, now).then(|| format!("A peer at {peer} was not let in: {reason}"))
    }

    fn is_news(&self, peer: &str, now: Mono) -> bool {
        let mut reported = self.0.borrow_mut();
        reported.retain(|_, at| now.since(*at) < REPORT_PERIOD);
        let is_news = !reported.contains_key(peer);
        reported.entry(peer.to_owned()).or_insert(now);
        is_news
    }
}

/// Writes a warning into the log of a server.
pub(crate) fn warn<H: Host>(driver: &Driver<H>, message: &str) {
    let node = driver.node();
    let role = if node.config().replicaof.is_some() { 'S' } else { 'M' };
    if LogLevel::Warning >= node.config().loglevel {
        (driver.log)(LogLine { at: driver.host.now(), role, level: LogLevel::Warning, message });
    }
}

pub(crate) async fn load_certificates<H: Host>(driver: Rc<Driver<H>>, config: Box<Config>) {
    let outcome = configure(&driver.host, &config, |message| warn(&driver, message)).await;
    let outcome = outcome.map_err(|error| error.to_string());
    if let Some(expiry) = driver.host.certificate_expiry() {
        let roles = [("server", Some(expiry.server)), ("client", expiry.client), ("ca", expiry.authority)];
        let known = roles.into_iter().filter_map(|(role, at)| Some((role, at?))).collect();
        driver.turn_after_pause(|node, now| node.report_certificate_expiry(known, now)).await;
    }
    driver.turn_after_pause(|node, now| node.certificates_loaded(outcome, now)).await;
}

/// Lets the host read its certificates. A warning that the last reading gave is not repeated, since
/// `tls-auto-reload-interval` would fill the log with it.
pub(crate) async fn configure<H: Host>(host: &H, config: &Config, warn: impl Fn(&str)) -> io::Result<()> {
    let known = host.tls_warnings();
    host.configure_tls(tls_settings(config)).await?;
    for warning in host.tls_warnings().iter().filter(|warning| !known.contains(warning)) {
        warn(warning);
    }
    Ok(())
}

/// The TLS parameters of a configuration.
pub fn tls_settings(config: &Config) -> TlsSettings {
    let own = Identity {
        certificate_file: config.tls_client_cert_file.clone(),
        key_file: config.tls_client_key_file.clone(),
        key_password: config.tls_client_key_file_pass.clone(),
    };
    // OpenSSL would take a lifetime of zero for its default of two hours.
    let has_session_cache = config.tls_session_caching && config.tls_session_cache_timeout_seconds > 0;
    TlsSettings {
        identity: Identity {
            certificate_file: config.tls_cert_file.clone(),
            key_file: config.tls_key_file.clone(),
            key_password: config.tls_key_file_pass.clone(),
        },
        client_identity: (!own.certificate_file.is_empty()).then_some(own),
        authorities_file: config.tls_ca_cert_file.clone(),
        authorities_directory: config.tls_ca_cert_dir.clone(),
        client_certificates: match config.tls_auth_clients {
            TlsAuthClients::No => ClientCertificates::Ignored,
            TlsAuthClients::Optional => ClientCertificates::Optional,
            TlsAuthClients::Yes => ClientCertificates::Required,
        },
        dials: config.expects_tls_links(),
        expected_peer_names: config.tls_expected_peer_name.clone(),
        asks_own_server: false,
        protocols: config.tls_protocols.clone(),
        ciphers: config.tls_ciphers.clone(),
        cipher_suites: config.tls_ciphersuites.clone(),
        groups: config.tls_groups.clone(),
        prefer_own_order: config.tls_prefer_server_ciphers,
        session_cache: has_session_cache.then_some(SessionCache {
            sessions_max: config.tls_session_cache_size as usize,
            lifetime_seconds: config.tls_session_cache_timeout_seconds,
        }),
    }
}
