//! A background consumer loses its connection. It has to get the test's next write all the same.
//!
//! The point's `request` is that write, and its `neighbour` is the consumer's subscription or read. The *payload*
//! is the strings by which the write is recognised in a reply. `session::consumers` finds out the consumer's fate.

use bytes::Bytes;
use squall_analysis::traffic::Access;

use super::connections::FAKE_TIMERS;
use super::evidence::{Harm, event, wrong};
use super::{Abort, Reason, Trial, Verdict, hit_of};
use crate::command::masked_leaves;
use crate::fault::{Consumer, Fault};
use crate::finding::{Rule, Severity};
use crate::mask::masked;
use crate::recording::{ConsumerFate, TestStatus};

const DEAD: Harm = Harm {
    rule: Rule::Stall,
    severity: Severity::High,
    title: "a consumer stops when its connection is lost",
    remedy: "Catch connection errors around the loop, wait a moment, and subscribe or read again. In Node.js, the \
             client also needs a listener for `error`.",
};
const SKIPS: Harm = Harm {
    rule: Rule::Stall,
    severity: Severity::High,
    title: "a consumer skips what was written while it reconnected",
    remedy: "Go on from the ID of the last entry that was handled, not from `$`, or use a consumer group.",
};

impl Trial<'_> {
    pub(super) async fn disconnect_consumer(&mut self) -> Result<Verdict, Abort> {
        let listening = self.neighbour();
        // A command that catches up, such as XRANGE, does not name the key in its reply.
        let names: Vec<Vec<u8>> = listening.keys().map(|key| masked(&key.name)).collect();
        // A remaining TTL may equal the one that was written, but a consumer that comes back later reads a lower one.
        let reads = listening.data_commands().filter(|command| !command.name.ends_with("ttl"));
        let leaves = reads.flat_map(|command| &command.reply).flat_map(masked_leaves);
        let mut payload: Vec<Bytes> = leaves.filter(|leaf| !names.contains(leaf)).map(Bytes::from).collect();
        // The recorded read may have brought several writes at once, and only the first is waited for.
        let words = self.request().commands.iter().flat_map(|command| &command.words);
        let written: Vec<Vec<u8>> = words.map(|word| masked(word)).collect();
        payload.retain(|leaf| written.iter().any(|word| word == leaf));
        let consumer = Consumer { request: listening.clone(), payload };
        let run = self.inject(Fault::Disconnect { write: self.request().label.clone(), consumer }).await?;
        let hit = hit_of(&run)?;
        // The consumer has sent its read or subscription again, from the same source line.
        let is_back = run.requests[hit..].iter().any(|it| it.label.signature == listening.label.signature);
        let is_subscriber = listening.has(Access::Subscribe);
        let (harm, what) = match run.consumer {
            // The consumer has reconnected, and has received the write.
            Some(ConsumerFate::Recovered) => return Ok(Verdict::Passed(Reason::ConsumerRecovered)),
            Some(ConsumerFate::Unknown) | None => {
                return Err(Abort::NotJudged("no consumer was reading in the background for long enough"));
            }
            Some(ConsumerFate::Crashed) => (DEAD, "nothing catches the error, which would end the process"),
            Some(ConsumerFate::Deaf) => (DEAD, "the library subscribes again, but nobody reads the messages"),
            // The consumer is back and the test has passed, so it has got the entry in a form that was not
            // recognised.
            Some(ConsumerFate::Missed) if is_back && run.status == TestStatus::Passed => {
                return Ok(Verdict::Passed(Reason::ConsumerRecovered));
            }
            // A subscriber cannot skip, since the message is held for it. If it has missed that, it came back too
            // late.
            Some(ConsumerFate::Missed) if is_back && !is_subscriber => {
                (SKIPS, "the consumer reads again, but not that")
            }
            Some(ConsumerFate::Missed)
                if listening.origin.fake_timers || self.request().origin.fake_timers =>
            {
                return Err(Abort::NotJudged(FAKE_TIMERS));
            }
            Some(ConsumerFate::Missed) => (DEAD, "the consumer is not back 30 s later"),
        };
        let steps = vec![
            self.sent(listening),
            event("its connection is closed"),
            self.sent(self.request()),
            event(what),
        ];
        let place = if is_subscriber { "the message" } else { "the entry" };
        let wrong = vec![wrong(place.to_owned(), "never handled", "Without the fault", "handled")];
        Ok(self.alarm(&harm, self.culprit(listening), steps, wrong))
    }
}
