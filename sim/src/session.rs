//! The sessions of an impatient client. A session runs one operation at a time, like a thread of an application. The
//! sessions of a client share what they have learnt about the nodes and, unless they form a pool, their connections.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use squall_clock::Mono;
use squall_resp::Value;

use crate::history::{History, PipelinePlace};
use crate::multiplexer::Multiplexer;
use crate::testbed::TestbedHost;
use crate::workload::Workload;

pub(crate) struct Session {
    /// `None` if the client uses its connections in the ordinary way.
    pub multiplexer: Option<Rc<Multiplexer>>,
    pub routing: Rc<Routing>,
    pub preceded_by: Vec<String>,
    /// The place of the last request that was answered over the multiplexer.
    pub last_place: Cell<Option<PipelinePlace>>,
    /// The size of the last reply to `preceded_by`.
    pub extra_bytes: Cell<u64>,
}

/// Where requests go. Without sharing it, each of a thousand sessions would find out about a failover by itself.
#[derive(Default)]
pub(crate) struct Routing {
    /// The position of the current node in a list of nodes.
    pub current: Cell<usize>,
    pub slot_map: RefCell<Option<Rc<LoadedSlotMap>>>,
}

/// A reply to CLUSTER SLOTS.
pub(crate) struct LoadedSlotMap {
    pub at: Mono,
    pub sender: String,
    pub reply: Value,
}

impl Session {
    /// A client's first session, or a further one beside `sibling`.
    pub(crate) fn new(
        host: &impl TestbedHost,
        workload: &Workload,
        history: &History,
        sibling: Option<&Session>,
    ) -> Session {
        let multiplexer = match sibling {
            Some(sibling) if !workload.pool => sibling.multiplexer.clone(),
            _ if workload.in_flight == 1 && !workload.half_close => None,
            _ => Some(Rc::new(Multiplexer::new(host, workload, history))),
        };
        Session {
            multiplexer,
            routing: sibling.map(|sibling| Rc::clone(&sibling.routing)).unwrap_or_default(),
            preceded_by: workload.preceded_by.clone(),
            last_place: Cell::default(),
            extra_bytes: Cell::default(),
        }
    }
}

/// Roughly the bytes that a reply of RESP2 takes on the wire.
pub(crate) fn size_of_reply(reply: &Value) -> u64 {
    const FRAMING_BYTES: u64 = 12;
    let content = match reply {
        Value::Bulk(bytes) => bytes.len() as u64,
        Value::Array(elements) => elements.iter().map(size_of_reply).sum(),
        _ => 0,
    };
    FRAMING_BYTES + content
}
