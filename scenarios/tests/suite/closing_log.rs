//! The append-only file is switched off while an append is under way that may fail. The file must not get a gap.

use std::collections::BTreeSet;
use std::rc::Rc;

use squall_clock::Nanos;
use squall_driver::{Config, ProcessInfo, ServerOptions, start};
use squall_net::Address;
use squall_sim::{Client, DiskFault, DiskOp, SimHost, Span, WorldOptions, run};

const CONFIG: &[u8] = b"bind *\nprotected-mode no\nsave \"\"\nappendonly yes\n";
const INCREMENT: &str = "appendonlydir/appendonly.aof.1.incr.aof";

#[test]
fn no_command_is_logged_after_one_that_was_lost() {
    let outcomes: BTreeSet<[bool; 2]> =
        (0..8).map(|step| logged_writes(Nanos::from_millis(400 * step))).collect();
    assert_eq!(outcomes, BTreeSet::from([[false, false], [true, true]]));
}

/// Whether each of two writes is in the file, if the appends of a slow disk fail for `failing_time`.
fn logged_writes(failing_time: Nanos) -> [bool; 2] {
    let played = run(1, WorldOptions::default(), move |world| async move {
        let server = world.add_machine("server");
        let client = world.add_machine("client");
        world.start(server, Rc::new(|host| Box::pin(serve(host))));
        world.sleep(Nanos::from_secs(3)).await;

        let slow = DiskFault { latency: Some(Span(Nanos::from_secs(1))), ..DiskFault::default() };
        world.set_disk_fault(server, DiskFault { fails: vec![DiskOp::Append], ..slow.clone() });
        world.start(client, Rc::new(|host| Box::pin(write_and_switch_off(host))));
        world.sleep(failing_time).await;
        world.set_disk_fault(server, slow);
        world.sleep(Nanos::from_secs(10)).await;

        let file = world.read_file(server, INCREMENT).expect("the file stays");
        ["first", "second"].map(|key| String::from_utf8_lossy(&file).contains(key))
    });
    played.unwrap_or_else(|failure| panic!("{}", failure.message)).outcome
}

async fn serve(host: SimHost) {
    let config = Config::from_text("server", CONFIG).expect("a configuration");
    let options = ServerOptions { config, environment: ProcessInfo::default(), log: Box::new(|_| ()) };
    _ = start(host, options).exited().await;
}

async fn write_and_switch_off(host: SimHost) {
    for line in ["SET first 1", "SET second 1", "CONFIG SET appendonly no"] {
        let words: Vec<_> = line.split(' ').map(str::as_bytes).collect();
        let mut client = Client::new(&host, vec![Address::new("server", 6379)], Nanos::from_millis(50));
        // The reply to a write waits for the disk, so the client gives up first.
        _ = client.call(&words).await;
    }
}
