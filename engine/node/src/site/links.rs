//! The connections to other sites. A primary dials each on its ordinary port, trying the site's addresses in turn, and
//! sends its messages in pieces as `SITES LINK <bytes>`. Each answer is a bulk string, and a refusal is an error.

use std::collections::BTreeMap;

use bytes::{Buf, BytesMut};
use squall_commands::config::Config;
use squall_commands::{ClientId, Engine};
use squall_replication::check_plaintext;
use squall_resp::{Reply, Value, decode, encode_command};
use squall_site::{Connection, Message};

use crate::effect::{Effect, Effects, LinkId};

/// Each piece is a sign of life, also on a slow link.
const PIECE_BYTES: usize = 16 << 10;
const KEPT_BYTES_MAX: usize = 256 << 10;
const STATUS_BYTES_MAX: usize = 1 << 20;
/// A connection that is silent for so many ticks is opened again: after a partition the kernel would wait for many
/// seconds before it sends on the old one. Ticks do not pass while this server stalls.
const SILENT_TICKS_MAX: u32 = 30;
/// The beginning of a copy may stall its giver.
const SILENT_TICKS_OF_COPY_MAX: u32 = 150;
const DIALING_TICKS_MAX: u32 = 20;
const DOUBLINGS_MAX: u32 = 6;

#[derive(Default)]
pub(super) struct SiteLinks {
    dialed: BTreeMap<u64, Dialed>,
    accepted: BTreeMap<ClientId, Accepted>,
    /// How often each site has been dialed.
    attempts: BTreeMap<String, usize>,
    /// How many links to each site have timed out since its last answer.
    timeouts: BTreeMap<String, usize>,
}

struct Dialed {
    site: String,
    address: (String, u16),
    is_open: bool,
    silent_ticks: u32,
    /// The factor of this link's timeouts.
    backoff: u32,
    unsent: Vec<u8>,
}

#[derive(Default)]
struct Accepted {
    input: BytesMut,
    is_refused: bool,
    silent_ticks: u32,
}

pub(super) fn waiting_bytes(effects: &Effects, connection: Connection) -> usize {
    let Connection::Dialed(number) = connection else { return 0 };
    effects.links.waiting_bytes(LinkId::Site(number))
}

/// The factor of a link's timeouts, after this many rounds over the site's addresses have timed out: 1, 1, 1, 2, 1, 1,
/// 1, 4 and so on. A slow link gets through with a long attempt. Most are short, so that the end of a partition is
/// noticed soon.
fn backoff(rounds: usize) -> u32 {
    1 << (rounds + 1).trailing_zeros().saturating_sub(1).min(DOUBLINGS_MAX)
}

impl SiteLinks {
    /// Dials the sites that have no link. Returns the connections that it has closed.
    pub fn tick(&mut self, engine: &mut Engine, effects: &mut Effects, is_copying: bool) -> Vec<Connection> {
        let patience = if is_copying { SILENT_TICKS_OF_COPY_MAX } else { SILENT_TICKS_MAX };
        let (config, mut closed) = (engine.config.clone(), Vec::new());
        for (number, link) in &mut self.dialed {
            link.silent_ticks += 1;
            let is_listed = config
                .site_peers
                .iter()
                .any(|peer| peer.site == link.site && peer.addresses.contains(&link.address));
            let timeout = if link.is_open { patience } else { DIALING_TICKS_MAX };
            let has_timed_out = link.silent_ticks > timeout * link.backoff;
            if has_timed_out {
                *self.timeouts.entry(link.site.clone()).or_default() += 1;
            }
            if !is_listed || has_timed_out {
                closed.push(Connection::Dialed(*number));
            }
        }
        for (id, client) in &mut self.accepted {
            client.silent_ticks += 1;
            closed.extend((client.silent_ticks > patience).then_some(Connection::Accepted(id.0)));
        }
        closed.iter().for_each(|connection| self.close(engine, effects, *connection));
        for peer in &config.site_peers {
            if self.dialed.values().all(|link| link.site != peer.site)
                && let link @ LinkId::Site(number) = effects.next_link(LinkId::Site)
            {
                let attempts = self.attempts.entry(peer.site.clone()).or_default();
                let address = peer.addresses[*attempts % peer.addresses.len()].clone();
                *attempts += 1;
                let timeouts = self.timeouts.get(&peer.site).copied().unwrap_or(0);
                effects.connect(
                    link,
                    address.0.clone(),
                    address.1,
                    &config.bind_source_addr,
                    config.tls_replication,
                );
                self.dialed.insert(
                    number,
                    Dialed {
                        site: peer.site.clone(),
                        address,
                        is_open: false,
                        silent_ticks: 0,
                        backoff: backoff(timeouts / peer.addresses.len()),
                        unsent: Vec::new(),
                    },
                );
            }
        }
        closed
    }

    /// Returns the site that the link leads to.
    pub fn opened(&mut self, config: &Config, effects: &mut Effects, number: u64) -> Option<&str> {
        let link = self.dialed.get_mut(&number)?;
        (link.is_open, link.silent_ticks) = (true, 0);
        effects.links.output_mut(LinkId::Site(number))?.push_auth(config);
        Some(&link.site)
    }

