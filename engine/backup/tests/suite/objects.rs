//! Backups in an object store: one in memory, and one that is a server of the test.
#![allow(clippy::disallowed_methods, reason = "a server of the test answers on a socket of this machine")]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;

use squall_backup::object_store::memory::InMemory;
use squall_backup::{
    BackupError, Keep, Objects, Patience, RestoreRequest, Settings, StorageFault, Target, back_up, list,
    remove_old, restore, verify,
};
use squall_net::real::RealHost;

use crate::log::{Log, load};
use crate::machine::{Machine, on_machine};

#[test]
fn an_object_store_is_a_target_like_a_folder() {
    on_machine(async |machine| {
        let target = Objects::in_store("memory", Box::new(InMemory::new()));
        let repository = &machine.repository(&target);
        let mut log = Log::begin(&machine);
        let mut removed = 0;
        for _ in 0..3 {
            log.write(2);
            log.rewrite();
            log.write(1);
            let made = back_up(repository, &machine.source(), &machine.pace()).await.unwrap();
            removed += remove_old(repository, Keep::Count(2), &made).await.unwrap().backups;
        }
        assert_eq!(removed, 1);
        let verified = verify(repository, &machine.pace()).await.unwrap();
        assert!(verified.len() == 2 && verified.iter().all(|verified| verified.result.is_ok()));
        restore(repository, "r", &RestoreRequest::default(), &machine.pace()).await.unwrap();
        assert_eq!(load(&machine, "r").len(), 9);

        // Another content, the same size, and then a longer object.
        let (piece, bytes) = target.list("pieces", |_| true).await.unwrap().into_iter().next_back().unwrap();
        let name = format!("pieces/{piece}");
        target.put(&name, vec![0; bytes as usize].into()).await.unwrap();
        let verified = verify(repository, &machine.pace()).await.unwrap();
        assert!(verified.iter().any(|verified| matches!(verified.result, Err(BackupError::Damaged(_)))));
        assert!(target.get(&name, bytes - 1).await.is_err(), "no more than that is read");
        target.remove(&name).await.unwrap();
        let listed = list(repository).await.unwrap();
        assert!(listed.iter().any(|listed| listed.content.is_err()));
    });
}

