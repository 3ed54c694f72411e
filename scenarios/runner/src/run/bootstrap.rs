//! Forms the cluster of a scenario: with prepared nodes.conf files, or with the commands that redis-cli would send.

use rand_chacha::rand_core::Rng;
use squall_clock::{Mono, Nanos};
use squall_scenario_format::access::ACL_FILE;
use squall_scenario_format::clients::slots_of_shard;
use squall_scenario_format::file::{ClusterFormation, ClusterSpec, NodeSpec, Scenario};
use squall_scenario_format::system::SystemSpec;
use squall_sim::checkers::ClusterView;
use squall_sim::random::seeded_rng;
use squall_sim::{Testbed, TestbedHost, World};

use crate::nodes::node_client::{await_view, send_until_accepted};
use crate::nodes::roles::RoleDirectory;

const NAME_BYTES: usize = 20;
/// If the nodes do not know each other after this time, CLUSTER MEET is sent again.
const MEET_RETRY_AFTER: Nanos = Nanos::from_secs(10);
/// The cluster bus port is the client port plus this, unless it is configured.
pub const BUS_PORT_OFFSET: u16 = 10_000;

/// The role of a node in the new cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberPlan {
    pub machine: String,
    pub id: String,
    shard: u16,
    /// The name of its primary.
    primary: Option<String>,
}

/// Writes the files that a node finds at its first start.
pub(crate) fn install_files(world: &World, scenario: &Scenario, node: &NodeSpec, roles: &RoleDirectory) {
    let Some(machine) = world.machine_by_name(&node.name).filter(|machine| world.start_count(*machine) == 0)
    else {
        return;
    };
    for (name, content) in first_files(world, scenario, node, roles, NodesConfFormat::WithShardIds) {
        world.install_file(machine, name, &content);
    }
}

/// The files that a node finds at its first start: its part of a cluster, its users and its first dataset.
pub fn first_files(
    world: &impl Testbed,
    scenario: &Scenario,
    node: &NodeSpec,
    roles: &RoleDirectory,
    format: NodesConfFormat,
) -> Vec<(&'static str, Vec<u8>)> {
    let nodes_conf = nodes_conf_for(world, scenario, node, roles, format);
    let nodes_conf = nodes_conf.map(|text| ("nodes.conf", text.into_bytes()));
    let is_founder = scenario.server.contains_key("group-members");
    let value_bytes = scenario.system.as_ref().map_or(0, SystemSpec::model_value_bytes);
    let snapshot = (node.keys > 0).then(|| ("dump.rdb", padded_snapshot(node.keys, value_bytes, is_founder)));
    let users = scenario.acl_file(node).map(|content| (ACL_FILE, content));
    nodes_conf.into_iter().chain(snapshot).chain(users).collect()
}

/// An RDB file with `keys` strings in database 0, in a version that every server reads:
///
/// ```text
/// REDIS0006 | SELECT 0 | (string, key, value) ... | end
/// ```
///
/// With `has_time` it names the time of its writing, from which a server derives the id of its dataset.
pub(crate) fn snapshot_with(keys: u32, has_time: bool) -> Vec<u8> {
    padded_snapshot(keys, 0, has_time)
}

/// The same with values of at least `value_bytes`.
fn padded_snapshot(keys: u32, value_bytes: usize, has_time: bool) -> Vec<u8> {
    const LONG_LENGTH: u8 = 0x80;
    const SELECT: u8 = 0xfe;
    const END: u8 = 0xff;
    const STRING: u8 = 0;
    // Zero: without a checksum.
    const NO_CHECKSUM: [u8; 8] = [0; 8];
    let mut file = if has_time { b"REDIS0007\xfa\x05ctime\x011".to_vec() } else { b"REDIS0006".to_vec() };
    file.extend([SELECT, 0]);
    for number in 0..keys {
        file.push(STRING);
        for text in [format!("before:{number}"), padded(number, value_bytes)] {
            // A length below 64 is one byte.
            if text.len() < 64 {
                file.push(text.len() as u8);
            } else {
                file.push(LONG_LENGTH);
                file.extend((text.len() as u32).to_be_bytes());
            }
            file.extend_from_slice(text.as_bytes());
        }
    }
    file.push(END);
    file.extend(NO_CHECKSUM);
    file
}

fn padded(number: u32, bytes: usize) -> String {
    let digits = number.to_string();
    let padding = ".".repeat(bytes.saturating_sub(digits.len()));
    digits + &padding
}

/// The format of nodes.conf.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NodesConfFormat {
    /// With the shard ID of each node.
    WithShardIds,
    /// Without shard IDs. Older servers would read them as a host name.
    Plain,
}

