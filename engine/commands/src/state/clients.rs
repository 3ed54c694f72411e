//! All connected clients, in order of arrival.

use std::collections::BTreeSet;

use squall_clock::Mono;
use squall_resp::{Loan, Output, Reply};

use super::census::{Census, Register};
use super::client::{Client, ClientMemory};
use super::client_map::ClientMap;
use super::frontend::UNBLOCKED;
use super::message::Message;
use super::session::FIRST_SHARD_LINK;
use crate::config::{Config, OutputLimits, Shard};
use crate::session::ClientId;
use crate::{BlockedOn, Dataset, ProcessInfo, ReplyTicket, Session};

/// All clients. The client being served is taken out of its place, so that its commands can access the other
/// clients.
#[derive(Default)]
pub struct Clients {
    by_id: ClientMap<Option<Box<Client>>>,
    /// In order of arrival.
    ids: BTreeSet<ClientId>,
    last_id: u64,
    last_link: u64,
    shard_links_len: usize,
    shard: Option<Shard>,
    /// Clients to which the command of another client has written. The node flushes them.
    unflushed: Vec<ClientId>,
    /// The sum of `counted_memory` over all clients.
    total_memory: ClientMemory,
    /// Messages for the client being served. They follow the reply to its request.
    pending_messages: Vec<PendingMessage>,
    /// Messages for clients of `proxy-port` whose earlier replies are not in their output yet. The proxy queues them.
    messages_behind_replies: Vec<(ClientId, Message)>,
    /// True while keys are being evicted. Messages sent meanwhile are about evicted keys.
    pub(crate) is_evicting: bool,
    /// Upper bound of the buffered bytes that are about evicted keys.
    eviction_message_bytes: u64,
    output_limits: OutputLimits,
    register: Register,
}

/// A message that follows the reply to the client's current request.
struct PendingMessage {
    client: ClientId,
    message: Message,
    about_eviction: bool,
}

impl Clients {
    pub(crate) fn new(config: &Config) -> Clients {
        Clients {
            output_limits: config.client_output_buffer_limit,
            shard: config.shard,
            ..Clients::default()
        }
    }

    pub(crate) fn set_config(&mut self, config: &Config) {
        self.output_limits = config.client_output_buffer_limit;
    }

    /// Returns an id for a client or a link. Ids are never reused.
    pub fn next_id(&mut self) -> ClientId {
        self.last_id += 1;
        match self.shard {
            None => ClientId(self.last_id),
            Some(Shard { index, count, .. }) => {
                ClientId((self.last_id - 1) * u64::from(count) + u64::from(index) + 1)
            }
        }
    }

    /// The shard that gives out this id, if that is another one.
    pub(crate) fn other_shard_of(&self, id: ClientId) -> Option<u16> {
        let shard = self.shard.filter(|_| id < FIRST_SHARD_LINK)?;
        Some((id.0.checked_sub(1)? % u64::from(shard.count)) as u16).filter(|index| *index != shard.index)
    }

    /// Returns an id for a link between shards.
    pub fn next_link_id(&mut self) -> ClientId {
        self.last_link += 1;
        ClientId(FIRST_SHARD_LINK.0 + self.last_link)
    }

