//! A client with a list of nodes: one connection, one request at a time, and a timeout. If a node does not serve, the
//! client turns to the next one in its list. Its errors distinguish requests that were never sent from those of
//! unknown outcome.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use bytes::{Buf, BytesMut};
use squall_clock::Nanos;
use squall_net::{Address, Host};
use squall_resp::{Value, decode, encode_command};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::history::{CONNECTION_CLOSED, PRECEDING_COMMAND_FAILED, TIMED_OUT};
use crate::host::SimHost;
use crate::session::{Session, size_of_reply};
use crate::testbed::{Testbed, TestbedHost};

/// A client with a list of nodes, which uses one of them at a time.
pub struct Client<H: Host = SimHost> {
    host: H,
    nodes: Vec<Address>,
    current: usize,
    timeout: Nanos,
    /// Selected after each connect.
    database: u32,
    /// The user for each connection. Its name is also its password.
    user: Option<String>,
    /// The testbed's user, which comes before that.
    login: Option<String>,
    stream: Option<H::Stream>,
    /// Counts the connections so far.
    connections_opened: u64,
    input: BytesMut,
    output: BytesMut,
    /// Only an impatient client has one.
    pub(crate) session: Option<Rc<Session>>,
}

/// Why there is no reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CallError {
    /// The request was not sent, so it had no effect.
    NotSent(String),
    /// The request was sent, and no reply arrived: its outcome is unknown.
    Unanswered(String),
}

impl<H: Host> Client<H> {
    /// Creates a client on `host`; its first request goes to the first of `nodes`.
    pub fn new(host: &H, nodes: Vec<Address>, timeout: Nanos) -> Client<H> {
        assert!(!nodes.is_empty(), "a client needs a node to turn to");
        let (input, output) = (BytesMut::new(), BytesMut::new());
        Client {
            host: host.clone(),
            nodes,
            current: 0,
            timeout,
            database: 0,
            user: None,
            login: None,
            stream: None,
            connections_opened: 0,
            input,
            output,
            session: None,
        }
    }

    /// Uses this database over every connection.
    pub fn with_database(self, database: u32) -> Client<H> {
        Client { database, ..self }
    }

    /// Closes the connection. Later ones are made only to nodes that say READY, and log in as this user.
    pub(crate) fn use_user(&mut self, name: &str) {
        self.disconnect();
        self.user = Some(name.to_owned());
    }

    /// Closes the connection and turns to the next node of the list.
    pub fn switch_node(&mut self) {
        self.disconnect();
        let next = (self.current + 1) % self.nodes.len();
        // Many sessions fail at one node together. Only the first moves the client on, or it would skip nodes.
        if let Some(session) = &self.session
            && session.routing.current.get() == self.current
        {
            session.routing.current.set(next);
        }
        self.current = next;
    }

    /// Turns to the node that the client's other sessions use.
    pub(crate) fn follow_siblings(&mut self) {
        if let Some(session) = &self.session {
            self.current = session.routing.current.get();
        }
    }

    /// Closes the connection; the next request opens another one.
    pub fn disconnect(&mut self) {
        self.stream = None;
        self.input.clear();
    }

    /// Number of the open connection; `None` if the next request has to open one.
    pub fn connection_number(&self) -> Option<u64> {
        self.stream.as_ref().map(|_| self.connections_opened)
    }

    /// Whether the next request can use an open connection, which may be one that the client's sessions share.
    pub(crate) fn is_connected(&self) -> bool {
        match self.session.as_ref().and_then(|session| session.multiplexer.as_ref()) {
            Some(multiplexer) => multiplexer.is_connected(&self.nodes[self.current]),
            None => self.stream.is_some(),
        }
    }

    /// Sends a request over the open connection, without waiting for a reply.
    pub async fn send(&mut self, request: &[&[u8]]) -> Result<(), CallError> {
        self.output.clear();
        encode_command(&mut self.output, request.iter().copied());
        let (host, timeout) = (self.host.clone(), self.timeout);
        let Some(stream) = &mut self.stream else {
            return Err(CallError::NotSent("there is no connection".to_owned()));
        };
        match with_timeout(&host, timeout, stream.write_all(&self.output)).await {
            Some(Ok(())) => Ok(()),
            Some(Err(error)) => Err(CallError::Unanswered(error.to_string())),
            None => Err(CallError::Unanswered(TIMED_OUT.to_owned())),
        }
    }

