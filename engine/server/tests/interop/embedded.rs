//! Servers on threads of this process.

use std::net::TcpStream;

use squall_resp::Value;
use squall_server::Embedded;
use squall_testkit::{Connection, decode_frame};

fn call(server: &Embedded, line: &str) -> Value {
    let mut connection = Connection::over_tcp(TcpStream::connect(server.address()).expect("it listens"));
    let words: Vec<Vec<u8>> = line.split(' ').map(|word| word.as_bytes().to_vec()).collect();
    connection.send(&words).expect("it reads");
    decode_frame(&connection.read_frame().expect("it answers"))
}

#[test]
fn several_servers_have_their_own_data_and_stop_when_dropped() {
    let (one, other) = (Embedded::start().unwrap(), Embedded::start_with(["--io-threads", "3"]).unwrap());
    call(&one, "SET k v");
    assert_eq!([call(&one, "DBSIZE"), call(&other, "DBSIZE")], [Value::Integer(1), Value::Integer(0)]);
    assert_eq!(one.url(), format!("redis://127.0.0.1:{}", one.address().port()));
    let mut client = Connection::over_tcp(TcpStream::connect(other.address()).unwrap());
    drop(other);
    assert!(client.read_frame().is_err(), "its connections are closed");
    assert_eq!(call(&one, "DBSIZE"), Value::Integer(1));
}

#[test]
fn data_outlasts_a_server_that_has_a_directory() {
    for persistence in [["--appendonly", "yes"], ["--appendonly", "no"]] {
        let directory = tempfile::tempdir().unwrap();
        let options = [["--dir", directory.path().to_str().unwrap()], persistence].concat();
        call(&Embedded::start_with(options.clone()).unwrap(), "SET k v");
        assert_eq!(call(&Embedded::start_with(options).unwrap(), "DBSIZE"), Value::Integer(1));
    }
}

#[test]
fn a_server_that_cannot_start_says_why() {
    let error = |options: &[&str]| Embedded::start_with(options.iter().copied()).unwrap_err().to_string();
    assert!(error(&["--maxmemory", "much"]).contains("maxmemory"));
    assert!(error(&["redis.conf"]).contains("no option"));
    assert!(error(&["--dir", "/no/such/folder"]).contains("/no/such/folder"));
    let half_restored = tempfile::tempdir().unwrap();
    std::fs::write(half_restored.path().join(squall_backup::RESTORE_NOTE), "{}").unwrap();
    assert!(error(&["--dir", half_restored.path().to_str().unwrap()]).contains("is not finished"));
    let first = Embedded::start().unwrap();
    let port = first.address().port().to_string();
    let taken = error(&["--port", &port]);
    assert!(taken.contains(&port), "{taken}");
}
