//! Running servers that enter a group: a primary that founds one (`GROUP CREATE`), and the replicas that it invites.
//!
//! The primary begins as the only member, and awaits its replicas as after `GROUP ADD`. So it goes on serving, however long
//! they need to store the data. Each awaited server that says nothing gets an invitation with the heartbeats. A plain
//! replica accepts it if it has the group's stream already, since it then gives nothing up.

use squall_clock::Mono;

use crate::group::{Group, GroupEvent, Replica, Role};
use crate::{Address, LogEnd, MemberId, MemberList, Message, Record};

/// What a running replica needs to know in order to join.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Invitation {
    /// The address under which the group awaits the receiver.
    pub to: Address,
    /// The primary's records, with their offsets. The replica has not kept them when they passed in the stream.
    pub records: Vec<(Record, u64, u64)>,
}

impl Invitation {
    /// The primary's latest record.
    pub fn record(&self) -> &Record {
        &self.last().0
    }

    /// Whether a log that ends here has all of the primary's records.
    pub fn is_reached_by(&self, end: LogEnd) -> bool {
        let (record, _, after) = self.last();
        end.term == record.term && end.offset >= *after
    }

    fn last(&self) -> &(Record, u64, u64) {
        self.records.last().expect("an invitation has a record")
    }
}

impl Group {
    /// Founds a group whose only member is this server, and awaits `others`. `snapshot` is the name of its snapshot.
    pub fn found_alone(&mut self, own: Address, others: Vec<Address>, snapshot: String, now: Mono) {
        self.now = now;
        self.found(own.clone(), MemberList::founded_by([own]), Vec::new());
        self.joining.clone_from(&others);
        self.update_stored(|stored| {
            stored.joining = others;
            stored.entered_with = Some(snapshot);
        });
        self.start_store();
    }

    /// Joins the group as an awaited server, which has no vote until it gets a number.
    pub fn accept(&mut self, invitation: Invitation, snapshot: String, now: Mono) {
        self.now = now;
        let record = invitation.record().clone();
        self.notice(format!("The group {} takes this server in", record.group));
        self.join(invitation.to, record, MemberId(0), true);
        self.update_stored(|stored| {
            stored.records = invitation.records;
            stored.entered_with = Some(snapshot);
        });
        self.role = Role::Replica(Replica::of(None));
        self.events.push_back(GroupEvent::Detach);
        self.start_store();
    }

    /// Invites an awaited server that has not spoken lately.
    pub(crate) fn invite(&mut self, to: &Address) {
        let is_silent =
            !self.contacts.contains_key(to) || self.now.since(self.spoke_at(to)) >= self.options.timeout;
        // A founder whose own `group.conf` is not written could crash, and forget the group that the others have joined.
        if is_silent && self.is_settled() && self.end.term == self.term() {
            let invitation = Invitation { to: to.clone(), records: self.records().to_vec() };
            self.send_to(to.clone(), Message::Invite(invitation));
        }
    }
}
