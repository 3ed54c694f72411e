//! Each preview that `docs/stability.md` lists reaches the log of a real server.
//!
//! A server looks for previews once a second, and once more when it ends. Most cases therefore shut their server down
//! and read its whole log, which takes no waiting and also shows what the log does not say.

use squall_node::Preview;
use squall_resp::Value;

use crate::client::Client;
use crate::harness::{Server, eventually, free_port};

/// Makes a test of each case, so that the cases run in parallel, and lists the previews that have one.
macro_rules! cases {
    ($($case:ident: $name:literal,)*) => {
        const PREVIEWS_WITH_A_CASE: &[&str] = &[$($name),*];

        mod the_log_names {
            $(
                #[test]
                fn $case() {
                    super::$case($name);
                }
            )*
        }
    };
}

cases! {
    queries_over_shards: "queries over several shards",
    partial_mesh: "the partial mesh",
    shards: "shards in a cluster",
    clusters_as_sites: "clusters as sites",
}

#[test]
fn each_row_of_the_docs_has_a_case_and_is_known_to_the_server() {
    let known: Vec<&str> = Preview::ALL.iter().map(|preview| preview.name).collect();
    for (list, names) in [("the cases", PREVIEWS_WITH_A_CASE), ("Preview::ALL", known.as_slice())] {
        let mut rows = rows_of_the_docs();
        for name in names {
            assert_eq!(rows.extract_if(.., |row| row.starts_with(name)).count(), 1, "rows for {name}");
        }
        assert!(rows.is_empty(), "missing in {list}: {rows:?}");
    }
}

/// The rows of the table of previews, without the markup of their links.
fn rows_of_the_docs() -> Vec<String> {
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
    table.lines().skip(2).map_while(|row| row.strip_prefix("| ")).map(without_links).collect()
}

/// The options in this text, behind those of all cases: a log that has only warnings, and no I/O threads, which a
/// server with shards refuses.
fn options(text: &str) -> Vec<&str> {
    "--loglevel warning --io-threads 1".split(' ').chain(text.split_whitespace()).collect()
}

fn start(text: &str) -> Server {
    Server::squall(&options(text))
}

fn call(server: &Server, request: &str) -> Value {
    server.client().done(&request.split(' ').collect::<Vec<_>>())
}

/// The names of the previews in a log, sorted.
fn previews_in(log: &str) -> Vec<String> {
    let name_in = |line: &str| Some(line.split_once("Preview: ")?.1.split_once(". ")?.0.to_owned());
    let mut names: Vec<String> = log.lines().filter_map(name_in).collect();
    names.sort();
    names
}

/// Shuts a server down, and returns the previews that it has named in its life.
fn previews_at_exit(mut server: Server) -> Vec<String> {
    assert_eq!(server.client().try_ask(&["SHUTDOWN"]), None);
    assert!(server.await_exit().success());
    previews_in(&server.log_text())
}

fn await_preview(server: &Server, name: &str) {
    eventually(format!("the log names {name}"), || {
        previews_in(&server.log_text()).iter().any(|it| it == name)
    });
}

fn queries_over_shards(name: &str) {
    let bus_ports = [free_port(), free_port()];
    let [asking, answering] =
        bus_ports.map(|port| start(&format!("--cluster-enabled yes --cluster-port {port}")));
    call(&asking, "CLUSTER ADDSLOTSRANGE 0 8000");
    call(&answering, "CLUSTER ADDSLOTSRANGE 8001 16383");
    call(&asking, &format!("CLUSTER MEET 127.0.0.1 {} {}", answering.port(), bus_ports[1]));
    eventually("both nodes answer a query", || {
        !matches!(asking.client().ask(&["TS.MRANGE", "-", "+", "FILTER", "room=hall"]), Value::Error(_))
    });
    assert_eq!(previews_at_exit(asking), [name]);
    assert_eq!(previews_at_exit(answering), [name]);
}

fn partial_mesh(name: &str) {
    let port = free_port();
    let bus_port = free_port();
    let text = format!(
        "--cluster-enabled yes --cluster-port {bus_port} --cluster-seeds 127.0.0.1:{port} --cluster-expect 1 \
         --cluster-replicas 0 --cluster-full-mesh-nodes-max 0"
    );
    await_preview(&Server::start_at(port, &options(&text)), name);
}

fn shards(name: &str) {
    assert_eq!(previews_at_exit(Server::with_shards(&options(""))), [name]);
    assert!(previews_at_exit(start("--threads 3")).is_empty());
}

/// The options of a site that uses no preview by its configuration alone.
fn site_options(id: &str, ports: [u16; 2]) -> String {
    let [fra, nyc] = ports;
    format!(
        "--appendonly yes --site-id {id} \
         --site-peers fra=127.0.0.1:{fra} nyc=127.0.0.1:{nyc}"
    )
}

fn clusters_as_sites(name: &str) {
    let site = site_options("fra", [free_port(), free_port()]);
    let server = start(&format!("{site} --cluster-enabled yes --cluster-port {}", free_port()));
    assert_eq!(previews_at_exit(server), [name]);
}

#[test]
fn the_stable_features_of_the_proxy_cause_no_warning() {
    let proxy_port = free_port();
    let server = start(&format!(
        "--proxy-port {proxy_port} --cluster-enabled yes --cluster-port {} --cluster-whole-databases 1",
        free_port()
    ));
    call(&server, "CLUSTER ADDSLOTSRANGE 0 16383");
    Client::connect(proxy_port).done(&["CONFIG", "SET", "proxy-split-transactions", "yes"]);
    assert!(previews_at_exit(server).is_empty());
}

#[test]
fn a_log_that_is_turned_off_stays_empty() {
    let site = site_options("fra", [free_port(), free_port()]);
    let cluster = format!("--cluster-enabled yes --cluster-port {}", free_port());
    assert!(previews_at_exit(start(&format!("{site} {cluster} --loglevel nothing"))).is_empty());
}