/// The nodes.conf for the first start of a member; `None` if the cluster is formed by commands.
fn nodes_conf_for(
    world: &impl Testbed,
    scenario: &Scenario,
    node: &NodeSpec,
    roles: &RoleDirectory,
    format: NodesConfFormat,
) -> Option<String> {
    let site = (0..).zip(&scenario.sites).find(|(_, site)| site.nodes.contains(&node.name));
    let formed = ClusterFormation::FromFiles;
    let of_site = |primaries| ClusterSpec { primaries, replicas: 0, spares: 0, formed, groups: false };
    let spec = site.map_or(scenario.cluster, |(_, site)| site.shards.map(of_site));
    let spec = spec.filter(|spec| spec.formed == ClusterFormation::FromFiles)?;
    let members = match site {
        Some((number, site)) => {
            members_named(site.nodes.clone(), spec, seeded_rng(world.seed(), "names of nodes", number))
        }
        None => members(world.seed(), spec),
    };
    let me = members.iter().find(|member| member.machine == node.name)?;
    roles.record_node_id(&me.id, &me.machine);
    let mut text = String::new();
    for member in &members {
        let port = world.address_of(&member.machine).port;
        let mut address =
            format!("{}:{port}@{}", world.ip_of(&member.machine), world.bus_port_of(&member.machine));
        if format == NodesConfFormat::WithShardIds {
            address.push_str(&format!(",,shard-id={:040x}", member.shard));
        }
        text.push_str(&line(member, &address, spec, member == me));
    }
    text.push_str(&format!("vars currentEpoch {} lastVoteEpoch 0\n", spec.primaries));
    Some(text)
}

/// Each primary has an epoch of its own.
pub fn line(member: &MemberPlan, address: &str, spec: ClusterSpec, is_me: bool) -> String {
    let MemberPlan { id, shard, primary, .. } = member;
    let myself = if is_me { "myself," } else { "" };
    match primary {
        Some(primary) => format!("{id} {address} {myself}slave {primary} 0 0 {shard} connected\n"),
        None => {
            let (first, last) = slots_of_shard(spec.primaries, *shard);
            format!("{id} {address} {myself}master - 0 0 {shard} connected {first}-{last}\n")
        }
    }
}

pub fn members(seed: u64, spec: ClusterSpec) -> Vec<MemberPlan> {
    members_named(spec.member_names(), spec, seeded_rng(seed, "names of nodes", 0))
}

fn members_named(names: Vec<String>, spec: ClusterSpec, mut rng: impl Rng) -> Vec<MemberPlan> {
    let mut members: Vec<MemberPlan> = Vec::new();
    for (number, machine) in names.into_iter().enumerate() {
        let mut bytes = [0; NAME_BYTES];
        rng.fill_bytes(&mut bytes);
        let id = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let column = number % usize::from(spec.primaries);
        let primary = (number >= usize::from(spec.primaries)).then(|| members[column].id.clone());
        members.push(MemberPlan { machine, id, shard: column as u16 + 1, primary });
    }
    members
}

/// Forms the cluster as `redis-cli --cluster create` does. Redis has had ADDSLOTSRANGE only since 7.0, so
/// `has_slot_ranges` says whether all servers know it.
pub(crate) async fn form_by_commands(
    host: &impl TestbedHost,
    spec: ClusterSpec,
    has_slot_ranges: bool,
    deadline: Mono,
) -> bool {
    let names = spec.member_names();
    let primaries = usize::from(spec.primaries);
    for (number, name) in names.iter().enumerate() {
        let epoch = (number + 1).to_string();
        let mut orders = vec![words(&["CLUSTER", "SET-CONFIG-EPOCH", &epoch])];
        if number < primaries {
            let (first, last) = slots_of_shard(spec.primaries, number as u16 + 1);
            let add_slots = if has_slot_ranges {
                words(&["CLUSTER", "ADDSLOTSRANGE", &first.to_string(), &last.to_string()])
            } else {
                let slots = (first..=last).map(|slot| slot.to_string());
                words(&["CLUSTER", "ADDSLOTS"]).into_iter().chain(slots).collect()
            };
            orders.insert(0, add_slots);
        }
        for order in orders {
            if !send_until_accepted(host, name, &[&order], deadline).await {
                return false;
            }
        }
    }
    let knows_all = |view: &ClusterView| {
        view.members.values().filter(|member| !member.is_unconfirmed).count() == names.len()
    };
    let first = loop {
        if !meet_all(host, &names, deadline).await {
            return false;
        }
        let until = deadline.min(host.now().mono + MEET_RETRY_AFTER);
        match await_view(host, &names[0], until, knows_all).await {
            Some(view) => break view,
            None if host.now().mono >= deadline => return false,
            None => {}
        }
    };
    let mut ids = vec![first.myself];
    for name in &names[1..] {
        let Some(view) = await_view(host, name, deadline, knows_all).await else { return false };
        ids.push(view.myself);
    }
    for (number, name) in names.iter().enumerate().skip(primaries) {
        let order = words(&["CLUSTER", "REPLICATE", &ids[number % primaries]]);
        if !send_until_accepted(host, name, &[&order], deadline).await {
            return false;
        }
    }
    true
}

/// Sends CLUSTER MEET for all others to the first node. It forgets a node that does not answer within the node
/// timeout.
async fn meet_all(host: &impl TestbedHost, names: &[String], deadline: Mono) -> bool {
    for name in &names[1..] {
        let (port, bus_port) = (host.world().address_of(name).port, host.world().bus_port_of(name));
        let mut order = words(&["CLUSTER", "MEET", &host.world().ip_of(name), &port.to_string()]);
        order.extend((bus_port.wrapping_sub(port) != BUS_PORT_OFFSET).then(|| bus_port.to_string()));
        if !send_until_accepted(host, &names[0], &[&order], deadline).await {
            return false;
        }
    }
    true
}

fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}
