//! TLS for a measured server and its load: a certificate, a port, and the client's side.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use squall_testkit::free_port;
use tempfile::TempDir;

use crate::Failure;

const CERTIFICATE: &str = "server.crt";
const KEY: &str = "server.key";
const NAME: &str = "localhost";

pub struct Tls {
    port: u16,
    /// Has the certificate and its key.
    directory: TempDir,
    client: Arc<ClientConfig>,
}

impl Tls {
    /// Makes a certificate, and chooses a free port.
    pub fn prepare() -> Result<Tls, Failure> {
        let made = rcgen::generate_simple_self_signed([NAME.to_owned()])?;
        let directory = tempfile::tempdir()?;
        fs::write(directory.path().join(CERTIFICATE), made.cert.pem())?;
        fs::write(directory.path().join(KEY), made.signing_key.serialize_pem())?;
        let mut trusted = RootCertStore::empty();
        trusted.add(made.cert.der().clone())?;
        let client = ClientConfig::builder().with_root_certificates(trusted).with_no_client_auth();
        let port = free_port();
        Ok(Tls { port, directory, client: Arc::new(client) })
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// The server's arguments for a second port, with TLS.
    pub fn arguments(&self) -> Vec<String> {
        let path = |file| self.directory.path().join(file).display().to_string();
        let pairs = [
            ("--tls-port", self.port.to_string()),
            ("--tls-cert-file", path(CERTIFICATE)),
            ("--tls-key-file", path(KEY)),
            ("--tls-ca-cert-file", path(CERTIFICATE)),
            ("--tls-auth-clients", "no".to_owned()),
        ];
        pairs.into_iter().flat_map(|(name, value)| [name.to_owned(), value]).collect()
    }

    /// Completes the handshake. The reply to the PING comes after the session tickets, so later reads find only
    /// replies.
    pub fn connect(&self, socket: TcpStream) -> Result<StreamOwned<ClientConnection, TcpStream>, Failure> {
        let connection = ClientConnection::new(self.client.clone(), ServerName::try_from(NAME)?)?;
        let mut stream = StreamOwned::new(connection, socket);
        stream.write_all(b"PING\r\n")?;
        stream.read_exact(&mut [0; b"+PONG\r\n".len()])?;
        Ok(stream)
    }
}
