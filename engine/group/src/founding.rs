//! The founding of a group, and servers that look for theirs. A group begins when *all* of `group-members` say the same
//! list, and at most one of them has data. Else two members with lost disks could found an empty group beside the
//! third, which has everything. From then on the list in the stream counts.

use std::collections::BTreeMap;

use rand_core::Rng;
use squall_clock::{Mono, Nanos};

use crate::group::{Group, GroupEvent, Replica, Role};
use crate::message::Hello;
use crate::primary::Leading;
use crate::stored::sorted;
use crate::{Address, GroupId, MemberId, MemberList, Membership, Message, Record, Stored, Term};

const MEMBERS_MIN: usize = 3;
/// How old a hello may be that counts for the founding.
const HELLO_AGE_MAX: Nanos = Nanos::from_secs(1);
/// How long the others may take to start before the log names them.
const START_TIMEOUT: Nanos = Nanos::from_secs(2);

#[derive(Clone, Debug)]
pub(crate) struct Founding {
    since: Mono,
    pub(crate) next_hello: Mono,
    /// This server's own entry of `group-members`: the address at which it has found itself.
    own: Option<Address>,
    seen: BTreeMap<Address, (Hello, Mono)>,
    /// Others belong to a group already, which does not know this server.
    has_found_group: bool,
}

impl Founding {
    pub fn new(now: Mono) -> Founding {
        Founding { since: now, next_hello: now, own: None, seen: BTreeMap::new(), has_found_group: false }
    }
}

impl Group {
    pub(crate) fn look_for_group(&mut self) {
        let (now, period) = (self.now, self.heartbeat_period());
        let Role::Founding(founding) = &mut self.role else { unreachable!("a server without a group") };
        if now < founding.next_hello {
            return;
        }
        founding.next_hello = now + Nanos(period.0 * 2);
        let configured = sorted(&self.options.configured);
        let from = founding.own.clone();
        for to in configured.clone() {
            let hello = Hello {
                process: self.process,
                to: to.clone(),
                from: from.clone(),
                configured: configured.clone(),
                has_data: self.has_data,
            };
            self.send_to(to, Message::Hello(hello));
        }
        self.tell_missing();
        self.found();
    }

    /// Names the servers that do not answer, once they had time to start.
    fn tell_missing(&mut self) {
        let Role::Founding(founding) = &self.role else { return };
        if self.now.since(founding.since) < START_TIMEOUT || founding.has_found_group {
            return;
        }
        let is_fresh = |address: &Address| {
            let seen = founding.seen.get(address);
            seen.is_some_and(|(_, at)| self.now.since(*at) <= HELLO_AGE_MAX)
        };
        let is_missing = |address: &&Address| founding.own.as_ref() != Some(*address) && !is_fresh(address);
        let missing: Vec<Address> = self.options.configured.iter().filter(is_missing).cloned().collect();
        if founding.own.is_none() && missing.len() < self.options.configured.len() {
            self.warn_once("No address of group-members leads to this server".to_owned());
        }
        self.tell_awaited(missing);
    }

    /// Another server has answered with the list of its group.
    pub(crate) fn found_group(&mut self, by: &Address, group: &Membership) {
        let Role::Founding(founding) = &mut self.role else { return };
        let Some(own) = founding.own.clone() else { return };
        if group.record.list.at(&own).is_some()
            || group.joining.contains(&own)
            || std::mem::replace(&mut founding.has_found_group, true)
        {
            return;
        }
        self.awaited.clear();
        self.warning(format!("{by} belongs to a group. GROUP ADD {own} at its primary takes this server in"));
    }

    /// A server looks for its group.
    pub(crate) fn hello(&mut self, hello: Hello, group: Option<GroupId>) {
        if group.is_some() {
            return;
        }
        match &mut self.role {
            Role::Founding(founding) if hello.process == self.process => {
                founding.own = Some(hello.to).filter(|own| self.options.configured.contains(own));
            }
            Role::Founding(founding) => {
                if let Some(from) = hello.from.clone().filter(|from| self.options.configured.contains(from)) {
                    founding.seen.insert(from, (hello, self.now));
                    self.found();
                }
            }
            _ => self.greet(hello),
        }
    }

    /// The sender belongs to this group, or is about to.
    fn greet(&mut self, hello: Hello) {
        let Some((from, stored)) = hello.from.zip(self.stored.as_ref()) else { return };
        let Some(list) = self.newest_list().cloned() else { return };
        let id = match list.at(&from) {
            Some(member) => member.id,
            None if self.joining.contains(&from) => MemberId(0),
            None => return,
        };
        let process = hello.process;
        let (term, founders) = (stored.term, stored.founders.clone());
        // Else the next hello comes soon.
        if self.storage.is_settled() {
            self.send_to(from, Message::Welcome { process, id, term, list, founders });
        }
    }

