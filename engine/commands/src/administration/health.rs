//! The one verdict on a server's health. READY answers with it, and INFO shows it to `status` and to the metrics, so these
//! cannot contradict each other. The swarms compare it with what clients get.

use crate::{CommandError, CommandResult, Context, Engine, Hold, NodeControl, Trouble};

/// What the error of READY begins with. The cause follows.
pub(crate) const NOT_READY: &str = "NOTREADY ";

pub(super) fn ready(context: &mut Context<'_>) -> CommandResult {
    let readiness = check_readiness(context.engine, &*context.node);
    readiness.map_err(|trouble| CommandError::line(format!("{NOT_READY}{}", trouble.cause)))?;
    context.reply.ok();
    Ok(())
}

/// The worst trouble of the server, if it has any.
pub fn trouble(engine: &Engine, node: &dyn NodeControl) -> Option<Trouble> {
    let limitation = limitation(engine).or_else(|| node.limitation(engine)).map(Trouble::limited);
    let unready = check_readiness(engine, node).err();
    [limitation, unready].into_iter().flatten().max_by_key(|trouble| trouble.impact)
}

/// The verdict of READY.
pub fn check_readiness(engine: &Engine, node: &dyn NodeControl) -> Result<(), Trouble> {
    if engine.data.loading {
        Err(Trouble::outage("the dataset is being loaded"))
    } else if engine.scripts.is_suspended() {
        Err(Trouble::outage("a script keeps the server busy"))
    } else if engine.check_disk().is_err() || engine.node_status.check_log().is_err() {
        Err(Trouble::outage("writes are refused, because they cannot be saved"))
    } else {
        node.readiness(engine)
    }
}

/// Why admission refuses some requests or holds them back, if it does.
fn limitation(engine: &Engine) -> Option<&'static str> {
    let holds = [
        (Hold::Pause, "requests are paused by CLIENT PAUSE or a shutdown"),
        (Hold::Failover, "writes wait for a failover, or for a replica that is catching up"),
        (Hold::Group, "requests wait until this primary hears from a majority of its group"),
        (Hold::Backpressure, "writes wait for other sites: SITES says for which"),
        (Hold::Room, "writes wait for the disk, which is nearly full or far behind"),
    ];
    if let Some((_, cause)) = holds.into_iter().find(|(hold, _)| engine.is_held(*hold)) {
        Some(cause)
    } else if engine.has_paused_slots() {
        Some("writes to some slots wait for the end of their migration")
    } else if engine.check_writes_allowed().is_err() {
        Some("writes are refused, because fewer replicas are in sync than min-replicas-to-write")
    } else if engine.data.role == crate::Role::Primary && engine.is_out_of_memory() {
        Some("writes are refused, because maxmemory is reached")
    } else {
        None
    }
}
