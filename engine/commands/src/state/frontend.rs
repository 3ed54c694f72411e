//! The four ways in which requests reach a server. Each has its protocol, its limits on a request, and its back-pressure.

use squall_clock::Nanos;
use squall_memcached::{Addressee, Decoder, Limits as ItemLimits};
use squall_resp::{Limits, Output};
use squall_store::Slot;
use squall_store::db::PREFETCHED_KEYS_MAX;

use crate::Config;

/// A push with the number of a slot that the server has taken over. It precedes the messages of the slot's shard channels.
pub const IMPORTED: &[u8] = b"imported";
/// A refusal on a link: the request had blocked, and its keys are elsewhere now.
pub const UNBLOCKED: &str = "UNBLOCKED";

/// A client of `proxy-port` with more unread replies is not served. Many clients send a whole pipeline before they read.
const PROXY_UNREAD_BYTES_MAX: usize = 256 << 20;
/// The same for the link of a proxy, which reads all the time.
const LINK_UNREAD_BYTES_MAX: usize = 256 << 10;
/// As in Memcached, no request is executed while the client has more replies to read.
const MEMCACHED_UNREAD_BYTES_MAX: usize = 256 << 10;
const UNAUTHENTICATED_UNREAD_BYTES_MAX: usize = 1 << 10;
/// A shorter value gets the error of a full server, whatever `maxmemory` is.
const DROPPED_BYTES_MIN: u64 = 1 << 20;
/// Longest line of a multi-get.
const KEYS_BYTES_MAX: u64 = 8 << 20;
/// A command of a Memcached client has no more keys, so that its reply is bounded.
pub(crate) const KEYS_PER_COMMAND_MAX: usize = PREFETCHED_KEYS_MAX;

/// A plain tag, because every request tests it.
#[repr(u8)]
pub enum Frontend {
    /// An ordinary port: requests run here, or are redirected.
    Resp,
    /// A link from the proxy of a server. Its requests are never forwarded again.
    Link(LinkState),
    /// `proxy-port`: requests run here, or are forwarded to the server that has their keys.
    Proxy,
    /// `memcached-port`: the same in Memcached's protocols.
    Memcached(Box<Connection>),
}

/// What the directives of a link have said.
#[derive(Default)]
pub struct LinkState {
    pub(crate) is_refusing: bool,
    /// The client's user is a shared setting, so a server that lacks it will get it.
    pub(crate) has_shared_user: bool,
    pub(crate) next: NextRequest,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct NextRequest {
    pub(crate) runs_anywhere: bool,
    pub(crate) is_trusted: bool,
    pub(crate) slot: Option<Slot>,
    /// The position that this server has to have reached, if it gets the request as a replica.
    pub(crate) as_replica_at: Option<StreamPosition>,
    pub(crate) owns: Option<i64>,
    pub(crate) waited: Option<Nanos>,
    pub(crate) parts: usize,
}

/// A position in a replication stream, as proxies compare it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StreamPosition {
    /// A digest of the replication id.
    pub history: i64,
    pub offset: i64,
}

impl StreamPosition {
    pub fn of(replication_id: &str, offset: u64) -> StreamPosition {
        StreamPosition {
            history: xxhash_rust::xxh3::xxh3_64(replication_id.as_bytes()) as i64,
            offset: offset as i64,
        }
    }
}

/// What a client of `memcached-port` has beside its session.
#[derive(Default)]
pub struct Connection {
    pub decoder: Decoder,
    /// Of the request that is being executed.
    pub addressee: Addressee,
    /// All keys are here, and no earlier reply is on its way. Requests are spared the proxy's queue.
    pub is_local: bool,
}

impl Frontend {
    /// For a connection that has come in at this port.
    pub fn at(port: Option<u16>, config: &Config) -> Frontend {
        let is_any = |ports: [u16; 2]| port.is_some_and(|port| ports.contains(&port));
        if is_any([config.memcached_port, config.tls_memcached_port]) {
            return Frontend::Memcached(Box::default());
        }
        if let Some(shard) = config.shard {
            let is_of_shard = port == Some(config.port_of_shard(shard.index));
            return if is_of_shard { Frontend::Resp } else { Frontend::Proxy };
        }
        if is_any([config.proxy_port, config.tls_proxy_port]) { Frontend::Proxy } else { Frontend::Resp }
    }