    pub(crate) fn shard_links(&self) -> impl Iterator<Item = ClientId> + '_ {
        self.ids.range(FIRST_SHARD_LINK..).copied()
    }

    pub fn insert(&mut self, session: Session) {
        let id = session.id;
        let client = Client::new(session);
        self.by_id.insert(id, Some(Box::new(client)));
        self.ids.insert(id);
        self.register.add(id);
        self.shard_links_len += usize::from(id >= FIRST_SHARD_LINK);
    }

    /// Takes the client out to serve it. `None` if it is disconnected or already taken.
    #[inline]
    pub fn take(&mut self, id: ClientId) -> Option<Box<Client>> {
        let mut client = self.by_id.get_mut(id)?.take()?;
        self.register.unsettle(&mut client);
        self.total_memory.subtract(std::mem::take(&mut client.counted_memory));
        Some(client)
    }

    /// Puts a client back that [`Clients::take`] took out.
    pub fn put_back(&mut self, mut client: Box<Client>) {
        self.deliver_pending(&mut client.session, &mut client.output);
        client.counted_memory = client.memory();
        self.total_memory.add(client.counted_memory);
        // Eviction messages are part of all buffered bytes, so their sum cannot be larger.
        self.eviction_message_bytes = self.eviction_message_bytes.min(self.total_memory.buffer_bytes);
        let slot = self.by_id.get_mut(client.session.id).expect("a client being served keeps its entry");
        assert!(slot.is_none(), "an entry holds one client");
        *slot = Some(client);
    }

    /// Removes a disconnected client. `None` if it is unknown or being served.
    pub fn remove(&mut self, id: ClientId) -> Option<Box<Client>> {
        self.shard_links_len -= usize::from(self.ids.remove(&id) && id >= FIRST_SHARD_LINK);
        if let Some(Some(client)) = self.by_id.get_mut(id) {
            self.register.unsettle(client);
        }
        self.register.remove(id);
        let client = self.by_id.remove(id)??;
        self.total_memory.subtract(client.counted_memory);
        Some(client)
    }

    /// Updates the sums after the output of a client that is not being served has changed.
    pub fn update_memory(&mut self, id: ClientId) {
        if let Some(Some(client)) = self.by_id.get_mut(id) {
            self.total_memory.subtract(client.counted_memory);
            client.counted_memory = client.memory();
            self.total_memory.add(client.counted_memory);
        }
    }

    /// Memory of all clients, each measured when it was served last. Costs no walk over the clients.
    pub fn approximate_memory_bytes(&self) -> u64 {
        self.total_memory.memory_bytes
    }

    /// Buffered bytes, without those of replication and those about evicted keys: evicting more keys would
    /// add to both.
    pub fn buffer_bytes(&self) -> u64 {
        self.total_memory.buffer_bytes.saturating_sub(self.eviction_message_bytes)
    }

    /// The client; `None` while it is being served.
    #[inline]
    pub fn get(&self, id: ClientId) -> Option<&Client> {
        self.by_id.get(id)?.as_deref()
    }

    #[inline]
    pub fn get_mut(&mut self, id: ClientId) -> Option<&mut Client> {
        let client = self.by_id.get_mut(id)?.as_deref_mut()?;
        self.register.unsettle(client);
        Some(client)
    }

    /// A client that is not being served, to write to its output. Marks it as unflushed.
    pub fn flushed_later(&mut self, id: ClientId) -> Option<&mut Client> {
        let client = self.by_id.get_mut(id)?.as_deref_mut()?;
        self.register.unsettle(client);
        if self.unflushed.last() != Some(&id) {
            self.unflushed.push(id);
        }
        Some(client)
    }

    /// Sends a push message, if the client is still connected. After its last reply a client gets nothing more.
    pub fn push_message(&mut self, id: ClientId, message: &Message) {
        match self.by_id.get(id) {
            None => {}
            Some(Some(client)) if client.session.close_after_reply => {}
            Some(None) => {
                let (message, about_eviction) = (message.clone(), self.is_evicting);
                self.pending_messages.push(PendingMessage { client: id, message, about_eviction });
            }
            Some(Some(client))
                if client.session.frontend.uses_proxy()
                    && (client.session.proxy_bytes > 0 || !self.messages_behind_replies.is_empty()) =>
            {
                self.messages_behind_replies.push((id, message.clone()));
            }
            Some(Some(_)) => {
                let limits = self.output_limits;
                let Client { session, output, .. } = self.flushed_later(id).expect("it is not being served");
                let written = session.write_message(output, message, &limits);
                if self.is_evicting {
                    self.eviction_message_bytes += written;
                    self.update_memory(id);
                }
            }
        }
    }

    #[inline]
    pub fn take_messages_behind_replies(&mut self) -> Option<Vec<(ClientId, Message)>> {
        (!self.messages_behind_replies.is_empty()).then(|| std::mem::take(&mut self.messages_behind_replies))
    }

    /// Appends the messages that arrived while the client was being served.
    #[inline]
    pub(crate) fn deliver_pending(&mut self, session: &mut Session, output: &mut Output) {
        if !self.pending_messages.is_empty() {
            self.deliver_pending_messages(session, output);
        }
    }

    #[cold]
    fn deliver_pending_messages(&mut self, session: &mut Session, output: &mut Output) {
        let id = session.id;
        for pending in self.pending_messages.extract_if(.., |pending| pending.client == id) {
            let written = session.write_message(output, &pending.message, &self.output_limits);
            if pending.about_eviction {
                self.eviction_message_bytes += written;
            }
        }
    }

    /// Asks of each loan in the output of a client whether its memory counts somewhere else.
    pub(crate) fn review_loans(&mut self, mut is_free: impl FnMut(&Session, &Loan) -> bool) {
        for id in &self.ids {
            let Some(Some(client)) = self.by_id.get_mut(*id) else { continue };
            if !client.output.is_empty() {
                client.output.review_loans(|loan| is_free(&client.session, loan));
                self.total_memory.subtract(client.counted_memory);
                client.counted_memory = client.memory();
                self.total_memory.add(client.counted_memory);
            }
        }
    }

    /// Marks a client whose blocked request has been answered.
    pub(crate) fn mark_unflushed(&mut self, id: ClientId) {
        self.unflushed.push(id);
    }

    /// Whether a client has new output, or a message for the proxy's queue.
    #[inline]
    pub fn has_unflushed(&self) -> bool {
        !self.unflushed.is_empty() || !self.messages_behind_replies.is_empty()
    }

    /// Takes the clients that have unflushed output because of other clients' commands or a timeout.
    #[inline]
    pub fn take_unflushed(&mut self) -> Vec<ClientId> {
        let written = std::mem::take(&mut self.unflushed);
        written.iter().for_each(|id| self.update_memory(*id));
        written
    }

    pub fn contains(&self, id: ClientId) -> bool {
        self.by_id.get(id).is_some()
    }

    pub(crate) fn census(&self, now: Mono) -> Census {
        self.register.census(self.register.unsettled().filter_map(|id| self.get(id)), now)
    }

    /// Spares later censuses the clients that do not change until then.
    pub(crate) fn settle(&mut self, now: Mono) {
        self.register.forget_ended_activity(now);
        for id in Vec::from_iter(self.register.unsettled()) {
            if let Some(Some(client)) = self.by_id.get_mut(id) {
                self.register.settle(client, now);
            }
        }
    }

    /// Memory of the clients for which `counts` is true.
    pub fn memory_bytes(&self, counts: impl Fn(&Session) -> bool) -> u64 {
        self.iter_unordered().filter(|client| counts(&client.session)).map(Client::memory_bytes).sum()
    }

    /// All ids in order of arrival, including the client being served.
    pub fn ids(&self) -> impl Iterator<Item = ClientId> + '_ {
        self.ids.iter().copied()
    }

    /// All clients except the one being served, in order of arrival.
    pub fn iter(&self) -> impl Iterator<Item = &Client> {
        self.ids.iter().filter_map(|&id| self.get(id))
    }

    /// The same in no particular order, which is faster. It is for results that do not depend on the order.
    pub fn iter_unordered(&self) -> impl Iterator<Item = &Client> {
        self.by_id.values().filter_map(Option::as_deref)
    }

    /// The number of clients, including the one being served.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Writes a pending reply. Returns the client, which has to be woken, unless it is gone.
    pub fn complete(&mut self, ticket: ReplyTicket, write: impl FnOnce(&mut Reply<'_>)) -> Option<ClientId> {
        let client = self.get_mut(ticket.client)?;
        let (session, mut reply) = (&mut client.session, Output::new());
        write(&mut Reply::new(&mut reply, session.protocol));
        session.pending_replies.answer(ticket, reply, &mut client.output);
        if session.pending_replies.is_empty() {
            session.blocked = None;
        }
        Some(ticket.client)
    }

    /// `client` is empty, or tells the clients of a Unix socket apart.
    pub(crate) fn blocked_link_of(&self, address: &[u8], client: &[u8]) -> Option<ClientId> {
        let links = self.iter().map(|client| &client.session).filter(|session| session.frontend.is_link());
        links
            .filter(|link| !link.is_shard_link() || link.local_address.as_bytes() == client)
            .find(|link| link.blocked.is_some() && link.peer_address.as_bytes() == address)
            .map(|link| link.id)
    }

    /// The clients that take a socket. The links between the shards of one server take none.
    pub fn sockets_len(&self) -> usize {
        self.len() - self.shard_links_len
    }

    /// The connections that count against `maxclients`. A link stands for clients that count at another server, so it
    /// counts only beyond `proxy-max-links`, or where open files are short. Half of the spare files are left for this
    /// server's own links.
    pub fn counted_len(&self, config: &Config, process: &ProcessInfo) -> usize {
        if self.shard.is_some() {
            // Links from other servers do not count either.
            let links = || {
                self.iter().filter(|it| it.session.frontend.is_link() && !it.session.is_shard_link()).count()
            };
            return self.len()
                - self.shard_links_len
                - if config.has_cluster_bus() { links().min(config.proxy_links_max as usize) } else { 0 };
        }
        let spare_files = match process.clients_max {
            0 => u64::MAX,
            files => files.saturating_sub(config.maxclients.into()) / 2,
        };
        let links_max = spare_files.min(config.proxy_links_max.into()) as usize;
        self.len() - self.total_memory.links.min(links_max)
    }

    /// Refuses the forwarded requests that are blocked on keys, so that they go to the next primary.
    pub fn reroute_blocked_requests(&mut self, data: &mut Dataset) {
        for id in data.blocked_clients.clients() {
            if let Some(client) = self.get_mut(id)
                && client.session.frontend.is_link()
                && client.session.blocked == Some(BlockedOn::Keys)
            {
                data.blocked_clients.remove(id);
                client.session.blocked = None;
                client.session.frontend.link_mut().refuse(&mut client.output, UNBLOCKED);
                self.mark_unflushed(id);
            }
        }
    }
}
