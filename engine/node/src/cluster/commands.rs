//! The subcommands of CLUSTER: from their arguments to calls of the cluster protocol.

use squall_cluster::{Cluster, Epoch, FailoverKind, NodeId, Slot, SlotSet};
use squall_commands::cluster::EndpointKind;
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_resp::{Args, Reply};
use squall_store::parse_i64;

use super::{ClusterPart, ClusterState, replies};
use crate::effect::{Effects, LinkId};

/// The subcommands that only the primary of a group may run.
const CHANGES_SLOTS: [&[u8]; 8] = [
    b"addslots",
    b"addslotsrange",
    b"delslots",
    b"delslotsrange",
    b"flushslots",
    b"setslot",
    b"bumpepoch",
    b"migrateslots",
];

impl ClusterPart {
    /// Answers the subcommands that change nothing. Returns false if `subcommand` is none of them.
    pub fn query(
        &self,
        engine: &Engine,
        effects: &Effects,
        session: &Session,
        subcommand: &[u8],
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<bool, CommandError> {
        let Some(ClusterState { cluster, overfull_links, .. }) = self.running() else {
            return Ok(false);
        };
        let pending = |link| effects.links.waiting_bytes(LinkId::Bus(link)) as u64;
        let config = &engine.config;
        let db = session.db;
        let approach = EndpointKind::of(session, config);
        match subcommand {
            b"info" => reply.verbatim("txt", &replies::info(cluster, *overfull_links)),
            b"nodes" => reply.verbatim("txt", &replies::nodes(cluster, config, approach)),
            b"slots" => replies::slots(cluster, config, approach, reply),
            b"shards" => replies::shards(cluster, config, approach, engine.data.loading, reply),
            b"links" => replies::links(cluster, pending, reply),
            b"plan" if !cluster.is_managed() => {
                return Err(CommandError::line(
                    "ERR Only a cluster that runs itself has a plan: set cluster-seeds",
                ));
            }
            b"plan" => {
                let lines = cluster.plan();
                reply.array(lines.len());
                for line in &lines {
                    reply.bulk_str(line);
                }
            }
            b"myid" => reply.bulk(&cluster.myself().id.text()),
            b"myshardid" => {
                reply.bulk(&cluster.myself().shard.map(|shard| shard.text()).unwrap_or([b'0'; 40]))
            }
            b"replicas" | b"slaves" => {
                let id = known_node(cluster, args.at(2))?;
                if cluster.member(id).is_some_and(|node| !node.is_primary()) {
                    return Err(CommandError::line("ERR The specified node is not a master"));
                }
                let line = |node| replies::node_line(cluster, node, config, approach);
                let lines: Vec<String> = cluster.table().replicas_of(id).map(line).collect();
                reply.array(lines.len());
                for line in &lines {
                    reply.bulk_str(line);
                }
            }
            b"count-failure-reports" => {
                let id = known_node(cluster, args.at(2))?;
                reply.integer(cluster.failure_reports(id).unwrap_or(0) as i64);
            }
            b"countkeysinslot" => {
                let slot = slot(args.at(2))?;
                reply.integer(engine.data.visible_keys_in_slot(db, slot) as i64);
            }
            b"getkeysinslot" => {
                let slot = slot(args.at(2))?;
                let count = parse_i64(args.at(3)).and_then(|count| usize::try_from(count).ok());
                let count = count.ok_or(CommandError::line("ERR Invalid number of keys"))?;
                let count = count.min(engine.data.visible_keys_in_slot(db, slot));
                let keys: Vec<&[u8]> = engine
                    .data
                    .keyspace
                    .db(db)
                    .slot_iter(slot)
                    .take(count)
                    .map(|entry| entry.key())
                    .collect();
                reply.array(keys.len());
                for key in keys {
                    reply.bulk(key);
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Refuses the CLUSTER subcommands that would bypass this node's group, which decides the roles within
    /// its shard.
    pub fn check_group_allows(&self, subcommand: &[u8], args: Args<'_>) -> CommandResult {
        let Some(cluster) = self.protocol() else { return Ok(()) };
        let Some(group) = cluster.group() else { return Ok(()) };
        let changes_slots = match subcommand {
            b"replicate" => {
                let primary = args.get(2).and_then(NodeId::parse).and_then(|id| cluster.member(id));
                if primary.is_some_and(|node| node.shard == Some(group.shard)) {
                    return Ok(());
                }
                return Err(CommandError::line(
                    "ERR This node belongs to a group, which decides what it replicates. Use GROUP ADD and GROUP REMOVE.",
                ));
            }
            b"reset" => {
                return Err(CommandError::line(
                    "ERR This node belongs to a group. Take it out first, with GROUP REMOVE.",
                ));
            }
            b"migration" => !args.get(2).is_some_and(|word| word.eq_ignore_ascii_case(b"status")),
            other => CHANGES_SLOTS.contains(&other),
        };
        if changes_slots && !group.leads {
            return Err(CommandError::line(
                "ERR Only the primary of this node's group changes slots. GROUP MEMBERS shows it.",
            ));
        }
        Ok(())
    }
}

/// The reply to a subcommand that changes the cluster.
pub(crate) enum OrderReply {
    /// OK, once nodes.conf has the change, so that a restart cannot undo what the operator was told.
    WhenSaved,
    Text(String),
}

/// Runs a subcommand that changes the cluster.
pub(crate) fn run_order(
    cluster: &mut Cluster,
    engine: &Engine,
    subcommand: &[u8],
    args: Args<'_>,
) -> Result<OrderReply, CommandError> {
    let now = engine.data.now;
    let is_empty = engine.data.keyspace.is_empty();
    match subcommand {
        b"addslots" => cluster.add_slots(&listed(args)?, now),
        b"delslots" => cluster.delete_slots(&listed(args)?, now),
        b"addslotsrange" => cluster.add_slots(&ranges(args)?, now),
        b"delslotsrange" => cluster.delete_slots(&ranges(args)?, now),
        b"flushslots" => cluster.flush_slots(is_empty, now),
        b"meet" => {
            let (host, port, bus) = meet_address(args)?;
            cluster.meet(&host, port, bus, now)
        }
        b"forget" => match NodeId::parse(args.at(2)) {
            Some(id) => cluster.forget(id, now),
            None => return Err(unknown_node(args.at(2))),
        },
        b"replicate" if is_no_one(args) => cluster.replicate_no_one(now),
        b"replicate" if args.len() > 3 => return Err(CommandError::Syntax),
        b"replicate" => {
            let id = known_node(cluster, args.at(2))?;
            cluster.replicate(id, is_empty, now)
        }
        b"failover" => cluster.failover(failover_kind(args)?, now).map_err(Into::into),
        b"reset" => {
            let hard = match args.get(2).map(<[u8]>::to_ascii_lowercase).as_deref() {
                None | Some(b"soft") => false,
                Some(b"hard") => true,
                Some(_) => return Err(CommandError::Syntax),
            };
            if args.len() > 3 {
                return Err(CommandError::Syntax);
            }
            cluster.reset(hard, is_empty, now)
        }
        b"drain" if args.len() == 2 => cluster.drain(true, now),
        b"drain" if args.len() == 3 && args.at(2).eq_ignore_ascii_case(b"cancel") => {
            cluster.drain(false, now)
        }
        b"bumpepoch" => {
            let (bumped, epoch) = cluster.bump_epoch(now);
            return Ok(OrderReply::Text(format!("{} {epoch}", if bumped { "BUMPED" } else { "STILL" })));
        }
        b"set-config-epoch" => {
            let epoch = parse_i64(args.at(2)).ok_or(CommandError::NotAnInteger)?;
            let text = format!("ERR Invalid config epoch specified: {epoch}");
            let epoch = u64::try_from(epoch).map_err(|_| CommandError::line(text))?;
            cluster.set_config_epoch(Epoch(epoch), now)
        }
        b"saveconfig" => {
            cluster.save(now);
            Ok(())
        }
        _ => return Err(CommandError::Syntax),
    }
    .map_err(CommandError::line)?;
    Ok(OrderReply::WhenSaved)
}

/// CLUSTER REPLICATE NO ONE.
fn is_no_one(args: Args<'_>) -> bool {
    args.len() == 4 && args.at(2).eq_ignore_ascii_case(b"no") && args.at(3).eq_ignore_ascii_case(b"one")
}

fn failover_kind(args: Args<'_>) -> Result<FailoverKind, CommandError> {
    match (args.len(), args.get(2).map(<[u8]>::to_ascii_lowercase).as_deref()) {
        (2, _) => Ok(FailoverKind::Coordinated),
        (3, Some(b"force")) => Ok(FailoverKind::Force),
        (3, Some(b"takeover")) => Ok(FailoverKind::Takeover),
        _ => Err(CommandError::Syntax),
    }
}

/// The host, the client port and the bus port in the arguments of CLUSTER MEET.
fn meet_address(args: Args<'_>) -> Result<(String, u16, u16), CommandError> {
    const BUS_PORT_OFFSET: u16 = 10_000;
    let text = |index| String::from_utf8_lossy(args.at(index)).into_owned();
    let port = |index, what| {
        let port = parse_i64(args.at(index)).and_then(|port| u16::try_from(port).ok());
        port.ok_or_else(|| CommandError::line(format!("ERR Invalid {what} specified: {}", text(index))))
    };
    let client = port(3, "base port")?;
    let bus = match args.len() {
        4 => client.checked_add(BUS_PORT_OFFSET).unwrap_or(0),
        5 => port(4, "bus port")?,
        _ => return Err(CommandError::Syntax),
    };
    Ok((text(2), client, bus))
}

pub(crate) fn slot(text: &[u8]) -> Result<Slot, CommandError> {
    let number = parse_i64(text).and_then(|number| u64::try_from(number).ok());
    number.and_then(Slot::checked).ok_or(CommandError::line("ERR Invalid or out of range slot"))
}

/// The slots that the arguments name one by one.
fn listed(args: Args<'_>) -> Result<SlotSet, CommandError> {
    let mut slots = SlotSet::default();
    for text in args.iter().skip(2) {
        add(&mut slots, slot(text)?)?;
    }
    Ok(slots)
}

/// The slots that the arguments name as pairs of a first and a last slot.
fn ranges(args: Args<'_>) -> Result<SlotSet, CommandError> {
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::Arity {
            command: format!("cluster|{}", String::from_utf8_lossy(&args.at(1).to_ascii_lowercase())),
        });
    }
    let mut slots = SlotSet::default();
    for index in (2..args.len()).step_by(2) {
        let first = slot(args.at(index))?;
        let last = slot(args.at(index + 1))?;
        if first > last {
            return Err(CommandError::line(format!(
                "ERR start slot number {first} is greater than end slot number {last}"
            )));
        }
        for number in first.number()..=last.number() {
            add(&mut slots, Slot::checked(u64::from(number)).expect("between two slots"))?;
        }
    }
    Ok(slots)
}

fn add(slots: &mut SlotSet, slot: Slot) -> CommandResult {
    if slots.insert(slot) {
        Ok(())
    } else {
        Err(CommandError::line(format!("ERR Slot {slot} specified multiple times")))
    }
}

fn known_node(cluster: &squall_cluster::Cluster, name: &[u8]) -> Result<NodeId, CommandError> {
    let id = NodeId::parse(name).filter(|id| cluster.member(*id).is_some());
    id.ok_or_else(|| unknown_node(name))
}

fn unknown_node(name: &[u8]) -> CommandError {
    CommandError::Bytes([b"ERR Unknown node ", name].concat())
}
