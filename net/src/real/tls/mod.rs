//! TLS by rustls. [`SharedTlsConfigs`] holds the settings for new connections; [`files`] reads certificates and keys,
//! [`authorities`] collects those of the CAs, [`suites`] parses the names of protocols and cipher suites, [`sessions`] stores
//! sessions for resumption, and [`stream`] is a connection. [`verifier`] lets [`chain`] decide which certificates are
//! accepted, and [`x509`] parses them. [`signatures`], [`keys`] and [`key_exchange`] add what OpenSSL has and rustls lacks.
//!
//! As in Redis, a server's name is not compared with its certificate: servers are reached at addresses that change.
//! The certificate must come from a configured CA.

mod authorities;
mod chain;
mod files;
mod key_exchange;
mod keys;
mod sessions;
mod signatures;
mod stream;
mod suites;
mod verifier;
mod x509;

use std::io;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{NoClientAuth, NoServerSessionStorage};
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::{CertificateExpiry, ClientCertificates, TlsSettings};

pub use authorities::Authorities;
pub use chain::PeerRole;
use files::OwnCertificate;
pub(super) use stream::TlsSocket;
pub use verifier::certified_names;
use verifier::{ClientVerifier, ServerVerifier};

/// The settings for new connections; empty until `Host::configure_tls` has succeeded. All listeners share them, so a
/// renewed certificate takes effect on existing listeners.
#[derive(Clone, Default)]
pub(super) struct SharedTlsConfigs(Arc<RwLock<Option<TlsConfigs>>>);

/// Certificates and keys that have been read and match each other.
pub(super) struct TlsConfigs {
    server: Arc<ServerConfig>,
    /// For connections of other servers, which always need a certificate. `None` if no CA is configured.
    mutual: Option<Arc<ServerConfig>>,
    client: Arc<ClientConfig>,
    /// How long the handshake of an accepted connection may take.
    accept_timeout: Duration,
    /// The server's certificate, and that for outgoing connections if it is another.
    certificates: Vec<OwnCertificate>,
    authorities: Arc<Authorities>,
    /// What an operator should know about these files.
    warnings: Vec<String>,
}

/// Who connects to a listener.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Accepts {
    /// The settings say whether they need a certificate.
    Clients,
    /// They always need one.
    Servers,
}

impl SharedTlsConfigs {
    /// An expired certificate does not replace another one. The first settings may have one, because a server that
    /// does not start would also be lost to its clients without TLS. `now` is in seconds since 1970.
    pub fn replace(&self, prepared: TlsConfigs, now: i64) -> io::Result<()> {
        let mut current = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(in_use) = current.as_ref() {
            for certificate in &prepared.certificates {
                certificate.check_replacement_of(&in_use.certificates, now)?;
            }
        }
        *current = Some(prepared);
        Ok(())
    }

    pub fn expiry(&self) -> Option<CertificateExpiry> {
        let current = self.current();
        let certificates = &current.as_ref()?.certificates;
        Some(CertificateExpiry {
            server: certificates.first()?.expiry,
            client: certificates.get(1).map(|certificate| certificate.expiry),
            authority: certificates.iter().filter_map(|certificate| certificate.expiry_of_issuers).min(),
        })
    }

    pub fn warnings(&self) -> Vec<String> {
        self.current().as_ref().map(|current| current.warnings.clone()).unwrap_or_default()
    }

    /// Changes the timeout of the current settings, if there are any.
    pub fn set_accept_timeout(&self, timeout: Duration) {
        let mut current = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(prepared) = current.as_mut() {
            prepared.accept_timeout = timeout;
        }
    }

    fn current(&self) -> RwLockReadGuard<'_, Option<TlsConfigs>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the server's side of a handshake.
    pub fn accept(&self, stream: TcpStream, accepts: Accepts) -> io::Result<TlsSocket> {
        let prepared = self.current();
        let prepared = prepared.as_ref().ok_or_else(not_configured)?;
        let config = match accepts {
            Accepts::Clients => &prepared.server,
            Accepts::Servers => prepared.mutual.as_ref().ok_or_else(not_configured)?,
        };
        Ok(TlsSocket::accept(TlsAcceptor::from(config.clone()), stream, prepared.accept_timeout))
    }

    /// Performs a handshake as the client of `host`.
    pub async fn connect(&self, host: &str, stream: TcpStream) -> io::Result<TlsSocket> {
        let connector = {
            let prepared = self.current();
            TlsConnector::from(prepared.as_ref().ok_or_else(not_configured)?.client.clone())
        };
        TlsSocket::connect(connector, host, stream).await
    }
}

impl TlsConfigs {
    /// Reads all files that `settings` name; relative paths start at `directory`. Blocks on the disk. `now` is in
    /// seconds since 1970.
    pub fn load(directory: &Path, settings: &TlsSettings, now: i64) -> io::Result<TlsConfigs> {
        let mut provider = tokio_rustls::rustls::crypto::ring::default_provider();
        provider.kx_groups.push(&key_exchange::P521);
        let mut configs = TlsConfigs::load_with(provider, directory, settings)?;
        if settings.dials {
            configs.warn_of_own_certificates(settings, now);
        }
        Ok(configs)
    }

