//! The TLS of one connection, without any I/O. The caller passes in the bytes that arrive, and sends those that the
//! session has for the peer.

use std::io::{self, ErrorKind, Read, Write};
use std::net::Ipv4Addr;
use std::sync::{Arc, OnceLock};

use bytes::{Buf, BytesMut};
use openssl::error::ErrorStack;
use openssl::ssl::{self, ErrorCode, Ssl, SslContext, SslStream};
use openssl::x509::{X509, X509Ref};
use tokio::io::ReadBuf;

use super::{certificate, reason};
use crate::CertifiedNames;

/// The most plain text that one record holds.
const RECORD_BYTES_MAX: usize = 16 << 10;

/// A buffer that has grown beyond this is freed when it is empty, so that idle connections stay small.
const KEPT_BYTES_MAX: usize = 1 << 10;

/// The first byte of a handshake's first record is that of a handshake message, or of an alert.
const FIRST_BYTES: [u8; 2] = [22, 21];

/// A record with the fatal alert `unexpected_message` (RFC 8446, section 6).
const UNEXPECTED_MESSAGE: [u8; 7] = [21, 3, 3, 0, 2, 2, 10];

/// `X509_V_ERR_HOSTNAME_MISMATCH`, for which the crate `openssl` has no constant.
const HOSTNAME_MISMATCH: i32 = 62;

/// What a client asks of a server's certificate, beyond or instead of what its context says.
#[derive(Default)]
pub(super) struct PeerRules {
    /// Whether it needs the name by which the server was dialled.
    pub needs_dialled_name: bool,
    /// With the subject of one of these, it needs no name.
    pub own_certificates: Vec<X509>,
    /// This very certificate needs no CA.
    pub pinned: Option<X509>,
}

/// One side of an encrypted connection.
pub struct Session {
    stream: SslStream<Records>,
    /// Why OpenSSL has refused the peer's certificate.
    refusal: Arc<OnceLock<String>>,
    first_byte: Option<u8>,
    state: State,
}

enum State {
    Handshaking,
    Open,
    /// The peer has sent close_notify. It may still read.
    Closed,
    /// OpenSSL must not be called again. Each later call returns this error.
    Failed(ErrorKind, String),
}

/// The encrypted side of a session, which OpenSSL reads and writes.
#[derive(Default)]
struct Records {
    received: Queue,
    unsent: Queue,
}

#[derive(Default)]
struct Queue {
    bytes: BytesMut,
    is_large: bool,
}

impl Session {
    /// The server's side. It judges certificates as at `now`, in seconds since 1970, or else by the system's clock.
    pub(super) fn accept(context: &SslContext, now: Option<i64>) -> io::Result<Session> {
        let mut ssl = Ssl::new(context)?;
        ssl.set_accept_state();
        if let Some(now) = now {
            ssl.param_mut().set_time(now);
        }
        Session::new(ssl, PeerRules::default())
    }

    /// The client's side.
    pub(super) fn connect(context: &SslContext, host: &str, rules: PeerRules) -> io::Result<Session> {
        let mut ssl = Ssl::new(context)?;
        ssl.set_connect_state();
        // A proxy may choose the server by this name. RFC 6066 does not allow an address in its place.
        if host.parse::<Ipv4Addr>().is_err() && !host.contains(':') {
            // No certificate has the dot with which a resolver is told that a name is complete.
            let name = host.strip_suffix('.').unwrap_or(host);
            ssl.set_hostname(name)?;
            if rules.needs_dialled_name {
                ssl.param_mut().set_host(name)?;
            }
        }
        Session::new(ssl, rules)
    }

    fn new(mut ssl: Ssl, rules: PeerRules) -> io::Result<Session> {
        let refusal = Arc::new(OnceLock::new());
        let noted = Arc::clone(&refusal);
        let mode = ssl.verify_mode();
        ssl.set_verify_callback(mode, move |is_valid, verification| {
            let shown = verification.chain().and_then(|chain| chain.get(0));
            // OpenSSL calls this for each fault, so an excused name excuses no other.
            let lacks_name = verification.error().as_raw() == HOSTNAME_MISMATCH;
            let is_accepted = is_valid || shown.is_some_and(|shown| rules.excuse(shown, lacks_name));
            if !is_accepted {
                let advice = if lacks_name { rules.advice() } else { "" };
                noted.get_or_init(|| certificate::refusal(verification) + advice);
            }
            is_accepted
        });
        let stream = SslStream::new(ssl, Records::default())?;
        Ok(Session { stream, refusal, first_byte: None, state: State::Handshaking })
    }

    /// Takes bytes that the peer has sent.
    pub fn receive(&mut self, bytes: &[u8]) {
        self.first_byte = self.first_byte.or(bytes.first().copied());
        self.stream.get_mut().received.push(bytes);
    }

    /// The bytes that have to be sent to the peer. After an error, they end with the alert that tells it why.
    pub fn unsent(&self) -> &[u8] {
        &self.stream.get_ref().unsent.bytes
    }

    /// Notes that the first `count` of the [unsent](Session::unsent) bytes have been sent.
    pub fn mark_sent(&mut self, count: usize) {
        self.stream.get_mut().unsent.advance(count);
    }

