//! Polls the state of a real server from its own machine, so that roles and recovery can be found at any time.
//! A simulated node is read from memory instead.

use std::cell::RefCell;
use std::rc::Rc;

use squall_clock::Nanos;
use squall_net::{Address, Host};
use squall_scenario_format::file::Scenario;
use squall_sim::TestbedHost;

use crate::nodes::node_client::NodeClient;
use crate::nodes::node_state::NodeState;
use crate::nodes::roles::{Registration, RoleDirectory};

const TIMEOUT: Nanos = Nanos::from_millis(500);

/// Polls the process of this machine at the address `here`, as long as the returned registration exists.
pub fn poll_state(
    host: &impl TestbedHost,
    scenario: &Scenario,
    here: Address,
    roles: &RoleDirectory,
    interval: Nanos,
) -> Registration {
    let known = Known::default();
    let last = Rc::clone(&known);
    let client = NodeClient::local(host, scenario, here, TIMEOUT);
    host.spawn(query(host.clone(), client, known, interval));
    roles.register(host.name(), Rc::new(move || last.borrow().clone()))
}

/// The last state that the process reported.
type Known = Rc<RefCell<Option<NodeState>>>;

/// A process that is paused or too busy to answer keeps its last known state.
async fn query<H: Host>(host: H, mut client: NodeClient<H>, known: Known, interval: Nanos) {
    loop {
        if let Some(state) = client.role().await {
            *known.borrow_mut() = Some(state);
        }
        host.sleep_until(host.now().mono + interval).await;
    }
}