    /// The limits on one request in RESP. They are low until the client has authenticated.
    #[inline(always)]
    pub fn limits(&self, config: &Config, is_authenticated: bool) -> Limits {
        match self {
            _ if !is_authenticated => Limits::unauthenticated(),
            // The proxy has applied its own limits.
            Frontend::Link(_) => Limits::OF_SERVERS,
            _ => Limits {
                bulk_bytes_max: config.proto_bulk_bytes_max,
                query_buffer_bytes_max: config.client_query_buffer_bytes_max,
                ..Limits::default()
            },
        }
    }

    /// With more bytes of replies to read, the client is not served. An ordinary client is closed at its limit instead.
    #[inline]
    pub fn unread_bytes_max(&self, is_authenticated: bool) -> usize {
        match self {
            Frontend::Resp => usize::MAX,
            Frontend::Link(_) => LINK_UNREAD_BYTES_MAX,
            Frontend::Proxy => PROXY_UNREAD_BYTES_MAX,
            Frontend::Memcached(_) if is_authenticated => MEMCACHED_UNREAD_BYTES_MAX,
            Frontend::Memcached(_) => UNAUTHENTICATED_UNREAD_BYTES_MAX,
        }
    }

    /// Whether the client sees this one server, and not all servers as one.
    #[inline(always)]
    pub fn is_direct(&self) -> bool {
        matches!(self, Frontend::Resp)
    }

    #[inline(always)]
    pub fn is_link(&self) -> bool {
        matches!(self, Frontend::Link(_))
    }

    /// Whether this server's proxy keeps a queue for the client.
    #[inline(always)]
    pub fn uses_proxy(&self) -> bool {
        matches!(self, Frontend::Proxy | Frontend::Memcached(_))
    }

    /// Whether a proxy finds another server for the running request, if its keys are not here.
    #[inline(always)]
    pub fn is_rerouted(&self) -> bool {
        !self.is_direct() && !matches!(self, Frontend::Memcached(connection) if connection.is_local)
    }

    /// Whether the user's rights were checked at the proxy instead.
    #[inline]
    pub(crate) fn is_trusted(&self) -> bool {
        matches!(self, Frontend::Link(link) if link.next.is_trusted)
    }

    /// Whether the proxy has sent the running request to this very node, whatever its role is.
    pub(crate) fn runs_anywhere(&self) -> bool {
        matches!(self, Frontend::Link(link) if link.next.runs_anywhere)
    }

    /// Whether the next request of a link may depend on the server's position in the replication stream.
    #[inline]
    pub fn needs_stream_position(&self) -> bool {
        matches!(self, Frontend::Link(link) if link.next.runs_anywhere || link.next.as_replica_at.is_some())
    }

    /// Into how many parts the proxy has split the running transaction.
    pub(crate) fn transaction_parts(&self) -> usize {
        if let Frontend::Link(link) = self { link.next.parts.max(1) } else { 1 }
    }

    #[inline(always)]
    pub(crate) fn link_mut(&mut self) -> &mut LinkState {
        if let Frontend::Link(link) = self { link } else { unreachable!("called for links") }
    }

    #[inline(always)]
    pub fn memcached_mut(&mut self) -> &mut Connection {
        if let Frontend::Memcached(it) = self { it } else { unreachable!("called for Memcached clients") }
    }
}

impl LinkState {
    pub(crate) fn refuse(&mut self, output: &mut Output, reason: &str) {
        self.is_refusing = true;
        output.extend(format!("!{}\r\n{reason}\r\n", reason.len()).as_bytes());
    }
}

/// Whether an error of admission says that the request may succeed at another node, or a moment later.
pub(crate) fn is_about_routing(error: &[u8]) -> bool {
    [&b"MOVED "[..], b"ASK ", b"TRYAGAIN ", b"CLUSTERDOWN "].iter().any(|code| error.starts_with(code))
}

impl Connection {
    #[inline]
    pub fn limits(&self, config: &Config, is_authenticated: bool) -> ItemLimits {
        // A value that exceeds `maxmemory` would evict all keys while it arrives.
        let room =
            if self.is_local && config.maxmemory_bytes != 0 { config.maxmemory_bytes } else { u64::MAX };
        let value_bytes_max = config.memcached_item_bytes_max.min(config.proto_bulk_bytes_max);
        ItemLimits {
            value_bytes_max: value_bytes_max.min(room.max(DROPPED_BYTES_MIN)) as usize,
            keys_bytes_max: config.client_query_buffer_bytes_max.min(KEYS_BYTES_MAX) as usize,
            // The keys may belong to different shards.
            keys_per_call: if self.is_local { KEYS_PER_COMMAND_MAX } else { 1 },
            is_authenticated,
        }
    }
}
