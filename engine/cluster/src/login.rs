//! Who may use the bus of a node that has a password. Both ends of a link prove that they know one of the same
//! passwords, with an HMAC over a nonce of each. So no password travels, and a recorded proof opens no other link.
//!
//! ```text
//! dialler    Hello              Proofs
//! acceptor          Challenge           Confirmation, or Mismatch
//! ```
//!
//! The dialler proves first. Otherwise anybody who reaches the port could fetch a proof, and test guesses against it.
//! A link that has been admitted stays so, like the connection of a client. Its later messages are not signed.
//!
//! Nodes get a new release or a new password one after the other, and must hear each other meanwhile. So a member
//! keeps its [`Standing`] until it has proved a current password, and can never go back to it. nodes.conf has the hashes, so
//! a node that restarts with another password notices the change, and still knows the one that the others have.
//!
//! Replication, groups and the proxy log in at the clients' port, where two nodes with different passwords would refuse each
//! other. So the node with the new password tells those that are behind a **pass**, which is random and ends with the change.
//! Both then use it in place of `masterauth`. The former password itself admits no client at that node.

use std::collections::BTreeMap;

use rand_core::Rng;
use ring::hmac;
use squall_clock::{Mono, Nanos};

use crate::cluster::Cluster;
use crate::event::{BusLink, Event};
use crate::links::Direction;
use crate::member::Member;
use crate::wire::{Extension, GossipKind, LoginMessage, Message, Nonce, Proof};
use crate::{BusSecret, NodeId};

/// How many current passwords count, and how many former ones. Each costs an HMAC in every login.
pub const BUS_PASSWORDS_MAX: usize = 8;
/// How often members are asked for a current password.
const TICKS_PER_REVIEW: u64 = 10;
/// A refused node dials again and again, so the log names a host only once in this time.
const REFUSAL_LOG_PERIOD: Nanos = Nanos::from_secs(60);
const LOGGED_HOSTS_MAX: usize = 64;
const WAYS_OUT: &str = "Give all nodes the same 'masterauth'. Nodes of Redis or Valkey cannot prove a password: \
    for them, set 'cluster-bus-auth no' at all other nodes";

/// The passwords of a node's bus.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct BusPasswords {
    /// Whether other nodes have to prove a password. Even if not, this node proves its own to those that ask.
    pub are_required: bool,
    /// The hashes of the passwords, which are the keys of the HMAC.
    pub hashes: Vec<String>,
}

/// What a member has to prove on a new link.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Standing {
    /// A current password.
    #[default]
    Current,
    /// A current or a former password, since this node's have changed after the member's last proof.
    Former,
    /// Nothing, if it runs Squall: it has joined before this node required a password, and has proved none since.
    Unproven,
}

#[derive(Default)]
pub(crate) struct Logins {
    /// `None` until the server has told them.
    passwords: Option<BusPasswords>,
    /// The hashes of this node's former passwords, newest first, for as long as a member may have no other.
    former: Vec<String>,
    /// The hashes that nodes.conf had at the start, until the server has told the passwords.
    stored: Vec<String>,
    /// The pass that this node offers to the members that have only a former password.
    pass: Option<BusSecret>,
    /// When the log has named each refused host.
    logged: BTreeMap<String, Mono>,
}

/// The login of one link.
#[derive(Debug, Default)]
pub(crate) struct LinkLogin {
    stage: Stage,
    /// Whether the other end has met the requirement of a password.
    is_admitted: bool,
    /// Whether this node has dialled, and uses the link only after the login.
    is_awaited: bool,
    /// Whether the acceptor has said that it requires a login.
    is_demanded: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Stage {
    #[default]
    Idle,
    /// This node has sent its hello.
    Greeted(Nonce),
    /// Both nonces are known, and the other end's proof is due.
    Challenged(Nonces),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Nonces {
    of_dialler: Nonce,
    of_acceptor: Nonce,
}

impl Nonces {
    /// What `sender` signs. `direction` is that of the link at the sender. Without it, a stranger could return a
    /// dialler's proof as its own confirmation.
    fn statement(&self, direction: Direction, sender: NodeId) -> Vec<u8> {
        let role: &[u8] = match direction {
            Direction::Outbound => b"squall bus dialler",
            Direction::Inbound => b"squall bus acceptor",
        };
        [role, &self.of_dialler, &self.of_acceptor, &sender.text()].concat()
    }
}

fn key(hash: &str) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, hash.as_bytes())
}

