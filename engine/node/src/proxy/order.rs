//! Keeps a client's requests in their order across the shards of a cluster. One link keeps its requests in
//! order, so a request may follow earlier ones to the same server at once. For any other server it waits
//! until they are answered, unless it becomes part of a run (`runs`). Otherwise:
//!
//! 1. The client pipelines `SET job`, which goes to A, and `LPUSH queue job`, which goes to B.
//! 2. B runs its request first.
//! 3. A worker pops the name of a job that does not exist yet.
//!
//! Reads wait too, or `GET ready` and `GET result` could find the flag without the result. Only those of a
//! Memcached client do not wait for each other, because a series of reads is how it sends one multi-get.
//!
//! Reads at replicas do not wait for earlier reads either, since each may show an older state anyway. But
//! whatever goes to a primary waits for them, so that a read never shows a later write of its client.

use squall_commands::Frontend;

use super::queue::{Kind, Part, ProxyClient, Repeat, State, Target};
use super::requests::{Request, Taken};
use super::routes::ServerId;
use super::{Proxy, Surroundings, Wait};

/// What a client's parts have had in common since it last had none in flight.
#[derive(Clone, Copy, Default)]
pub(super) struct InFlight {
    /// The server that has got them all, if there is one.
    server: Option<ServerId>,
    has_write: bool,
    has_replica_read: bool,
}

impl ProxyClient {
    /// Notes a part that is about to be in flight.
    #[inline]
    pub fn note_sending(&mut self, server: ServerId, target: Target, repeat: Repeat) {
        let first = InFlight { server: Some(server), ..InFlight::default() };
        let earlier = if self.queue.in_flight == 0 { first } else { self.in_flight };
        self.in_flight = InFlight {
            server: earlier.server.filter(|earlier| *earlier == server),
            has_write: earlier.has_write || repeat != Repeat::Always,
            has_replica_read: earlier.has_replica_read || matches!(target, Target::Replica(_)),
        };
    }

    pub fn has_write_in_flight(&self) -> bool {
        self.queue.in_flight > 0 && self.in_flight.has_write
    }

    /// Whether a request for this server could overtake a part in flight, and must not. `None` stands for
    /// several servers, or an unknown one.
    #[inline]
    fn would_overtake(&self, server: Option<ServerId>) -> bool {
        self.keeps_order && self.queue.in_flight > 0 && (server.is_none() || server != self.in_flight.server)
    }
}

impl<N: Surroundings> Request<'_, N> {
    /// Makes a request wait if it could overtake an earlier one. Without a `target`, it has parts for several.
    #[inline]
    pub fn keep_order(&mut self, target: Option<Target>, only_reads: bool) -> Taken {
        if self.client.queue.in_flight == 0 {
            return Ok(());
        }
        if self.client.in_flight.has_replica_read {
            return Err(Wait::Replies);
        }
        let is_multi_get = only_reads
            && !self.client.in_flight.has_write
            && matches!(self.session.frontend, Frontend::Memcached(_));
        let server = target.and_then(|target| self.node.proxy().0.server_of(target));
        if is_multi_get || !self.client.would_overtake(server) {
            return Ok(());
        }
        self.client.note_change_of_shard();
        Err(Wait::Replies)
    }
}

impl Proxy {
    /// Whether the unsent parts of an entry may follow the entry before it. Requests that were refused by one
    /// server may belong to different ones when they are sent again.
    pub(super) fn may_follow(&self, client: &ProxyClient, earlier: &Kind, entry: &Kind) -> bool {
        let would_overtake = |part: &Part| match part.state {
            State::Unsent => client.would_overtake(self.server_of(part.target)),
            State::Asked(server) => client.would_overtake(Some(server)),
            _ => false,
        };
        !client.keeps_order || earlier.unsent_len() == 0 && !entry.parts().iter().any(would_overtake)
    }
}
