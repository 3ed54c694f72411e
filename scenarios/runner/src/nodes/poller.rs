//! Polls the state of a real server from its own machine, so that roles and recovery can be found at any time.
//! A simulated node is read from memory instead.

use std::cell::RefCell;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_net::{Address, Host};
use squall_scenario_format::file::Scenario;
use squall_sim::checkers::{DatasetSample, MemorySample};
use squall_sim::{Testbed, TestbedHost};

use crate::nodes::node_client::{self, NodeClient};
use crate::nodes::node_state::{NodeInspector, NodeState};
use crate::nodes::roles::{Registration, RoleDirectory};
use crate::nodes::sampler::{Samples, sample_periodically};

const TIMEOUT: Nanos = Nanos::from_millis(500);
/// The state of a guest is read twice as often as it is sampled, but within these limits.
const GUEST_INTERVAL_MIN: Nanos = Nanos::from_millis(250);
const GUEST_INTERVAL_MAX: Nanos = Nanos::from_millis(500);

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

/// The same for a real server in the simulator, which is also sampled. Each request to a guest costs as much as hundreds of
/// simulated events, so a sample takes the place of the poll that is due at its time.
pub(crate) fn poll_and_sample(
    host: &impl TestbedHost,
    scenario: &Scenario,
    here: &Address,
    samples: &Samples,
) -> Registration {
    let known = Known::default();
    let polled = NodeClient::local(host, scenario, here.clone(), TIMEOUT);
    host.spawn(query_between_samples(host.clone(), polled, Rc::clone(&known), scenario.observe.every.0));
    let client = NodeClient::local(host, scenario, here.clone(), node_client::TIMEOUT);
    let inspector = SharingInspector { client, known: Rc::clone(&known) };
    host.spawn(sample_periodically(host.clone(), inspector, samples.clone()));
    samples.roles.register(host.name(), Rc::new(move || known.borrow().clone()))
}

/// The last state that the process reported.
type Known = Rc<RefCell<Option<NodeState>>>;

/// An inspector whose samples also renew the known state.
struct SharingInspector<H: Host> {
    client: NodeClient<H>,
    known: Known,
}

impl<H: Host> NodeInspector for SharingInspector<H> {
    async fn state(&mut self) -> Option<NodeState> {
        let state = self.client.state().await?;
        *self.known.borrow_mut() = Some(state.clone());
        Some(state)
    }

    async fn memory(&mut self) -> Option<MemorySample> {
        self.client.memory().await
    }

    async fn dataset(&mut self, name: &str) -> Option<DatasetSample> {
        self.client.dataset(name).await
    }
}

async fn query_between_samples<H: TestbedHost>(
    host: H,
    mut client: NodeClient<H>,
    known: Known,
    sampled_every: Nanos,
) {
    let interval = (sampled_every.0 / 2).clamp(GUEST_INTERVAL_MIN.0, GUEST_INTERVAL_MAX.0);
    loop {
        let due = (host.world().now().0 / interval + 1) * interval;
        host.world().sleep_until(Mono(due)).await;
        if !due.is_multiple_of(sampled_every.0)
            && let Some(state) = client.role().await
        {
            *known.borrow_mut() = Some(state);
        }
    }
}

/// A process that is paused or too busy to answer keeps its last known state.
async fn query<H: Host>(host: H, mut client: NodeClient<H>, known: Known, interval: Nanos) {
    loop {
        if let Some(state) = client.role().await {
            *known.borrow_mut() = Some(state);
        }
        host.sleep_until(host.now().mono + interval).await;
    }
}
