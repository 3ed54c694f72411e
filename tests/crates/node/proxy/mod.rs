//! `proxy-port`: plain clients of a primary with replicas, a group, or a cluster.

mod across_shards;
mod closed_clients;
mod cluster;
mod departures;
mod differential;
mod one_shard;
mod replica_reads;
mod sessions;

use std::io::IoSlice;

use bytes::{Buf, BytesMut};
use squall_clock::Nanos;
use squall_node::{ClientId, Lingering};
use squall_resp::{Value, decode};

use crate::common::gathered;
use crate::mesh::Mesh;

const PORT: [&str; 2] = ["--proxy-port", "6380"];

/// A connection to `proxy-port`.
struct Plain {
    at: usize,
    id: ClientId,
    input: BytesMut,
    output: BytesMut,
}

impl Plain {
    fn at(mesh: &mut Mesh, at: usize) -> Plain {
        Plain::at_port(mesh, at, PORT[1])
    }

    fn at_port(mesh: &mut Mesh, at: usize, port: &str) -> Plain {
        let peer = format!("10.1.0.1:{}", mesh.info(at, "total_connections_received"));
        let id = mesh.servers[at].node.client_opened(peer, format!("10.0.0.1:{port}"), mesh.now);
        Plain { at, id, input: BytesMut::new(), output: BytesMut::new() }
    }

    /// Sends inline commands, separated by semicolons. Nothing moves between the servers.
    fn send(&mut self, mesh: &mut Mesh, requests: &str) {
        self.input.extend_from_slice(format!("{}\r\n", requests.replace("; ", "\r\n")).as_bytes());
        self.offer(mesh);
    }

    /// True if anything was taken.
    fn offer(&mut self, mesh: &mut Mesh) -> bool {
        let (node, before) = (&mut mesh.servers[self.at].node, self.input.len());
        let is_offered = before > 0 && node.wants_input(self.id);
        if is_offered {
            node.client_data(self.id, &mut self.input, mesh.now);
        }
        mesh.settle();
        is_offered
    }

    /// The replies that arrive within `time`, separated by semicolons.
    fn receive(&mut self, mesh: &mut Mesh, time: Nanos) -> String {
        for step in [Nanos::ZERO, Nanos(time.0 / 2), Nanos(time.0 / 2)] {
            mesh.run(step);
            while self.offer(mesh) {
                mesh.run(Nanos::ZERO);
            }
        }
        self.take_values(mesh).iter().map(shown).collect::<Vec<_>>().join("; ")
    }

    /// The replies and messages that have arrived.
    fn take_values(&mut self, mesh: &mut Mesh) -> Vec<Value> {
        let (node, mut values) = (&mut mesh.servers[self.at].node, Vec::new());
        loop {
            let mut parts = [IoSlice::new(&[]); 8];
            let filled = node.output_slices(self.id, &mut parts);
            let bytes = gathered(&parts[..filled], usize::MAX);
            if bytes.is_empty() {
                break;
            }
            self.output.extend_from_slice(&bytes);
            node.output_written(self.id, bytes.len(), mesh.now);
        }
        while let Some((value, len)) = decode(&self.output).expect("replies are well-formed") {
            self.output.advance(len);
            values.push(value);
        }
        mesh.settle();
        values
    }

    fn ask(&mut self, mesh: &mut Mesh, requests: &str) -> String {
        self.send(mesh, requests);
        self.receive(mesh, Nanos::from_millis(10))
    }

    /// Ends the input, as the driver does when the client closes its connection or only its sending side.
    fn close(&mut self, mesh: &mut Mesh) {
        let node = &mut mesh.servers[self.at].node;
        match node.lingering(self.id) {
            Lingering::Yes => node.client_input_ended(self.id, mesh.now),
            Lingering::No | Lingering::ForWorkers => node.client_closed(self.id, mesh.now),
        }
        mesh.settle();
    }

    fn is_closed(&self, mesh: &mut Mesh) -> bool {
        mesh.text(self.at, &["CLIENT", "LIST", "ID", &self.id.0.to_string()]).is_empty()
    }
}

fn shown(value: &Value) -> String {
    let list = |values: &[Value]| values.iter().map(shown).collect::<Vec<_>>().join(" ");
    match value {
        Value::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Value::Simple(text) | Value::Error(text) | Value::Verbatim { text, .. } => text.clone(),
        Value::Integer(number) => number.to_string(),
        Value::Null => "nil".to_owned(),
        Value::Array(values) | Value::Set(values) => format!("[{}]", list(values)),
        Value::Push(values) => format!("<{}>", list(values)),
        Value::Map(pairs) => format!(
            "{{{}}}",
            list(&pairs.iter().flat_map(|pair| [pair.0.clone(), pair.1.clone()]).collect::<Vec<_>>())
        ),
        other => format!("{other:?}"),
    }
}

fn order(mesh: &mut Mesh, at: usize, request: &str) -> String {
    mesh.text(at, &request.split(' ').collect::<Vec<_>>())
}

/// Stalls or resumes the connections that `from` has opened to `to`.
fn stall(mesh: &mut Mesh, from: usize, to: usize, stalled: bool) {
    mesh.wires
        .values_mut()
        .filter(|wire| (wire.replica, wire.primary) == (from, to))
        .for_each(|wire| wire.stalled = stalled);
}
