//! A client of Memcached's text protocol, which increments counters with `gets` and `cas`. A CAS number that matches
//! although the counter has changed makes two increments return the same count.

use squall_net::Address;

use super::Workload;
use crate::client::{CallError, Client};
use crate::history::{Action, Answer, CAS_LOST, Outcome};
use crate::testbed::{Testbed, TestbedHost};

/// The `memcached-port` that the nodes need.
pub const MEMCACHED_PORT: u16 = 11_211;

pub(super) struct ItemClient<H: TestbedHost> {
    client: Client<H>,
    /// The last read, which no write has used yet: the key, its count, and its CAS number if it exists.
    read: Option<(String, i64, Option<u64>)>,
}

impl<H: TestbedHost> ItemClient<H> {
    pub fn new(host: &H, nodes: &[String], workload: &Workload) -> ItemClient<H> {
        let address = |name: &String| Address { port: MEMCACHED_PORT, ..host.world().address_of(name) };
        let nodes = nodes.iter().map(address).collect();
        ItemClient { client: Client::new(host, nodes, workload.timeout.0), read: None }
    }

    pub fn current_node(&self) -> String {
        self.client.current_node()
    }

    /// Reads and writes take turns, so a CAS number is kept for a while, and may meet another primary.
    pub fn next_operation(&self, drawn_key: String) -> (Action, String) {
        match &self.read {
            Some((key, ..)) => (Action::Increment, key.clone()),
            None => (Action::Read, drawn_key),
        }
    }

    /// Runs the operation that [`ItemClient::next_operation`] has chosen.
    pub async fn run(&mut self, key: &str) -> Outcome {
        let next = self.read.take().map(|(_, count, cas)| (count + 1, cas));
        let request = match next {
            None => format!("gets {key}\r\n"),
            Some((count, None)) => format!("add {key} 1 0 {}\r\n{count}\r\n", count.to_string().len()),
            Some((count, Some(cas))) => {
                format!("cas {key} 1 0 {} {cas}\r\n{count}\r\n", count.to_string().len())
            }
        };
        let is_whole =
            |reply: &[u8]| reply.ends_with(if reply.starts_with(b"VALUE") { b"END\r\n" } else { b"\r\n" });
        let reply = match self.client.call_text(request.as_bytes(), is_whole).await {
            Ok(reply) => reply,
            Err(error) => {
                self.client.switch_node();
                return match error {
                    CallError::NotSent(reason) => Outcome::Refused(reason),
                    CallError::Unanswered(reason) => Outcome::Unknown(reason),
                };
            }
        };
        let read = match (next, &reply.split_whitespace().collect::<Vec<_>>()[..]) {
            (Some((count, _)), ["STORED"]) => return Outcome::Done(Answer::Count(count)),
            (Some(_), [refusal]) if CAS_LOST.contains(refusal) => {
                return Outcome::Refused((*refusal).to_owned());
            }
            (_, ["SERVER_ERROR", ..]) => {
                self.client.switch_node();
                return Outcome::Refused(reply.trim_end().to_owned());
            }
            (None, ["END"]) => Some((0, None)),
            (None, ["VALUE", _, _, _, cas, count, "END"]) => {
                count.parse().ok().zip(cas.parse().ok().map(Some))
            }
            _ => None,
        };
        let Some((count, cas)) = read else { return Outcome::Unknown(format!("an odd reply: {reply:?}")) };
        self.read = Some((key.to_owned(), count, cas));
        Outcome::Done(Answer::Count(count))
    }
}
