//! The end of a run with `only_alive`: every server has to answer, whatever it answers.

use squall_clock::Mono;
use squall_sim::{Testbed, TestbedHost};

use crate::nodes::node_client::{RETRY_AFTER, TIMEOUT, client};

/// Waits for a reply of each server. The error names the first one that has given none by the deadline.
pub(super) async fn await_replies(
    host: impl TestbedHost,
    servers: Vec<String>,
    deadline: Mono,
) -> Result<(), String> {
    for server in servers {
        while client(&host, &server, TIMEOUT).call(&[b"PING"]).await.is_err() {
            if host.world().now() >= deadline {
                return Err(format!("{server} does not answer in the end"));
            }
            host.world().sleep(RETRY_AFTER).await;
        }
    }
    Ok(())
}
