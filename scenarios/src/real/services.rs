//! Listens at the addresses that programs get besides those of the nodes: a Sentinel, and the two of `[endpoint]`.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use squall_analysis::observed_run::CompletedOrder;
use squall_net::Address;
use squall_runner::nodes::roles::RoleDirectory;
use squall_runner::programs::Services;
use squall_runner::programs::endpoint::{Endpoint, Purpose};
use squall_runner::programs::sentinel::Sentinel;
use squall_scenario_format::file::Scenario;
use squall_sim::{MachineStatus, Testbed};
use tokio::net::{TcpListener, TcpStream};

use super::host::RealMachine;
use super::network::{connect_through, listen};
use super::proxy::close_by_reset;
use super::world::RealWorld;

#[derive(Clone, Default)]
pub(super) struct RealServices {
    pub(super) addresses: Services,
    pub(super) endpoint: Option<(Endpoint, RoleDirectory)>,
}

impl RealServices {
    pub(super) fn open(
        world: &RealWorld,
        scenario: &Scenario,
        orders: &Rc<RefCell<Vec<CompletedOrder>>>,
        roles: &RoleDirectory,
    ) -> io::Result<RealServices> {
        let mut services = RealServices::default();
        let operator = world.machine_by_name("operator").expect("every scenario has an operator");
        if let Some(sentinel) = Sentinel::of(world, scenario, orders, roles) {
            let host = RealMachine::new(world, operator);
            services.addresses.sentinel =
                Some(serve(world, move |stream| sentinel.clone().converse(host.clone(), stream))?);
        }
        if let Some(spec) = scenario.endpoint {
            let endpoint = Endpoint::new(spec, &scenario.first_primary().name);
            let [writes, reads] = [Purpose::Writes, Purpose::Reads].map(|purpose| {
                let theirs = (world.clone(), endpoint.clone());
                serve(world, move |stream| forward(theirs.0.clone(), theirs.1.clone(), purpose, stream))
            });
            services.addresses.endpoint = Some([writes?, reads?]);
            services.endpoint = Some((endpoint, roles.clone()));
        }
        Ok(services)
    }
}

/// Listens at a free port of the operator's machine.
fn serve<F: Future + 'static>(
    world: &RealWorld,
    handle: impl Fn(TcpStream) -> F + 'static,
) -> io::Result<Address> {
    let operator = world.machine_by_name("operator").expect("every scenario has an operator");
    let free = world.free_address(world.ip(operator)).map_err(io::Error::other)?;
    let listener: TcpListener = listen((free.ip, free.port).into())?;
    tokio::task::spawn_local(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::task::spawn_local(handle(stream));
        }
    });
    Ok(Address { host: free.ip.to_string(), port: free.port })
}

/// Leads a connection to the endpoint's node, over the path from the program's machine.
async fn forward(world: RealWorld, endpoint: Endpoint, purpose: Purpose, stream: TcpStream) {
    let node = endpoint.target(purpose);
    let to = world.machine_by_name(&node).expect("a node has a machine");
    if world.status(to) == MachineStatus::Stopped {
        return close_by_reset(&stream);
    }
    let ends = stream.peer_addr().ok().zip(stream.local_addr().ok());
    let from = ends.and_then(|(caller, called)| world.calling_program(caller, called)).unwrap_or(to);
    let address = world.server_address(to);
    if let Some(id) =
        connect_through(world, from, to, stream, SocketAddr::from((address.ip, address.server_port))).await
    {
        endpoint.connected(id, purpose, node);
    }
}