    /// Returns the site that was dialed.
    pub fn forget(&mut self, connection: Connection) -> Option<String> {
        match connection {
            Connection::Dialed(number) => self.dialed.remove(&number).map(|link| link.site),
            Connection::Accepted(id) => self.accepted.remove(&ClientId(id)).and(None),
        }
    }

    pub fn close(&mut self, engine: &mut Engine, effects: &mut Effects, connection: Connection) {
        match connection {
            Connection::Dialed(number) => effects.close_link(LinkId::Site(number)),
            Connection::Accepted(id) => {
                let id = ClientId(id);
                let is_refused = self.accepted.get(&id).is_some_and(|client| client.is_refused);
                let has_last_words = engine.clients.get_mut(id).is_some_and(|client| {
                    client.session.close_after_reply = true;
                    is_refused && !client.output.is_empty()
                });
                effects.push(if has_last_words { Effect::WakeClient(id) } else { Effect::CloseClient(id) });
            }
        }
        self.forget(connection);
    }

    pub fn close_all(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let dialed = self.dialed.keys().map(|number| Connection::Dialed(*number));
        for connection in
            dialed.chain(self.accepted.keys().map(|id| Connection::Accepted(id.0))).collect::<Vec<_>>()
        {
            self.close(engine, effects, connection);
        }
    }

    /// Over a link, the message leaves with the next `flush`.
    pub fn send(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        connection: Connection,
        message: &Message,
    ) {
        match connection {
            Connection::Dialed(number) => {
                let Some(link) = self.dialed.get_mut(&number) else { return };
                message.write(&mut link.unsent);
            }
            Connection::Accepted(id) => {
                let Some(client) = engine.clients.get_mut(ClientId(id)) else { return };
                let mut reply = Reply::new(&mut client.output, client.session.protocol);
                if let Message::Refused(reason) = message {
                    reply.error(&format!("ERR {reason}"));
                } else {
                    let mut frame = Vec::new();
                    message.write(&mut frame);
                    reply.bulk(&frame);
                }
                effects.push(Effect::WakeClient(ClientId(id)));
            }
        }
    }

    pub fn flush(&mut self, effects: &mut Effects) {
        for (number, link) in self.dialed.iter_mut().filter(|(_, link)| !link.unsent.is_empty()) {
            if let Some(output) = effects.links.output_mut(LinkId::Site(*number)) {
                for piece in link.unsent.chunks(PIECE_BYTES) {
                    encode_command(output.tail(), [b"SITES", &b"LINK"[..], piece].into_iter());
                }
                effects.push(Effect::WakeLink(LinkId::Site(*number)));
            }
            link.unsent.clear();
            link.unsent.shrink_to(KEPT_BYTES_MAX);
        }
    }

    /// The error has a reason, unless the server is merely not the primary now.
    pub fn next_answer(
        &mut self,
        number: u64,
        input: &mut BytesMut,
    ) -> Result<Option<Message>, Option<String>> {
        let foreign = || "its address leads to something that is no site".to_owned();
        let link = self.dialed.get_mut(&number).ok_or(None)?;
        link.silent_ticks = 0;
        check_plaintext(input)?;
        while let Some((value, len)) = decode(input).map_err(|_| foreign())? {
            input.advance(len);
            match value {
                Value::Simple(_) => {}
                Value::Bulk(frame) => {
                    self.timeouts.remove(&link.site);
                    return Ok(Some(
                        Message::take(&mut frame[..].into(), STATUS_BYTES_MAX)?.ok_or_else(foreign)?,
                    ));
                }
                Value::Error(line) => return Err(reason_of(&line)),
                _ => return Err(Some(foreign())),
            }
        }
        if input.len() > STATUS_BYTES_MAX { Err(Some(foreign())) } else { Ok(None) }
    }

    pub fn append(&mut self, id: ClientId, bytes: &[u8]) {
        let client = self.accepted.entry(id).or_default();
        client.silent_ticks = 0;
        client.input.extend_from_slice(bytes);
    }

    /// A unit is as long as a transaction, so only the first message has a limit.
    pub fn next_message(&mut self, id: ClientId, is_admitted: bool) -> Result<Option<Message>, String> {
        let Some(client) = self.accepted.get_mut(&id).filter(|client| !client.is_refused) else {
            return Ok(None);
        };
        Message::take(&mut client.input, if is_admitted { usize::MAX } else { STATUS_BYTES_MAX })
    }

    pub fn stop_reading(&mut self, id: ClientId) {
        self.accepted.entry(id).or_default().is_refused = true;
    }
}

fn reason_of(error: &str) -> Option<String> {
    let reason = match error.split_once(' ').unwrap_or((error, "")) {
        ("READONLY" | "LOADING", _) => return None,
        ("NOAUTH", _) => "it asks for a password: set masterauth, and masteruser where users are set up",
        ("WRONGPASS", _) => "it does not know the masteruser and masterauth of this server",
        ("ERR", rest) if rest.starts_with("unknown command") => {
            "its server does not know sites: run the same version"
        }
        ("ERR", rest) if rest.contains("belongs to no site") => "its server has no site-id",
        ("ERR", rest) => rest,
        _ => error,
    };
    Some(reason.chars().filter(|letter| !letter.is_control()).take(300).collect())
}