    /// Waits for the next value from the server: a reply or a push message. `None` after `timeout` without one.
    pub async fn receive(&mut self, timeout: Nanos) -> Result<Option<Value>, CallError> {
        if self.stream.is_none() {
            return Err(CallError::NotSent("there is no connection".to_owned()));
        }
        let host = self.host.clone();
        match with_timeout(&host, timeout, self.read_value()).await {
            Some(Err(reason)) => {
                self.disconnect();
                Err(CallError::Unanswered(reason))
            }
            Some(Ok(value)) => Ok(Some(value)),
            None => Ok(None),
        }
    }

    /// Sends a request and waits for its reply.
    pub async fn call(&mut self, request: &[&[u8]]) -> Result<Value, CallError> {
        let mut replies = self.pipeline(&[request]).await?;
        Ok(replies.pop().expect("there is a reply to each request"))
    }

    /// Sends all requests in one batch and waits for all replies. After a timeout the connection is closed.
    pub async fn pipeline(&mut self, requests: &[&[&[u8]]]) -> Result<Vec<Value>, CallError> {
        self.output.clear();
        for request in requests {
            encode_command(&mut self.output, request.iter().copied());
        }
        if let Some(session) = &self.session
            && let Some(multiplexer) = &session.multiplexer
        {
            let node = &self.nodes[self.current];
            let call = multiplexer.call(&self.host, node, self.output.split(), requests.len(), self.timeout);
            let (replies, place) = call.await?;
            session.last_place.set(Some(place));
            return Ok(replies);
        }
        self.call_with(async |client| client.exchange(requests.len()).await).await
    }

    /// Like [`Client::pipeline`], with the command of `preceded_by` in front. Its reply is left out: a redirect in it
    /// would make a cluster client repeat an operation that has been applied.
    pub(crate) async fn send_operation(
        &mut self,
        key: &[u8],
        requests: &[&[&[u8]]],
    ) -> Result<Vec<Value>, CallError> {
        let Some(session) = self.session.clone().filter(|session| !session.preceded_by.is_empty()) else {
            return self.pipeline(requests).await;
        };
        let key = String::from_utf8_lossy(key);
        let words: Vec<String> = session.preceded_by.iter().map(|word| word.replace("{key}", &key)).collect();
        let words: Vec<&[u8]> = words.iter().map(String::as_bytes).collect();
        let mut replies = self.pipeline(&[&[words.as_slice()], requests].concat()).await?;
        let is_refused = matches!(replies.last(), Some(Value::Error(_)));
        match replies.remove(0) {
            // A mistyped command must not pass for a heavy one. If the operation has an error too, the node probably
            // serves nothing at present, and the caller handles that.
            Value::Error(error)
                if !is_refused && (error.starts_with("ERR") || error.starts_with("WRONGTYPE")) =>
            {
                Err(CallError::Unanswered(format!("{PRECEDING_COMMAND_FAILED}{error}")))
            }
            reply => {
                session.extra_bytes.set(size_of_reply(&reply));
                Ok(replies)
            }
        }
    }

    /// Sends a request of another protocol, and reads until the reply `is_whole`.
    pub(crate) async fn call_text(
        &mut self,
        request: &[u8],
        is_whole: fn(&[u8]) -> bool,
    ) -> Result<String, CallError> {
        self.call_with(async |client| {
            let stream = client.stream.as_mut().expect("the connection was opened before");
            stream.write_all(request).await.map_err(|error| error.to_string())?;
            while !is_whole(&client.input) {
                client.read_more().await?;
            }
            Ok(String::from_utf8_lossy(&client.input.split()).into_owned())
        })
        .await
    }

