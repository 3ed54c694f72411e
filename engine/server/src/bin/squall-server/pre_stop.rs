//! `squall-server --pre-stop SECONDS FILE`: the `preStop` hook of a pod in a StatefulSet. Kubernetes ends a pod in the same way
//! whether it is to return or not. So the hook of a cluster's node asks for the StatefulSet's size, and drains a node that lies
//! beyond it. The hook of any other server only pauses.
//!
//! After an error the hook tries again, but every wait has a deadline. A node that ends undrained keeps its keys on its volume.
#![allow(clippy::disallowed_methods, reason = "the pod's credentials and environment are read")]

use std::error::Error;
use std::time::Duration;

use reqwest::Certificate;
use reqwest::redirect::Policy;
use squall_net::real::RealHost;
use squall_node::Config;
use squall_resp::Value;

use crate::client::Client;
use crate::{command_line, log, server_address};

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const PERIOD: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// An API server that is starting may refuse a valid token for a moment.
const UNAUTHORIZED_TIMEOUT: Duration = Duration::from_secs(10);
/// Long enough for a restart of the control plane.
const UNKNOWN_SIZE_TIMEOUT: Duration = Duration::from_secs(300);
const DRAIN_TIMEOUT_VARIABLE: &str = "SQUALL_DRAIN_TIMEOUT";
const DRAIN_TIMEOUT_DEFAULT: Duration = Duration::from_secs(3600);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Returns when the server may end, and not before Services have had `pause` to take the pod out. An error, which Kubernetes
/// shows as an event of the pod, says why the hook has given up.
pub fn run(arguments: &[String], pause: Duration) -> Result<bool, String> {
    let hook = async |host: RealHost| {
        let paused = tokio::time::sleep(pause);
        let outcome = leave_cluster(&host, arguments, pause).await;
        paused.await;
        outcome
    };
    let outcome = RealHost::run(".", hook).map_err(|error| error.to_string())?;
    outcome.map(|()| true).map_err(|error| error.to_string())
}

/// Drains the node if its pod will not return.
async fn leave_cluster(host: &RealHost, arguments: &[String], pause: Duration) -> Outcome<()> {
    let config = command_line::configuration_of_running_server(arguments)?;
    if !config.cluster_enabled {
        return Ok(());
    }
    let pod = variable("POD_NAME")?;
    let (set, ordinal) = pod.rsplit_once('-').ok_or("POD_NAME is no name of a StatefulSet's pod")?;
    let mut ending = Ending::new(ordinal.parse()?, drain_timeout()?);
    let start = tokio::time::Instant::now();
    let mut told = String::new();
    loop {
        let answer = ask_for_size(set).await.unwrap_or_else(|error| {
            Answer::Failed(format!("can't ask Kubernetes for the size of {set}: {}", first_cause(&*error)))
        });
        let reason = match ending.next_step(answer, start.elapsed()) {
            Step::End => return Ok(()),
            Step::Wait(reason) => reason,
            // The drain waits for the pause, as far as its own deadline allows:
            // 1. A node with few keys drains within a second, and closes the connections of its clients.
            // 2. The Service still leads to this pod, or to another one that is leaving.
            // 3. The clients would reconnect to that pod, which cannot serve them.
            Step::Drain if start.elapsed() < pause.min(ending.drain_timeout / 2) => {
                "the drain waits until the Services have taken the pod out".to_owned()
            }
            Step::Drain => match drain(host, &config).await {
                Ok(()) => return Ok(()),
                Err(error) => error.to_string(),
            },
        };
        if start.elapsed() >= ending.deadline() {
            let advice =
                "If the StatefulSet has shrunk, give it its former size: the pod's volume has its keys";
            return Err(format!("{pod} ends without a drain: {reason}. {advice}").into());
        }
        if reason != told {
            log::complain(&reason);
            told = reason;
        }
        tokio::time::sleep(PERIOD).await;
    }
}

fn drain_timeout() -> Outcome<Duration> {
    let Ok(text) = std::env::var(DRAIN_TIMEOUT_VARIABLE) else {
        return Ok(DRAIN_TIMEOUT_DEFAULT);
    };
    let seconds = text.parse().map_err(|_| format!("{DRAIN_TIMEOUT_VARIABLE} is no number of seconds"))?;
    Ok(Duration::from_secs(seconds))
}

/// What Kubernetes says about the size of the StatefulSet.
enum Answer {
    Size(u64),
    /// The pod's token is not valid.
    Unauthorized,
    Failed(String),
}

#[derive(PartialEq, Eq, Debug)]
enum Step {
    End,
    Drain,
    /// With the reason.
    Wait(String),
}

/// What the hook has learnt about the end of its pod. Times count from the start of the hook.
struct Ending {
    ordinal: u64,
    drain_timeout: Duration,
    /// The last size that Kubernetes has told leaves this pod out.
    is_beyond_size: bool,
    unauthorized_since: Option<Duration>,
}

impl Ending {
    fn new(ordinal: u64, drain_timeout: Duration) -> Ending {
        Ending { ordinal, drain_timeout, is_beyond_size: false, unauthorized_since: None }
    }

    fn next_step(&mut self, answer: Answer, now: Duration) -> Step {
        let reason = match answer {
            // If all pods end, there is nowhere to drain to.
            Answer::Size(size) if size == 0 || self.ordinal < size => return Step::End,
            Answer::Size(_) => {
                self.unauthorized_since = None;
                self.is_beyond_size = true;
                return Step::Drain;
            }
            // Uninstalling deletes the service account. Its tokens stay invalid even if one of the same name is created.
            Answer::Unauthorized => {
                let since = *self.unauthorized_since.get_or_insert(now);
                if now - since >= UNAUTHORIZED_TIMEOUT {
                    return Step::End;
                }
                "Kubernetes does not accept the pod's token".to_owned()
            }
            Answer::Failed(reason) => {
                self.unauthorized_since = None;
                reason
            }
        };
        if self.is_beyond_size { Step::Drain } else { Step::Wait(reason) }
    }

