//! Records when a real server in the simulator reaches each replication offset.
//!
//! A server's offset moves only when it handles traffic: a client's write, its primary's stream, or a PING or an expiry that
//! it sends to its replicas. The simulator sees all that traffic, and asks the server for its offset right afterwards, over
//! loopback. The bytes of the replication link alone would not do: they say nothing about writes while the link is down, nor
//! about the time that a replica needs to load a snapshot, and TLS hides them.

use std::cell::Cell;
use std::rc::Rc;

use squall_guest::Tap;
use squall_net::Host;
use squall_sim::checkers::info_fields;
use squall_sim::{Client, SimHost};
use tokio::sync::Notify;

use crate::nodes::node_state::{NodeState, reply_text};
use crate::nodes::offset_log::{OffsetLog, Position};

/// The first bytes of a message of the cluster bus, which moves no offset.
const BUS_SIGNATURE: &[u8] = b"RCmb";

/// The probe of one process. As a tap, it learns of the traffic of one connection to another machine.
#[derive(Clone, Default)]
pub(crate) struct OffsetProbe(Rc<State>);

#[derive(Default)]
struct State {
    traffic: Notify,
    is_asking: Cell<bool>,
}

impl OffsetProbe {
    /// Asks after all traffic, as long as the process runs. It also does so without a `log`, because the requests are part of
    /// the run, and a seed has to give the same run whichever measures are wanted.
    pub(crate) async fn run(self, host: SimHost, mut client: Client<SimHost>, log: Option<OffsetLog>) {
        let mut recorder = log.map(|log| log.recorder(&host));
        loop {
            self.0.traffic.notified().await;
            self.0.is_asking.set(true);
            let reply = client.call(&[b"INFO", b"replication"]).await;
            self.0.is_asking.set(false);
            let position = reply.ok().and_then(reply_text).map(|text| parse_position(&text));
            if let (Some(recorder), Some(position)) = (&mut recorder, position) {
                recorder.record(position, host.now().mono);
            }
        }
    }
}

impl Tap for OffsetProbe {
    fn sent(&self, bytes: &[u8]) {
        // Output during a request is the result of the input that has caused the request. It can also be the request itself,
        // on its way to a MONITOR, so that asking again would never end.
        if !self.0.is_asking.get() {
            self.received(bytes);
        }
    }

    fn received(&self, bytes: &[u8]) {
        if !bytes.starts_with(BUS_SIGNATURE) {
            self.0.traffic.notify_one();
        }
    }
}

fn parse_position(info: &str) -> Position {
    let NodeState { is_primary, replid, offset, .. } = NodeState::parse_info(info);
    let field = |wanted: &str| info_fields(info).find(|(name, _)| *name == wanted).map(|(_, value)| value);
    // INFO gives the first byte after the former history, or -1 if there is none.
    let former_end = field("second_repl_offset").and_then(|text| text.parse::<u64>().ok()?.checked_sub(1));
    let continues = field("master_replid2").map(str::to_owned).zip(former_end);
    Position { is_primary, replid, offset, continues }
}
