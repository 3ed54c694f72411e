//! Loopback links, over which the proxy forwards requests to its own node.
//!
//! They carry the requests that block or keep state, and so cannot run in the client's own session. One end
//! is a link and the other a client, but there is no socket. This file plays the driver for both: it absorbs
//! their effects, and a timer moves the bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};

use bytes::BytesMut;
use squall_commands::{ClientId, Engine, Frontend, Session};

use super::requests;
use super::subsystems::Subsystems;
use crate::effect::{Effect, LinkId};

#[derive(Default)]
pub(crate) struct Loopbacks {
    by_link: BTreeMap<LinkId, Loopback>,
    by_client: BTreeMap<ClientId, LinkId>,
    woken: BTreeSet<LinkId>,
    closed: BTreeSet<LinkId>,
}

struct Loopback {
    /// The session that runs the requests.
    client: ClientId,
    requests: BytesMut,
    replies: BytesMut,
}

impl Loopbacks {
    /// Notes an effect that concerns either end of a loopback link. Returns false if the effect is for the
    /// driver.
    #[inline]
    pub fn absorb(&mut self, effect: &Effect) -> bool {
        let (set, link) = match effect {
            Effect::WakeLink(link @ LinkId::Loopback(_)) => (&mut self.woken, Some(link)),
            Effect::CloseLink(link @ LinkId::Loopback(_)) => (&mut self.closed, Some(link)),
            Effect::WakeClient(client) => (&mut self.woken, self.by_client.get(client)),
            Effect::CloseClient(client) => (&mut self.closed, self.by_client.get(client)),
            _ => return false,
        };
        link.inspect(|link| _ = set.insert(**link)).is_some()
    }

    #[inline]
    pub fn have_work(&self) -> bool {
        !self.woken.is_empty() || !self.closed.is_empty()
    }

    /// Takes a link out of the table to serve it. The first use of a link creates its session.
    fn take(&mut self, engine: &mut Engine, id: LinkId) -> Loopback {
        self.by_link.remove(&id).unwrap_or_else(|| {
            let mut session = match engine.config.shard {
                Some(_) => Session::shard_link(
                    engine.clients.next_link_id(),
                    "loopback:0".to_owned(),
                    engine.data.now,
                ),
                None => engine.open_session("loopback:0".to_owned(), "loopback:0".to_owned()),
            };
            session.authenticated = true;
            session.frontend = Frontend::Link(Default::default());
            let client = session.id;
            engine.clients.insert(session);
            self.by_client.insert(client, id);
            Loopback { client, requests: BytesMut::new(), replies: BytesMut::new() }
        })
    }
}

impl Subsystems {
    pub(super) fn serve_loopbacks(&mut self, engine: &mut Engine) {
        for id in std::mem::take(&mut self.loopbacks.closed) {
            if let Some(loopback) = self.loopbacks.by_link.remove(&id) {
                self.loopbacks.by_client.remove(&loopback.client);
                requests::closed(engine, self, loopback.client);
            }
            self.link_closed(engine, id, &io::Error::other("closed by this server"));
        }
        for id in std::mem::take(&mut self.loopbacks.woken) {
            if self.effects.links.has(id) {
                let mut loopback = self.loopbacks.take(engine, id);
                self.serve_loopback(engine, id, &mut loopback);
                self.loopbacks.by_link.insert(id, loopback);
            }
        }
    }

    /// Executes the requests that the proxy has written to the link, and hands the replies back to the proxy.
    fn serve_loopback(&mut self, engine: &mut Engine, id: LinkId, loopback: &mut Loopback) {
        let Loopback { client, requests: input, replies } = loopback;
        self.effects.links.move_output(id, input);
        if !input.is_empty() {
            let taken = crate::input::consume(engine, input, |engine, input| {
                let taken = requests::data(engine, self, *client, 0, input);
                (taken.consumed, taken)
            });
            if taken.closes {
                self.effects.push(Effect::CloseClient(*client));
            }
        }
        loop {
            let mut slices = [IoSlice::new(&[]); 16];
            let before = replies.len();
            let filled = requests::output_slices(engine, self, *client, &mut slices);
            if filled == 0 {
                break;
            }
            for slice in &slices[..filled] {
                replies.extend_from_slice(slice);
            }
            requests::output_written(engine, self, *client, replies.len() - before);
        }
        self.link_data(engine, id, replies);
        // An idle link should not keep the memory of its largest request or reply.
        for buffer in [input, replies].into_iter().filter(|buffer| buffer.is_empty()) {
            *buffer = BytesMut::new();
        }
    }
}
