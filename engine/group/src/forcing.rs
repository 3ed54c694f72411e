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

use rand_core::Rng;
use squall_clock::{Mono, Nanos};

use crate::group::{Group, GroupEvent, Role};
use crate::primary::PrimaryState;
use crate::{Address, LogEnd, MemberId, MemberList, Record};

/// The lost members may have given out numbers that the survivors do not know of. So many are passed over.
const NUMBERS_SKIPPED: u32 = 100;

impl Group {
    /// The survivor with the newest log, if the group cannot elect a primary. The error says why it can.
    pub fn best_survivor(&self) -> Result<&Address, &'static str> {
        let (own, newest) =
            self.own_address().zip(self.newest_list()).ok_or("this server has no group yet")?;
        if self.primary().is_some() {
            return Err("the group has a primary");
        }
        if self.now < self.promise.until + Nanos(self.options.timeout.0 * 2) {
            return Err("the other members have not had time to answer yet");
        }
        // A crash can leave the record of an earlier attempt in `group.conf`, but not in the log.
        let is_own_list = matches!(&newest.members[..], [only] if only.address == *own);
        let list = self.list().filter(|_| is_own_list).unwrap_or(newest);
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

    /// Makes this member the primary of a group of its own, which awaits the other survivors.
    pub fn recover(&mut self, now: Mono) -> Result<(), String> {
        self.now = now;
        let best = self.best_survivor()?;
        if self.log_end_of(best) > self.compared_end() {
            return Err(format!("{best} has newer data: send the command there"));
        }
        let own = self.own_address().cloned().expect("a survivor has a group");
        let next = MemberId(self.newest_list().expect("a survivor has a list").next.0 + NUMBERS_SKIPPED);
        let list = MemberList { members: Vec::new(), next }.with(own);
        let term = self.term().in_next_era(self.rng.next_u64());
        self.joining = self.survivors().cloned().collect();
        self.step_down();
        self.update_stored(|stored| {
            stored.id = next;
            stored.term = term;
            stored.vote = Some(next);
            stored.is_short = false;
            stored.recovers_in = None;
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