    /// Servers that connect to each other usually have the same CAs, so this host can tell what the others will say.
    fn warn_of_own_certificates(&mut self, settings: &TlsSettings, now: i64) {
        let is_asked = settings.client_certificates != ClientCertificates::Ignored;
        let as_server = self.certificates.first().map(|own| (own, PeerRole::Server));
        let as_client = self.certificates.last().filter(|_| is_asked).map(|own| (own, PeerRole::Client));
        let roles = as_server.into_iter().chain(as_client);
        self.warnings.extend(roles.filter_map(|(own, role)| own.warning(&self.authorities, role, now)));
    }

    fn load_with(
        mut provider: CryptoProvider,
        directory: &Path,
        settings: &TlsSettings,
    ) -> io::Result<TlsConfigs> {
        let versions = suites::parse_versions(settings)?;
        suites::select_suites(&mut provider, settings, &versions)?;
        let provider = Arc::new(provider);
        let authorities = Arc::new(Authorities::load(directory, settings)?);
        let loaded = files::load_identity(directory, &settings.identity, &authorities, &provider)?;
        let identity = loaded.certified;
        let mut certificates = vec![loaded.certificate];
        // Without a CA, the only server that can be recognised is this one.
        let own = authorities.is_empty().then(|| identity.cert[0].clone());
        if own.is_some() && settings.dials {
            return Err(invalid_setting(
                "an authority is needed, a file or a directory, to believe other servers",
            ));
        }
        let identity = Arc::new(SingleCertAndKey::from(identity));
        // Each has its own session cache: a client without a certificate must not resume its session as a server.
        let accepting = |clients| server(settings, clients, &provider, &versions, &authorities, &identity);
        let mutual = match authorities.is_empty() {
            true => None,
            false => Some(Arc::new(accepting(ClientCertificates::Required)?)),
        };
        let server = accepting(settings.client_certificates)?;
        let shown = match settings.client_identity.as_ref().filter(|_| own.is_none()) {
            Some(other) => {
                let loaded = files::load_identity(directory, other, &authorities, &provider)?;
                certificates.push(loaded.certificate);
                Arc::new(SingleCertAndKey::from(loaded.certified))
            }
            None => identity.clone(),
        };
        let client = client(&provider, &versions, &authorities, own, shown)?;
        Ok(TlsConfigs {
            server: Arc::new(server),
            mutual,
            client: Arc::new(client),
            accept_timeout: stream::HANDSHAKE_TIMEOUT,
            certificates,
            warnings: authorities.ignored().map(str::to_owned).collect(),
            authorities,
        })
    }
}

/// What a real server would offer its clients, with other cryptography. Relative paths start at the current folder.
pub fn tls_server_config(provider: CryptoProvider, settings: &TlsSettings) -> io::Result<ServerConfig> {
    Ok(Arc::unwrap_or_clone(TlsConfigs::load_with(provider, Path::new("."), settings)?.server))
}

fn server(
    settings: &TlsSettings,
    asked: ClientCertificates,
    provider: &Arc<CryptoProvider>,
    versions: &[&'static SupportedProtocolVersion],
    authorities: &Arc<Authorities>,
    identity: &Arc<SingleCertAndKey>,
) -> io::Result<ServerConfig> {
    if asked != ClientCertificates::Ignored && authorities.is_empty() {
        return Err(invalid_setting(
            "an authority is needed, a file or a directory, to believe clients' certificates",
        ));
    }
    let verifier: Arc<dyn ClientCertVerifier> = match asked {
        ClientCertificates::Ignored => Arc::new(NoClientAuth),
        ClientCertificates::Optional | ClientCertificates::Required => {
            Arc::new(ClientVerifier::new(authorities.clone(), asked == ClientCertificates::Required))
        }
    };
    let mut server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(versions)
        .map_err(io::Error::other)?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(identity.clone());
    server.ignore_client_order = settings.prefer_own_order;
    server.session_storage = match settings.session_cache {
        Some(cache) => Arc::new(sessions::SessionStore::new(cache)),
        None => Arc::new(NoServerSessionStorage {}),
    };
    if settings.session_cache.is_none() {
        server.send_tls13_tickets = 0;
    }
    Ok(server)
}

fn client(
    provider: &Arc<CryptoProvider>,
    versions: &[&'static SupportedProtocolVersion],
    authorities: &Arc<Authorities>,
    own: Option<CertificateDer<'static>>,
    identity: Arc<SingleCertAndKey>,
) -> io::Result<ClientConfig> {
    let trust = ServerVerifier { authorities: authorities.clone(), own };
    Ok(ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(versions)
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trust))
        .with_client_cert_resolver(identity))
}

fn not_configured() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "encryption is not configured")
}

fn invalid_setting(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, what.into())
}
