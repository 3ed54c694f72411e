//! The commands that the operator sends without waiting, and their replies. `GROUP` may answer only after a commit, so a
//! patient operator could never make one change meet another. The checks learn here which commands may have taken effect.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_sim::{CallError, Testbed, TestbedHost};

use crate::nodes::node_client::{client, first_error, translate_addresses};

/// The time that a command gets to reach its node before the next order begins.
const HEAD_START: Nanos = Nanos::from_millis(10);
/// Each half of `GROUP END` may take five seconds.
const REPLY_TIMEOUT: Nanos = Nanos::from_secs(12);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// Any reply is right.
    Attempt,
    /// Only an error is right, or no reply at all.
    InVain,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Reply {
    Awaited,
    Accepted,
    /// The node's error, or why the command could not be sent.
    Refused(String),
    Missing,
}

#[derive(Clone, Debug)]
pub(crate) struct LoggedCommand {
    pub(crate) node: String,
    pub(crate) words: Vec<String>,
    pub(crate) sent: Mono,
    /// How many processes each machine had started by then.
    pub(crate) starts: BTreeMap<String, u32>,
    purpose: Purpose,
    reply: Reply,
}

impl LoggedCommand {
    /// Whether this is that subcommand of `GROUP`, and it may have taken effect.
    pub(crate) fn may_have_done(&self, subcommand: &str) -> bool {
        let is_meant =
            matches!(&self.words[..], [first, second, ..] if first == "GROUP" && second == subcommand);
        is_meant
            && match &self.reply {
                // This error of `GROUP END` says that only the handover has failed.
                Reply::Refused(error) => error.contains("The group has ended"),
                _ => true,
            }
    }
}

#[derive(Clone, Default)]
pub(crate) struct CommandLog(Rc<RefCell<Vec<LoggedCommand>>>);

impl CommandLog {
    /// Sends a command once, and returns when it has had its head start.
    pub(crate) async fn dispatch<H: TestbedHost>(
        &self,
        host: &H,
        node: String,
        words: Vec<String>,
        purpose: Purpose,
    ) {
        let world = host.world();
        let words = translate_addresses(world, words.iter().map(String::as_str));
        let starts =
            world.machine_ids().into_iter().map(|id| (world.machine_name(id), world.start_count(id)));
        let number = self.0.borrow().len();
        self.0.borrow_mut().push(LoggedCommand {
            node: node.clone(),
            words: words.clone(),
            sent: world.now(),
            starts: starts.collect(),
            purpose,
            reply: Reply::Awaited,
        });
        let (log, sender) = (self.clone(), host.clone());
        host.spawn(async move {
            let request = Vec::from_iter(words.iter().map(String::as_bytes));
            let reply = match client(&sender, &node, REPLY_TIMEOUT).call(&request).await {
                Ok(value) => first_error(&value).map_or(Reply::Accepted, Reply::Refused),
                Err(CallError::NotSent(reason)) => Reply::Refused(reason),
                Err(CallError::Unanswered(_)) => Reply::Missing,
            };
            let order = words.join(" ");
            let text = match &reply {
                Reply::Accepted => format!("{node} obeys {order}"),
                Reply::Refused(reason) => format!("{node} does not obey {order}: {reason}"),
                Reply::Awaited | Reply::Missing => format!("{node} does not answer {order}"),
            };
            sender.world().annotate("operator", format_args!("{text}"));
            log.0.borrow_mut()[number].reply = reply;
        });
        world.sleep(HEAD_START).await;
    }

    /// A command whose sender has been killed is given up when its connection and its reply would have timed out.
    pub(crate) fn awaits_replies(&self, now: Mono) -> bool {
        self.0
            .borrow()
            .iter()
            .any(|it| it.reply == Reply::Awaited && now < it.sent + REPLY_TIMEOUT + REPLY_TIMEOUT)
    }

    pub(crate) fn all(&self) -> Vec<LoggedCommand> {
        self.0.borrow().clone()
    }

    /// Each `send-in-vain` that was answered, in words.
    pub(crate) fn forbidden_replies(&self) -> Vec<String> {
        let commands = self.0.borrow();
        let answered =
            commands.iter().filter(|it| it.purpose == Purpose::InVain && it.reply == Reply::Accepted);
        answered
            .map(|it| format!("{} has served `{}`, which it must not", it.node, it.words.join(" ")))
            .collect()
    }
}
