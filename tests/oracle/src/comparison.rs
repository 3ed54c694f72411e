//! Runs a sequence on both servers. After each step it compares the replies and which clients are blocked; at the end
//! the published messages, the replicated commands and the datasets.

use std::io;

use squall_commands::table::{CommandLookup, CommandTable, Flag};
use squall_resp::OwnedArgs;
use squall_testkit::Request;

use crate::compare_replies::{Transactions, replies_match};
use crate::deployment::Topology;
use crate::effects::Tolerance;
use crate::harness::{Outcome, ServerHarness};
use crate::sequence::{CLIENTS, SUBSCRIBER, Sequence, Step};
use crate::server::{Server, ServerInfo, ServerLocation};
use crate::{effects, final_state, show};

/// The longest timeout that is waited for.
const SHORT_TIMEOUT_S: f64 = 3.0;

/// The first difference between two servers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Difference {
    /// What differs. Shrinking keeps this constant.
    pub about: String,
    pub theirs: String,
    pub ours: String,
}

impl Difference {
    pub fn new(about: &str, theirs: String, ours: String) -> Difference {
        Difference { about: about.to_owned(), theirs, ours }
    }

    /// A short form for grouping: one difference of each kind is enough to read.
    pub fn signature(&self) -> String {
        let start = |text: &str| text.chars().take(48).filter(|c| !c.is_ascii_digit()).collect::<String>();
        format!("{} | {} | {}", self.kind(), start(&self.theirs), start(&self.ours))
    }

    /// The first two words, which name the subject.
    pub fn kind(&self) -> String {
        self.about.split(' ').take(2).collect::<Vec<_>>().join(" ").to_ascii_uppercase()
    }
}

/// Both servers, ready for comparisons.
pub struct Comparison {
    pub reference: ServerInfo,
    locations: [ServerLocation; 2],
    parameters: [Vec<String>; 2],
    theirs: ServerHarness,
    ours: ServerHarness,
    transactions: Transactions,
    /// Whether the servers may choose different encodings in this sequence.
    encodings_vary: bool,
    /// A proxy has refused a request that may have had effects at the other server, so the sequence cannot go on.
    has_met_limit: bool,
    /// The requests of blocked clients.
    blocked_requests: [Request; CLIENTS],
    /// What the reference and Squall have replicated in this sequence, as far as it can be compared.
    streams: [Vec<Request>; 2],
}

impl Comparison {
    /// Starts the reference server and Squall with additional parameters.
    pub fn start(
        reference: ServerLocation,
        squall: ServerLocation,
        parameters: [Vec<String>; 2],
    ) -> io::Result<Comparison> {
        let theirs = ServerHarness::new(Server::start(&reference, &parameters[0])?)?;
        let ours = ServerHarness::new(Server::start(&squall, &parameters[1])?)?;
        let info = ServerInfo::query(&theirs.server)?;
        Ok(Comparison {
            reference: info,
            locations: [reference, squall],
            parameters,
            theirs,
            ours,
            transactions: Default::default(),
            encodings_vary: false,
            has_met_limit: false,
            blocked_requests: Default::default(),
            streams: Default::default(),
        })
    }

    /// Runs a sequence from an empty dataset; returns the first difference.
    pub fn play(&mut self, sequence: &Sequence) -> io::Result<Option<Difference>> {
        let mut asked = String::from("the first of it");
        match self.try_play(sequence, &mut asked) {
            Ok(found) => Ok(found),
            Err(error) => {
                // After an I/O error the server may have exited.
                let found =
                    Difference::new(&format!("broke off at {asked}"), error.to_string(), error.to_string());
                self.restart()?;
                Ok(Some(found))
            }
        }
    }

    /// Commands and arguments that the reference has and Squall lacks.
    pub fn missing(&self) -> io::Result<Vec<String>> {
        Ok(self.reference.extra_commands_over(&ServerInfo::query(&self.ours.server)?))
    }

    fn is_cluster(&self) -> bool {
        self.ours.server.deployment().is_some_and(|deployment| deployment.topology == Topology::Cluster)
    }

