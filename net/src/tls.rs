//! TLS settings: the host's own certificates, the CAs that it accepts, and the protocols and suites of a handshake.
//! These are values only; the host reads the files.

/// A certificate chain and its private key, as PEM files.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Identity {
    /// Path of the certificate chain.
    pub certificate_file: String,
    /// Path of the private key.
    pub key_file: String,
    /// Password of an encrypted key; empty if the key is not encrypted.
    pub key_password: String,
}

/// Whether clients must send a certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientCertificates {
    /// Clients are not asked for a certificate.
    Ignored,
    /// A client may send a certificate, which must then be valid.
    Optional,
    /// Clients must send a valid certificate.
    Required,
}

/// The names in a peer's certificate.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CertifiedNames {
    /// The common name of the subject.
    pub common_name: Option<String>,
    /// URIs among the alternative names.
    pub uris: Vec<String>,
}

/// When the certificates in use expire, in seconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CertificateExpiry {
    /// The host's certificate.
    pub server: i64,
    /// The certificate for outgoing connections, if there is one.
    pub client: Option<i64>,
    /// The first to expire among the issuers of these two. Other CA certificates do not count.
    pub authority: Option<i64>,
}

/// Limits of the session cache, which shortens the handshakes of returning clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SessionCache {
    /// The maximum number of stored sessions.
    pub sessions_max: usize,
    /// Sessions expire after this time.
    pub lifetime_seconds: u64,
}

/// All TLS settings. Relative paths start at the host's directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TlsSettings {
    /// The host's certificate.
    pub identity: Identity,
    /// Certificate for outgoing connections, if it differs from `identity`.
    pub client_identity: Option<Identity>,
    /// A file with CA certificates, a directory of such files, or both; empty if unused.
    pub authorities_file: String,
    /// A directory of CA certificates, under the names that `openssl rehash` gives them.
    pub authorities_directory: String,
    /// Whether clients must send a certificate.
    pub client_certificates: ClientCertificates,
    /// Whether this host opens TLS connections itself. If it does, a CA must be configured.
    pub dials: bool,
    /// Names with spaces between them. Servers that this host dials, and those that connect to a port for servers, have to
    /// show one of them. If it is empty, a server that is dialled by name has to show that name or this host's own subject.
    pub expected_peer_names: String,
    /// Whether a dialled server with this host's own subject needs none of `expected_peer_names`. It is for a tool that
    /// asks the server whose settings these are.
    pub asks_own_server: bool,
    /// `TLSv1.2`, `TLSv1.3` or both, separated by spaces; empty: those of them that the system allows.
    pub protocols: String,
    /// TLS 1.2 suites as a cipher list of OpenSSL; empty: the system's.
    pub ciphers: String,
    /// The names of TLS 1.3 suites, separated by colons; empty: the system's.
    pub cipher_suites: String,
    /// The groups for the exchange of keys, separated by colons; empty: the system's.
    pub groups: String,
    /// Whether this host's order of suites wins over the client's.
    pub prefer_own_order: bool,
    /// Limits of the session cache; `None` turns it off.
    pub session_cache: Option<SessionCache>,
}