    /// This server belongs to a group. Without a part in the founding it has lost its data.
    pub(crate) fn welcome(
        &mut self,
        group: Option<GroupId>,
        id: MemberId,
        term: Term,
        list: MemberList,
        founders: Vec<(MemberId, u64)>,
    ) {
        let Role::Founding(Founding { own: Some(own), .. }) = &self.role else { return };
        let (Some(group), own) = (group, own.clone()) else { return };
        let founds = founders.contains(&(id, self.process));
        self.notice(match founds {
            true => format!("This member belongs to the new group {group}, as number {}", id.0),
            false if id == MemberId(0) => format!("The group {group} takes this server in"),
            false => {
                format!("This member comes back to the group {group} without its data, and has no vote yet")
            }
        });
        self.join(own, Record { group, term: Term(0), list }, id, !founds);
        // Another one may ask this member first. The founder leads a term in which nobody has asked for votes.
        self.change(|stored| (stored.term, stored.founders) = (term, founders));
        self.role = Role::Replica(Replica::of(None));
        self.events.push_back(GroupEvent::Detach);
        self.store();
    }

    /// Founds the group if that is this server's part.
    fn found(&mut self) {
        let configured = sorted(&self.options.configured);
        let Role::Founding(founding) = &self.role else { return };
        let Some(own) = founding.own.clone() else { return };
        let is_fresh = |address: &&Address| {
            let seen = founding.seen.get(*address);
            **address == own || seen.is_some_and(|(_, at)| self.now.since(*at) <= HELLO_AGE_MAX)
        };
        let others: Vec<&Hello> = configured
            .iter()
            .filter(is_fresh)
            .filter_map(|address| founding.seen.get(address))
            .map(|(hello, _)| hello)
            .collect();
        let other = others.iter().find(|hello| hello.configured != configured);
        if let Some(other) = other.filter(|_| configured.len() >= MEMBERS_MIN) {
            let list = |addresses: &[Address]| {
                addresses.iter().map(Address::to_string).collect::<Vec<_>>().join(" ")
            };
            let (name, theirs, ours) =
                (other.from.as_ref().map(Address::to_string), list(&other.configured), list(&configured));
            return self.warn_once(format!(
                "The group cannot begin: group-members is '{ours}' here, and '{theirs}' at {}",
                name.unwrap_or_default()
            ));
        }
        if !configured.iter().all(|address| is_fresh(&address)) {
            return;
        }
        if configured.len() < MEMBERS_MIN {
            // With another server that has no group yet, this one has nothing to join.
            return self.warn_once(
                "Two members are no group: the failure of either would stop writes. Name three or five, one of which \
                 may run without clients on a small machine"
                    .to_owned(),
            );
        }
        let with_data: Vec<Address> = others
            .iter()
            .filter(|hello| hello.has_data)
            .filter_map(|hello| hello.from.clone())
            .chain(self.has_data.then(|| own.clone()))
            .collect();
        if with_data.len() > 1 {
            let names: Vec<String> = with_data.iter().map(Address::to_string).collect();
            return self.warn_once(format!(
                "The group cannot begin: {} have data. Empty all of them but the one whose data the group shall have",
                names.join(" and ")
            ));
        }
        if with_data.first().or(configured.first()) != Some(&own) {
            return;
        }
        let list = MemberList::founded_by(configured.clone());
        let number = |address: &Address| list.at(address).expect("numbered a line above").id;
        let founders = others
            .iter()
            .filter_map(|hello| hello.from.as_ref().map(|from| (number(from), hello.process)))
            .collect();
        let (high, low) = (u128::from(self.rng.next_u64()), u128::from(self.rng.next_u64()));
        let term = self.end.term.next();
        let record = Record { group: GroupId(high << 64 | low), term, list };
        let id = record.list.at(&own).expect("it is one of them").id;
        self.notice(format!("This member founds the group {}", record.group));
        self.join(own, record.clone(), id, false);
        self.change(|stored| (stored.term, stored.vote, stored.founders) = (term, Some(id), founders));
        self.role = Role::Primary(Leading::new(term, false, self.now));
        self.events.push_back(GroupEvent::Lead(record));
        self.store();
    }

    fn join(&mut self, address: Address, record: Record, id: MemberId, is_short: bool) {
        self.stored = Some(Stored {
            group: record.group,
            id,
            address,
            term: record.term,
            vote: None,
            is_short,
            timeout_ms: self.options.timeout.as_millis(),
            kept: self.kept.clone(),
            ended_at: None,
            founders: Vec::new(),
            recovers_in: None,
            records: vec![(record, 0, 0)],
        });
        self.storage.change();
    }
}