    /// Continues the handshake with what has been received, and returns whether it is over.
    ///
    /// A client that is refused gets `PermissionDenied`, and a server that is refused `InvalidData`.
    pub fn handshake(&mut self) -> io::Result<bool> {
        match &self.state {
            State::Open | State::Closed => return Ok(true),
            State::Failed(kind, text) => return Err(io::Error::new(*kind, text.as_str())),
            State::Handshaking => {}
        }
        match self.stream.do_handshake() {
            Ok(()) => self.state = State::Open,
            Err(error) if error.code() == ErrorCode::WANT_READ => return Ok(false),
            Err(error) => return Err(self.fail(&error)),
        }
        // OpenSSL keeps errors for each thread. One that this handshake has got over would fail another connection's read.
        ErrorStack::get();
        Ok(true)
    }

    /// Decrypts as much of what has been received as `plain` takes. An error that follows some text is returned by the
    /// next call.
    pub fn read(&mut self, plain: &mut ReadBuf<'_>) -> io::Result<()> {
        let before = plain.filled().len();
        if !self.handshake()? {
            return Ok(());
        }
        while matches!(self.state, State::Open) {
            // Space has to be zeroed for OpenSSL, so it gets no more than it can fill.
            let available = self.stream.ssl().pending() + self.stream.get_ref().received.bytes.len();
            let space = available.min(RECORD_BYTES_MAX).min(plain.remaining());
            if space == 0 {
                break;
            }
            match self.stream.ssl_read(plain.initialize_unfilled_to(space)) {
                Ok(count) => plain.advance(count),
                Err(error) if error.code() == ErrorCode::WANT_READ => break,
                Err(error) if error.code() == ErrorCode::ZERO_RETURN => self.state = State::Closed,
                Err(error) if plain.filled().len() == before => return Err(self.fail(&error)),
                Err(error) => drop(self.fail(&error)),
            }
        }
        Ok(())
    }

    /// Whether the peer has ended the session, and all of its text has been read.
    pub fn is_closed(&self) -> bool {
        matches!(self.state, State::Closed)
    }

    /// Encrypts all of `plain`. The handshake has to be over.
    pub fn write(&mut self, plain: &[u8]) -> io::Result<()> {
        if !self.handshake()? {
            return Err(ErrorKind::NotConnected.into());
        }
        self.stream.ssl_write(plain).map(drop).map_err(|error| self.fail(&error))
    }

    /// Adds close_notify to the unsent bytes. Without it, the peer would report a truncated stream.
    pub fn close(&mut self) {
        let is_sent = self.stream.get_shutdown().contains(ssl::ShutdownState::SENT);
        if matches!(self.state, State::Open | State::Closed) && !is_sent {
            let _ = self.stream.shutdown();
        }
    }

    /// The names in the peer's certificate, if it has sent one and OpenSSL has accepted it.
    pub fn certified_names(&self) -> Option<CertifiedNames> {
        let is_accepted = matches!(self.state, State::Open | State::Closed);
        let certificate = self.stream.ssl().peer_certificate().filter(|_| is_accepted)?;
        Some(certificate::certified_names(&certificate))
    }

    fn fail(&mut self, error: &ssl::Error) -> io::Error {
        let is_server = self.stream.ssl().is_server();
        let is_plain = self.first_byte.is_some_and(|byte| !FIRST_BYTES.contains(&byte));
        // OpenSSL hangs up on such a client without a word. From an alert, a replica learns that it lacks `tls-replication`.
        if is_plain && is_server && self.unsent().is_empty() {
            self.stream.get_mut().unsent.push(&UNEXPECTED_MESSAGE);
        }
        let cause = match self.refusal.get() {
            Some(refusal) => format!("invalid peer certificate: {refusal}"),
            None if is_plain && is_server => "the peer does not speak TLS".to_owned(),
            None if is_plain => "there is no TLS at this port".to_owned(),
            None => error.ssl_error().map_or_else(|| error.to_string(), |errors| reason(errors).to_owned()),
        };
        let (kind, text) = match self.state {
            State::Handshaking if is_server => (ErrorKind::PermissionDenied, format!("TLS: {cause}")),
            _ => (ErrorKind::InvalidData, cause),
        };
        self.state = State::Failed(kind, text.clone());
        io::Error::new(kind, text)
    }
}

impl PeerRules {
    /// Whether a fault that OpenSSL has found in the certificate does not count.
    fn excuse(&self, shown: &X509Ref, lacks_name: bool) -> bool {
        self.pinned.as_deref() == Some(shown)
            || lacks_name && self.own_certificates.iter().any(|own| certificate::has_subject_of(shown, own))
    }

    /// What the log adds if a certificate lacks a name.
    fn advice(&self) -> &'static str {
        match self.needs_dialled_name {
            true => {
                "; it needs the name that was dialled or this server's subject, unless tls-expected-peer-name lists its name"
            }
            false => "; it needs a name of tls-expected-peer-name",
        }
    }
}

impl Read for Records {
    fn read(&mut self, space: &mut [u8]) -> io::Result<usize> {
        if self.received.bytes.is_empty() {
            return Err(ErrorKind::WouldBlock.into());
        }
        let count = (&self.received.bytes[..]).read(space)?;
        self.received.advance(count);
        Ok(count)
    }
}

impl Write for Records {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.unsent.push(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Queue {
    fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
        self.is_large |= self.bytes.len() > KEPT_BYTES_MAX;
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
        if self.is_large && self.bytes.is_empty() {
            *self = Queue::default();
        }
    }
}
