//! Writes nodes.conf, and the lines of CLUSTER NODES.

use std::fmt::Write;

use crate::Epoch;
use crate::cluster::Cluster;
use crate::gossip::unix_ms_of;
use crate::identity::ID_TEXT_BYTES;
use crate::login::Standing;
use crate::member::{Health, JoinState, Member};

const USUAL_LINE_BYTES: usize = 256;

/// The whole file. Nodes in a handshake are left out, since their ids are temporary.
pub fn file_text(cluster: &Cluster) -> String {
    let mut text = String::with_capacity(cluster.members.len() * USUAL_LINE_BYTES);
    for node in cluster.members.iter().filter(|node| node.has_joined()) {
        write_line(&mut text, cluster, node, None);
        text.push('\n');
    }
    writeln!(text, "vars currentEpoch {} lastVoteEpoch {}", cluster.current_epoch, cluster.last_vote_epoch)
        .expect("a string takes everything");
    text
}

/// The line of a node in CLUSTER NODES and CLUSTER REPLICAS, with the address at which the asking client
/// reaches it.
pub fn member_line(cluster: &Cluster, node: &Member, address: (&str, u16)) -> String {
    let mut text = String::with_capacity(USUAL_LINE_BYTES);
    write_line(&mut text, cluster, node, Some(address));
    text
}

/// Writes the line of one node. With a `client_address` it is for CLUSTER NODES. Without, it is for the file,
/// and has all announced fields.
fn write_line(text: &mut String, cluster: &Cluster, node: &Member, client_address: Option<(&str, u16)>) {
    let is_me = node.id == cluster.my_id();
    let for_file = client_address.is_none();
    let (host, port) = client_address.unwrap_or((&node.host, node.ports.client));
    write_id(text, "", node.id.text());
    text.push(' ');
    text.push_str(host);
    write_number(text, ':', u64::from(port));
    write_number(text, '@', u64::from(node.ports.bus));
    if for_file || !node.announced.hostname.is_empty() {
        text.push(',');
        text.push_str(&node.announced.hostname);
    }
    if for_file {
        if let Some(shard) = node.shard {
            write_id(text, ",shard-id=", shard.text());
        }
        node.announced.write_fields(text);
        if let Some(replacement) = node.replaced_by
            && cluster.is_managed()
            && node.host.is_empty()
        {
            write_id(text, ",replaced-by=", replacement.text());
        }
        if node.is_left_behind {
            text.push_str(",left-behind=1");
        }
        if !is_me && cluster.logins.are_required() && node.standing != Standing::Unproven {
            text.push_str(",proven=1");
        }
        if is_me {
            cluster.membership.write_fields(text);
            cluster.logins.write_field(text);
        }
    }
    write_flags(text, node, is_me);
    match node.primary {
        Some(primary) => write_id(text, " ", primary.text()),
        None => text.push_str(" -"),
    }
    let ping_ms = if is_me { 0 } else { unix_ms_of(cluster.now, node.ping_sent) };
    let pong_ms = if is_me { 0 } else { unix_ms_of(cluster.now, node.pong_received) };
    let epoch = if for_file && is_me && cluster.has_superseded_copy() {
        Epoch::ZERO
    } else if for_file {
        cluster.members.primary_or_self(node).config_epoch
    } else {
        cluster.visible_epoch(node)
    };
    for number in [ping_ms, pong_ms, epoch.0] {
        write_number(text, ' ', number);
    }
    text.push_str(if node.outbound_is_open || is_me { " connected" } else { " disconnected" });
    write_slots(text, cluster, node, for_file);
}

fn write_slots(text: &mut String, cluster: &Cluster, node: &Member, for_file: bool) {
    let is_me = node.id == cluster.my_id();
    let mut put = |args: std::fmt::Arguments<'_>| text.write_fmt(args).expect("a string takes everything");
    // Slots that were granted to another shard must not be claimed after a restart, since that shard may have
    // taken them. The file lists them as migrating instead, so that the next process asks for the outcome.
    let slots = if is_me && for_file { cluster.claimed_slots() } else { node.slots.clone() };
    if !slots.is_empty() {
        put(format_args!(" {slots}"));
    }
    if is_me && for_file {
        for (slot, to) in cluster.migrations.granted_slots() {
            put(format_args!(" [{slot}->-{to}]"));
        }
    }
    if is_me {
        let [migrating, importing] = cluster.known_open_slots();
        for (slot, to) in migrating {
            put(format_args!(" [{slot}->-{to}]"));
        }
        for (slot, from) in importing {
            put(format_args!(" [{slot}-<-{from}]"));
        }
    }
}

fn write_flags(text: &mut String, node: &Member, is_me: bool) {
    text.push_str(if is_me { " myself," } else { " " });
    text.push_str(if node.is_primary() { "master" } else { "slave" });
    text.push_str(match node.health {
        Health::Ok => "",
        Health::Suspected => ",fail?",
        Health::Failed { .. } => ",fail",
    });
    let more = [
        (matches!(node.join_state, JoinState::Handshake { .. }), ",handshake"),
        (node.host.is_empty() && !is_me, ",noaddr"),
        (node.no_failover, ",nofailover"),
    ];
    for (is_set, name) in more {
        if is_set {
            text.push_str(name);
        }
    }
}

fn write_id(text: &mut String, before: &str, id: [u8; ID_TEXT_BYTES]) {
    text.push_str(before);
    text.push_str(std::str::from_utf8(&id).expect("digits are text"));
}

fn write_number(text: &mut String, before: char, number: u64) {
    text.push(before);
    text.push_str(itoa::Buffer::new().format(number));
}