fn prove(hash: &str, statement: &[u8]) -> Proof {
    hmac::sign(&key(hash), statement).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

impl Logins {
    /// The state of a node whose nodes.conf has these hashes.
    pub fn restored(stored: Vec<String>) -> Logins {
        Logins { stored, ..Logins::default() }
    }

    /// Appends the field of this node's line in nodes.conf, after a comma.
    pub fn write_field(&self, line: &mut String) {
        let hashes = self.hashes().filter(|_| self.are_required()).chain(&self.stored);
        for (place, hash) in hashes.enumerate() {
            line.push_str(if place == 0 { ",passwords=" } else { "/" });
            line.push_str(hash);
        }
    }

    /// Reads that field from the fields behind an address.
    pub fn parse_field(address: &str) -> Vec<String> {
        let value = address.split(',').find_map(|field| field.strip_prefix("passwords="));
        let is_hash = |text: &&str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        value.into_iter().flat_map(|value| value.split('/')).filter(is_hash).map(str::to_owned).collect()
    }

    pub fn are_required(&self) -> bool {
        self.passwords.as_ref().is_some_and(|passwords| passwords.are_required)
    }

    fn current(&self) -> &[String] {
        self.passwords.as_ref().map_or(&[], |passwords| &passwords.hashes)
    }

    /// The hashes of the current passwords, and then those of the former ones.
    fn hashes(&self) -> impl Iterator<Item = &String> {
        self.current().iter().chain(&self.former)
    }

    /// The hash of the first password that one of the proofs shows.
    fn proved_hash(&self, statement: &[u8], proofs: &[Proof]) -> Option<String> {
        // A longer list could only be one of guesses.
        let proofs = &proofs[..proofs.len().min(2 * BUS_PASSWORDS_MAX)];
        let is_proved = |hash: &&String| {
            let key = key(hash);
            proofs.iter().any(|proof| hmac::verify(&key, statement, proof).is_ok())
        };
        self.hashes().find(is_proved).cloned()
    }
}

impl Cluster {
    /// Sets the passwords of the bus. The server calls this before it opens any link, and again when they may have
    /// changed.
    pub fn set_passwords(&mut self, mut passwords: BusPasswords) {
        passwords.hashes.truncate(BUS_PASSWORDS_MAX);
        let mut before = self.logins.passwords.replace(passwords.clone());
        // At the start, nodes.conf has told the standings, and the passwords to which they refer.
        let is_start = before.is_none();
        if is_start && passwords.are_required {
            before = Some(BusPasswords { are_required: true, hashes: self.logins.stored.clone() });
        }
        // A node that has no password any more must not keep the hash of its last one.
        if !std::mem::take(&mut self.logins.stored).is_empty() && !passwords.are_required {
            self.durability.save_soon();
        }
        let Some(before) = before.filter(|before| *before != passwords) else { return };
        let has_lost_one = before.hashes.iter().any(|hash| !passwords.hashes.contains(hash));
        let former = before.hashes.into_iter().chain(std::mem::take(&mut self.logins.former));
        let former = former.filter(|hash| !passwords.hashes.contains(hash));
        self.logins.former = former.take(BUS_PASSWORDS_MAX).collect();
        for id in self.members.peers().map(|node| node.id).collect::<Vec<_>>() {
            let node = self.members.known_mut(id);
            if passwords.are_required && !before.are_required && node.has_joined() {
                node.standing = Standing::Unproven;
            } else if has_lost_one && node.standing == Standing::Current {
                node.standing = Standing::Former;
            }
        }
        if is_start && has_lost_one {
            self.notice(
                "The password has changed since the last start. Nodes with the former one stay members",
            );
        }
        self.logins.pass = (passwords.are_required && !self.logins.former.is_empty())
            .then(|| self.logins.pass.unwrap_or_else(|| BusSecret::random(&mut self.rng)));
        self.durability.save_soon();
    }

    /// The passes with which other nodes may log in at this one's port for clients.
    pub fn accepted_passes(&self) -> impl Iterator<Item = BusSecret> {
        self.logins.pass.into_iter().chain(self.passes_to_send().map(|(_, pass)| pass))
    }

    /// The members at which this node logs in with a pass, because they have another password.
    pub fn passes_to_send(&self) -> impl Iterator<Item = (&Member, BusSecret)> {
        // A large cluster without passwords is spared the look at each member.
        let members = self.logins.are_required().then(|| self.members.peers()).into_iter().flatten();
        members.filter_map(|node| {
            let own = self.pass_for(node).filter(|pass| node.taken_pass.as_deref() == Some(pass));
            Some((node, node.offered_pass.as_deref().copied().or(own)?))
        })
    }

    /// This node's pass, if it offers that to the member.
    fn pass_for(&self, node: &Member) -> Option<BusSecret> {
        self.logins.pass.filter(|_| self.logins.are_required() && node.standing == Standing::Former)
    }

    /// What gossip that is only for this member says about passes. A pass is used only once it has been returned, because the
    /// previous release ignores the offer, and may know the new password.
    pub(crate) fn pass_extensions(&self, to: NodeId) -> impl Iterator<Item = Extension> {
        let node = self.members.joined(to);
        let offer = node.and_then(|node| self.pass_for(node)).map(Extension::Pass);
        let taken = node.and_then(|node| node.offered_pass.as_deref().copied()).map(Extension::TakenPass);
        offer.into_iter().chain(taken)
    }

    /// Notes the passes in a member's gossip. A PONG may have been made for all nodes, so only a PING withdraws them.
    pub(crate) fn note_passes(&mut self, sender: NodeId, kind: GossipKind, extensions: &[Extension]) {
        // Without a proof, anybody who reaches the bus could offer a pass, and then log in with it.
        let is_proven =
            self.logins.are_required() && self.members.known(sender).standing != Standing::Unproven;
        let (mut offered, mut taken) = (None, None);
        for extension in extensions.iter().filter(|_| is_proven) {
            match extension {
                Extension::Pass(pass) => offered = Some(Box::new(*pass)),
                Extension::TakenPass(pass) => taken = Some(Box::new(*pass)),
                _ => {}
            }
        }
        if kind == GossipKind::Ping || offered.is_some() || taken.is_some() {
            let node = self.members.known_mut(sender);
            node.offered_pass = offered;
            node.taken_pass = taken;
        }
    }

    /// Whether the other end of a link may learn anything about this node.
    pub fn is_admitted(&self, id: BusLink) -> bool {
        !self.logins.are_required() || self.links.get(id).is_some_and(|link| link.login.is_admitted)
    }

    /// Logs why a node on this host is not trusted, unless the log has said so recently.
    pub fn log_refusal(&mut self, host: &str, reason: &str) {
        let now = self.now.mono;
        let logged = &mut self.logins.logged;
        logged.retain(|_, at| now.since(*at) < REFUSAL_LOG_PERIOD);
        if logged.len() < LOGGED_HOSTS_MAX && !logged.contains_key(host) {
            logged.insert(host.to_owned(), now);
            self.warning(format!("The cluster bus cannot authenticate {host}: {reason}"));
        }
    }

    /// Begins the login on a link that this node has just opened, if it requires one. Returns whether the link has to
    /// wait for it.
    pub(crate) fn log_in_first(&mut self, id: BusLink) -> bool {
        let Some(link) = self.links.get_mut(id).filter(|_| self.logins.are_required()) else { return false };
        let member = link.node.and_then(|node| self.members.joined(node));
        // An unproven member may run a release that never answers.
        let is_awaited = member.is_none_or(|node| node.standing != Standing::Unproven);
        link.login.is_awaited = is_awaited;
        self.begin_login(id);
        is_awaited
    }

    /// Whether a message that is no part of a login counts. If not, the sender and the log are told why.
    pub(crate) fn admit(&mut self, id: BusLink, message: &Message) -> bool {
        if !self.logins.are_required() {
            return true;
        }
        let Some(link) = self.links.get_mut(id) else { return false };
        if link.login.is_admitted {
            return true;
        }
        let (member, is_squall) = match message {
            Message::Full { header, .. } => (self.members.joined(header.sender), header.is_squall),
            Message::Light(_) => {
                let member = link.peer().and_then(|node| self.members.joined(node));
                (member, member.is_some_and(|node| node.is_squall))
            }
        };
        // A node of Redis or Valkey would stay unproven for good, and anybody could use its id.
        let is_excused = is_squall && member.is_some_and(|node| node.standing == Standing::Unproven);
        if is_excused && !link.login.is_awaited {
            link.login.is_admitted = true;
            return true;
        }
        // A node that does not wait for the end of the login repeats its ping then.
        if is_squall && link.login.stage != Stage::Idle {
            return false;
        }
        let is_inbound = link.direction == Direction::Inbound;
        if is_squall && is_inbound && !std::mem::replace(&mut link.login.is_demanded, true) {
            self.send_login(id, &LoginMessage::Required);
        }
        self.log_failed_login(id, "that node has not proved the password of this one");
        false
    }

    /// Handles a step of a login.
    pub(crate) fn receive_login(&mut self, id: BusLink, message: LoginMessage) {
        let Some(link) = self.links.get_mut(id) else { return };
        // A challenge is good for one answer.
        let stage = std::mem::take(&mut link.login.stage);
        match (link.direction, stage, message) {
            (Direction::Inbound, Stage::Idle, LoginMessage::Hello(of_dialler)) => {
                let of_acceptor = self.nonce();
                self.set_stage(id, Stage::Challenged(Nonces { of_dialler, of_acceptor }));
                self.send_login(id, &LoginMessage::Challenge(of_acceptor));
            }
            (Direction::Outbound, Stage::Greeted(of_dialler), LoginMessage::Challenge(of_acceptor)) => {
                let nonces = Nonces { of_dialler, of_acceptor };
                let sender = self.my_id();
                let statement = nonces.statement(Direction::Outbound, sender);
                let proofs = self.logins.hashes().map(|hash| prove(hash, &statement)).collect();
                self.set_stage(id, Stage::Challenged(nonces));
                self.send_login(id, &LoginMessage::Proofs { sender, proofs });
            }
            (Direction::Inbound, Stage::Challenged(nonces), LoginMessage::Proofs { sender, proofs }) => {
                let statement = nonces.statement(Direction::Outbound, sender);
                let Some(hash) = self.check_proofs(id, sender, &statement, &proofs) else {
                    self.send_login(id, &LoginMessage::Mismatch);
                    return self.handle_mismatch(id);
                };
                let sender = self.my_id();
                let proof = prove(&hash, &nonces.statement(Direction::Inbound, sender));
                self.send_login(id, &LoginMessage::Confirmation { sender, proof });
            }
            (
                Direction::Outbound,
                Stage::Challenged(nonces),
                LoginMessage::Confirmation { sender, proof },
            ) => {
                let statement = nonces.statement(Direction::Inbound, sender);
                match self.check_proofs(id, sender, &statement, &[proof]) {
                    Some(_) => self.begin_to_use(id),
                    None => self.handle_mismatch(id),
                }
            }
            (Direction::Outbound, Stage::Challenged(_), LoginMessage::Mismatch) => self.handle_mismatch(id),
            (Direction::Outbound, _, LoginMessage::Required) => {
                link.login.stage = stage;
                link.login.is_demanded = true;
                self.begin_login(id);
            }
            _ => self.close(id),
        }
    }

    /// Closes the links of strangers, asks members for a current password, and forgets the former ones when all have
    /// proved it.
    pub(crate) fn review_logins(&mut self) {
        if !self.logins.are_required() || !self.ticks.is_multiple_of(TICKS_PER_REVIEW) {
            return;
        }
        let timeout = self.handshake_timeout();
        let overdue = self.links.iter().filter(|(_, link)| {
            let is_stranger = link.direction == Direction::Inbound && link.peer().is_none();
            let is_unused = link.login.is_awaited || is_stranger && !link.login.is_admitted;
            is_unused && self.listened_until().since(link.created.mono) > timeout
        });
        for id in overdue.map(|(id, _)| id).collect::<Vec<_>>() {
            self.close(id);
        }
        let behind: Vec<&Member> =
            self.members.peers().filter(|node| node.standing != Standing::Current).collect();
        if behind.iter().all(|node| node.standing != Standing::Former) && !self.logins.former.is_empty() {
            self.logins.former.clear();
            self.logins.pass = None;
            self.durability.save_soon();
        }
        let (linked, unlinked): (Vec<&Member>, Vec<&Member>) =
            behind.iter().partition(|node| node.outbound_is_open);
        let links: Vec<BusLink> = linked.iter().filter_map(|node| node.outbound_link).collect();
        // In a partial mesh most members never talk to this node, and would keep their standing for good.
        if self.members.is_partial_mesh() && !unlinked.is_empty() {
            let chosen = unlinked[self.rng.next_u32() as usize % unlinked.len()].id;
            self.dial(chosen);
        }
        for id in links {
            self.begin_login(id);
        }
    }

    /// Logs that the other end has ignored the hello of a link that is being given up.
    pub(crate) fn note_unanswered_login(&mut self, id: BusLink) {
        let Some(link) = self.links.get(id) else { return };
        let is_ignored = link.login.is_awaited && matches!(link.login.stage, Stage::Greeted(_));
        if is_ignored && self.now.mono.since(link.created.mono) >= self.options.node_timeout {
            self.log_failed_login(id, "that node hangs, or cannot prove a password");
        }
    }

    /// Sends a hello, unless a login is under way.
    fn begin_login(&mut self, id: BusLink) {
        if self.links.get(id).is_some_and(|link| link.login.stage == Stage::Idle) {
            let nonce = self.nonce();
            self.set_stage(id, Stage::Greeted(nonce));
            self.send_login(id, &LoginMessage::Hello(nonce));
        }
    }

    /// Admits the link if the proofs show a password that `sender` may use, and returns the hash of that password.
    fn check_proofs(
        &mut self,
        id: BusLink,
        sender: NodeId,
        statement: &[u8],
        proofs: &[Proof],
    ) -> Option<String> {
        let hash = self.logins.proved_hash(statement, proofs)?;
        let is_behind = self.members.joined(sender).is_some_and(|node| node.standing != Standing::Current);
        let is_current = self.logins.current().contains(&hash);
        if !is_current && !is_behind && self.logins.are_required() {
            return None;
        }
        if is_current && is_behind {
            self.members.known_mut(sender).standing = Standing::Current;
            self.durability.save_soon();
        }
        let login = &mut self.links.get_mut(id)?.login;
        login.is_admitted = true;
        login.is_awaited = false;
        Some(hash)
    }

    /// Handles a login that has found no common password. A link that has worked without one stays.
    fn handle_mismatch(&mut self, id: BusLink) {
        let Some(link) = self.links.get(id) else { return };
        let is_useless =
            link.direction == Direction::Outbound && (link.login.is_awaited || link.login.is_demanded);
        if is_useless || self.logins.are_required() {
            self.log_failed_login(id, "the two nodes have no password in common");
        }
        if is_useless {
            self.close(id);
        }
    }

    fn log_failed_login(&mut self, id: BusLink, cause: &str) {
        if let Some(host) = self.links.get(id).map(|link| link.peer_host.clone()) {
            self.log_refusal(&host, &format!("{cause}. {WAYS_OUT}"));
        }
    }

    fn nonce(&mut self) -> Nonce {
        let mut nonce = Nonce::default();
        self.rng.fill_bytes(&mut nonce);
        nonce
    }

    fn set_stage(&mut self, id: BusLink, stage: Stage) {
        if let Some(link) = self.links.get_mut(id) {
            link.login.stage = stage;
        }
    }

    fn send_login(&mut self, link: BusLink, message: &LoginMessage) {
        self.push(Event::Send { link, bytes: message.encode() });
    }
}
