//! TLS by the system's OpenSSL, which parses and judges all certificates. [`files`] reads certificates and keys,
//! [`authorities`] those of the CAs, and [`context`] turns the settings into OpenSSL's. [`session`] encrypts one connection
//! without any I/O, so the simulator uses it too, and [`stream`] joins it to a socket. [`handshakes`] has the threads
//! that compute handshakes.
//!
//! The certificate of another server must come from a configured CA, and have a name that the settings expect. Without such
//! names, a server that is dialled by name has to show that name, or this host's own subject, since the servers of one
//! deployment often share a certificate. An IP address is not compared, because addresses change.

mod authorities;
mod certificate;
mod context;
mod files;
mod handshakes;
mod session;
mod stream;

use std::io;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use openssl::error::ErrorStack;
use openssl::ssl::SslContext;
use openssl::x509::X509;
use tokio::net::TcpStream;

use crate::{CertificateExpiry, ClientCertificates, TlsSettings};

pub use authorities::{Authorities, PeerRole};
pub use certificate::unix_seconds;
use files::OwnCertificate;
pub use files::{read_certificates, read_private_key};
use handshakes::{Handshakes, Urgency};
use session::PeerRules;
pub use session::Session;
pub(super) use stream::TlsSocket;

/// The settings for new connections; empty until `Host::configure_tls` has succeeded. All listeners share them, so a
/// renewed certificate takes effect on existing listeners.
#[derive(Clone, Default)]
pub(super) struct SharedTlsConfigs {
    current: Arc<RwLock<Option<TlsConfigs>>>,
    handshakes: Handshakes,
}

/// Certificates and keys that have been read and match each other.
pub struct TlsConfigs {
    server: SslContext,
    /// For connections of other servers, which always need a certificate. `None` if no CA is configured.
    mutual: Option<SslContext>,
    client: SslContext,
    /// This host's certificate if no CA is configured, so that `status` and the health checks recognise their own server.
    pinned: Option<X509>,
    /// How long the handshake of an accepted connection may take.
    accept_timeout: Duration,
    /// The server's certificate, and that for outgoing connections if it is another.
    certificates: Vec<OwnCertificate>,
    /// What an operator should know about these files.
    warnings: Vec<String>,
    /// What all this was made from.
    settings: TlsSettings,
    digest_of_files: [u8; 32],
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
    /// Puts `settings` into force; see [`TlsConfigs::load`]. The contexts stay if neither the settings nor the files have
    /// changed, because new ones resume no session, and each connection keeps its old ones in memory.
    pub fn configure(&self, directory: &Path, settings: &TlsSettings, now: i64) -> io::Result<()> {
        let digest = files::digest(directory, settings);
        let is_current = |it: &TlsConfigs| it.settings == *settings && it.digest_of_files == digest;
        if self.current().as_ref().is_some_and(is_current) {
            return Ok(());
        }
        self.replace(TlsConfigs::load(directory, settings, now)?, now)
    }

    /// An expired certificate does not replace another one. The first settings may have one, because a server that
    /// does not start would also be lost to its clients without TLS.
    fn replace(&self, prepared: TlsConfigs, now: i64) -> io::Result<()> {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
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
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(prepared) = current.as_mut() {
            prepared.accept_timeout = timeout;
        }
    }

    fn current(&self) -> RwLockReadGuard<'_, Option<TlsConfigs>> {
        self.current.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the server's side of a handshake.
    pub fn accept(&self, stream: TcpStream, accepts: Accepts) -> io::Result<TlsSocket> {
        let prepared = self.current();
        let prepared = prepared.as_ref().ok_or_else(not_configured)?;
        let (context, urgency) = match accepts {
            Accepts::Clients => (&prepared.server, Urgency::Newcomer),
            Accepts::Servers => (prepared.mutual.as_ref().ok_or_else(not_configured)?, Urgency::Urgent),
        };
        let session = Session::accept(context, None)?;
        Ok(TlsSocket::new(session, stream, prepared.accept_timeout, self.handshakes.clone(), urgency))
    }

