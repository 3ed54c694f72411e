//! The reachable items that `squall-cluster` defines, part 3.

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
