//! The WAIT or WAITAOF that confirms a write: its settings, its request, and what its reply means.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_resp::Value;

use super::requests::{Request, words};
use super::{Workload, WorkloadKind, is_false};
use crate::history::{Answer, Outcome};
use crate::quantity::Span;

/// The WAIT after a write. If fewer replicas confirm the write, its outcome is unknown.
#[derive(Clone, Copy, PartialEq, Debug, JsonSchema, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { replicas = 1, within = \"500ms\" }")]
pub struct WriteConfirmation {
    /// The number of replicas that must have the write.
    pub replicas: u64,
    /// The timeout of WAIT.
    pub within: Span,
    /// The write must be on the disks of the primary and the replicas; uses WAITAOF.
    #[serde(default, skip_serializing_if = "is_false")]
    pub on_disks: bool,
    /// A script appends and runs WAIT itself.
    #[serde(default, skip_serializing_if = "is_false")]
    pub in_script: bool,
    /// WAIT is sent together with the write instead of after its reply, which saves a round trip. `in_flight` needs this.
    /// Without `pool`, each WAIT then holds up the operations behind it on the connection.
    #[serde(default, skip_serializing_if = "is_false")]
    pub pipelined: bool,
}

impl Workload {
    /// The WAIT that a writing script runs itself, if the workload asks for it.
    pub(super) fn script_wait(&self) -> Option<WriteConfirmation> {
        self.wait.filter(|wait| wait.in_script)
    }

    pub(super) fn check_confirmation(&self) -> Result<(), String> {
        let Some(wait) = self.wait else { return Ok(()) };
        if wait.within >= self.timeout {
            return Err("wait needs a time below the timeout of the client".to_owned());
        }
        if wait.in_script && self.kind != WorkloadKind::Appends {
            return Err("in_script needs the workload appends".to_owned());
        }
        if wait.pipelined && wait.in_script {
            return Err("pipelined sends WAIT behind the write, so in_script must be false".to_owned());
        }
        let blocks = self.kind.is_consumed() && self.reads > 0.0;
        if wait.pipelined && blocks && wait.within.0.0 >= self.timeout.0.0 / 2 {
            return Err("wait needs a time below half of the timeout if it is pipelined behind a read that \
                        blocks for the other half"
                .to_owned());
        }
        Ok(())
    }
}

impl WriteConfirmation {
    /// The number of replicas, and the timeout in milliseconds.
    fn arguments(self) -> (String, String) {
        (self.replicas.to_string(), self.within.0.as_millis().to_string())
    }

    /// The command that follows the write.
    pub(super) fn request(self) -> Request {
        let (wanted, timeout) = self.arguments();
        match self.on_disks {
            true => words(&["WAITAOF", "1", &wanted, &timeout]),
            false => words(&["WAIT", &wanted, &timeout]),
        }
    }

    /// A script that appends and then runs WAIT.
    pub(super) fn script(self, key: &[u8], value: &[u8]) -> Request {
        let question = if self.on_disks { "'WAITAOF', 1," } else { "'WAIT'," };
        let script =
            format!("redis.call('APPEND', KEYS[1], ARGV[1]) return redis.call({question} ARGV[2], ARGV[3])");
        let (wanted, timeout) = self.arguments();
        let words: [&[u8]; 7] =
            [b"EVAL", script.as_bytes(), b"1", key, value, wanted.as_bytes(), timeout.as_bytes()];
        words.map(<[u8]>::to_vec).to_vec()
    }

    /// The outcome of a write with reply `answer`, given the reply of WAIT or WAITAOF.
    pub(super) fn outcome(self, reply: Value, answer: Answer) -> Outcome {
        let (local, count) = match reply {
            Value::Integer(count) if !self.on_disks => (true, count as u64),
            Value::Array(counts) if self.on_disks => match counts.as_slice() {
                [Value::Integer(local), Value::Integer(count)] => (*local > 0, *count as u64),
                other => return Outcome::Unknown(format!("WAITAOF was answered {other:?}")),
            },
            other => return Outcome::Unknown(format!("WAIT was answered {other:?}")),
        };
        match local && count >= self.replicas {
            true => Outcome::Done(answer),
            false => Outcome::Unknown(format!("{count} replicas have it in time")),
        }
    }
}
