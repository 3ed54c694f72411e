//! What the threads of one server hand each other: new connections, wake-ups, the nodes' signals, and the exit.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Waker;

use squall_net::{DetachedStream, Host, Stream};
use squall_node::{LinkId, Node, ShardSignal};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::memory_stream::MemoryStream;
use crate::connection::{Connection, ConnectionKind};
use crate::driver::Driver;
use crate::notify::Notify;

pub(crate) enum Mail {
    /// The task of a link that has input.
    Wake(Waker),
    /// With the number of drained shards that have passed it on.
    Client(DetachedStream, usize),
    Link {
        from: u16,
        stream: MemoryStream,
    },
    Signal {
        from: u16,
        signal: ShardSignal,
    },
    Exit {
        status: i32,
    },
}

struct Mailbox {
    sender: UnboundedSender<Mail>,
    /// Those that it serves, and those on their way to it.
    clients: AtomicUsize,
}

impl Mailbox {
    fn add_client(&self, stream: DetachedStream, hops: usize) {
        self.clients.fetch_add(1, Ordering::Relaxed);
        let _ = self.sender.send(Mail::Client(stream, hops));
    }
}

/// One shard's way to all of them. Without several shards it is empty.
#[derive(Default)]
pub(crate) struct Mailboxes {
    own: u16,
    all: Arc<[Mailbox]>,
}

impl Mailboxes {
    pub fn for_each_of(count: u16) -> impl Iterator<Item = (Mailboxes, UnboundedReceiver<Mail>)> {
        let (senders, receivers): (Vec<_>, Vec<_>) = (0..count).map(|_| unbounded_channel()).unzip();
        let all: Arc<[_]> = senders.into_iter().map(|sender| Mailbox { sender, clients: 0.into() }).collect();
        (0..count).map(move |own| Mailboxes { own, all: all.clone() }).zip(receivers)
    }

    /// It is dropped if the server is ending.
    fn send(&self, to: u16, mail: Mail) {
        let _ = self.all[usize::from(to)].sender.send(mail);
    }

    pub fn signal(&self, to: u16, signal: ShardSignal) {
        self.send(to, Mail::Signal { from: self.own, signal });
    }

    /// Gives a client to the first shard that has fewest.
    pub fn assign(&self, stream: impl Stream) {
        let fewest = self.all.iter().min_by_key(|it| it.clients.load(Ordering::Relaxed));
        if let Some((mailbox, stream)) = fewest.zip(stream.detach().ok()) {
            mailbox.add_client(stream, 0);
        }
    }

    pub fn exit(&self, status: i32) {
        (0..self.all.len() as u16).for_each(|to| self.send(to, Mail::Exit { status }));
    }
}

impl Drop for Mailboxes {
    /// No shard outlives another.
    fn drop(&mut self) {
        self.exit(1);
    }
}

/// Opens a link to another shard, and serves it until either side closes it.
pub(crate) async fn dial<H: Host>(driver: Rc<Driver<H>>, link: LinkId, notify: Rc<Notify>, to: u16) {
    driver.pause_over().await;
    // The node may have closed the link before this task ran, and must not then hear that it has opened.
    if notify.is_closed() {
        return;
    }
    let of = |shard: u16| &driver.mailboxes.all[usize::from(shard)].sender;
    let [near, stream] = MemoryStream::between(of(driver.mailboxes.own), of(to));
    driver.mailboxes.send(to, Mail::Link { from: driver.mailboxes.own, stream });
    driver.turn(|node, now| node.link_opened(link, near.local(), now));
    Connection::new(driver, ConnectionKind::Link(link), notify, near).await;
}

pub(crate) async fn receive<H: Host>(
    driver: Rc<Driver<H>>,
    mut inbox: UnboundedReceiver<Mail>,
    shares_core: bool,
) {
    // Until the node listens, it may not have loaded its users, and would check clients against the wrong
    // ones.
    while !driver.inspect(Node::is_listening) {
        driver.listeners.applied_for_shards.notified().await;
    }
    while let (was_idle, Some(mail)) = (inbox.is_empty(), inbox.recv().await) {
        if was_idle && shares_core {
            // Waking this thread may have preempted the sender, which has more mail for it. Letting the
            // sender finish saves a thread switch for each message.
            driver.host.yield_core();
        }
        driver.pause_over().await;
        match mail {
            Mail::Wake(task) => task.wake(),
            Mail::Client(stream, hops) => driver.host.spawn(serve_client(driver.clone(), stream, hops)),
            Mail::Link { from, stream } => driver
                .host
                .spawn(driver.client_connection(stream, |node, now| node.shard_link_opened(from, now))),
            Mail::Signal { from, signal } => driver.turn(|node, now| node.shard_signal(from, signal, now)),
            Mail::Exit { status } => return driver.exit(status),
        }
    }
}

async fn serve_client<H: Host>(driver: Rc<Driver<H>>, stream: DetachedStream, hops: usize) {
    let (all, own) = (&driver.mailboxes.all, usize::from(driver.mailboxes.own));
    let is_drained = driver.inspect(|node| node.cluster().is_some_and(|it| it.membership().is_drained()));
    // A drained shard has left the cluster and cannot serve keys, so it passes the client on. If all shards
    // are drained, the limit on hops keeps the client from circling for ever.
    if is_drained && hops < all.len() {
        all[(own + 1) % all.len()].add_client(stream, hops + 1);
    } else {
        match driver.host.adopt(stream) {
            Ok(stream) => {
                let (peer, local) = (stream.peer(), stream.local());
                driver.client_connection(stream, |node, now| node.client_opened(peer, local, now)).await;
            }
            Err(error) => driver.turn(|node, now| node.accept_failed(&error.to_string(), now)),
        }
    }
    all[own].clients.fetch_sub(1, Ordering::Relaxed);
}
