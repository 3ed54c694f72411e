//! Running servers that enter a group: a primary that founds one (`GROUP CREATE`), and the replicas that it invites.
//!
//! The primary begins as the only member, and awaits its replicas as after `GROUP ADD`. So it goes on serving, however long
//! they need to store the data. A server that answers that it is outside the group gets an invitation. A plain replica
//! accepts it if it has the group's stream already, since it then gives nothing up.
//!
//! Only `group.conf` makes such a server a member, so listed members are invited too. Otherwise:
//!
//! 1. A founds a group with `GROUP CREATE`, and later loses its disk.
//! 2. A starts as it is configured, as a plain primary. Its clients see an empty dataset, and write to it.

use squall_clock::Mono;

use crate::group::{Group, Replica, Role};
use crate::{Address, LogEnd, MemberId, MemberList, Message, Record};

/// What a running replica needs to know in order to join.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Invitation {
    /// The address under which the group lists or awaits the receiver.
    pub to: Address,
    /// The sender's records, with their offsets. The replica has not kept them when they passed in the stream.
    pub records: Vec<(Record, u64, u64)>,
    /// The servers that the group awaits, for the receiver's `group-members`.
    pub joining: Vec<Address>,
}

impl Invitation {
    /// The sender's latest record.
    pub fn record(&self) -> &Record {
        &self.last().0
    }

    /// Whether the receiver has been a member already.
    pub fn is_for_member(&self) -> bool {
        self.record().list.at(&self.to).is_some()
    }

    /// Whether a log that ends here has all of the sender's records.
    pub fn is_reached_by(&self, end: LogEnd) -> bool {
        let (record, _, after) = self.last();
        end.term == record.term && end.offset >= *after
    }

    fn last(&self) -> &(Record, u64, u64) {
        self.records.last().expect("an invitation has a record")
    }
}

impl Group {
    /// Notes that this server is not configured as a member, for `group.conf`. `snapshot` is the name of its snapshot.
    pub fn enter_while_running(&mut self, snapshot: String) {
        self.entered_with = Some(snapshot);
    }

    /// Founds a group whose only member is this server, and awaits `others`.
    pub fn found_alone(&mut self, own: Address, others: Vec<Address>, now: Mono) {
        self.now = now;
        self.found(own.clone(), MemberList::founded_by([own]), Vec::new());
        self.joining.clone_from(&others);
        self.update_stored(|stored| stored.joining = others);
        self.start_store();
    }

    /// Joins the group as an awaited server, which has no vote until it gets a number. It goes on following `primary`, the
    /// sender: a moment without a primary would disconnect the subscribers and blocked clients of its proxy.
    pub fn accept(&mut self, invitation: Invitation, primary: MemberId, now: Mono) {
        self.now = now;
        let record = invitation.record().clone();
        self.notice(format!("The group {} takes this server in", record.group));
        self.join(invitation.to, record, MemberId(0), true);
        self.update_stored(|stored| stored.records = invitation.records);
        self.role = Role::Replica(Replica::of(Some(primary)));
        self.follow_or_ask(primary);
        self.start_store();
    }

    /// Invites a server that has answered that it is outside the group.
    pub fn invite(&mut self, to: &Address) {
        let is_listed = self.records().last().is_some_and(|(record, ..)| record.list.at(to).is_some());
        let is_awaited = self.is_primary() && self.joining.contains(to) && self.end.term == self.term();
        // A founder whose own `group.conf` is not written could crash, and forget the group that the others have joined.
        if (is_listed || is_awaited) && self.is_settled() {
            let invitation = Invitation {
                to: to.clone(),
                records: self.records().to_vec(),
                joining: self.joining.clone(),
            };
            self.send_to(to.clone(), Message::Invite(invitation));
        }
    }
}
