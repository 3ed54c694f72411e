//! The reachable items that `squall-cluster` defines, part 3.

use crate::any;

/// `squall_cluster::wire::MessageKind` is exhaustive.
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
    }
}

fn variants_of_message_kind(it: &squall_cluster::wire::MessageKind) {
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Ping;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Pong;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Meet;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Fail;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Publish;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::VoteRequest;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Vote;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Update;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::ManualFailoverStart;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Module;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::PublishSharded;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Management;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Unknown;
}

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

/// `squall_cluster::wire::NodeFlags` is exhaustive.
fn fields_of_node_flags(it: &squall_cluster::wire::NodeFlags) {
    let _: squall_cluster::wire::NodeFlags = squall_cluster::wire::NodeFlags(any::<u16>());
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

/// `squall_cluster::wire::Ports` is exhaustive.
fn fields_of_ports(it: &squall_cluster::wire::Ports) {
    let _: squall_cluster::wire::Ports =
        squall_cluster::wire::Ports { client: any::<u16>(), bus: any::<u16>(), other_client: any::<u16>() };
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
