//! The reachable items that `squall-cluster` defines, part 3.

use crate::any;

fn traits_of_set_slot(
    it: squall_cluster::SetSlot,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_cluster_info(it: &squall_cluster::ClusterInfo) {
    let _: bool = it.ok;
    let _: usize = it.slots_assigned;
    let _: usize = it.slots_ok;
    let _: usize = it.slots_pfail;
    let _: usize = it.slots_fail;
    let _: usize = it.known_nodes;
    let _: usize = it.size;
    let _: squall_cluster::Epoch = it.current_epoch;
    let _: squall_cluster::Epoch = it.my_epoch;
    let _: std::collections::BTreeMap<squall_cluster::wire::MessageKind, u64> = it.sent;
    let _: std::collections::BTreeMap<squall_cluster::wire::MessageKind, u64> = it.received;
}

fn traits_of_cluster_info(
    it: squall_cluster::ClusterInfo,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn nameless_tally() {
    fn find<T>(_: T) -> T {
        any()
    }
    let it = find(squall_cluster::Members::tally(any()));
    let _: usize = it.joined;
    let _: usize = it.voters;
    let _: usize = it.healthy_voters;
    let _: usize = it.heard_voters;
    let _: usize = it.failed_owners;
    let _: usize = it.unmanaged;
    let _: u64 = it.digest;
}

fn match_message_kind(it: &squall_cluster::wire::MessageKind) {
    match *it {
        squall_cluster::wire::MessageKind::Ping { .. } => {}
        squall_cluster::wire::MessageKind::Pong { .. } => {}
        squall_cluster::wire::MessageKind::Meet { .. } => {}
        squall_cluster::wire::MessageKind::Fail { .. } => {}
        squall_cluster::wire::MessageKind::Publish { .. } => {}
        squall_cluster::wire::MessageKind::VoteRequest { .. } => {}
        squall_cluster::wire::MessageKind::Vote { .. } => {}
        squall_cluster::wire::MessageKind::Update { .. } => {}
        squall_cluster::wire::MessageKind::ManualFailoverStart { .. } => {}
        squall_cluster::wire::MessageKind::Module { .. } => {}
        squall_cluster::wire::MessageKind::PublishSharded { .. } => {}
        squall_cluster::wire::MessageKind::Management { .. } => {}
        squall_cluster::wire::MessageKind::Unknown { .. } => {}
        _ => {}
    }
}

fn variants_of_message_kind(it: &squall_cluster::wire::MessageKind) {}

fn traits_of_message_kind(
    it: squall_cluster::wire::MessageKind,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

fn message_kind_all() {
    let _: [squall_cluster::wire::MessageKind; 13] = squall_cluster::wire::MessageKind::ALL;
}

fn message_kind_name(this: squall_cluster::wire::MessageKind) -> &'static str {
    squall_cluster::wire::MessageKind::name(this)
}

fn fields_of_node_flags(it: &squall_cluster::wire::NodeFlags) {
    let _: u16 = it.0;
}

fn traits_of_node_flags(
    it: squall_cluster::wire::NodeFlags,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn node_flags_primary() {
    let _: u16 = squall_cluster::wire::NodeFlags::PRIMARY;
}

fn node_flags_replica() {
    let _: u16 = squall_cluster::wire::NodeFlags::REPLICA;
}

fn node_flags_suspected() {
    let _: u16 = squall_cluster::wire::NodeFlags::SUSPECTED;
}

fn node_flags_failed() {
    let _: u16 = squall_cluster::wire::NodeFlags::FAILED;
}

fn node_flags_myself() {
    let _: u16 = squall_cluster::wire::NodeFlags::MYSELF;
}

fn node_flags_handshake() {
    let _: u16 = squall_cluster::wire::NodeFlags::HANDSHAKE;
}

fn node_flags_no_address() {
    let _: u16 = squall_cluster::wire::NodeFlags::NO_ADDRESS;
}

fn node_flags_meet() {
    let _: u16 = squall_cluster::wire::NodeFlags::MEET;
}

fn node_flags_migrate_to() {
    let _: u16 = squall_cluster::wire::NodeFlags::MIGRATE_TO;
}

fn node_flags_no_failover() {
    let _: u16 = squall_cluster::wire::NodeFlags::NO_FAILOVER;
}

fn node_flags_reads_light() {
    let _: u16 = squall_cluster::wire::NodeFlags::READS_LIGHT;
}

fn node_flags_doubted() {
    let _: u16 = squall_cluster::wire::NodeFlags::DOUBTED;
}

fn node_flags_has(this: squall_cluster::wire::NodeFlags, flag: u16) -> bool {
    squall_cluster::wire::NodeFlags::has(this, flag)
}

fn node_flags_with(
    this: squall_cluster::wire::NodeFlags,
    flag: u16,
    set: bool,
) -> squall_cluster::wire::NodeFlags {
    squall_cluster::wire::NodeFlags::with(this, flag, set)
}

fn fields_of_ports(it: &squall_cluster::wire::Ports) {
    let _: u16 = it.client;
    let _: u16 = it.bus;
    let _: u16 = it.other_client;
}

fn traits_of_ports(
    it: squall_cluster::wire::Ports,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash {
    it
}

fn traits_of_ports_2<'de>(it: squall_cluster::wire::Ports) -> impl serde::Deserialize<'de> {
    it
}

fn ports_bus_port_for(this: squall_cluster::wire::Ports, client: u16) -> u16 {
    squall_cluster::wire::Ports::bus_port_for(this, client)
}
