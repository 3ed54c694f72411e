//! Polls the state of each node from its own machine, so that roles and recovery can be found at any time.
//! A simulated node is read from memory instead.

use std::cell::RefCell;
use std::rc::Rc;

use squall_clock::Nanos;
use squall_net::{Address, Host};
use squall_sim::TestbedHost;

use super::host::RealMachine;
use crate::nodes::node_client::NodeClient;
use crate::nodes::node_state::NodeState;
use crate::nodes::roles::{Registration, RoleDirectory};

/// The maximum age of the known state, apart from the time of a reply.
const POLL_INTERVAL: Nanos = Nanos::from_millis(20);
const TIMEOUT: Nanos = Nanos::from_millis(500);

/// Polls the process of this machine at the address `here`, as long as the returned registration exists.
pub(super) fn poll_state(host: &RealMachine, here: Address, roles: &RoleDirectory) -> Registration {
    let known = Known::default();
    let last = Rc::clone(&known);
    let client = NodeClient::local(host, here, roles.is_clustered(), TIMEOUT);
    host.spawn(query(host.clone(), client, known));
    roles.register(host.name(), Rc::new(move || last.borrow().clone()))
}

/// The last state that the process reported.
type Known = Rc<RefCell<Option<NodeState>>>;

/// A process that is paused or too busy to answer keeps its last known state.
async fn query(host: RealMachine, mut client: NodeClient<RealMachine>, known: Known) {
    loop {
        if let Some(state) = client.role().await {
            *known.borrow_mut() = Some(state);
        }
        host.sleep_until(host.now().mono + POLL_INTERVAL).await;
    }
}
