//! `maxmemory` as a share of the memory limit. The tests of `squall-net` cover how the limit is found.
#![cfg(target_os = "linux")]

use crate::harness::{Server, run};

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");

#[test]
fn a_share_becomes_bytes_and_status_warns_if_it_does_not_fit() {
    for threads in ["1", "2"] {
        let server = Server::squall(&["--maxmemory", "25%", "--io-threads", threads]);
        let number = |field| server.info(field).parse::<u64>().expect("a number");
        let limit = number("squall_memory_limit");
        assert!((1..=number("total_system_memory")).contains(&limit));
        assert_eq!(number("maxmemory"), limit / 4);
        let warns = || {
            let output = run(SQUALL, &["status", &format!("127.0.0.1:{}", server.port())], b"");
            assert!(output.status.success(), "{output:?}");
            String::from_utf8_lossy(&output.stdout).contains("WARNING: maxmemory")
        };
        let mut client = server.client();
        client.done(&["CONFIG", "SET", "maxmemory", "50%"]);
        assert_eq!(number("maxmemory"), limit / 2);
        assert!(format!("{:?}", client.ask(&["CONFIG", "GET", "maxmemory"])).contains("50%"));
        assert!(!warns());
        client.done(&["CONFIG", "SET", "save", "3600 1"]);
        assert!(warns());
    }
}