    /// Performs a handshake as the client of `host`.
    pub async fn connect(&self, host: &str, stream: TcpStream) -> io::Result<TlsSocket> {
        let session = {
            let prepared = self.current();
            let prepared = prepared.as_ref().ok_or_else(not_configured)?;
            Session::connect(&prepared.client, host, prepared.rules_for_dialled())?
        };
        let threads = self.handshakes.clone();
        let mut socket = TlsSocket::new(session, stream, stream::HANDSHAKE_TIMEOUT, threads, Urgency::Urgent);
        socket.finish_handshake().await?;
        Ok(socket)
    }
}

impl TlsConfigs {
    /// Reads all files that `settings` name; relative paths start at `directory`. Blocks on the disk. `now` is in
    /// seconds since 1970.
    pub fn load(directory: &Path, settings: &TlsSettings, now: i64) -> io::Result<TlsConfigs> {
        // Taken first, so that a file which is replaced during the load counts as changed the next time.
        let digest_of_files = files::digest(directory, settings);
        let authorities = Authorities::load(directory, settings)?;
        let load = |identity| OwnCertificate::load(directory, identity, &authorities, now);
        let as_server = load(&settings.identity)?;
        let asks_clients = settings.client_certificates != ClientCertificates::Ignored;
        if authorities.is_empty() && (settings.dials || asks_clients) {
            let peers = if settings.dials { "other servers" } else { "clients' certificates" };
            return Err(invalid_setting(format!(
                "an authority is needed, a file or a directory, to believe {peers}"
            )));
        }
        let pinned = authorities.is_empty().then(|| as_server.certificate.clone());
        let other = settings.client_identity.as_ref().filter(|_| pinned.is_none()).map(load).transpose()?;
        let as_client = other.as_ref().unwrap_or(&as_server);

        // Each has its own session cache: a client without a certificate must not resume its session as a server.
        let server = context::for_clients(settings, &as_server, &authorities)?;
        let mutual =
            pinned.is_none().then(|| context::for_servers(settings, &as_server, &authorities)).transpose()?;
        let client = context::client(settings, as_client, &authorities)?;

        let mut warnings: Vec<String> = authorities.ignored().map(str::to_owned).collect();
        // Servers that connect to each other usually have the same CAs, so this host can tell what the others will say.
        if settings.dials {
            warnings.extend(as_server.warning(&authorities, PeerRole::Server, now)?);
        }
        if settings.dials && asks_clients {
            warnings.extend(as_client.warning(&authorities, PeerRole::Client, now)?);
        }
        let certificates = [as_server].into_iter().chain(other).collect();
        let accept_timeout = stream::HANDSHAKE_TIMEOUT;
        Ok(TlsConfigs {
            server,
            mutual,
            client,
            pinned,
            accept_timeout,
            certificates,
            warnings,
            settings: settings.clone(),
            digest_of_files,
        })
    }

    fn rules_for_dialled(&self) -> PeerRules {
        let needs_dialled_name = self.settings.expected_peer_names.is_empty();
        let own = self.certificates.iter().filter(|_| needs_dialled_name || self.settings.asks_own_server);
        let own_certificates = own.map(|own| own.certificate.clone()).collect();
        PeerRules { needs_dialled_name, own_certificates, pinned: self.pinned.clone() }
    }

    /// The server's side of a client's connection. It judges certificates as at `now`, in seconds since 1970.
    pub fn accept_at(&self, now: i64) -> io::Result<Session> {
        Session::accept(&self.server, Some(now))
    }
}

fn not_configured() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "encryption is not configured")
}

fn invalid_setting(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, what.into())
}

/// What OpenSSL has found wrong, without its error codes and the lines of its source.
fn reason(errors: &ErrorStack) -> &'static str {
    errors.errors().iter().find_map(|error| error.reason()).unwrap_or("OpenSSL gives no reason")
}
