//! The cluster family. The node executes most subcommands of CLUSTER. Commands that need only the keys are answered
//! here: `scan` iterates over them, `slot_stats` reports on them. `whole_databases` guards databases that lie in one slot.

#[doc(hidden)]
pub mod scan;
mod slot_loss;
mod slot_stats;
mod whole_databases;

pub use crate::state::routing::{EndpointKind, NodeAddress, Routing, SlotOwner, WHOLE_DATABASES_NOTE};
pub use squall_dataset::arguments::slot::parse_slot;

use squall_dataset::removal::Removal;
use squall_store::{Slot, parse_i64};

use crate::context::ServerHandler;
use crate::databases::is_flush_mode;
use crate::table::{Argument, Category, Flag, Group, KeyFlag, KeySpec};
use crate::{Command, CommandError, CommandResult, Context, Dataset, Engine};

const ADMIN: &[Flag] = &[Flag::Admin, Flag::Stale, Flag::NoAsyncLoading];
const QUERY: &[Flag] = &[Flag::Stale];
const ADMIN_QUERY: &[Flag] = &[Flag::Admin, Flag::Loading, Flag::Stale];
const ALWAYS: &[Flag] = &[Flag::Loading, Flag::Stale];
const NONDETERMINISTIC: &[&str] = &["nondeterministic_output"];
const NODE: &[Argument] = &[Argument::string("node-id")];
const SLOTS: &[Argument] = &[Argument::integer("slot").multiple()];
const RANGE: Argument =
    Argument::block("range", &[Argument::integer("start-slot"), Argument::integer("end-slot")]).multiple();
const RANGES: &[Argument] = &[RANGE];

const fn command(name: &'static str, arity: i32, handler: ServerHandler, flags: &[Flag]) -> Command {
    Command::new(name, arity, handler).group(Group::Cluster).flags(flags).since("3.0.0")
}

const fn subcommand(name: &'static str, arity: i32, flags: &[Flag], summary: &'static str) -> Command {
    command(name, arity, cluster, flags).summary(summary)
}

pub const COMMANDS: &[Command] = &[
    command("asking", 1, asking, &[Flag::Fast])
        .acl(&[Category::Connection])
        .summary("Declares that the next command follows an ASK redirection."),
    Command::container("cluster", CLUSTER)
        .group(Group::Cluster)
        .since("3.0.0")
        .summary("Cluster management."),
    command("clusterscan", -2, scan::clusterscan, &[Flag::ReadOnly])
        .keys(&[KeySpec::one(1, &[KeyFlag::NotKey])])
        .acl(&[Category::Keyspace])
        .tips(&["nondeterministic_output", "request_policy:special", "response_policy:special"])
        .since("9.1.0")
        .complexity("O(1) for a call, O(N) for a whole walk over N keys")
        .summary("Iterates over the keys of the whole cluster.")
        .arguments(&[
            Argument::string("cursor"),
            Argument::pattern("pattern").token("MATCH").optional(),
            Argument::integer("count").token("COUNT").optional(),
            Argument::string("type").token("TYPE").optional(),
            Argument::integer("slot").token("SLOT").optional(),
        ])
        .with_flag(Flag::ScansCluster)
        .with_flag(Flag::WholeDatabase),
    command("readonly", 1, readonly, &[Flag::Fast, Flag::Loading, Flag::Stale])
        .acl(&[Category::Connection])
        .summary("Enables reads from a replica for this connection."),
    command("readwrite", 1, readwrite, &[Flag::Fast, Flag::Loading, Flag::Stale])
        .acl(&[Category::Connection])
        .summary("Disables reads from a replica for this connection."),
    command("trimslots", -5, trim_slots, &[Flag::Write])
        .group(Group::Server)
        .acl(&[Category::Keyspace, Category::Dangerous])
        .since("8.4.0")
        .complexity("O(N) where N is the number of keys in the slots.")
        .summary("Deletes the keys of slots that this node does not serve.")
        .arguments(&[Argument::block("ranges", &[Argument::integer("numranges"), RANGE]).token("RANGES")]),
];

