//! A connection to the server of a URL, with its login and TLS. No message of this file contains the password.

use std::io::{Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use bytes::BytesMut;
use openssl::ssl::{self, HandshakeError, SslConnector, SslMethod};
use openssl::x509::store::X509StoreBuilder;
use percent_encoding::percent_decode_str;
use squall_net::real::tls::{read_certificates, read_private_key};
use squall_resp::{Value, decode, encode_command};
use squall_scenario_format::access::DEFAULT_PORT;
use url::Url;

const TIMEOUT: Duration = Duration::from_secs(10);
/// `INFO ALL` has some tens of kilobytes.
const REPLY_BYTES_MAX: usize = 16 << 20;
/// redis-cli takes a password from this variable, too.
const PASSWORD_VARIABLE: &str = "REDISCLI_AUTH";

/// The files of TLS and the name to expect, called as the options of redis-cli.
#[derive(Clone, Default)]
pub struct TlsFiles {
    pub cacert: Option<PathBuf>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    /// The name in the server's certificate, if the URL has another one, as that of a tunnel does.
    pub sni: Option<String>,
}

trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

pub(super) struct Connection {
    stream: Box<dyn Stream>,
    /// The host and the port, or the path of a socket.
    pub(super) address: String,
}

impl Connection {
    pub(super) fn open(url: &str, tls: &TlsFiles) -> Result<Connection, String> {
        let (scheme, rest) = url.split_once("://").unwrap_or_default();
        // A password may contain any character, even if it should have been escaped. So only the rest is parsed.
        let (login, place) = rest.rsplit_once('@').unwrap_or(("", rest));
        let place = place.split('?').next().unwrap_or_default();
        let mut connection = match scheme {
            "redis" | "valkey" => Connection::over_tcp(place, None)?,
            "rediss" | "valkeys" => Connection::over_tcp(place, Some(tls))?,
            "unix" => Connection::over_unix_socket(place)?,
            _ => return Err("the URL of a server begins with redis://, rediss:// or unix://".to_owned()),
        };
        connection.log_in(login)?;
        Ok(connection)
    }

    fn over_tcp(place: &str, tls: Option<&TlsFiles>) -> Result<Connection, String> {
        let url =
            Url::parse(&format!("redis://{place}")).map_err(|error| format!("the URL is wrong: {error}"))?;
        let host = url.host_str().ok_or("the URL names no host, as redis://localhost:6379 does")?;
        let port = url.port().unwrap_or(DEFAULT_PORT);
        let address = format!("{host}:{port}");
        let host = host.trim_matches(['[', ']']);
        let socket = connect(host, port).map_err(|error| format!("{address}: {error}"))?;
        let Some(files) = tls else { return Ok(Connection { stream: Box::new(socket), address }) };
        let connector = files.connector().map_err(|error| error.to_string())?;
        let stream =
            connector.connect(files.sni.as_deref().unwrap_or(host), socket).map_err(|error| match error {
                HandshakeError::WouldBlock(_) => {
                    format!("{address}: no answer to TLS; a port without it needs redis://")
                }
                error => format!("{address}: {}", tls_failure(error)),
            })?;
        Ok(Connection { stream: Box::new(stream), address })
    }

    fn over_unix_socket(path: &str) -> Result<Connection, String> {
        let socket = UnixStream::connect(path).map_err(|error| format!("{path}: {error}"))?;
        socket.set_read_timeout(Some(TIMEOUT)).map_err(|error| format!("{path}: {error}"))?;
        Ok(Connection { stream: Box::new(socket), address: path.to_owned() })
    }

    /// As for redis-cli, a login without a colon is a password, unless the variable supplies that.
    fn log_in(&mut self, login: &str) -> Result<(), String> {
        let (user, password) = match (login.split_once(':'), std::env::var(PASSWORD_VARIABLE)) {
            (Some((user, password)), _) if !password.is_empty() => (user, unescaped(password)),
            (_, Ok(password)) => (login.trim_end_matches(':'), password.into_bytes()),
            (None, Err(_)) if !login.is_empty() => ("", unescaped(login)),
            _ => return Ok(()),
        };
        let user = unescaped(user);
        let request: &[&[u8]] =
            if user.is_empty() { &[b"AUTH", &password] } else { &[b"AUTH", &user, &password] };
        match self.call(request)? {
            // An error may quote the request.
            Value::Error(_) => {
                Err(format!("{}: the server has refused the user or the password", self.address))
            }
            _ => Ok(()),
        }
    }

    /// An error of the server is a reply like any other.
    pub(super) fn call(&mut self, request: &[&[u8]]) -> Result<Value, String> {
        self.exchange(request).map_err(|error| format!("{}: {error}", self.address))
    }

    fn exchange(&mut self, request: &[&[u8]]) -> Result<Value, String> {
        let mut encoded = BytesMut::new();
        encode_command(&mut encoded, request.iter().copied());
        self.stream.write_all(&encoded).and_then(|()| self.stream.flush()).map_err(explained)?;
        let mut received = Vec::new();
        let mut chunk = vec![0; 64 << 10];
        while received.len() < REPLY_BYTES_MAX {
            let count = self.stream.read(&mut chunk).map_err(explained)?;
            if count == 0 {
                return Err(explained(std::io::ErrorKind::ConnectionReset.into()));
            }
            received.extend(&chunk[..count]);
            match decode(&received) {
                Ok(Some((reply, _))) => return Ok(reply),
                Ok(None) => {}
                Err(_) => break,
            }
        }
        Err("the reply is not one of Redis".to_owned())
    }
}

fn connect(host: &str, port: u16) -> std::io::Result<TcpStream> {
    let mut result = Err(std::io::ErrorKind::NotFound.into());
    for address in (host, port).to_socket_addrs()? {
        result = result.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
    }
    let socket = result?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.set_write_timeout(Some(TIMEOUT))?;
    Ok(socket)
}

fn explained(error: std::io::Error) -> String {
    use std::io::ErrorKind::{ConnectionReset, TimedOut, WouldBlock};
    match error.kind() {
        WouldBlock | TimedOut => format!("no reply within {} s", TIMEOUT.as_secs()),
        ConnectionReset => "the server has closed the connection; a port with TLS needs rediss://, and may need --cert and --key".to_owned(),
        // In TLS 1.3, a server refuses the client's certificate only after the client's part of the handshake.
        _ if error.get_ref().is_some_and(|cause| cause.is::<ssl::Error>()) => tls_failure(error),
        _ => error.to_string(),
    }
}

fn tls_failure(error: impl std::fmt::Display) -> String {
    format!("TLS has failed: {error}; see --cacert, --sni, --cert and --key")
}

/// Replaces the escapes of a URL, such as `%40`.
fn unescaped(text: &str) -> Vec<u8> {
    percent_decode_str(text).collect()
}

impl TlsFiles {
    /// A client that checks the server's name, and trusts `cacert`, or else the CAs of the operating system.
    fn connector(&self) -> std::io::Result<SslConnector> {
        let mut connector = SslConnector::builder(SslMethod::tls_client())?;
        if let Some(file) = &self.cacert {
            let mut trusted = X509StoreBuilder::new()?;
            for certificate in read_certificates(&std::path::absolute(file)?)? {
                trusted.add_cert(certificate)?;
            }
            connector.set_cert_store(trusted.build());
        } else if let Some(bundle) = openssl_probe::probe().cert_file {
            // The static release's own OpenSSL does not know where this system keeps them.
            connector.set_ca_file(bundle)?;
        }
        if let Some((cert, key)) = self.cert.as_ref().zip(self.key.as_ref()) {
            let mut chain = read_certificates(&std::path::absolute(cert)?)?;
            connector.set_certificate(&chain.remove(0))?;
            for intermediate in chain {
                connector.add_extra_chain_cert(intermediate)?;
            }
            let secret = read_private_key(&std::path::absolute(key)?, "")?;
            let mismatch =
                |_| std::io::Error::other(format!("{}: it is not the key of --cert", key.display()));
            connector.set_private_key(&secret).map_err(mismatch)?;
        }
        Ok(connector.build())
    }
}
