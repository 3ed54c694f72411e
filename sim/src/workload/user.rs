//! The ACL user of a client with `own_user`. The client creates it at `proxy-port`, and works as the default user until
//! every node has it. From then on no node that says READY may deny it anything.

use std::cell::Cell;
use std::rc::Rc;

use squall_clock::Nanos;
use squall_net::Address;
use squall_resp::Value;

use crate::client::Client;
use crate::testbed::{Testbed, TestbedHost};

const RETRY_DELAY: Nanos = Nanos::from_millis(200);
/// The reply waits a second for a silent server.
const TIMEOUT: Nanos = Nanos::from_secs(3);

/// Whether an error says that a user is unknown, or lacks a right.
pub fn is_denial(error: &str) -> bool {
    error.contains("NOPERM") || error.contains("WRONGPASS")
}

/// Creates the user, whose name and password are the machine's name. Sets `is_shared` when all `nodes` have it.
pub(super) async fn share(host: impl TestbedHost, nodes: Vec<Address>, is_shared: Rc<Cell<bool>>) {
    let (name, count) = (host.name(), nodes.len());
    let password = format!(">{name}");
    let create =
        ["ACL", "SETUSER", &name, "on", &password, "allkeys", "allchannels", "+@all"].map(str::as_bytes);
    let mut client = Client::logged_in(&host, nodes, TIMEOUT);
    loop {
        let mut have_it = matches!(client.call(&create).await, Ok(Value::Simple(_)));
        for _ in 0..count {
            client.switch_node();
            have_it = have_it
                && matches!(client.call(&[b"ACL", b"GETUSER", name.as_bytes()]).await, Ok(Value::Array(_)));
        }
        if have_it {
            host.world().trace(&name, format_args!("all nodes have its user"));
            return is_shared.set(true);
        }
        client.switch_node();
        host.sleep_until(host.now().mono + RETRY_DELAY).await;
    }
}
