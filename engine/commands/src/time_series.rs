//! Runs the commands that find series by labels: on this server, or on all shards of a cluster.
//!
//! ```text
//! TS._SHARD <format> <request> <command> <argument> …   ->   the series that were found, and redirections
//! ```
//! Each shard reads its series at one moment. The node that the client has asked checks the user's rights, and writes the reply.

use std::rc::Rc;

use serde::{Deserialize, Serialize};
use squall_clock::Nanos;
use squall_module_commands::time_series::{ARITY, FILTERS, Found, LATEST, Lookup, RANGES, SHOWN_LABELS};
use squall_resp::{Args, OwnedArgs};

use crate::context::ServerHandler;
use crate::state::routing::NodeAddress;
use crate::table::{Argument, Category, Flag, Group};
use crate::tasks::coverage::{Coverage, Redirection};
use crate::tasks::scatter::{Scatter, encode};
use crate::tasks::{self, Task};
use crate::{Command, CommandError, CommandResult, Context, Engine};

/// Changes with every type that travels in a request or its result.
const FORMAT: &[u8] = b"1";
/// How soon a shard tries again to read.
const RETRY: Nanos = Nanos::from_millis(5);

#[derive(Serialize, Deserialize)]
struct Request {
    db: usize,
    pub(crate) coverage: Coverage,
}

/// The user of a request, if it may not read all keys, and the request as it was sent.
struct Restriction {
    user: Vec<u8>,
    sent: OwnedArgs,
}

const SERIES: &str = "O(n) with n series that have one of the labels";

/// A command that finds its series by labels.
const fn finding(name: &'static str, handler: ServerHandler) -> Command {
    let command = Command::new(name, -1, handler).group(Group::Module).acl(&[Category::TimeSeries]);
    command.since("1.0.0").flags(&[Flag::ReadOnly]).complexity(SERIES)
}

pub const COMMANDS: &[Command] = &[
    finding("timeseries.refreshcluster", refresh_cluster)
        .complexity("O(1)")
        .summary("Does nothing: a node always knows the other shards."),
    Command::new("ts._shard", -1, answer)
        .group(Group::Module)
        .flags(&[Flag::ReadOnly, Flag::Admin, Flag::NoScript])
        .since("1.0.0")
        .complexity(SERIES)
        .summary("Finds time series in some slots. Nodes send it to each other.")
        .arguments(&[
            Argument::integer("format"),
            Argument::string("request"),
            Argument::string("command").multiple(),
        ]),
    finding("ts.mget", |context| find(context, "ts.mget"))
        .summary("Returns the last samples of the time series with these labels.")
        .arguments(&[LATEST, SHOWN_LABELS, FILTERS]),
    finding("ts.mrange", |context| find(context, "ts.mrange"))
        .summary("Returns a range of each time series with these labels.")
        .arguments(RANGES),
    finding("ts.mrevrange", |context| find(context, "ts.mrevrange"))
        .summary("Returns a range of each time series with these labels, from the last sample on.")
        .arguments(RANGES),
    finding("ts.queryindex", |context| find(context, "ts.queryindex"))
        .summary("Returns the keys of the time series with these labels.")
        .arguments(&[Argument::string("filter").multiple()]),
    finding("ts.querylabels", |context| find(context, "ts.querylabels"))
        .since("8.10.0")
        .summary("Returns the labels of time series, or the values of a label.")
        .arguments(&[
            Argument::one_of(
                "wanted",
                &[Argument::keyword("LABELS"), Argument::string("values").token("VALUES")],
            ),
            FILTERS.optional(),
        ]),
];

