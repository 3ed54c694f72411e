//! Members that have lost data. Such a member counts for nothing: it neither votes nor stands, and what it holds makes
//! no majority. The primary brings it in sync and gives it a new number. When that record is committed without its
//! help, and it has the record, it counts again. Being in sync alone is not enough: the member may have voted in this
//! term before, and does not know it.

use crate::MemberId;
use crate::group::{Group, Role};

impl Group {
    /// At the primary: a short member has the stream up to `offset`.
    pub(crate) fn readmit(&mut self, from: MemberId, offset: u64) {
        if offset < self.committed || !self.may_change_members() {
            return;
        }
        let Some(list) = self.list() else { return };
        let joining = self.sender.as_ref().map(|(_, address)| address);
        let joining = joining.filter(|address| self.joining.contains(address));
        if let Some(address) = list.get(from).map(|member| &member.address).or(joining).cloned() {
            let list = list.with(address);
            self.write_list(list);
        }
    }

    /// At the member: whether its new number is committed.
    pub(crate) fn readmitted(&mut self) {
        let Some(stored) = &self.stored else { return };
        if !stored.is_short && self.list().is_none_or(|list| list.get(stored.id).is_some()) {
            return;
        }
        let Role::Replica(_) = &self.role else { return };
        let own = &stored.address;
        let (committed, secured) = (self.committed, self.secured);
        let given = stored.records.iter().find_map(|(record, _, end)| {
            let member = record.list.at(own).filter(|member| member.id > stored.id)?;
            (*end <= committed && *end <= secured).then_some(member.id)
        });
        // The members that have elected a primary together all count from its first record on.
        let opening = stored.records.iter().find(|(record, ..)| Some(record.term) == stored.recovers_in);
        let recovered = opening.filter(|(_, _, end)| *end <= committed && *end <= secured).map(|_| stored.id);
        if let Some(id) = given.or(recovered) {
            self.notice(format!("This member has all data again, and votes as number {}", id.0));
            self.change(|stored| (stored.id, stored.is_short, stored.recovers_in) = (id, false, None));
            self.store();
        }
    }
}
