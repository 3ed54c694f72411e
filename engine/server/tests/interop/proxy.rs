//! A connection that can be broken: forwards to a server until it is cut.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use crate::harness::Server;

pub struct Proxy {
    port: u16,
    state: Arc<Mutex<State>>,
}

struct State {
    target: u16,
    plugged: bool,
    /// Of what the server is sent.
    latency: Duration,
    /// Both ends of all connections so far. Some may be closed.
    streams: Vec<TcpStream>,
}

impl Proxy {
    pub fn to(server: &Server) -> Proxy {
        Proxy::with_latency(server, Duration::ZERO)
    }

    pub fn with_latency(server: &Server, latency: Duration) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = listener.local_addr().expect("a bound address").port();
        let state = Arc::new(Mutex::new(State {
            target: server.port(),
            plugged: true,
            latency,
            streams: Vec::new(),
        }));
        let shared = Arc::clone(&state);
        // The thread ends with the process.
        thread::spawn(move || {
            for near in listener.incoming().flatten() {
                connect(near, &shared);
            }
        });
        Proxy { port, state }
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// Breaks all connections, and every later one until [`plug`](Self::plug).
    pub fn cut(&self) {
        let mut state = self.state.lock().expect("the state");
        state.plugged = false;
        for stream in state.streams.drain(..) {
            // The connection may be closed already.
            let _ = stream.shutdown(Shutdown::Both);
        }
    }

    pub fn plug(&self) {
        self.state.lock().expect("the state").plugged = true;
    }

    /// Forwards to another server from now on, like an address that moves to another machine.
    pub fn lead_to(&self, server: &Server) {
        self.cut();
        self.state.lock().expect("the state").target = server.port();
        self.plug();
    }
}

fn connect(near: TcpStream, shared: &Mutex<State>) {
    let mut state = shared.lock().expect("the state");
    if !state.plugged {
        return;
    }
    let Ok(far) = TcpStream::connect(("127.0.0.1", state.target)) else { return };
    for (from, to, latency) in [(&near, &far, state.latency), (&far, &near, Duration::ZERO)] {
        let (from, to) = (from.try_clone().expect("a socket"), to.try_clone().expect("a socket"));
        thread::spawn(move || forward(from, to, latency));
    }
    state.streams.extend([near, far]);
}

fn forward(mut from: TcpStream, mut to: TcpStream, latency: Duration) {
    let mut chunk = [0; 16 * 1024];
    while let Ok(count @ 1..) = from.read(&mut chunk) {
        thread::sleep(latency);
        if to.write_all(&chunk[..count]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}
