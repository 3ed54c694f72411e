//! `squall-server --pre-stop SECONDS FILE`: the `preStop` hook of a cluster's pod in a StatefulSet. Kubernetes ends a pod in the same way
//! whether it is to return or not. So the hook asks for the StatefulSet's size, and drains a node that lies beyond it.
//!
//! The hook ends only when it knows that the node may end. After any error it tries again.
#![allow(clippy::disallowed_methods, reason = "the pod's credentials and environment are read")]

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use squall_net::Host;
use squall_net::real::RealHost;
use squall_node::Config;
use squall_resp::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};

use crate::client::Client;
use crate::{command_line, log, server_address};

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const PERIOD: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: u64 = 1 << 20;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Returns when the server may end, and not before Services have had `pause` to take the pod out.
pub fn run(arguments: &[String], pause: Duration) -> Result<bool, String> {
    let hook = async |host: RealHost| {
        let paused = tokio::time::sleep(pause);
        let mut told = String::new();
        while let Err(why) = may_end(&host, arguments).await {
            if told != why.to_string() {
                told = why.to_string();
                log::complain(&told);
            }
            tokio::time::sleep(PERIOD).await;
        }
        paused.await;
        true
    };
    RealHost::run(".", hook).map_err(|error| error.to_string())
}

/// The error says what the pod waits for.
async fn may_end(host: &RealHost, arguments: &[String]) -> Outcome<()> {
    let config = || command_line::configuration(arguments, &mut None);
    let pod = variable("POD_NAME")?;
    let (set, ordinal) = pod.rsplit_once('-').ok_or("POD_NAME is no name of a StatefulSet's pod")?;
    let namespace = std::fs::read_to_string(format!("{SERVICE_ACCOUNT}/namespace"))?;
    let path = format!("/apis/apps/v1/namespaces/{}/statefulsets/{set}/scale", namespace.trim());
    let answer =
        tokio::time::timeout(TIMEOUT, ask_kubernetes(&path)).await.unwrap_or_else(|late| Err(late.into()));
    let size = match answer.map_err(|error| format!("can't ask Kubernetes for the size of {set}: {error}"))? {
        (200, body) => {
            let scale: serde_json::Value = serde_json::from_slice(&body)?;
            // Kubernetes leaves out a zero.
            scale.get("spec").ok_or("Kubernetes has sent no size")?["replicas"].as_u64().unwrap_or(0)
        }
        (404, _) => 0,
        // Uninstalling takes the pod's rights away, too.
        (401 | 403, _) if has_no_seeds(host, &config()?).await => 0,
        (status, _) => return Err(format!("Kubernetes answers {status} to GET {path}").into()),
    };
    // If all pods end, there is nowhere to drain to.
    if size == 0 || ordinal.parse::<u64>()? < size { Ok(()) } else { drain(host, &config()?).await }
}

/// Whether the Service of the seeds is gone.
async fn has_no_seeds(host: &RealHost, config: &Config) -> bool {
    for (name, _) in &config.cluster_seeds {
        if host.resolve(name).await.is_ok_and(|addresses| !addresses.is_empty()) {
            return false;
        }
    }
    true
}

/// Each shard is a member, and all drain at once, so that none takes the slots of another.
async fn drain(host: &RealHost, config: &Config) -> Outcome<()> {
    let count = config.shard_count(crate::cores());
    if count == 1 || !config.has_cluster_bus() {
        return drain_member(host, config).await;
    }
    let mut outcome = Ok(());
    for own in (0..count).map(|index| config.port_of_shard(index)) {
        let (port, tls_port) = if config.tls_cluster { (0, own) } else { (own, 0) };
        let member = Config { port, tls_port, unixsocket: String::new(), ..config.clone() };
        outcome = outcome.and(drain_member(host, &member).await);
    }
    outcome
}

/// Logs in as the nodes do, since the clients' password may have changed.
async fn drain_member(host: &RealHost, config: &Config) -> Outcome<()> {
    let mut client = Client::connect(host, &server_address::of_config(config, None)).await?;
    let mut ask = async |words: &[&str]| -> Outcome<Value> {
        match client.ask(words).await? {
            Value::Error(error) => Err(error.into()),
            reply => Ok(reply),
        }
    };
    if !config.masterauth.is_empty() {
        let user = if config.masteruser.is_empty() { "default" } else { &config.masteruser };
        ask(&["AUTH", user, &config.masterauth]).await?;
    }
    ask(&["CLUSTER", "DRAIN"]).await?;
    match ask(&["CLUSTER", "PLAN"]).await? {
        Value::Array(lines) if matches!(&lines[..], [Value::Bulk(line), ..] if line.starts_with(b"drained")) => {
            Ok(())
        }
        _ => Err("this node is draining: CLUSTER PLAN tells how far it is".into()),
    }
}

/// The status and the body of the response to a GET. HTTP/1.0 has no chunks: the body ends with the connection.
async fn ask_kubernetes(path: &str) -> Outcome<(u16, Vec<u8>)> {
    let (host, port) =
        (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?.parse::<u16>()?);
    let token = std::fs::read_to_string(format!("{SERVICE_ACCOUNT}/token"))?;
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_file_iter(format!("{SERVICE_ACCOUNT}/ca.crt"))? {
        roots.add(certificate?)?;
    }
    let tls = ClientConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let socket = TcpStream::connect((host.as_str(), port)).await?;
    let mut stream = TlsConnector::from(Arc::new(tls)).connect(ServerName::try_from(host)?, socket).await?;
    let request = format!(
        "GET {path} HTTP/1.0\r\nHost: kubernetes.default.svc\r\nAuthorization: Bearer {}\r\nAccept: application/json\r\n\r\n",
        token.trim()
    );
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut response = Vec::new();
    // A server may close without ending TLS. A body that is cut off is no JSON.
    let ended = stream.take(RESPONSE_BYTES_MAX).read_to_end(&mut response).await;
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut head = httparse::Response::new(&mut headers);
    match (head.parse(&response)?, head.code) {
        (httparse::Status::Complete(len), Some(status)) => Ok((status, response[len..].to_vec())),
        _ => Err(ended.err().map_or_else(|| "the response is incomplete".into(), Into::into)),
    }
}

fn variable(name: &str) -> Outcome<String> {
    Ok(std::env::var(name).map_err(|_| format!("{name} is not set"))?)
}
