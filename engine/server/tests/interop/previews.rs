//! What the log and the docs say about previews.

use squall_node::Preview;

use crate::harness::{Server, eventually, free_port};

/// The previews in the log, sorted, once this one is among them.
fn announced_with(server: &Server, name: &str) -> Vec<String> {
    eventually(name, || server.log_text().contains(&format!("Preview: {name}. ")));
    let name_in = |line: &str| Some(line.split_once("Preview: ")?.1.split_once(". ")?.0.to_owned());
    let mut names: Vec<_> = server.log_text().lines().filter_map(name_in).collect();
    names.sort();
    names
}

#[test]
fn a_preview_is_announced_once_when_it_is_configured_or_used() {
    for shards in ["1", "3"] {
        let server = Server::squall(&["--shards", shards, "--io-threads", "1"]);
        let mut client = server.client();
        client.done(&["MSET", "a", "1", "b", "2", "c", "3"]);
        client.done(&["CONFIG", "SET", "proxy-split-transactions", "yes"]);
        let expected = ["split transactions", "the commands of Redis 8.12"];
        assert_eq!(announced_with(&server, expected[0]), expected[..1]);
        for key in ["a", "b", "c"] {
            client.done(&["BLESS", "SET", key, "NO-EVICT"]);
        }
        assert_eq!(announced_with(&server, expected[1]), expected);
    }
}

#[test]
fn a_site_that_refuses_writes_at_risk_is_no_preview() {
    let peers = format!("b=127.0.0.1:{}", free_port());
    let site = ["--appendonly", "yes", "--site-id", "a", "--site-peers", &peers];
    let server = Server::squall(&[&site[..], &["--site-refuse-writes-at-risk", "yes"]].concat());
    let mut client = server.client();
    client.done(&["CONFIG", "SET", "proxy-split-transactions", "yes"]);
    assert_eq!(announced_with(&server, "split transactions"), ["split transactions"]);
    client.done(&["CONFIG", "SET", "site-refuse-writes-at-risk", "no"]);
    announced_with(&server, "reconciliation of sites");
}

#[test]
fn the_docs_list_the_same_previews() {
    let page = include_str!("../../../../docs/stability.md");
    let (_, table) = page.split_once("\n| preview |").expect("the page has the table");
    let without_links = |row: &str| {
        let mut parts = row.split("](");
        let first = parts.next().into_iter();
        first
            .chain(parts.filter_map(|part| Some(part.split_once(')')?.1)))
            .collect::<String>()
            .replace('[', "")
    };
    let mut rows: Vec<_> =
        table.lines().skip(2).map_while(|row| row.strip_prefix("| ")).map(without_links).collect();
    // The chart is no part of the server.
    for name in Preview::ALL.iter().map(|preview| preview.name).chain(["the Helm chart"]) {
        assert_eq!(rows.extract_if(.., |row| row.starts_with(name)).count(), 1, "rows for {name}");
    }
    assert!(rows.is_empty(), "the log says nothing of {rows:?}");
}
