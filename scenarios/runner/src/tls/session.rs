//! The server's TLS session for a guest, with the same bytes in every run.

use std::io;
use std::path::Path;

use squall_net::real::tls::{Session, TlsConfigs};
use squall_net::{CertifiedNames, TlsSettings};
use tokio::io::ReadBuf;

use super::fixed_randomness;

/// The most plain text that one record holds.
pub(super) const RECORD_BYTES: usize = 16 << 10;

/// Reads the user's files, and fails as the real server would at `now`, in seconds since 1970. No session is resumed.
pub(crate) fn server_config(settings: TlsSettings, now: i64) -> io::Result<TlsConfigs> {
    let settings = TlsSettings { session_cache: None, ..settings };
    fixed_randomness::during(|| TlsConfigs::load(Path::new("."), &settings, now))
}

/// A [`Session`] whose every call into OpenSSL is without entropy.
pub(super) struct SimulatedSession(Session);

impl SimulatedSession {
    /// A session that judges certificates as at `now`.
    pub fn accept(config: &TlsConfigs, now: i64) -> io::Result<SimulatedSession> {
        fixed_randomness::during(|| config.accept_at(now)).map(SimulatedSession)
    }

    /// Appends what the client has said in `bytes` to `plain`. Returns whether it has ended the session.
    pub fn decrypt(&mut self, bytes: &[u8], plain: &mut Vec<u8>) -> io::Result<bool> {
        self.0.receive(bytes);
        let mut space = [0; RECORD_BYTES];
        loop {
            let mut text = ReadBuf::new(&mut space);
            fixed_randomness::during(|| self.0.read(&mut text))?;
            if text.filled().is_empty() {
                return Ok(self.0.is_closed());
            }
            plain.extend(text.filled());
        }
    }

    pub fn is_handshaking(&mut self) -> io::Result<bool> {
        fixed_randomness::during(|| self.0.handshake()).map(|is_over| !is_over)
    }

    pub fn encrypt(&mut self, plain: &[u8]) -> io::Result<()> {
        fixed_randomness::during(|| self.0.write(plain))
    }

    pub fn close(&mut self) {
        fixed_randomness::during(|| self.0.close());
    }

    /// Moves the records for the client to the end of `output`, and returns their length.
    pub fn take_records(&mut self, output: &mut Vec<u8>) -> usize {
        let length = self.0.unsent().len();
        output.extend(self.0.unsent());
        self.0.mark_sent(length);
        length
    }

    pub fn certified_names(&self) -> Option<CertifiedNames> {
        self.0.certified_names()
    }
}
