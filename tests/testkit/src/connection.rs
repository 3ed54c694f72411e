//! A blocking client of a server, and the connection of a replica.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use bytes::BytesMut;
use squall_resp::{Limits, Parsed, RequestParser, Value, decode, encode_command};

/// A request as a list of words.
pub type Request = Vec<Vec<u8>>;

/// The default timeout for a reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long `poll_frame` waits for data.
const POLL_TIMEOUT: Duration = Duration::from_millis(1);

trait Socket: Read + Write + Send + Sync {
    fn set_timeout(&self, timeout: Duration) -> io::Result<()>;
    fn finish_sending(&self) -> io::Result<()>;
}

impl Socket for UnixStream {
    fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.set_read_timeout(Some(timeout))
    }

    fn finish_sending(&self) -> io::Result<()> {
        self.shutdown(Shutdown::Write)
    }
}

impl Socket for TcpStream {
    fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.set_read_timeout(Some(timeout))
    }

    fn finish_sending(&self) -> io::Result<()> {
        self.shutdown(Shutdown::Write)
    }
}

/// The connection of a client. Each call waits for its reply.
pub struct Connection {
    socket: Box<dyn Socket>,
    input: BytesMut,
    timeout: Duration,
}

impl Connection {
    /// Uses a connected Unix socket.
    pub fn over_unix(stream: UnixStream) -> Connection {
        Connection { socket: Box::new(stream), input: BytesMut::new(), timeout: REPLY_TIMEOUT }
    }

    /// Uses a connected TCP socket.
    pub fn over_tcp(stream: TcpStream) -> Connection {
        // Requests are small and each is awaited, so Nagle's algorithm is off.
        let _ = stream.set_nodelay(true);
        Connection { socket: Box::new(stream), input: BytesMut::new(), timeout: REPLY_TIMEOUT }
    }

    /// Sends a request without waiting for its reply.
    pub fn send(&mut self, words: &[Vec<u8>]) -> io::Result<()> {
        let mut request = BytesMut::new();
        encode_command(&mut request, words.iter().map(Vec::as_slice));
        self.socket.write_all(&request)
    }

    /// Sends bytes that hold one or more encoded requests.
    pub fn send_encoded(&mut self, requests: &[u8]) -> io::Result<()> {
        self.socket.write_all(requests)
    }

    /// Sends a request and returns its reply.
    pub fn call(&mut self, words: &[Vec<u8>]) -> io::Result<Value> {
        Ok(decode_frame(&self.call_frame(words)?))
    }

    /// Sends a request and returns the bytes of its reply.
    pub fn call_frame(&mut self, words: &[Vec<u8>]) -> io::Result<Vec<u8>> {
        self.send(words)?;
        self.read_frame()
    }

    /// Closes the sending half of the connection. Replies can still be read.
    pub fn finish_sending(&mut self) -> io::Result<()> {
        self.socket.finish_sending()
    }

    /// Waits until the server closes or resets the connection, and returns all bytes that have not been read yet.
    pub fn read_to_end(&mut self) -> io::Result<Vec<u8>> {
        self.socket.set_timeout(self.timeout)?;
        let mut bytes = self.input.split().to_vec();
        match self.socket.read_to_end(&mut bytes) {
            Err(error) if error.kind() != ErrorKind::ConnectionReset => Err(error),
            _ => Ok(bytes),
        }
    }

    /// Sets the maximum time for a reply.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    /// Waits for the next reply or push message.
    pub fn read_frame(&mut self) -> io::Result<Vec<u8>> {
        self.socket.set_timeout(self.timeout)?;
        loop {
            if let Some(frame) = self.buffered_frame()? {
                return Ok(frame);
            }
            self.receive()?;
        }
    }

    /// Returns the next frame if it has arrived or arrives within a millisecond.
    pub fn poll_frame(&mut self) -> io::Result<Option<Vec<u8>>> {
        if let Some(frame) = self.buffered_frame()? {
            return Ok(Some(frame));
        }
        self.socket.set_timeout(POLL_TIMEOUT)?;
        match self.receive() {
            Ok(()) => self.buffered_frame(),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Turns the connection into that of a replica, and skips the dataset.
    pub fn into_replica(mut self) -> io::Result<ReplicationStream> {
        self.socket.set_timeout(self.timeout)?;
        self.socket.write_all(b"SYNC\r\n")?;
        let header = loop {
            let line_len = self.input.iter().position(|byte| *byte == b'\n').map(|end| end + 1);
            match line_len.map(|len| self.input.split_to(len)) {
                Some(line) if line.starts_with(b"$") => break line,
                Some(line) if line.starts_with(b"-") => {
                    let refusal = String::from_utf8_lossy(&line).trim().to_owned();
                    return Err(io::Error::other(format!("the server rejects SYNC: {refusal}")));
                }
                Some(_) => {}
                None => self.receive()?,
            }
        };
        let len = std::str::from_utf8(&header[1..]).ok().and_then(|text| text.trim().parse().ok());
        let len: usize = len.ok_or_else(|| io::Error::other("the length of the dataset is not a number"))?;
        while self.input.len() < len {
            self.receive()?;
        }
        let _ = self.input.split_to(len);
        Ok(ReplicationStream { connection: self, parser: RequestParser::new() })
    }

    fn buffered_frame(&mut self) -> io::Result<Option<Vec<u8>>> {
        let found =
            decode(&self.input).map_err(|error| io::Error::other(format!("invalid reply: {error}")))?;
        Ok(found.map(|(_, len)| self.input.split_to(len).to_vec()))
    }

    fn receive(&mut self) -> io::Result<()> {
        let mut chunk = [0; 65_536];
        // Interrupted system calls are repeated.
        let read = loop {
            match self.socket.read(&mut chunk) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => break read?,
            }
        };
        match read {
            0 => Err(io::Error::new(ErrorKind::UnexpectedEof, "the server closed the connection")),
            count => {
                self.input.extend_from_slice(&chunk[..count]);
                Ok(())
            }
        }
    }
}

/// The replication stream of a primary.
pub struct ReplicationStream {
    connection: Connection,
    parser: RequestParser,
}

impl ReplicationStream {
    /// Waits for the next replicated command.
    pub fn next_command(&mut self) -> io::Result<Request> {
        loop {
            let input = &mut self.connection.input;
            let parsed = self.parser.parse(input, &Limits::default());
            match parsed.map_err(|error| io::Error::other(format!("invalid command: {error}")))? {
                Parsed::Incomplete => self.connection.receive()?,
                Parsed::Empty { consumed } => drop(input.split_to(consumed)),
                Parsed::Command { consumed } => {
                    let words = self.parser.args(input).iter().map(<[u8]>::to_vec).collect();
                    let _ = input.split_to(consumed);
                    return Ok(words);
                }
            }
        }
    }
}

/// A request from words that are separated by spaces.
pub fn parse_command(line: &str) -> Request {
    line.split(' ').map(|word| word.as_bytes().to_vec()).collect()
}

/// Decodes a complete frame.
pub fn decode_frame(frame: &[u8]) -> Value {
    match decode(frame) {
        Ok(Some((value, _))) => value,
        _ => unreachable!("a frame is one complete reply"),
    }
}
