//! TLS for a measured server and its load: a certificate, a port, and the client's side.

use std::io::{Read, Write};
use std::net::TcpStream;

use squall_testkit::{Authority, TlsClient, free_port};

use crate::Failure;

pub struct Tls {
    port: u16,
    authority: Authority,
}

impl Tls {
    /// Makes a certificate, and chooses a free port.
    pub fn prepare() -> Tls {
        let authority = Authority::create();
        authority.certify("server");
        Tls { port: free_port(), authority }
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// The server's arguments for a second port, with TLS.
    pub fn arguments(&self) -> Vec<String> {
        let pairs = [
            ("--tls-port", self.port.to_string()),
            ("--tls-cert-file", self.authority.file("server.crt")),
            ("--tls-key-file", self.authority.file("server.key")),
            ("--tls-ca-cert-file", self.authority.file("ca.crt")),
            ("--tls-auth-clients", "no".to_owned()),
        ];
        pairs.into_iter().flat_map(|(name, value)| [name.to_owned(), value]).collect()
    }

    /// Completes the handshake. The reply to the PING comes after the session tickets, so later reads find only
    /// replies.
    pub fn connect(&self, socket: TcpStream) -> Result<TlsClient, Failure> {
        let mut stream = self.authority.connect(socket);
        stream.write_all(b"PING\r\n")?;
        stream.read_exact(&mut [0; b"+PONG\r\n".len()])?;
        Ok(stream)
    }
}
