//! Decides whether a command's keys are served here or which node the client is redirected to. Follows the
//! cluster specification: a command accesses one slot, and a slot that is being migrated can be accessed at
//! both nodes.

use squall_store::{Slot, slot_of};

use super::Admission;
use crate::request::Request;
use crate::state::routing::{EndpointKind, Routing, SlotOwner};
use crate::table::{Call, Flag, Row};
use crate::{CommandError, CommandResult, Config, Dataset, Engine, Session, database_selected_by};

/// A request belongs to another node.
pub(crate) struct Redirect {
    kind: RedirectKind,
    slot: Slot,
    /// The node's number.
    to: u16,
}

enum RedirectKind {
    Moved,
    /// Only this request, because the slot is on its way.
    Ask,
}

impl Redirect {
    /// The number of the node to ask, if the slot is on its way there.
    pub fn ask_target(&self) -> Option<u16> {
        matches!(self.kind, RedirectKind::Ask).then_some(self.to)
    }

    pub fn error(&self, routing: Option<&Routing>, session: &Session, config: &Config) -> CommandError {
        let routing = routing.expect("only a node of a cluster redirects");
        let code = if matches!(self.kind, RedirectKind::Ask) { "ASK" } else { "MOVED" };
        CommandError::line(routing.redirect_line(code, self.slot, self.to, EndpointKind::of(session, config)))
    }
}

/// What the routing decision needs to know of a request's keys.
struct RoutedKeys {
    slot: Slot,
    /// The database of the first key.
    db: usize,
    /// The slot's keys are moving to or from this node.
    is_open: bool,
    /// Counts duplicates, too.
    count: usize,
    /// Zero unless the slot is open: no other decision depends on it.
    missing: usize,
}

impl RoutedKeys {
    #[inline]
    fn check_slot(&self, slot: Slot) -> CommandResult {
        const CROSS_SLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot";
        if self.slot == slot { Ok(()) } else { Err(CommandError::line(CROSS_SLOT)) }
    }
}

const TRY_AGAIN: &str = "TRYAGAIN Multiple keys request during rehashing of slot";

impl Admission {
    /// Whether routing has stopped a request because keys of a moving slot may be at the other node.
    pub(crate) fn is_for_missing_keys(&self) -> bool {
        match self {
            Admission::Redirect(redirect) => matches!(redirect.kind, RedirectKind::Ask),
            Admission::Refuse(error) => error.text().starts_with(TRY_AGAIN.as_bytes()),
            _ => false,
        }
    }
}

impl Engine {
    /// Checks that this node serves the keys of a request in the database `db`, and returns their slot. `asking`: the
    /// client has sent ASKING.
    pub(crate) fn route(
        &self,
        request: &Request<'_>,
        session: &Session,
        db: usize,
        asking: bool,
    ) -> Result<Option<Slot>, Admission> {
        let Some(routing) = &self.routing else { return Ok(None) };
        let row = request.call.row;
        let asking = asking || row.command.flags.has(Flag::Asking);
        let Some(keys) = routing.routed_keys(&self.data, request, db)? else { return Ok(None) };
        let slot = keys.slot;
        let owner = routing.owner(slot);
        if owner == SlotOwner::Unassigned {
            return Err(CommandError::line("CLUSTERDOWN Hash slot not served").into());
        }
        let reads = request.only_reads();
        if !routing.cluster_is_up {
            check_cluster_down(&self.config, row, reads)?;
        }
        if row.command.flags.has(Flag::SendsKeys) && keys.is_open {
            return Ok(Some(slot));
        }
        if owner == SlotOwner::ThisNode && !self.node_status.leads_shard() {
            // Another member of the group is about to take the slots.
            return Err(CommandError::line("CLUSTERDOWN Hash slot not served").into());
        }
        if owner == SlotOwner::ThisNode && !row.command.flags.has(Flag::PubSub) {
            self.whole_databases.check_undisputed(keys.db)?;
        }
        let redirect = |kind, to| Err(Admission::Redirect(Redirect { kind, slot, to }));
        // Every node of a shard serves its shard channels.
        let may_be_here = session.read_only && reads || row.command.flags.has(Flag::PubSub);
        match owner {
            SlotOwner::ThisNode if keys.missing == 0 => Ok(Some(slot)),
            SlotOwner::ThisNode => match routing.migrating_to(slot) {
                Some(_) if keys.missing < keys.count => Err(CommandError::line(TRY_AGAIN).into()),
                Some(to) => redirect(RedirectKind::Ask, to),
                None => Ok(Some(slot)),
            },
            SlotOwner::OtherNode(_) if asking && routing.importing.contains(&slot) => {
                match keys.count > 1 && keys.missing > 0 {
                    true => Err(CommandError::line(TRY_AGAIN).into()),
                    false => Ok(Some(slot)),
                }
            }
            SlotOwner::OtherNode(number) if may_be_here && routing.my_primary == Some(number) => {
                Ok(Some(slot))
            }
            SlotOwner::OtherNode(number) => redirect(RedirectKind::Moved, number),
            SlotOwner::Unassigned => unreachable!("rejected above"),
        }
    }
}

