//! `GROUP RECOVER`: an operator makes a smaller group out of the members that are left, when the majority is gone for good.
//!
//! The survivor with the newest log leads a group of its own, and awaits the other survivors. Writes that only the lost
//! members had are lost.
//!
//! Its term begins a new **era**, far beyond any term that the lost members can reach by elections. A member that adopts
//! a term of a later era becomes short. Otherwise:
//!
//! 1. B and C were only switched off. They return with their old list, in which they are a majority.
//! 2. They learn A's term, and elect B in the next one.
//! 3. A follows B, and discards all that it has acknowledged since the command.
//!
//! `meeting` decides whether the members that return adopt that era.

use rand_core::Rng;
use squall_clock::{Mono, Nanos, UnixMs};

use crate::group::{Group, GroupEvent, Role};
use crate::primary::PrimaryState;
use crate::{Address, LogEnd, MemberId, MemberList, Record, Term};

/// The lost members may have given out numbers that the survivors do not know of. So many are passed over.
const NUMBERS_SKIPPED: u32 = 100;

/// A `GROUP RECOVER` that was carried out.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct Forced {
    /// The first term of the new era. It tells this command from all others.
    pub term: Term,
    pub at: UnixMs,
}

impl Group {
    /// The survivor with the newest log, if the group cannot elect a primary. The error says why it can.
    pub fn best_survivor(&self) -> Result<&Address, &'static str> {
        let (own, newest) = self.own_address().zip(self.seats()).ok_or("this server has no group yet")?;
        // An overruled member talks to nobody, and knows of no other survivor.
        if self.overruled_by().is_some() {
            return Ok(own);
        }
        if self.primary().is_some() {
            return Err("the group has a primary");
        }
        if self.now < self.promise.until + Nanos(self.options.timeout.0 * 2) {
            return Err("the other members have not had time to answer yet");
        }
        // A crash can leave the record of an earlier attempt in `group.conf`, but not in the log.
        let is_own_list = matches!(&newest.members[..], [only] if only.address == *own);
        let list = self.list().filter(|_| is_own_list).unwrap_or(&newest);
        let answers = |address: &&Address| *address == own || !self.is_silent(address);
        let is_whole = |address: &&Address| match *address == own {
            true => !self.is_short(),
            false => self.contacts.get(*address).is_some_and(|contact| !contact.is_short),
        };
        let answering = || list.members.iter().map(|member| &member.address).filter(answers);
        if answering().count() == list.members.len()
            || answering().filter(is_whole).count() >= list.majority()
        {
            return Err("enough members answer to elect a primary");
        }
        let survivors = self.survivors().chain([own]);
        Ok(survivors
            .min_by_key(|address| (std::cmp::Reverse(self.log_end_of(address)), *address))
            .unwrap_or(own))
    }

    /// A sign that the missing members are not gone, against which `GROUP RECOVER` needs `FORCE`.
    pub fn objection_to_recovery(&self) -> Option<String> {
        if let Some(primary) = self.overruled_by() {
            return Some(format!("{primary} has overruled the last recovery"));
        }
        if self.is_removed {
            return Some("the group has gone on without this server".to_owned());
        }
        self.peers().into_iter().find_map(|peer| {
            let reply = self.replies.get(&peer).filter(|reply| self.is_lately(reply.at))?;
            match &reply.refusal {
                Some(cause) => Some(format!("{peer} is running, but {cause}")),
                None if reply.has_primary => Some(format!("{peer} is running, and has a primary")),
                None => self
                    .is_silent(&peer)
                    .then(|| format!("{peer} is running, but its messages do not arrive")),
            }
        })
    }

    /// Makes this member the primary of a group of its own, which awaits the other survivors.
    pub fn recover(&mut self, is_forced: bool, now: Mono) -> Result<(), String> {
        self.now = now;
        let best = self.best_survivor()?;
        if self.log_end_of(best) > self.compared_end() {
            return Err(format!("{best} has newer data: send the command there"));
        }
        if let Some(objection) = self.objection_to_recovery().filter(|_| !is_forced) {
            return Err(format!(
                "{objection}. GROUP RECOVER FORCE goes on all the same, and can lose acknowledged writes"
            ));
        }
        let own = self.own_address().cloned().expect("a survivor has a group");
        let next = MemberId(self.newest_list().expect("a survivor has a list").next.0 + NUMBERS_SKIPPED);
        let list = MemberList { members: Vec::new(), next }.with(own);
        let term = self.term().in_next_era(self.rng.next_u64());
        let forced = Forced { term, at: self.wall_clock_at(now) };
        self.joining = self.survivors().cloned().collect();
        self.step_down();
        self.update_stored(|stored| {
            stored.id = next;
            stored.term = term;
            stored.vote = Some(next);
            stored.forced = Some(forced);
            stored.overruled_by = None;
            stored.become_whole();
        });
        self.warning(
            "GROUP RECOVER: this member leads a smaller group. Writes that only the others had are lost",
        );
        self.is_removed = false;
        self.awaited.clear();
        self.role = Role::Primary(Box::new(PrimaryState::new(term, false, now)));
        let group = self.group().expect("a survivor has a group");
        self.events.push_back(GroupEvent::Lead(Record { group, term, list }));
        Ok(())
    }

    /// The other servers that answer, and that the group lists or awaits.
    fn survivors(&self) -> impl Iterator<Item = &Address> {
        let peers = self.peers();
        let is_wanted = move |address: &&Address| peers.contains(address) || self.joining.contains(address);
        let answers = |address: &&Address| Some(*address) != self.own_address() && !self.is_silent(address);
        self.contacts.keys().filter(is_wanted).filter(answers)
    }

    fn log_end_of(&self, address: &Address) -> LogEnd {
        match self.own_address() == Some(address) {
            true => self.compared_end(),
            false => self.contacts.get(address).map(|contact| contact.end).unwrap_or_default(),
        }
    }
}