    /// When the hook gives up.
    fn deadline(&self) -> Duration {
        if self.is_beyond_size { self.drain_timeout } else { self.drain_timeout.min(UNKNOWN_SIZE_TIMEOUT) }
    }
}

async fn ask_for_size(set: &str) -> Outcome<Answer> {
    let namespace = std::fs::read_to_string(format!("{SERVICE_ACCOUNT}/namespace"))?;
    let path = format!("/apis/apps/v1/namespaces/{}/statefulsets/{set}/scale", namespace.trim());
    let (status, body) = ask_kubernetes(&path).await?;
    match status {
        200 => {
            let scale: serde_json::Value = serde_json::from_slice(&body)?;
            let spec = scale.get("spec").ok_or("it has sent no size")?;
            // Kubernetes leaves out a zero.
            Ok(Answer::Size(spec["replicas"].as_u64().unwrap_or(0)))
        }
        401 => Ok(Answer::Unauthorized),
        404 => Ok(Answer::Size(0)),
        _ => Err(format!("it answers {status} to GET {path}").into()),
    }
}

/// Each shard is a member, and all drain at once, so that none takes the slots of another.
async fn drain(host: &RealHost, config: &Config) -> Outcome<()> {
    let count = config.shards;
    if count == 1 {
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
    let server = server_address::of_config(config, None).with_login_of_nodes_first();
    let mut client = Client::open(host, &server).await?;
    let mut ask = async |words: &[&str]| -> Outcome<Value> {
        match client.ask(words).await? {
            Value::Error(error) => Err(error.into()),
            reply => Ok(reply),
        }
    };
    ask(&["CLUSTER", "DRAIN"]).await?;
    match ask(&["CLUSTER", "PLAN"]).await? {
        Value::Array(lines) if matches!(&lines[..], [Value::Bulk(line), ..] if line.starts_with(b"drained")) => {
            Ok(())
        }
        _ => Err("this node is draining: CLUSTER PLAN tells how far it is".into()),
    }
}

/// The status and the body of the response to a GET.
async fn ask_kubernetes(path: &str) -> Outcome<(u16, Vec<u8>)> {
    let host = variable("KUBERNETES_SERVICE_HOST")?;
    let port = variable("KUBERNETES_SERVICE_PORT")?;
    // A URL has an address of IPv6 in brackets.
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let token = std::fs::read_to_string(format!("{SERVICE_ACCOUNT}/token"))?;
    let authorities = Certificate::from_pem_bundle(&std::fs::read(format!("{SERVICE_ACCOUNT}/ca.crt"))?)?;
    // The token is for the API server alone: not for a proxy that the pod's environment names, the target of a redirection,
    // or a server that a public CA vouches for.
    let client = reqwest::Client::builder()
        .no_proxy()
        .redirect(Policy::none())
        .tls_certs_only(authorities)
        .timeout(REQUEST_TIMEOUT)
        .build()?;
    let mut response =
        client.get(format!("https://{host}:{port}{path}")).bearer_auth(token.trim()).send().await?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err("the response is too long".into());
        }
    }
    Ok((response.status().as_u16(), body))
}

/// The error at the end of a chain of causes. reqwest's own error says only that a request has failed.
fn first_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), first_cause)
}

fn variable(name: &str) -> Outcome<String> {
    Ok(std::env::var(name).map_err(|_| format!("{name} is not set"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(number: u64) -> Duration {
        Duration::from_secs(number)
    }

    fn fourth_pod() -> Ending {
        Ending::new(3, DRAIN_TIMEOUT_DEFAULT)
    }

    fn failure() -> Answer {
        Answer::Failed("no route".to_owned())
    }

    #[test]
    fn only_a_pod_beyond_the_size_drains() {
        for (size, step) in [(0, Step::End), (1, Step::Drain), (3, Step::Drain), (4, Step::End)] {
            assert_eq!(fourth_pod().next_step(Answer::Size(size), second(0)), step, "{size}");
        }
    }

    #[test]
    fn a_pod_ends_when_its_token_stays_invalid() {
        let mut ending = fourth_pod();
        assert!(matches!(ending.next_step(Answer::Unauthorized, second(0)), Step::Wait(_)));
        assert_eq!(ending.next_step(Answer::Size(2), second(5)), Step::Drain);
        assert_eq!(ending.next_step(Answer::Unauthorized, second(20)), Step::Drain);
        assert_eq!(ending.next_step(Answer::Unauthorized, second(29)), Step::Drain);
        assert_eq!(ending.next_step(Answer::Unauthorized, second(30)), Step::End);
    }

    #[test]
    fn a_drain_goes_on_without_kubernetes_until_the_size_is_raised() {
        let mut ending = fourth_pod();
        assert_eq!(ending.next_step(failure(), second(0)), Step::Wait("no route".to_owned()));
        assert_eq!(ending.deadline(), UNKNOWN_SIZE_TIMEOUT);
        assert_eq!(ending.next_step(Answer::Size(2), second(1)), Step::Drain);
        assert_eq!(ending.next_step(failure(), second(2)), Step::Drain);
        assert_eq!(ending.deadline(), DRAIN_TIMEOUT_DEFAULT);
        assert_eq!(ending.next_step(Answer::Size(4), second(3)), Step::End);
    }

    #[test]
    fn no_wait_outlasts_the_timeout_of_a_drain() {
        assert_eq!(Ending::new(3, second(20)).deadline(), second(20));
    }
}