    fn restart(&mut self) -> io::Result<()> {
        self.theirs = ServerHarness::new(Server::start(&self.locations[0], &self.parameters[0])?)?;
        self.ours = ServerHarness::new(Server::start(&self.locations[1], &self.parameters[1])?)?;
        Ok(())
    }

    fn try_play(&mut self, sequence: &Sequence, asked: &mut String) -> io::Result<Option<Difference>> {
        self.theirs.reset(sequence)?;
        self.ours.reset(sequence)?;
        self.transactions = Default::default();
        self.blocked_requests = Default::default();
        self.streams = Default::default();
        self.encodings_vary = Tolerance::for_sequence(sequence).encodings_vary;
        let changes = [self.theirs.changes_since_save()?, self.ours.changes_since_save()?];
        for step in &sequence.steps {
            *asked = show::format_request(&step.words);
            let travels_as_result = self.travels_as_result(step);
            if travels_as_result {
                self.read_streams(|_| true)?;
            }
            if let Some(found) = self.run_step(step)? {
                return Ok(Some(found));
            }
            if travels_as_result {
                // The later commands rely on the database that was selected for this step.
                self.read_streams(|command| command[0].eq_ignore_ascii_case(b"SELECT"))?;
            }
            if std::mem::take(&mut self.has_met_limit) {
                return Ok(None);
            }
        }
        *asked = "the end".to_owned();
        let mut tolerance = Tolerance::for_sequence(sequence);
        tolerance.reads_history &= self.reference.is_redis_before((7, 2));
        // Valkey publishes other events, counts other changes, and replicates other commands with the same effect.
        if self.reference.is_valkey {
            return final_state::compare_datasets(
                &self.reference,
                tolerance,
                &mut self.theirs.observer,
                &mut self.ours.observer,
            );
        }
        if let Some(found) = self.compare_published("what was heard", tolerance.keys_expire)? {
            return Ok(Some(found));
        }
        if self.is_cluster() {
            // Each shard has its own stream, count of changes and digest.
            tolerance.is_sharded = true;
            let (theirs, ours) = (&mut self.theirs.observer, &mut self.ours.observer);
            return final_state::compare_datasets(&self.reference, tolerance, theirs, ours);
        }
        let changes =
            [self.theirs.changes_since_save()? - changes[0], self.ours.changes_since_save()? - changes[1]];
        // Redis 7.2 and later also count changes for blocked clients.
        let counts_all =
            !self.reference.is_redis_before((7, 2)) || self.blocked_requests.iter().all(Vec::is_empty);
        let counts_all = counts_all
            && !tolerance.keys_expire
            && !tolerance.bitfield_fails
            && !tolerance.reads_history
            && !tolerance.fields_expire
            && !tolerance.vectors_change
            && !tolerance.index_is_created;
        if counts_all && changes[0] != changes[1] {
            let [theirs, ours] = changes.map(|count| count.to_string());
            return Ok(Some(Difference::new("changes that save points count", theirs, ours)));
        }
        self.read_streams(|_| true)?;
        let [theirs, ours] = std::mem::take(&mut self.streams);
        if !tolerance.vectors_change
            && !tolerance.index_is_created
            && let Some((theirs, ours)) = effects::first_difference(theirs, ours, tolerance)
        {
            let shown = |words: Option<Request>| {
                words.map_or("nothing".to_owned(), |words| show::format_request(&words))
            };
            return Ok(Some(Difference::new("effects sent to replicas", shown(theirs), shown(ours))));
        }
        final_state::compare_datasets(
            &self.reference,
            tolerance,
            &mut self.theirs.observer,
            &mut self.ours.observer,
        )
    }

    /// Whether the step can execute a request that Squall replicates as its result: its own, a queued or a blocked one.
    fn travels_as_result(&self, step: &Step) -> bool {
        if self.reference.is_valkey || self.is_cluster() {
            return false;
        }
        let is_exec = step.words[0].eq_ignore_ascii_case(b"EXEC");
        let queued = self.transactions.queued(step.client).iter().filter(|_| is_exec);
        let blocked_clients = (0..CLIENTS).filter(|client| self.theirs.blocked[*client]);
        let blocked = blocked_clients.map(|client| &self.blocked_requests[client]);
        queued.chain(blocked).chain([&step.words]).any(|request| effects::travels_as_result(request))
    }