/// Answers the command with this name, which `rename-command` may have changed in the request.
fn find(context: &mut Context<'_>, name: &str) -> CommandResult {
    let command: Vec<&[u8]> = [name.as_bytes()].into_iter().chain(context.args.iter().skip(1)).collect();
    let (command, db) = (Rc::new(OwnedArgs::from_slices(&command)), context.session.db);
    let lookup = Lookup::parse(command.as_args())?;
    let restriction = (!context.engine.acl.may_read_all_keys(context.session, context.args)).then(|| {
        Restriction { user: context.session.user.clone(), sent: OwnedArgs::from_args(context.args) }
    });
    let Some(shards) = Scatter::of(context, false) else {
        let mut found = lookup.find(&mut context.engine.data, db, &context.engine.budget, |_| true)?;
        if let Some(restriction) = restriction {
            found = restriction.apply(context.engine, command.as_args(), db, found)?;
        }
        lookup.reply(&mut context.reply, found);
        return Ok(());
    };
    tasks::start(context, move |task, reply| {
        let call = |node: &NodeAddress, coverage| {
            let request = encode(&Request { db, coverage });
            task.call(node, [b"TS._SHARD", FORMAT, &request].into_iter().chain(command.as_args().iter()));
        };
        let parts = shards.gather(task, call, |coverage| own_part(task, &command, db, coverage))?;
        let mut found: Vec<Found> = parts.into_iter().flatten().collect();
        found.sort_by(|one, other| one.key.cmp(&other.key));
        if let Some(restriction) = restriction {
            let command = Rc::clone(&command);
            found =
                task.with_engine(move |engine| restriction.apply(engine, command.as_args(), db, found))?;
        }
        Lookup::parse(command.as_args())?.reply(reply, found);
        Ok(())
    })
}

impl Restriction {
    /// What the user gets of the series that were found.
    fn apply(
        &self,
        engine: &Engine,
        command: Args<'_>,
        db: usize,
        found: Vec<Found>,
    ) -> Result<Vec<Found>, CommandError> {
        Lookup::parse(command)?
            .restrict(found, |key| engine.acl.may_read_key(&self.user, self.sent.as_args(), db, key))
    }
}

/// The series of this node in some slots, and who has the other ones of these slots.
fn own_part(
    task: &Task<'_>,
    command: &Rc<OwnedArgs>,
    db: usize,
    coverage: &Coverage,
) -> Result<(Vec<Found>, Vec<Redirection>), CommandError> {
    while task.may_wait && task.with_engine(|engine| engine.is_in_flux()) {
        task.sleep(RETRY);
    }
    let (command, coverage) = (Rc::clone(command), coverage.clone());
    task.with_engine(move |engine| {
        let division = coverage.divide(engine, db)?;
        let is_covered = |key: &[u8]| division.filter.as_ref().is_none_or(|share| share.contains(key));
        let budget = engine.data.new_budget();
        let found = Lookup::parse(command.as_args())?.find(&mut engine.data, db, &budget, is_covered)?;
        Ok((found, division.redirections))
    })
}

/// TS._SHARD.
fn answer(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let request = postcard::from_bytes(context.arg(2)).ok().filter(|_| context.arg(1) == FORMAT);
    let Request { db, coverage } =
        request.ok_or(CommandError::line("ERR The query comes from a node of another version"))?;
    if db >= context.engine.data.keyspace.databases() {
        return Err(CommandError::line("ERR DB index is out of range"));
    }
    // The result shows keys of any name, so only a user who could read them all may ask.
    let selected = std::mem::replace(&mut context.session.db, db);
    let may_read = context.engine.acl.may_read_all_keys(context.session, context.args);
    context.session.db = selected;
    if !may_read {
        return Err(CommandError::line("NOPERM this user may not read all keys of the database"));
    }
    let command = Rc::new(OwnedArgs::from_args(context.args.skip(3)));
    tasks::start(context, move |task, reply| {
        reply.bulk_bytes(encode(&own_part(task, &command, db, &coverage)?).into());
        Ok(())
    })
}

/// TIMESERIES.REFRESHCLUSTER. RedisTimeSeries has to be told of the other shards; here they are always known.
fn refresh_cluster(context: &mut Context<'_>) -> CommandResult {
    context.reply.ok();
    Ok(())
}
