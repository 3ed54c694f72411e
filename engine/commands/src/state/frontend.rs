//! The four ways in which requests reach a server. Each has its protocol, its limits on a request, and its back-pressure.

use squall_clock::Nanos;
use squall_memcached::{Addressee, Decoder};
use squall_resp::Output;
use squall_store::Slot;

/// A push with the number of a slot that the server has taken over. It precedes the messages of the slot's shard channels.
pub const IMPORTED: &[u8] = b"imported";
/// A refusal on a link: the request had blocked, and its keys are elsewhere now.
pub const UNBLOCKED: &str = "UNBLOCKED";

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
    pub(crate) owns: Option<i64>,
    pub(crate) waited: Option<Nanos>,
    pub(crate) parts: usize,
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
    pub fn is_rerouted(&self) -> bool {
        !self.is_direct() && !matches!(self, Frontend::Memcached(connection) if connection.is_local)
    }

    /// Whether the user's rights were checked at the proxy instead.
    #[inline]
    pub(crate) fn is_trusted(&self) -> bool {
        matches!(self, Frontend::Link(link) if link.next.is_trusted)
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
