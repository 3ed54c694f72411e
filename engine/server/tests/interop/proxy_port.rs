//! `proxy-port` while a server of the cluster runs an endless script, which needs time to pass by itself.

use squall_resp::Value;

use crate::client::Client;
use crate::harness::{Server, eventually, free_port};

#[test]
fn script_kill_gives_the_reason_of_the_primary_that_runs_the_script() {
    let ports = [(); 2].map(|()| (free_port(), free_port()));
    let [idle, busy] = ports.map(|(bus, proxy)| {
        let options = format!(
            "--cluster-enabled yes --cluster-port {bus} --proxy-port {proxy} --busy-reply-threshold 10"
        );
        Server::squall(&options.split(' ').collect::<Vec<_>>())
    });
    let [(_, proxy_port), (bus_port, _)] = ports;
    idle.client().done(&["CLUSTER", "ADDSLOTSRANGE", "0", "8000"]);
    busy.client().done(&["CLUSTER", "ADDSLOTSRANGE", "8001", "16383"]);
    idle.client().done(&["CLUSTER", "MEET", "127.0.0.1", &busy.port().to_string(), &bus_port.to_string()]);
    eventually("the cluster is up", || busy.client().ask(&["GET", "a"]) == Value::Null);

    let mut caller = busy.client();
    assert!(caller.send(b"EVAL \"redis.call('SET', KEYS[1], 1) while true do end\" 1 a\r\n"));
    eventually("the proxy says why the script cannot be killed", || {
        let reply = Client::connect(proxy_port).ask(&["SCRIPT", "KILL"]);
        matches!(reply, Value::Error(error) if error.starts_with("UNKILLABLE"))
    });
}