    /// Reads what both servers have replicated since the last call, and keeps the commands that are to be compared.
    fn read_streams(&mut self, is_compared: fn(&Request) -> bool) -> io::Result<()> {
        for (harness, stream) in [&mut self.theirs, &mut self.ours].into_iter().zip(&mut self.streams) {
            stream.extend(harness.replicated_commands()?.into_iter().filter(is_compared));
        }
        Ok(())
    }

    fn run_step(&mut self, step: &Step) -> io::Result<Option<Difference>> {
        let Step { client, words } = step;
        if *client < CLIENTS && self.theirs.blocked[*client] {
            return Ok(None);
        }
        let queued = if *client < CLIENTS { self.transactions.queued(*client) } else { &[] };
        if self
            .ours
            .server
            .deployment()
            .is_some_and(|deployment| deployment.is_about_one_server(words, queued))
        {
            self.has_met_limit = true;
            return Ok(None);
        }
        self.ours.send(*client, words)?;
        if *client == SUBSCRIBER {
            self.theirs.send(*client, words)?;
            return self.compare_published(&show::format_request(words), false);
        }
        // Requests with a short timeout are awaited; whether they are seen as blocked depends on the speed of the
        // computer.
        let may_wait = may_block(words) && !has_short_timeout(words);
        // A proxy goes first, so that the reference is spared what it refuses.
        let early = self
            .ours
            .server
            .deployment()
            .is_some()
            .then(|| self.ours.outcome(*client, may_wait))
            .transpose()?;
        if let Some(Outcome::Reply(reply)) = &early
            && self.ours.server.deployment().is_some_and(|deployment| deployment.has_met_limit(reply))
        {
            self.has_met_limit = !reply.starts_with(b"-CROSSSLOT") || words[0].eq_ignore_ascii_case(b"EXEC");
            return Ok(None);
        }
        self.theirs.send(*client, words)?;
        let theirs = self.theirs.outcome(*client, may_wait)?;
        let ours = early.map_or_else(|| self.ours.outcome(*client, may_wait), Ok)?;
        if let Some(found) = self.compare(step, theirs, ours)? {
            return Ok(Some(found));
        }
        self.compare_waiting(step)
    }

    fn compare(&mut self, step: &Step, theirs: Outcome, ours: Outcome) -> io::Result<Option<Difference>> {
        let Step { client, words } = step;
        let same = match (&theirs, &ours) {
            (Outcome::Blocked, Outcome::Blocked) => true,
            (Outcome::Reply(theirs), Outcome::Reply(ours)) => {
                self.replies_match(*client, words, theirs, ours)?
            }
            _ => false,
        };
        if same {
            if theirs == Outcome::Blocked {
                self.blocked_requests[*client] = words.clone();
            }
            return Ok(None);
        }
        // If only one client is blocked, it is unblocked when the next sequence begins.
        let shown = |outcome: &Outcome| match outcome {
            Outcome::Blocked => "waits".to_owned(),
            Outcome::Reply(bytes) => show::format_reply(bytes),
        };
        Ok(Some(Difference::new(&show::format_request(words), shown(&theirs), shown(&ours))))
    }

    fn replies_match(
        &mut self,
        client: usize,
        words: &[Vec<u8>],
        theirs: &[u8],
        ours: &[u8],
    ) -> io::Result<bool> {
        let is = |name: &[u8]| words[0].eq_ignore_ascii_case(name);
        let asks_for_encoding =
            |words: &[Vec<u8>]| words.iter().any(|word| word.eq_ignore_ascii_case(b"ENCODING"));
        let shows_encoding = asks_for_encoding(words)
            || is(b"EXEC") && self.transactions.queued(client).iter().any(|words| asks_for_encoding(words));
        if self.encodings_vary && shows_encoding && theirs != b"+QUEUED\r\n" {
            self.transactions.end(client, words);
            return Ok(theirs.first() == ours.first());
        }
        if is(b"DUMP") && theirs != ours && theirs.first() == Some(&b'$') {
            let (reference, squall) = (&mut self.theirs.observer, &mut self.ours.observer);
            return final_state::exchange_dumps(&self.reference, theirs, ours, reference, squall);
        }
        Ok(self.transactions.replies_match(&self.reference, client, words, theirs, ours))
    }

