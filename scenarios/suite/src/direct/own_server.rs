//! Finds the Redis that the user's shell points to. A fixture may hand its port to a program such as `redis-cli`.

use std::sync::LazyLock;

use super::is_occupied;

/// The ports in `REDIS_URL` and `REDIS_PORT`, as they were before the tests got those of the testbed.
pub(super) static PORTS: LazyLock<Vec<u16>> = LazyLock::new(|| {
    let of_url = std::env::var("REDIS_URL").ok().and_then(|url| port_of(&url));
    let of_variable = std::env::var("REDIS_PORT").ok().and_then(|port| port.parse().ok());
    of_url.into_iter().chain(of_variable).collect()
});

/// One of those at which a server listens. It is looked for once, since two worlds that probed a port at the same
/// time could take each other for a server.
pub(super) static OCCUPIED_PORT: LazyLock<Option<u16>> =
    LazyLock::new(|| PORTS.iter().copied().find(|port| is_occupied(*port)));

fn port_of(url: &str) -> Option<u16> {
    let (_, rest) = url.split_once("://")?;
    let address = rest.rsplit('@').next()?.split(['/', '?']).next()?;
    address.rsplit_once(':')?.1.parse().ok()
}
