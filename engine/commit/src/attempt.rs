//! The proxy's side: one attempt of a request, through its four rounds.

use std::collections::VecDeque;

use crate::{Duty, Refusal, Reply, SlotNumber, Verb};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Round {
    Hold,
    Prepare,
    Decide,
    Finish,
}

/// How an attempt has ended.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Outcome {
    /// All parts have run.
    Done,
    /// No part has written, or ever will. `part` is the one that has caused this.
    Refused { part: usize, refusal: Refusal },
    /// The request may have happened, or has happened without all results. The client can be told neither.
    Unknown,
}

/// One attempt. Parts are known by their index.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Attempt {
    parts: Vec<Part>,
    round: Round,
    sends: VecDeque<(usize, Verb)>,
    outcome: Option<Outcome>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Part {
    duty: Duty,
    progress: Progress,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Progress {
    /// The current round waits for the part's reply.
    Awaited,
    /// The part has a hold or is stored, and the current round needs nothing more of it.
    Idle,
    /// `Finish` has not reached the part, and has to be sent again.
    Unreached,
    Ran,
}

impl Attempt {
    /// Begins an attempt. Each part is given by one of its slots, and by whether it writes. The slot of the first part that
    /// writes is the home.
    pub fn begin(parts: &[(SlotNumber, bool)]) -> Attempt {
        let writers: Vec<_> = parts.iter().filter(|(_, writes)| *writes).map(|(slot, _)| *slot).collect();
        let part_of = |(slot, writes): &(SlotNumber, bool)| {
            let duty = match writers.split_first() {
                Some((home, others)) if slot == home => Duty::Decide { writers: others.to_vec() },
                Some((home, _)) if *writes => Duty::Store { home: *home },
                _ => Duty::Read,
            };
            Part { duty, progress: Progress::Awaited }
        };
        // A part that is alone acts as soon as its hold is granted, so its first message may already decide.
        let round = match parts {
            [(_, true)] => Round::Decide,
            [(_, false)] => Round::Prepare,
            _ => Round::Hold,
        };
        let sends = (0..parts.len()).map(|part| (part, Verb::Hold)).collect();
        Attempt { parts: parts.iter().map(part_of).collect(), round, sends, outcome: None }
    }

    pub fn duty(&self, part: usize) -> &Duty {
        &self.parts[part].duty
    }

    pub fn round(&self) -> Round {
        self.round
    }

    /// The outcome, once there is one. The last messages may still wait in [`Attempt::poll_send`].
    pub fn outcome(&self) -> Option<&Outcome> {
        self.outcome.as_ref()
    }

    /// The next message to send. `Finish` goes to the present owner of the part's slot, and all others take the link that
    /// `Hold` has taken. If there is no such link, the caller reports that with [`Attempt::lose`].
    pub fn poll_send(&mut self) -> Option<(usize, Verb)> {
        self.sends.pop_front()
    }

    /// Takes a reply of a part, or a notice about its hold.
    pub fn hear(&mut self, part: usize, reply: Reply) {
        let progress = self.parts[part].progress;
        if self.outcome.is_some() || progress == Progress::Ran {
            return;
        }
        self.parts[part].progress = match reply {
            Reply::Queued => {
                self.round = Round::Hold;
                return;
            }
            Reply::Held | Reply::Stored => Progress::Idle,
            Reply::Ran => Progress::Ran,
            Reply::Refused(_) if self.round == Round::Finish => Progress::Unreached,
            Reply::Refused(refusal) => return self.end(Outcome::Refused { part, refusal }),
            Reply::Gone => return self.end(Outcome::Unknown),
        };
        self.advance();
    }

    /// The link to a part has ended. `may_have_arrived` is false if its last message is known to have had no effect.
    pub fn lose(&mut self, part: usize, may_have_arrived: bool) {
        let progress = self.parts[part].progress;
        if self.outcome.is_some() || progress == Progress::Ran {
            return;
        }
        match (self.round, progress) {
            // Finishing twice does no harm, because a part ends when it runs.
            (Round::Finish, _) => self.parts[part].progress = Progress::Unreached,
            // The home may have decided. A drop would then leave its writes without those of the other parts.
            (Round::Decide, Progress::Awaited) if may_have_arrived => self.end(Outcome::Unknown),
            // A stored part outlasts its link, and round 4 finds it by its slot.
            (Round::Decide, Progress::Idle) => {}
            _ => self.end(Outcome::Refused { part, refusal: Refusal::NotNow }),
        }
    }

    /// Ends the attempt now. It counts as refused if the decision has not been asked for yet.
    pub fn give_up(&mut self) {
        if self.outcome.is_none() {
            let part = self.parts.iter().position(|part| part.progress == Progress::Awaited).unwrap_or(0);
            let is_undecided = self.round < Round::Decide;
            self.end(if is_undecided {
                Outcome::Refused { part, refusal: Refusal::NotNow }
            } else {
                Outcome::Unknown
            });
        }
    }

    /// Whether round 4 waits for [`Attempt::finish_again`].
    pub fn has_unreached_part(&self) -> bool {
        self.outcome.is_none() && self.parts.iter().any(|part| part.progress == Progress::Unreached)
    }

    /// Sends `Finish` again to the parts that it has not reached, whose shards may have new primaries by now.
    pub fn finish_again(&mut self) {
        self.send(Verb::Finish, |part| part.progress == Progress::Unreached);
    }

    /// Begins the next round that has something to send, when the current one has all its replies.
    fn advance(&mut self) {
        while self.parts.iter().all(|part| matches!(part.progress, Progress::Idle | Progress::Ran)) {
            if self.parts.iter().all(|part| part.progress == Progress::Ran) {
                self.outcome = Some(Outcome::Done);
                return;
            }
            let is_home = |part: &Part| matches!(part.duty, Duty::Decide { .. });
            match self.round {
                Round::Hold => {
                    self.round = Round::Prepare;
                    self.send(Verb::Act, |part| !is_home(part));
                }
                Round::Prepare => {
                    self.round = Round::Decide;
                    self.send(Verb::Act, is_home);
                }
                Round::Decide | Round::Finish => {
                    self.round = Round::Finish;
                    self.send(Verb::Finish, |part| part.progress == Progress::Idle);
                }
            }
        }
    }

    fn send(&mut self, verb: Verb, is_meant: impl Fn(&Part) -> bool) {
        for (index, part) in self.parts.iter_mut().enumerate().filter(|(_, part)| is_meant(part)) {
            part.progress = Progress::Awaited;
            self.sends.push_back((index, verb));
        }
    }

    fn end(&mut self, outcome: Outcome) {
        let verb = if outcome == Outcome::Unknown { Verb::Abandon } else { Verb::Drop };
        self.sends.clear();
        self.send(verb, |part| part.progress != Progress::Ran);
        self.outcome = Some(outcome);
    }
}