const CLUSTER: &[Command] = &[
    subcommand("addslots", -3, ADMIN, "Assigns free slots to this node.").arguments(SLOTS),
    subcommand("addslotsrange", -4, ADMIN, "Assigns ranges of free slots to this node.")
        .arguments(RANGES)
        .since("7.0.0"),
    subcommand("cancelslotmigrations", 2, ADMIN, "Cancels the migrations of slots away from this node.")
        .since("8.4.0"),
    subcommand("bumpepoch", 2, ADMIN, "Increases the configuration epoch of this node.")
        .tips(NONDETERMINISTIC),
    subcommand(
        "count-failure-reports",
        3,
        ADMIN_QUERY,
        "Returns the number of failure reports about a node.",
    )
    .tips(NONDETERMINISTIC)
    .arguments(NODE),
    subcommand("countkeysinslot", 3, QUERY, "Returns the number of keys in a slot.").arguments(SLOT),
    subcommand("delslots", -3, ADMIN, "Removes the owners of slots, in this node's view.").arguments(SLOTS),
    subcommand("delslotsrange", -4, ADMIN, "Removes the owners of ranges of slots, in this node's view.")
        .arguments(RANGES)
        .since("7.0.0"),
    subcommand("drain", -2, ADMIN, "Gives this node's work to the others, after which it is forgotten.")
        .since("8.4.0")
        .arguments(&[Argument::keyword("CANCEL").optional()]),
    subcommand("failover", -2, ADMIN, "Promotes this replica.").arguments(&[Argument::one_of(
        "options",
        &[Argument::keyword("FORCE"), Argument::keyword("TAKEOVER")],
    )
    .optional()]),
    command("flushslot", -3, flush_slot, &[Flag::Admin, Flag::Write, Flag::NoAsyncLoading])
        .summary("Deletes all keys of a slot.")
        .acl(&[Category::Keyspace])
        .since("8.2.0")
        .arguments(&[
            Argument::integer("slot"),
            Argument::one_of("flush-type", &[Argument::keyword("ASYNC"), Argument::keyword("SYNC")])
                .optional(),
        ]),
    subcommand("flushslots", 2, ADMIN, "Removes all slots of this node."),
    subcommand("forget", 3, ADMIN, "Removes a node from the node table.").arguments(NODE),
    subcommand("getkeysinslot", 4, QUERY, "Returns keys of a slot.")
        .tips(NONDETERMINISTIC)
        .arguments(&[Argument::integer("slot"), Argument::integer("count")]),
    subcommand("getslotmigrations", 2, ADMIN, "Returns the running and the latest slot migrations.")
        .since("8.4.0"),
    Command::help().group(Group::Cluster).since("5.0.0"),
    subcommand("info", 2, ALWAYS, "Returns the state of the cluster.").tips(NONDETERMINISTIC),
    command("keyslot", 3, keyslot, ALWAYS)
        .summary("Returns the hash slot of a key.")
        .complexity("O(N) where N is the length of the key.")
        .arguments(&[Argument::string("key")]),
    subcommand("links", 2, ALWAYS, "Returns the connections to other nodes.")
        .tips(NONDETERMINISTIC)
        .since("7.0.0"),
    subcommand("meet", -4, ADMIN, "Connects this node to another cluster node.").arguments(&[
        Argument::string("ip"),
        Argument::integer("port"),
        Argument::integer("cluster-bus-port").since("4.0.0").optional(),
    ]),
    subcommand("migrateslots", -4, ADMIN, "Migrates slots to other shards.").since("8.4.0").arguments(&[
        Argument::block(
            "migration",
            &[
                Argument::block(
                    "slotsrange",
                    &[Argument::integer("start-slot"), Argument::integer("end-slot")],
                )
                .token("SLOTSRANGE")
                .multiple(),
                Argument::string("node-id").token("NODE"),
            ],
        )
        .multiple(),
    ]),
    subcommand("migration", -4, ADMIN, "Migrates slots to this node.").since("8.4.0").arguments(&[
        Argument::one_of(
            "subcommand",
            &[
                Argument::block("import", &[Argument::integer("start-slot"), Argument::integer("end-slot")])
                    .token("IMPORT")
                    .multiple(),
                Argument::one_of(
                    "cancel",
                    &[Argument::string("task-id").token("ID"), Argument::keyword("ALL")],
                )
                .token("CANCEL"),
                Argument::one_of(
                    "status",
                    &[Argument::string("task-id").token("ID"), Argument::keyword("ALL")],
                )
                .token("STATUS"),
            ],
        ),
    ]),
    subcommand("myid", 2, ALWAYS, "Returns the id of this node."),
    subcommand("myshardid", 2, ALWAYS, "Returns the shard id of this node.")
        .tips(NONDETERMINISTIC)
        .since("7.2.0"),
    subcommand("nodes", 2, ALWAYS, "Returns all nodes that this node knows.").tips(NONDETERMINISTIC),
    subcommand("plan", 2, ALWAYS, "Returns what the cluster's manager does next, or why it cannot.")
        .tips(NONDETERMINISTIC)
        .since("8.4.0"),
    subcommand("replicas", 3, ADMIN_QUERY, "Returns the replicas of a primary.")
        .tips(NONDETERMINISTIC)
        .since("5.0.0")
        .arguments(NODE),
    subcommand("replicate", -3, ADMIN, "Makes this node a replica of another node, or a primary.").arguments(
        &[Argument::one_of(
            "primary",
            &[
                Argument::string("node-id"),
                Argument::block("no-one", &[Argument::keyword("NO"), Argument::keyword("ONE")])
                    .since("9.0.0"),
            ],
        )],
    ),
    subcommand(
        "reset",
        -2,
        &[Flag::Admin, Flag::Stale, Flag::NoScript],
        "Resets the cluster state of this node.",
    )
    .arguments(&[Argument::one_of(
        "reset-type",
        &[Argument::keyword("HARD"), Argument::keyword("SOFT")],
    )
    .optional()]),
    subcommand("saveconfig", 2, ADMIN, "Saves the node table to nodes.conf."),
    subcommand("set-config-epoch", 3, ADMIN, "Sets the configuration epoch of a new node.")
        .arguments(&[Argument::integer("config-epoch")]),
    subcommand("setslot", -4, ADMIN, "Sets the state or the owner of a slot.").arguments(&[
        Argument::integer("slot"),
        Argument::one_of(
            "subcommand",
            &[
                Argument::string("importing").token("IMPORTING"),
                Argument::string("migrating").token("MIGRATING"),
                Argument::string("node").token("NODE"),
                Argument::keyword("STABLE"),
            ],
        ),
        Argument::integer("timeout").token("TIMEOUT").since("8.0.0").optional(),
    ]),
    subcommand("shards", 2, ALWAYS, "Returns the slots with their primaries and replicas.")
        .tips(NONDETERMINISTIC)
        .since("7.0.0"),
    subcommand("slaves", 3, ADMIN_QUERY, "Returns the replicas of a primary.")
        .tips(NONDETERMINISTIC)
        .deprecated("5.0.0", "`CLUSTER REPLICAS`")
        .arguments(NODE),
    command("slot-stats", -4, slot_stats::slot_stats, ALWAYS)
        .tips(&["nondeterministic_output", "request_policy:all_shards"])
        .since("8.2.0")
        .summary("Returns statistics about the slots of this shard.")
        .arguments(&[Argument::one_of(
            "filter",
            &[
                Argument::block(
                    "slotsrange",
                    &[Argument::integer("start-slot"), Argument::integer("end-slot")],
                )
                .token("SLOTSRANGE"),
                Argument::block(
                    "orderby",
                    &[
                        Argument::string("metric"),
                        Argument::integer("limit").token("LIMIT").optional(),
                        Argument::one_of("order", &[Argument::keyword("ASC"), Argument::keyword("DESC")])
                            .optional(),
                    ],
                )
                .token("ORDERBY"),
            ],
        )]),
    subcommand("syncslots", -3, ADMIN, "What nodes say of moving slots.")
        .since("8.4.0")
        .with_flag(Flag::PausedWithWrites),
    subcommand("slots", 2, ALWAYS, "Returns the slots with their nodes.").tips(NONDETERMINISTIC),
];

