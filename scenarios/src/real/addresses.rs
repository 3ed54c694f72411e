//! The addresses and ports of a run with real processes. They are random unless the user names them, so that runs do
//! not get in each other's way.

use std::net::Ipv4Addr;
use std::str::FromStr;

use squall_runner::run::bootstrap::BUS_PORT_OFFSET;

use super::network::is_free;
use super::server::ServerAddress;

/// What the user has asked for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Addresses {
    /// The address of the first machine; those of the others follow.
    pub first: Option<FirstAddress>,
    /// Everything listens within these ports.
    pub ports: Option<PortRange>,
}

#[derive(Clone, Copy, Debug)]
pub struct FirstAddress(pub(super) Ipv4Addr);

/// `26000-26099`, with both ends.
#[derive(Clone, Copy, Debug)]
pub struct PortRange(u16, u16);

/// For clients and for the cluster bus, each at the proxy and at the server.
const PORTS_OF_A_SERVER: u16 = 4;
/// The bus ports of these lie above them, where servers expect them.
const RANDOM_PORTS: PortRange = PortRange(20_000, 28_999);

impl Addresses {
    /// Free ports for a server at `ip`; `drawn` is a random number.
    pub(super) fn of_server(self, ip: Ipv4Addr, drawn: u16) -> Result<ServerAddress, String> {
        // In a given range, each bus port follows its client port. A random start leaves a thousand ports to try.
        let (PortRange(first, last), bus_offset) = match self.ports {
            Some(range) => (range, 1),
            None => (PortRange(RANDOM_PORTS.0 + drawn % 8_000, RANDOM_PORTS.1), BUS_PORT_OFFSET),
        };
        let mut free =
            (first..last).step_by(2).filter(|port| is_free(ip, *port) && is_free(ip, port + bus_offset));
        match free.next().zip(free.next()) {
            Some((port, server_port)) => Ok(ServerAddress { ip, port, server_port, bus_offset }),
            None => Err(format!("{ip} does not have {PORTS_OF_A_SERVER} free ports in {first}-{last}")),
        }
    }
}

impl FromStr for FirstAddress {
    type Err = String;
    fn from_str(text: &str) -> Result<FirstAddress, String> {
        let usable = Ipv4Addr::new(127, 0, 0, 2)..=Ipv4Addr::new(127, 254, 255, 255);
        text.parse().ok().filter(|ip| usable.contains(ip)).map(FirstAddress).ok_or_else(|| {
            "each machine needs a loopback address of its own, and 127.0.0.1 is that of your programs: \
             name one from 127.0.0.2 to 127.254.255.255"
                .to_owned()
        })
    }
}

impl FromStr for PortRange {
    type Err = String;
    fn from_str(text: &str) -> Result<PortRange, String> {
        let ends = text
            .split_once('-')
            .and_then(|(first, last)| Some(PortRange(first.parse().ok()?, last.parse().ok()?)));
        ends.filter(|PortRange(first, last)| {
            *first > 0 && last.saturating_sub(*first) >= PORTS_OF_A_SERVER - 1
        })
        .ok_or_else(|| format!("name a range of at least {PORTS_OF_A_SERVER} ports, such as 26000-26099"))
    }
}
