//! What a command does to a queue of jobs: a list, a sorted set that is popped, a stream, or a queue of
//! BullMQ.
//!
//! The scripts of BullMQ are recognized by the suffixes of their keys. Besides `:meta`, a script that adds a
//! job has `:id`, and one that takes a job has `:limiter`.

use bytes::Bytes;
use squall_resp::Value;

use super::command::CELERY_MESSAGE;
use super::{Access, Command, elements, pairs};

/// An element of a queue.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Job {
    pub(crate) queue: Bytes,
    /// The job's payload, or its ID.
    pub(crate) name: Bytes,
}

impl Job {
    /// Whether the name is unique, so that a second put queues the same job again rather than an equal one.
    pub(crate) fn has_identity(&self) -> bool {
        self.name.starts_with(CELERY_MESSAGE.as_bytes())
    }
}

fn text(value: &Value) -> Option<&Bytes> {
    match value {
        Value::Bulk(text) => Some(text),
        _ => None,
    }
}

fn jobs<'a>(queue: &Bytes, names: impl IntoIterator<Item = &'a Bytes>) -> Vec<Job> {
    names.into_iter().map(|name| Job { queue: queue.clone(), name: name.clone() }).collect()
}

/// The first text in each element: the IDs of entries, or members without their scores.
fn heads(list: &Value) -> impl Iterator<Item = &Bytes> {
    elements(list).iter().filter_map(|element| text(elements(element).first().unwrap_or(element)))
}

impl Command {
    /// The first of the command's keys that has this suffix, without the suffix.
    fn key_before(&self, suffix: &str) -> Option<Bytes> {
        self.keys.iter().find_map(|key| Some(key.slice(..key.strip_suffix(suffix.as_bytes())?.len())))
    }

    /// The name of the queue, if the command is a script of BullMQ and has a key with this suffix.
    pub(crate) fn bullmq_queue(&self, suffix: &str) -> Option<Bytes> {
        if self.access != Access::Script {
            return None;
        }
        self.key_before(":meta").and(self.key_before(suffix))
    }

    /// Whether the command is a script of unknown meaning, which is any script but those of BullMQ. Those are
    /// recognized by a key with `:meta` or `:stalled`.
    pub(crate) fn is_foreign_script(&self) -> bool {
        self.access == Access::Script && self.key_before(":meta").or(self.key_before(":stalled")).is_none()
    }

    /// Whether the server forgets a job when this command takes it.
    pub(crate) fn pops(&self) -> bool {
        matches!(
            self.name.trim_start_matches('b'),
            "lpop" | "rpop" | "lmpop" | "zpopmin" | "zpopmax" | "zmpop"
        )
    }

    /// The queues from which the command asks for a job.
    pub(crate) fn polled_queues(&self) -> Vec<Bytes> {
        match self.name {
            // A worker of BullMQ waits for a marker, and then takes the job with a script.
            "bzpopmin" => self.key_before(":marker").map_or_else(|| self.keys.clone(), |queue| vec![queue]),
            "lmove" | "blmove" | "rpoplpush" | "brpoplpush" => self.keys.iter().take(1).cloned().collect(),
            "xread" | "xreadgroup" => self.keys.clone(),
            _ if self.pops() => self.keys.clone(),
            _ => self.bullmq_queue(":limiter").into_iter().collect(),
        }
    }

    /// The jobs that the server has queued for this command.
    pub(crate) fn jobs_put(&self) -> Vec<Job> {
        let Some(reply) = self.result() else { return Vec::new() };
        let Some(key) = self.keys.first() else { return Vec::new() };
        match self.name {
            "lpush" | "rpush" => jobs(key, self.words.iter().skip(2)),
            // ZADD replies with 0 if all members were queued already.
            "zadd" if *reply != Value::Integer(0) => {
                // Options such as NX come before the first score.
                let first = (2..self.words.len()).find(|at| self.number(*at).is_some()).unwrap_or(0);
                jobs(key, pairs(&self.words[first..]).map(|(_, member)| member))
            }
            "xadd" => jobs(key, text(reply)),
            _ => self.bullmq_queue(":id").map(|queue| jobs(&queue, text(reply))).unwrap_or_default(),
        }
    }

    /// The jobs that the server has handed out in its reply, whether or not that reply has arrived.
    pub(crate) fn jobs_taken(&self) -> Vec<Job> {
        let Some(reply) = self.result() else { return Vec::new() };
        let Some(key) = self.keys.first() else { return Vec::new() };
        match (self.name, elements(reply)) {
            ("blpop" | "brpop" | "bzpopmin" | "bzpopmax", [Value::Bulk(queue), job, ..]) => {
                jobs(queue, text(job))
            }
            ("lmpop" | "blmpop" | "zmpop" | "bzmpop", [Value::Bulk(queue), list]) => jobs(queue, heads(list)),
            ("zpopmin" | "zpopmax", flat @ [Value::Bulk(_), ..]) => {
                jobs(key, flat.iter().step_by(2).filter_map(text))
            }
            ("lpop" | "rpop" | "zpopmin" | "zpopmax" | "xclaim", [_, ..]) => jobs(key, heads(reply)),
            ("lpop" | "rpop" | "lmove" | "blmove" | "rpoplpush" | "brpoplpush", _) => jobs(key, text(reply)),
            ("xautoclaim", [_, entries, ..]) => jobs(key, heads(entries)),
            ("xreadgroup", streams) => {
                // RESP2 nests each stream with its entries.
                let all = pairs(streams).chain(streams.iter().flat_map(|stream| pairs(elements(stream))));
                all.filter_map(|(queue, entries)| Some(jobs(text(queue)?, heads(entries))))
                    .flatten()
                    .collect()
            }
            // A script of BullMQ replies with the fields of the job, and then its ID.
            (_, [Value::Array(_), Value::Bulk(id), ..]) => {
                self.bullmq_queue(":limiter").map(|queue| jobs(&queue, [id])).unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }
}