const SLOT: &[Argument] = &[Argument::integer("slot")];

impl Engine {
    /// Deletes up to `keys_max` keys of a slot that another node owns now. Returns how many were deleted.
    pub fn purge_slot(&mut self, slot: Slot, keys_max: usize) -> usize {
        self.leave_site_slot(slot);
        self.data.propagation.set_muted(false);
        let dropped = delete_keys_in_slot(&mut self.data, slot, keys_max);
        self.data.propagation.finish_request();
        // The save points count these deletions, so that the snapshot on disk does not keep the keys for ever.
        self.data.dirty += dropped as u64;
        dropped
    }

    /// Propagates a command that no client has sent.
    pub fn propagate_own_command(&mut self, args: &[&[u8]]) {
        self.data.propagation.set_muted(false);
        self.data.propagation.add(0, args);
        self.data.propagation.finish_request();
    }
}

/// CLUSTER FLUSHSLOT. Each key is propagated as DEL, which replicas of any version understand.
fn flush_slot(context: &mut Context<'_>) -> CommandResult {
    check_enabled(context)?;
    let slot = parse_slot(context.arg(2))?;
    if !is_flush_mode(context.args.skip(3)) {
        return Err(CommandError::Syntax);
    }
    context.engine.data.propagation.suppress();
    let deleted = delete_keys_in_slot(&mut context.engine.data, slot, usize::MAX);
    context.engine.data.dirty += deleted as u64;
    context.reply.ok();
    Ok(())
}

