//! nodes.conf: files of redis-server 7.0 are read, written files are read again, and incomplete or invalid
//! ones are refused with the number of the line.

use bytes::BytesMut;
use proptest::prelude::*;
use squall_clock::{Mono, Now};
use squall_cluster::wire::{Body, GossipKind, Header, MessageFlags, encode};
use squall_cluster::{Cluster, NodesConfError, Options, ShardGroup, Slot};

const NOW: Now = Now { mono: Mono(1_000_000_000), unix_us: 1_700_000_000_000_000 };

/// Written by redis-server 7.0.15 in a cluster of four nodes, after a manual failover.
const FROM_REDIS: &str = "\
466aee147dae48df20cbba1bf2ecbf821cdd9aa4 127.0.0.1:21603@31603 master - 0 1795409434412 3 connected 10001-16383
ddc752ae140ae9f912c5b066c7e2b957149fd926 127.0.0.1:21604@31604,alpha.example master - 0 1795409433961 5 connected 0-5000
b6e35e389e04668e69a7fe5dcd366f08b86b44b5 127.0.0.1:21602@31602 myself,master - 0 1795409433000 2 connected 5001-10000 [5001->-466aee147dae48df20cbba1bf2ecbf821cdd9aa4]
e950d638d2da61838e3e873e4fc0d113d6a3081e 127.0.0.1:21601@31601 slave ddc752ae140ae9f912c5b066c7e2b957149fd926 0 1795409434392 5 connected
vars currentEpoch 5 lastVoteEpoch 5
";

fn read(text: &str) -> Result<Cluster, NodesConfError> {
    Cluster::restore(Options::default(), [7; 32], text, NOW)
}

#[test]
fn a_file_of_redis_is_read() {
    let cluster = read(FROM_REDIS).expect("a file of redis-server");
    assert_eq!((cluster.current_epoch().0, cluster.last_vote_epoch().0), (5, 5));
    assert_eq!(cluster.myself().slots.to_string(), "5001-10000");
    let owner = cluster.owner(Slot::checked(0).unwrap()).expect("it is owned");
    assert_eq!(owner.announced.hostname, "alpha.example");
    assert_eq!(cluster.table().replicas_of(owner.id).count(), 1);
    assert!(cluster.open_slots().0.contains_key(&Slot::checked(5001).unwrap()));
    assert!(!cluster.is_ok(), "no node has been heard from yet");
}

/// A slot is migrating to a node that is forgotten meanwhile.
#[test]
fn a_slot_migrating_to_a_forgotten_node_does_not_prevent_the_start() {
    let mut cluster = read(FROM_REDIS).expect("a file of redis-server");
    let slot = Slot::checked(5001).unwrap();
    let target = cluster.open_slots().0[&slot];
    cluster.forget(target, NOW).expect("it can be forgotten");
    let again = read(&cluster.nodes_conf_text()).expect("our own file");
    assert!(!again.open_slots().0.contains_key(&slot));
}

/// A handshake can show a replica before its primary.
#[test]
fn a_replica_of_an_unknown_node_does_not_prevent_the_start() {
    let cluster =
        read(&FROM_REDIS.replace("slave ddc752ae", "slave 00c752ae")).expect("this node writes such files");
    assert!(cluster.nodes_conf_text().contains("slave 00c752ae"));
}

#[test]
fn a_written_file_is_read_again() {
    let cluster = read(FROM_REDIS).expect("a file of redis-server");
    let text = cluster.nodes_conf_text();
    let again = read(&text).expect("our own file");
    assert_eq!(again.nodes_conf_text(), text);
    assert!(text.contains("[5001->-466aee147dae48df20cbba1bf2ecbf821cdd9aa4]"), "{text}");
}