impl Routing {
    /// The slot for whose new owner the request has to wait. A flush waits for any.
    pub(crate) fn awaited_slot(&self, data: &Dataset, request: &Request<'_>, db: usize) -> Option<Slot> {
        let paused = &self.paused_slots;
        let (first, call) = (*paused.first()?, &request.call);
        match self.routed_keys(data, request, db).ok()? {
            Some(keys) => paused.contains(&keys.slot).then_some(keys.slot),
            None => {
                let is_about_all = call.has(Flag::WholeDatabase) || call.has(Flag::AllDatabases);
                (is_about_all && call.has(Flag::Write)).then_some(first)
            }
        }
    }

    /// The common slot of a request's keys. For EXEC, that of all queued requests. `None` without keys. A script belongs
    /// to the slot of a whole database even if it names none.
    fn routed_keys(
        &self,
        data: &Dataset,
        request: &Request<'_>,
        mut db: usize,
    ) -> Result<Option<RoutedKeys>, CommandError> {
        let mut keys = None;
        let first = |slot, db| RoutedKeys { slot, db, is_open: self.is_open(slot), count: 0, missing: 0 };
        let starts_scan = |call: &Call<'_>| call.has(Flag::ScansCluster) && call.args.at(1) == b"0";
        for call in request.calls().iter().filter(|call| !starts_scan(call)) {
            db = database_selected_by(data, call.args).unwrap_or(db);
            // Shard channels and cursors are no keys of a database.
            let whole = data
                .slot_of_database(db)
                .filter(|_| !call.has(Flag::PubSub) && !call.has(Flag::ScansCluster));
            if let Some(slot) = whole.filter(|_| call.has(Flag::NoMandatoryKeys)) {
                keys.get_or_insert_with(|| first(slot, db)).check_slot(slot)?;
            }
            for key in call.key_names() {
                let slot = whole.unwrap_or_else(|| slot_of(key));
                let keys = keys.get_or_insert_with(|| first(slot, db));
                keys.check_slot(slot)?;
                keys.count += 1;
                if keys.is_open && !call.has(Flag::PubSub) {
                    let entry = data.keyspace.db(db).lookup(key);
                    keys.missing +=
                        usize::from(entry.is_none_or(|entry| entry.is_expired(data.now.unix_ms())));
                }
            }
        }
        Ok(keys)
    }
}

fn check_cluster_down(config: &Config, row: &Row, reads: bool) -> Result<(), CommandError> {
    let down = |text: &'static str| Err(CommandError::line(text));
    if row.command.flags.has(Flag::PubSub) {
        return match config.cluster_allow_pubsubshard_when_down {
            true => Ok(()),
            false => down("CLUSTERDOWN The cluster is down"),
        };
    }
    match (config.cluster_allow_reads_when_down, reads) {
        (false, _) => down("CLUSTERDOWN The cluster is down"),
        (true, false) => down("CLUSTERDOWN The cluster is down and only accepts read commands"),
        (true, true) => Ok(()),
    }
}
