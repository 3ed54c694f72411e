//! Many TLS clients that connect at once. The tests count the handshakes that others wait for, since times vary with the
//! machine's load.

use std::io::{self, Read, Write};
use std::net::TcpStream;

use openssl::ssl::{Ssl, SslContext, SslMethod, SslStream};

use crate::encryption::{connect, options, ping, prepared, start};
use crate::harness::{Program, Server, eventually, free_port};

const CROWD: usize = 400;

/// Keeps what a client sends, and never answers.
struct Recording(Vec<u8>);

impl Read for Recording {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::ErrorKind::WouldBlock.into())
    }
}

impl Write for Recording {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The first message of a handshake whose exchange of keys is slow.
fn costly_hello() -> Vec<u8> {
    let mut context = SslContext::builder(SslMethod::tls_client()).expect("a context");
    context.set_groups_list("ffdhe4096").expect("OpenSSL has it");
    let session = Ssl::new(&context.build()).expect("a session");
    let mut stream = SslStream::new(session, Recording(Vec::new())).expect("a stream");
    stream.connect().expect_err("nobody answers");
    stream.get_ref().0.clone()
}

/// Connections that say nothing yet.
fn silent_crowd(server: &Server, port: u16) -> Vec<TcpStream> {
    let crowd = (0..CROWD).map(|_| TcpStream::connect(("127.0.0.1", port)).expect("it listens")).collect();
    eventually("all are accepted", || {
        server.info("connected_clients").parse().is_ok_and(|count: usize| count > CROWD)
    });
    crowd
}

fn answered(crowd: &[TcpStream]) -> usize {
    crowd.iter().filter(|socket| socket.peek(&mut [0]).is_ok()).count()
}

#[test]
fn a_crowd_delays_neither_connected_clients_nor_one_that_comes_later() {
    let (authority, _) = prepared();
    let hello = costly_hello();
    for threads in ["1", "2"] {
        let port = free_port();
        let more = ["--tls-auth-clients", "no", "--io-threads", threads, "--tls-groups", "X25519:ffdhe4096"];
        let server = start(Program::Squall, &options(&authority, port, &more));
        let mut connected = connect(&authority, port);
        ping(&mut connected);
        let mut crowd = silent_crowd(&server, port);
        // Silent clients occupy no thread, or this one would wait until their time is up.
        ping(&mut connect(&authority, port));

        server.signal("STOP");
        for socket in &mut crowd {
            socket.write_all(&hello).expect("sent");
            socket.set_nonblocking(true).expect("set");
        }
        server.signal("CONT");
        eventually("the handshakes have begun", || answered(&crowd) > 0);
        ping(&mut connected);
        ping(&mut connect(&authority, port));
        let count = answered(&crowd);
        assert!(count < CROWD / 2, "with {threads} threads, they have waited for {count} handshakes");
        let first = crowd.iter().find_map(|mut socket| {
            let mut byte = [0];
            socket.read_exact(&mut byte).ok().map(|()| byte[0])
        });
        assert_eq!(first, Some(22), "the crowd gets messages of a handshake, and no alerts");
    }
}
