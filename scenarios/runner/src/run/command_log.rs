//! The commands that the operator sends without waiting, and their replies. `GROUP` may answer only after a commit, so a
//! patient operator could never make one change meet another. The checks learn here which commands may have taken effect.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_sim::{CallError, Testbed, TestbedHost};

use crate::nodes::node_client::{client, first_error, pipeline_of_words, translate_addresses};

/// The time that a command gets to reach its node before the next order begins.
const HEAD_START: Nanos = Nanos::from_millis(10);
/// Each half of `GROUP END` may take five seconds.
const REPLY_TIMEOUT: Nanos = Nanos::from_secs(12);
/// A command in a pipeline may block for ever.
const PIPELINE_TIMEOUT: Nanos = Nanos::from_secs(2);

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
pub(crate) struct CommandLog {
    commands: Rc<RefCell<Vec<LoggedCommand>>>,
    /// When each pipeline was sent, as long as its replies are awaited.
    open_pipelines: Rc<RefCell<Vec<Mono>>>,
}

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
        let number = self.commands.borrow().len();
        self.commands.borrow_mut().push(LoggedCommand {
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
            log.commands.borrow_mut()[number].reply = reply;
        });
        world.sleep(HEAD_START).await;
    }

    /// Sends commands in one batch, and returns at once. The trace gets each command that the node refuses.
    pub(crate) fn send_pipeline<H: TestbedHost>(&self, host: &H, node: String, commands: Vec<Vec<String>>) {
        let sent = host.world().now();
        self.open_pipelines.borrow_mut().push(sent);
        let (log, sender) = (self.clone(), host.clone());
        host.spawn(async move {
            let world = sender.world();
            let translated =
                |words: &Vec<String>| translate_addresses(world, words.iter().map(String::as_str));
            let commands = Vec::from_iter(commands.iter().map(translated));
            let count = commands.len();
            match pipeline_of_words(&mut client(&sender, &node, PIPELINE_TIMEOUT), &commands).await {
                Ok(replies) => {
                    let mut obeyed = count;
                    for (words, reply) in commands.iter().zip(&replies) {
                        let Some(error) = first_error(reply) else { continue };
                        obeyed -= 1;
                        world.trace(
                            "operator",
                            format_args!("{node} refuses {:.200}: {error}", words.join(" ")),
                        );
                    }
                    world.annotate("operator", format_args!("{node} obeys {obeyed} of {count} commands"));
                }
                Err(error) => {
                    world.annotate(
                        "operator",
                        format_args!("{node} does not answer {count} commands: {error}"),
                    );
                }
            }
            let mut open = log.open_pipelines.borrow_mut();
            if let Some(position) = open.iter().position(|other| *other == sent) {
                open.remove(position);
            }
        });
    }

    /// A command whose sender has been killed is given up when its connection and its reply would have timed out.
    pub(crate) fn awaits_replies(&self, now: Mono) -> bool {
        self.open_pipelines.borrow().iter().any(|sent| now < *sent + PIPELINE_TIMEOUT + PIPELINE_TIMEOUT)
            || self
                .commands
                .borrow()
                .iter()
                .any(|it| it.reply == Reply::Awaited && now < it.sent + REPLY_TIMEOUT + REPLY_TIMEOUT)
    }

    pub(crate) fn all(&self) -> Vec<LoggedCommand> {
        self.commands.borrow().clone()
    }

    /// Each `send-in-vain` that was answered, in words.
    pub(crate) fn forbidden_replies(&self) -> Vec<String> {
        let commands = self.commands.borrow();
        let answered =
            commands.iter().filter(|it| it.purpose == Purpose::InVain && it.reply == Reply::Accepted);
        answered
            .map(|it| format!("{} has served `{}`, which it must not", it.node, it.words.join(" ")))
            .collect()
    }
}