/// TRIMSLOTS, which a primary of Redis sends its replicas when slots have moved away.
fn trim_slots(context: &mut Context<'_>) -> CommandResult {
    let Some(routing) = context.engine.routing.as_deref() else { return Err(DISABLED) };
    if !context.arg(1).eq_ignore_ascii_case(b"RANGES") {
        return Err(CommandError::line("ERR missing ranges argument"));
    }
    let bounds = context.args.skip(3);
    if parse_i64(context.arg(2)).and_then(|count| count.checked_mul(2)) != Some(bounds.len() as i64) {
        return Err(CommandError::line("ERR invalid number of ranges"));
    }
    let mut slots = std::collections::BTreeSet::new();
    for at in (0..bounds.len()).step_by(2) {
        let (first, last) = (parse_slot(bounds.at(at))?, parse_slot(bounds.at(at + 1))?);
        if first > last {
            let line = format!("ERR start slot number {first} is greater than end slot number {last}");
            return Err(CommandError::line(line));
        }
        if let Some(slot) = (first.index()..=last.index()).map(Slot::at).find(|slot| !slots.insert(*slot)) {
            return Err(CommandError::line(format!("ERR Slot {slot} specified multiple times")));
        }
    }
    if !context.session.is_primary_link() {
        if let Some(slot) = slots.iter().find(|slot| matches!(routing.owner(**slot), SlotOwner::ThisNode)) {
            return Err(CommandError::line(format!("ERR the slot {slot} is served by this node")));
        }
        if let Some(slot) = slots.intersection(&context.engine.data.hidden_slots).next() {
            return Err(CommandError::line(format!("ERR the slot {slot} is being imported")));
        }
    }
    context.engine.data.propagation.suppress();
    for slot in slots {
        delete_keys_in_slot(&mut context.engine.data, slot, usize::MAX);
    }
    context.reply.ok();
    Ok(())
}

/// The user as which nodes of Redis log in with each other. No other has a blank in its name.
pub const INTERNAL_USER: &[u8] = b"internal connection";

/// AUTH: whether this is a node of Redis with the right secret. Whoever reaches the bus can announce a secret, so it
/// replaces a password only where the operator has allowed that.
pub(crate) fn admit_node(
    context: &mut Context<'_>,
    user: &[u8],
    secret: &[u8],
) -> Result<bool, CommandError> {
    let Context { engine, session, node, .. } = context;
    if user != INTERNAL_USER || !engine.config.has_cluster_bus() {
        return Ok(false);
    }
    let is_allowed =
        session.authenticated && engine.acl.may_run(session, &[b"CLUSTER", b"SYNCSLOTS", b"SYNC"]);
    if !is_allowed && !engine.config.cluster_accept_bus_secret {
        return Err(CommandError::line("WRONGPASS nodes of Redis need 'cluster-accept-bus-secret yes' here"));
    }
    Ok(node.admit_redis_node(engine, session, secret))
}

fn cluster(context: &mut Context<'_>) -> CommandResult {
    check_enabled(context)?;
    context.node.cluster(context.engine, context.session, context.args, &mut context.reply)
}

pub(crate) const DISABLED: CommandError =
    CommandError::Line(std::borrow::Cow::Borrowed("ERR This instance has cluster support disabled"));

fn check_enabled(context: &Context<'_>) -> CommandResult {
    // The proxy refuses CLUSTER itself, but cannot see it within a script.
    let is_hidden = context.engine.data.caller.in_script && context.engine.hides_nodes_from(context.session);
    if context.engine.config.has_cluster_bus() && !is_hidden { Ok(()) } else { Err(DISABLED) }
}

fn keyslot(context: &mut Context<'_>) -> CommandResult {
    check_enabled(context)?;
    context
        .reply
        .integer(i64::from(context.engine.data.slot_of_key(context.session.db, context.arg(2)).number()));
    Ok(())
}

fn asking(context: &mut Context<'_>) -> CommandResult {
    check_enabled(context)?;
    context.session.asking = true;
    context.reply.ok();
    Ok(())
}

fn readonly(context: &mut Context<'_>) -> CommandResult {
    set_read_only(context, true)
}

fn readwrite(context: &mut Context<'_>) -> CommandResult {
    set_read_only(context, false)
}

fn set_read_only(context: &mut Context<'_>, read_only: bool) -> CommandResult {
    let config = &context.engine.config;
    // Behind one address, a client may reach a primary as well as its replicas. A server with `shards` has none.
    let is_at_proxy = context.session.frontend.uses_proxy() && config.shard.is_none();
    if !is_at_proxy && !config.has_cluster_bus() && context.engine.node_status.group.is_none() {
        return Err(DISABLED);
    }
    context.session.read_only = read_only;
    context.reply.ok();
    Ok(())
}

/// Deletes keys of a slot in all databases.
fn delete_keys_in_slot(data: &mut Dataset, slot: Slot, keys_max: usize) -> usize {
    let mut dropped = 0;
    for db in 0..data.keyspace.databases() {
        let entries = data.keyspace.db(db).slot_iter(slot).take(keys_max - dropped);
        let keys: Vec<Vec<u8>> = entries.map(|entry| entry.key().to_vec()).collect();
        for key in &keys {
            // Includes expired keys, which this server may not be allowed to delete yet.
            data.remove(db, key, Removal::SlotLost);
        }
        dropped += keys.len();
    }
    dropped
}