    /// Whether the same clients are still blocked.
    fn compare_waiting(&mut self, step: &Step) -> io::Result<Option<Difference>> {
        for client in 0..CLIENTS {
            if !self.theirs.blocked[client] || client == step.client {
                continue;
            }
            let served = [self.theirs.unblocked_reply(client)?, self.ours.unblocked_reply(client)?];
            let same = match &served {
                [Some(theirs), Some(ours)] => {
                    replies_match(&self.reference, &self.blocked_requests[client], theirs, ours)
                }
                [theirs, ours] => theirs.is_none() && ours.is_none(),
            };
            if !same {
                let about = format!("{} for client {client}, who waits,", show::format_request(&step.words));
                let [theirs, ours] = served.map(|reply| {
                    reply.map_or("goes on waiting".to_owned(), |reply| show::format_reply(&reply))
                });
                return Ok(Some(Difference::new(&about, theirs, ours)));
            }
        }
        Ok(None)
    }

    fn compare_published(&mut self, about: &str, time_goes_by: bool) -> io::Result<Option<Difference>> {
        let [theirs, ours] = [self.theirs.published_messages()?, self.ours.published_messages()?];
        let [mut theirs, mut ours] = [without_subscription_counts(theirs), without_subscription_counts(ours)];
        // Messages for several patterns, and confirmations of several unsubscriptions, arrive in any order.
        theirs.sort();
        ours.sort();
        if time_goes_by {
            // Servers may notice expired keys at different times.
            let told = |frame: &Vec<u8>| {
                ["expired", "del"]
                    .iter()
                    .any(|event| frame.windows(event.len()).any(|part| part == event.as_bytes()))
            };
            theirs.retain(|frame| !told(frame));
            ours.retain(|frame| !told(frame));
        }
        if theirs == ours {
            return Ok(None);
        }
        let only = |some: &[Vec<u8>], others: &[Vec<u8>]| {
            let shown: Vec<String> = some
                .iter()
                .filter(|frame| !others.contains(frame))
                .map(|frame| show::format_reply(frame))
                .collect();
            if shown.is_empty() { "the same, less often".to_owned() } else { shown.join("\n") }
        };
        Ok(Some(Difference::new(about, only(&theirs, &ours), only(&ours, &theirs))))
    }
}

/// The remaining number of subscriptions depends on their order.
fn without_subscription_counts(frames: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let is_farewell = |frame: &[u8]| frame.windows(b"unsubscribe".len()).any(|part| part == b"unsubscribe");
    let cut = |mut frame: Vec<u8>| {
        if is_farewell(&frame)
            && let Some(count) = frame.iter().rposition(|byte| *byte == b':')
        {
            frame.truncate(count);
            frame.extend_from_slice(b":0\r\n");
        }
        frame
    };
    frames.into_iter().map(cut).collect()
}

fn may_block(words: &[Vec<u8>]) -> bool {
    let slices: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
    let args = OwnedArgs::from_slices(&slices);
    match CommandTable::shared().find(args.as_args()) {
        CommandLookup::Row(row) => row.command.flags.has(Flag::Blocking),
        _ => false,
    }
}

/// Whether an argument of a blocking command may be a short timeout.
fn has_short_timeout(words: &[Vec<u8>]) -> bool {
    let name = words[0].to_ascii_uppercase();
    let timeout = match name.as_slice() {
        b"XREAD" | b"XREADGROUP" => {
            words.iter().position(|word| word.eq_ignore_ascii_case(b"BLOCK")).map(|at| at + 1)
        }
        b"BLMPOP" | b"BZMPOP" => Some(1),
        _ => Some(words.len() - 1),
    };
    let seconds = timeout
        .and_then(|at| std::str::from_utf8(words.get(at)?).ok()?.trim_start_matches('+').parse::<f64>().ok())
        .map(|number| if name.starts_with(b"X") { number / 1e3 } else { number });
    seconds.is_some_and(|seconds| 0.0 < seconds && seconds < SHORT_TIMEOUT_S)
}