#[test]
fn an_invalid_file_is_refused_with_its_line() {
    let refusal = |text: &str| read(text).err().expect("it is refused");
    assert_eq!(refusal(""), NodesConfError::Empty);
    assert_eq!(refusal("\n"), NodesConfError::Empty);
    let torn = FROM_REDIS.rsplit_once("vars").unwrap().0;
    assert_eq!(refusal(torn), NodesConfError::Truncated);
    assert_eq!(refusal(&FROM_REDIS[..FROM_REDIS.len() - 1]), NodesConfError::Truncated);
    let (lines, _) = FROM_REDIS.split_once(" [5001").unwrap();
    let vars = "\nvars currentEpoch 5 lastVoteEpoch 5\n";
    assert_eq!(refusal(&(lines.replace("myself,", "") + vars)), NodesConfError::NoMyself);
    assert_eq!(refusal(&FROM_REDIS.replace("0-5000", "0-5001")).to_string(), "line 3: a slot has two owners");
    let own_line = FROM_REDIS.lines().nth(3).unwrap().replace("slave", "myself,slave");
    assert_eq!(refusal(&(own_line + vars)).to_string(), "line 1: its primary is not in the file");
    assert_eq!(refusal(&FROM_REDIS.replace("16383", "16384")).to_string(), "line 1: this is no slot");
}

proptest! {
    /// A damaged file is read or refused, but never causes a panic.
    #[test]
    fn damaged_files_do_no_harm(
        cut in 0..FROM_REDIS.len(), at in 0..FROM_REDIS.len(), letter in "[ -~\n]",
    ) {
        let mut text = FROM_REDIS.to_owned();
        text.replace_range(at..at + 1, &letter);
        text.truncate(text.len() - cut / 4);
        if let Ok(cluster) = read(&text) {
            let written = cluster.nodes_conf_text();
            prop_assert_eq!(read(&written).expect("our own file").nodes_conf_text(), written);
        }
    }
}

/// The host has another address than nodes.conf says. The node learns it from the connections that reach it.
#[test]
fn a_node_learns_its_new_address() {
    let mut cluster = read(&FROM_REDIS.replace("127.0.0.1:21602", "10.0.0.1:21602")).expect("a file");
    let peer = cluster.members().find(|node| node.id != cluster.myself().id).expect("it has members").clone();
    let header = Header {
        sender: peer.id,
        primary: peer.primary,
        current_epoch: cluster.current_epoch(),
        config_epoch: peer.config_epoch,
        repl_offset: 0,
        slots: peer.slots.clone(),
        host: String::new(),
        ports: peer.ports,
        flags: peer.flags(false),
        cluster_ok: true,
        message_flags: MessageFlags::default(),
        is_squall: false,
        view_digest: 0,
        cluster_id: Default::default(),
    };
    let body = Body::Gossip { kind: GossipKind::Ping, entries: Vec::new(), extensions: Vec::new() };
    let mut connect_to = |address: &str| {
        let link = cluster.link_accepted(peer.host.clone(), address.to_owned(), NOW);
        cluster.data(link, &mut BytesMut::from(&encode(&header, &body)[..]), NOW);
        cluster.myself().host.clone()
    };
    assert_eq!(connect_to("127.0.0.1"), "10.0.0.1", "a loopback address says nothing");
    assert_eq!(connect_to("10.1.0.1"), "10.1.0.1");
    assert_eq!(connect_to("10.2.0.1"), "10.1.0.1", "the address is confirmed");
}

/// The group has no slots, and its primary has returned with an empty disk under another id.
#[test]
fn a_member_of_a_group_keeps_its_vanished_primary_until_it_leads() {
    let [me, former, returned, shard] = ["a", "b", "c", "d"].map(|digit| digit.repeat(40));
    let text = format!(
        "{me} 127.0.0.1:1@2,,shard-id={shard} myself,slave {former} 0 0 1 connected\n\
         {former} :3@4,,shard-id={shard},replaced-by={returned} master,fail,noaddr - 0 0 1 disconnected\n\
         {returned} 127.0.0.1:3@4,,shard-id={shard} master - 0 0 0 connected\n\
         vars currentEpoch 1 lastVoteEpoch 0\n"
    );
    let mut cluster = read(&text).expect("a valid file");
    let shard = cluster.myself().shard.expect("the file names it");
    cluster.set_group(ShardGroup { shard, leads: false, seat: (0, 2) }, NOW);
    read(&cluster.nodes_conf_text()).expect("the member could restart");
    cluster.set_group(ShardGroup { shard, leads: true, seat: (0, 2) }, NOW);
    assert!(cluster.myself().is_primary());
    assert!(!cluster.nodes_conf_text().contains(&former));
}