/// Answers each request with the next status, and returns what it was sent. A body may follow the status after a
/// line break.
fn serve(listener: &TcpListener, statuses: &[&str]) -> Vec<String> {
    let mut requests = Vec::new();
    for status in statuses {
        let (stream, _) = listener.accept().expect("a request");
        let mut reader = BufReader::new(&stream);
        let (mut head, mut line) = (String::new(), String::new());
        while line != "\r\n" {
            line.clear();
            reader.read_line(&mut line).expect("a line");
            head += &line.to_ascii_lowercase();
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap_or("0");
        reader.read_exact(&mut vec![0; length.parse().expect("a number")]).expect("a body");
        let (status, body) = status.split_once('\n').unwrap_or((status, ""));
        let length = body.len();
        let answer = format!(
            "HTTP/1.1 {status}\r\nETag: \"1\"\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
        );
        (&stream).write_all(answer.as_bytes()).expect("answered");
        requests.push(head);
    }
    requests
}

fn settings(settings: &[(&str, &str)]) -> Settings {
    settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn access_to(endpoint: &str) -> Settings {
    settings(&[
        ("AWS_ACCESS_KEY_ID", "key"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_ENDPOINT", endpoint),
        ("AWS_ALLOW_HTTP", "true"),
    ])
}

/// Runs a test against a server with these answers, and returns the requests.
fn requests_of(answers: &'static [&str], test: impl AsyncFnOnce(&Machine, &Objects)) -> Vec<String> {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let settings = access_to(&format!("http://{}", listener.local_addr().expect("an address")));
    let server = std::thread::spawn(move || serve(&listener, answers));
    on_machine(async |machine| {
        let target = Objects::with_settings("s3://bucket", &settings).expect("everything is known");
        test(&machine, &target).await;
    });
    server.join().expect("all answers were sent")
}

#[test]
fn the_refusals_of_a_store_are_told_apart() {
    use StorageFault::{Archived, Credentials, Forbidden, Full, Other};
    let answers = &[
        "403 Forbidden\n<Code>InvalidObjectState</Code>",
        "403 Forbidden\n<Code>QuotaExceeded</Code>",
        "403 Forbidden\n<Code>InvalidAccessKeyId</Code>",
        "403 Forbidden\n<Code>RetentionPolicyNotMet</Code>",
        "400 Bad Request",
        "200 OK\nall of the object",
    ];
    let requests = requests_of(answers, async |_, target| {
        for fault in [Archived, Full, Credentials, Forbidden, Other] {
            assert_eq!(StorageFault::of(&target.probe("pieces/1").await.unwrap_err()), fault);
        }
        target.probe("pieces/1").await.expect("a store may ignore the range");
    });
    assert!(requests.iter().all(|request| request.contains("range: bytes=0-0")), "{requests:?}");
}

#[test]
fn refused_credentials_are_one_kind_of_error_whatever_the_text() {
    let answers = &["400 Bad Request\n<Code>ExpiredToken</Code>", "403 Forbidden\n<Code>AccessDenied</Code>"];
    requests_of(answers, async |machine, target| {
        let first = list(&machine.repository(target)).await.unwrap_err();
        let second = list(&machine.repository(target)).await.unwrap_err();
        assert!(first.is(StorageFault::Credentials) && first.is_same_kind_as(&second), "{first}\n{second}");
    });
}

#[test]
fn a_thousand_objects_are_removed_with_one_request() {
    let answers = &["200 OK\n<DeleteResult><Deleted><Key>pieces/0</Key></Deleted></DeleteResult>"; 2];
    let requests = requests_of(answers, async |_, target| {
        let names: Vec<String> = (0..2_000).map(|number| format!("pieces/{number}")).collect();
        target.remove_all(&names).await.unwrap();
    });
    assert!(requests.iter().all(|request| request.starts_with("post /bucket?delete")), "{requests:?}");
}

/// Buckets with Object Lock refuse what has no checksum, and a store that is busy needs a moment.
#[test]
fn an_object_is_sent_with_its_checksum_and_again_after_a_pause() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoint = format!("http://{}", listener.local_addr().expect("an address"));
    let server = std::thread::spawn(move || {
        let began = std::time::Instant::now();
        (serve(&listener, &["503 Slow Down", "200 OK"]), began.elapsed())
    });
    let settings = access_to(&endpoint);
    RealHost::run(".", async |_| {
        let target = Objects::with_settings("s3://bucket/cache", &settings).expect("everything is known");
        target.put("pieces/1", "content".into()).await.expect("the second try succeeds");
    })
    .expect("an event loop");
    let (requests, took) = server.join().expect("two requests");
    assert!(took >= std::time::Duration::from_secs(1), "{took:?}");
    for request in requests {
        assert!(request.starts_with("put /bucket/cache/pieces/1 "), "{request}");
        // The SHA-256 of `content`.
        assert!(
            request.contains("x-amz-checksum-sha256: 7xactdnprirfijv9giusferzd722aw0+yumil7nsn3m="),
            "{request}"
        );
    }
}

/// The first request is never answered. The library alone would wait for ever, as its limit is switched off.
#[test]
fn a_request_without_an_answer_is_sent_again() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoint = format!("http://{}", listener.local_addr().expect("an address"));
    let server = std::thread::spawn(move || {
        let _ignored = listener.accept().expect("a request");
        serve(&listener, &["200 OK"])
    });
    let settings = access_to(&endpoint);
    RealHost::run(".", async |_| {
        let patience = Patience { answer: std::time::Duration::from_secs(2), ..Patience::default() };
        let target = Objects::with_settings("s3://bucket", &settings).expect("everything is known");
        target
            .with_patience(patience)
            .put("pieces/1", "content".into())
            .await
            .expect("the second try succeeds");
    })
    .expect("an event loop");
    assert_eq!(server.join().expect("an answered request").len(), 1);
}

/// The library would ask the service of the machine's provider for a role. Nothing is sent before an operator wants that.
#[test]
fn without_a_way_in_nothing_is_opened() {
    for (target, known, what) in [
        ("s3://b/c", &[][..], "AWS_ACCESS_KEY_ID"),
        (
            "s3://b/c",
            &[("AWS_REGION", "eu-central-1"), ("AWS_ENDPOINT", "http://127.0.0.1:1")],
            "AWS_ACCESS_KEY_ID",
        ),
        ("s3://b/c", &[("AWS_WEB_IDENTITY_TOKEN_FILE", "/token")], "AWS_ACCESS_KEY_ID"),
        ("gs://b/c", &[("HOME", "/nowhere")], "GOOGLE_SERVICE_ACCOUNT"),
        ("az://b/c", &[("AZURE_STORAGE_ACCOUNT_NAME", "a")], "AZURE_STORAGE_ACCOUNT_KEY"),
    ] {
        let error = Objects::with_settings(target, &settings(known)).err().expect(target).to_string();
        assert!(error.contains(what), "{error}");
    }
    for (target, known) in [
        ("s3://b/c", [("AWS_METADATA_ENDPOINT", "http://127.0.0.1:1"), ("AWS_REGION", "r")]),
        ("s3://b/c", [("AWS_SKIP_SIGNATURE", "true"), ("AWS_REGION", "r")]),
        ("gs://b/c", [("GCE_METADATA_HOST", "127.0.0.1:1"), ("HOME", "/nowhere")]),
        ("az://b/c", [("AZURE_STORAGE_ACCOUNT_NAME", "a"), ("AZURE_STORAGE_ACCOUNT_KEY", "a2V5")]),
    ] {
        assert!(Objects::with_settings(target, &settings(&known)).is_ok(), "{target} {known:?}");
    }
}

#[test]
fn a_target_that_is_none_is_refused() {
    for target in ["ftp://host/path", "s3://"] {
        let error =
            Objects::with_settings(target, &Settings::new()).err().expect("it is no target").to_string();
        assert!(error.starts_with(target), "{error}");
    }
}
