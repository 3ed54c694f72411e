//! Several Squall servers within this process, which the tester reaches at the `proxy-port` of one.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use squall_server::Embedded;
use squall_testkit::{Address, Connection, Request, Value, free_port, parse_command};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const SLOTS: [&str; 3] = ["0 5000", "5001 11000", "11001 16383"];

/// What lies behind the address.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Topology {
    /// The address is that of a replica.
    Replicated,
    /// Three shards.
    Cluster,
}

pub struct Deployment {
    pub topology: Topology,
    pub proxy: Address,
    /// The ordinary ports of the primaries.
    pub primaries: Vec<Address>,
    _servers: Vec<Embedded>,
}

impl Deployment {
    /// Returns when the proxy serves all keys.
    pub fn start(topology: Topology, parameters: &[String]) -> io::Result<Deployment> {
        let proxy_port = free_port();
        let start = |own: &str| {
            let common =
                "--enable-debug-command yes --repl-diskless-sync-delay 0 --repl-timeout 100000 --hz 100";
            let words = common.split(' ').chain(own.split_whitespace()).map(str::to_owned);
            Embedded::start_with(words.chain(parameters.iter().cloned()))
        };
        let address = |server: &Embedded| Address::Tcp(server.address().to_string());
        let mut servers = Vec::new();
        let primaries = match topology {
            Topology::Replicated => {
                servers.push(start("--repl-diskless-sync no")?);
                servers.push(start(&format!(
                    "--replicaof 127.0.0.1 {} --proxy-port {proxy_port}",
                    servers[0].address().port()
                ))?);
                vec![address(&servers[0])]
            }
            Topology::Cluster => {
                let mut meet = None;
                for slots in SLOTS {
                    let (bus, port) = (free_port(), if meet.is_none() { proxy_port } else { 0 });
                    let server = start(&format!(
                        "--cluster-enabled yes --cluster-databases 16 --cluster-port {bus} --proxy-port {port}"
                    ))?;
                    let mut connection = address(&server).connect()?;
                    order(&mut connection, &format!("CLUSTER ADDSLOTSRANGE {slots}"))?;
                    let first = meet
                        .get_or_insert(format!("CLUSTER MEET 127.0.0.1 {} {bus}", server.address().port()));
                    order(&mut connection, first)?;
                    servers.push(server);
                }
                for server in &servers {
                    await_reply(&mut address(server).connect()?, "CLUSTER INFO", "cluster_state:ok")?;
                }
                servers.iter().map(address).collect()
            }
        };
        let proxy = Address::Tcp(format!("127.0.0.1:{proxy_port}"));
        await_reply(&mut proxy.connect()?, "DBSIZE", ":0")?;
        Ok(Deployment { topology, proxy, primaries, _servers: servers })
    }
}

/// An error reply is an error.
fn order(connection: &mut Connection, request: &str) -> io::Result<()> {
    match connection.call(&parse_command(request))? {
        Value::Error(error) => Err(io::Error::other(format!("{request}: {error}"))),
        _ => Ok(()),
    }
}

fn await_reply(connection: &mut Connection, request: &str, part: &str) -> io::Result<()> {
    let deadline = Instant::now() + START_TIMEOUT;
    while !String::from_utf8_lossy(&connection.call_frame(&parse_command(request))?).contains(part) {
        if Instant::now() > deadline {
            return Err(io::Error::other(format!("{request} does not say {part}")));
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

impl Deployment {
    /// Whether the reply depends on the server that runs the request. `queued`: the commands of its transaction.
    pub fn is_about_one_server(&self, words: &[Vec<u8>], queued: &[Request]) -> bool {
        let is = |word: &Vec<u8>, names: &[&str]| {
            names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
        };
        let mut nested = words.iter().skip(1).chain(queued.iter().flatten());
        words.iter().any(|word| is(word, &["log"]))
            || self.topology == Topology::Cluster && nested.any(|word| is(word, &["publish", "pubsub"]))
    }

    /// Whether the reply to a request names a limit that docs/proxy-reference.md states.
    pub fn has_met_limit(&self, reply: &[u8]) -> bool {
        const OF_ALL: [&str; 4] = [
            "cluster support disabled",
            "at proxy-port",
            "ordinary port",
            "not allowed inside a transaction",
        ];
        const OF_CLUSTER: [&str; 4] = ["crossslot", "non local key", "in cluster mode", "to the same slot"];
        let reply = String::from_utf8_lossy(reply).to_lowercase();
        let of_cluster = OF_CLUSTER.iter().filter(|_| self.topology == Topology::Cluster);
        OF_ALL.iter().chain(of_cluster).any(|limit| reply.contains(limit))
    }
}
