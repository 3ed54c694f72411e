//! redis.conf's TLS parameters as settings of the host.

use std::rc::Rc;

use squall_net::{ClientCertificates, Host, Identity, SessionCache, TlsSettings};
use squall_node::Config;
use squall_node::config::TlsAuthClients;

use crate::driver::Driver;

pub(crate) async fn load_certificates<H: Host>(driver: Rc<Driver<H>>, config: Box<Config>) {
    let outcome = driver.host.configure_tls(tls_settings(&config)).await.map_err(|error| error.to_string());
    if let Some(expiry) = driver.host.certificate_expiry() {
        let roles = [("server", Some(expiry.server)), ("client", expiry.client), ("ca", expiry.authority)];
        let known = roles.into_iter().filter_map(|(role, at)| Some((role, at?))).collect();
        driver.turn_after_pause(|node, now| node.report_certificate_expiry(known, now)).await;
    }
    driver.turn_after_pause(|node, now| node.certificates_loaded(outcome, now)).await;
}

/// The TLS parameters of a configuration.
pub fn tls_settings(config: &Config) -> TlsSettings {
    let own = Identity {
        certificate_file: config.tls_client_cert_file.clone(),
        key_file: config.tls_client_key_file.clone(),
        key_password: config.tls_client_key_file_pass.clone(),
    };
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
        dials: config.tls_replication || config.tls_cluster,
        protocols: config.tls_protocols.clone(),
        ciphers: config.tls_ciphers.clone(),
        cipher_suites: config.tls_ciphersuites.clone(),
        prefer_own_order: config.tls_prefer_server_ciphers,
        session_cache: config.tls_session_caching.then_some(SessionCache {
            sessions_max: config.tls_session_cache_size as usize,
            lifetime_seconds: config.tls_session_cache_timeout_seconds,
        }),
    }
}