    /// Connects if necessary, and runs `exchange`.
    async fn call_with<T>(
        &mut self,
        exchange: impl AsyncFnOnce(&mut Self) -> Result<T, String>,
    ) -> Result<T, CallError> {
        let (timeout, host) = (self.timeout, self.host.clone());
        let opened = match self.stream {
            Some(_) => Ok(()),
            None => with_timeout(&host, timeout, self.connect())
                .await
                .unwrap_or_else(|| Err("no connection in time".into())),
        };
        if let Err(reason) = opened {
            self.disconnect();
            return Err(CallError::NotSent(reason));
        }
        let exchanged = with_timeout(&host, timeout, exchange(self)).await;
        match exchanged {
            Some(Ok(replies)) => Ok(replies),
            Some(Err(reason)) => {
                self.disconnect();
                Err(CallError::Unanswered(reason))
            }
            None => {
                self.disconnect();
                Err(CallError::Unanswered(TIMED_OUT.to_owned()))
            }
        }
    }

    async fn connect(&mut self) -> Result<(), String> {
        let stream = self.host.connect(&self.nodes[self.current], None).await;
        self.stream = Some(stream.map_err(|error| error.to_string())?);
        self.connections_opened += 1;
        if let Some(user) = self.login.clone() {
            self.prepare(&[b"AUTH", user.as_bytes(), user.as_bytes()]).await?;
        }
        if let Some(user) = self.user.clone() {
            self.prepare(&[b"READY"]).await?;
            self.prepare(&[b"AUTH", user.as_bytes(), user.as_bytes()]).await?;
        }
        match self.database {
            0 => Ok(()),
            database => self.prepare(&[b"SELECT", database.to_string().as_bytes()]).await,
        }
    }

    /// A request must not be executed in another database or as another user, so an error ends the connection.
    async fn prepare(&mut self, words: &[&[u8]]) -> Result<(), String> {
        let mut request = BytesMut::new();
        encode_command(&mut request, words.iter().copied());
        let stream = self.stream.as_mut().expect("the connection was opened before");
        stream.write_all(&request).await.map_err(|error| error.to_string())?;
        match self.read_value().await? {
            Value::Error(error) => Err(error),
            _ => Ok(()),
        }
    }

    async fn exchange(&mut self, count: usize) -> Result<Vec<Value>, String> {
        let stream = self.stream.as_mut().expect("the connection was opened before");
        stream.write_all(&self.output).await.map_err(|error| error.to_string())?;
        let mut replies = Vec::with_capacity(count);
        while replies.len() < count {
            replies.push(self.read_value().await?);
        }
        Ok(replies)
    }

    async fn read_value(&mut self) -> Result<Value, String> {
        loop {
            if let Some((value, len)) =
                decode(&self.input).map_err(|error| format!("not a reply: {error}"))?
            {
                self.input.advance(len);
                return Ok(value);
            }
            self.read_more().await?;
        }
    }

    async fn read_more(&mut self) -> Result<(), String> {
        let stream = self.stream.as_mut().expect("the connection was opened before");
        match stream.read_buf(&mut self.input).await.map_err(|error| error.to_string())? {
            0 => Err(CONNECTION_CLOSED.to_owned()),
            _ => Ok(()),
        }
    }
}

impl<H: TestbedHost> Client<H> {
    /// Like [`Client::new`], but each connection logs in as [`Testbed::login`].
    pub fn logged_in(host: &H, nodes: Vec<Address>, timeout: Nanos) -> Client<H> {
        Client { login: host.world().login(), ..Client::new(host, nodes, timeout) }
    }

    /// The name of the current node.
    pub fn current_node(&self) -> String {
        let host = &self.nodes[self.current].host;
        self.host.world().machine_name_at(host).unwrap_or_else(|| host.clone())
    }
}

impl std::fmt::Display for CallError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            CallError::NotSent(reason) | CallError::Unanswered(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for CallError {}

/// Runs `future`; `None` if `timeout` passes first.
pub async fn with_timeout<F: Future>(host: &impl Host, timeout: Nanos, future: F) -> Option<F::Output> {
    let mut sleep = pin!(host.sleep_until(host.now().mono + timeout));
    let mut future = pin!(future);
    poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => sleep.as_mut().poll(context).map(|()| None),
    })
    .await
}
