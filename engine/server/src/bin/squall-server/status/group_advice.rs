//! What an operator has to do for a member of a group, apart from mending members that are down.

use super::{Info, Page, part_of};

impl Page {
    /// `count` is the number of members and awaited servers.
    pub(super) fn group_advice(&mut self, info: Info<'_>, count: usize) {
        for refusal in info.numbered("group_refused_login") {
            let (member, cause) = refusal.split_once(' ').unwrap_or_default();
            self.fault(format!(
                "the member {member} refuses new connections, so a failover may not work: {cause}"
            ));
        }
        let moved = info.get("group_moved");
        let objection = info.get("group_recovery_objection");
        let survivor = info.get("group_best_survivor");
        if !moved.is_empty() {
            let [from, to] = ["from", "to"].map(|name| part_of(moved, name));
            self.fault(format!(
                "this member has moved from {from}. If the group has a primary, send it GROUP ADD {to}. Otherwise start all \
                 members with a line group-members that has the new addresses, and none of the old ones"
            ));
        } else if !objection.is_empty() {
            self.fault(format!("GROUP RECOVER is not the remedy: {objection}"));
        } else if !survivor.is_empty() {
            self.fault(format!(
                "if the missing members are gone for good, send GROUP RECOVER to {survivor}. The servers that answer then \
                 go on as a smaller group. That loses the acknowledged writes that only the missing members had"
            ));
        }
        // While a member is missing, more would not help.
        if count < 3 && self.faults.is_empty() {
            self.fault("the group has fewer than three members, so it survives no failure: use GROUP ADD");
        }
        if info.get("aof_enabled") == "0" {
            self.fault(
                "this member has no append-only file, so a crash of all members loses acknowledged writes: delete \
                 'appendonly no' from its configuration, and send it CONFIG SET appendonly yes",
            );
        }
        let line = info.get("group_line_needed");
        if !line.is_empty() {
            self.warnings.push(format!(
                "this server was not started with the addresses of all members, which matters when servers lose their disks. \
                 For its next start, its configuration needs: group-members {line}"
            ));
        }
    }
}

/// Explains a conflict of groups. No command ends these, so they name none.
pub(super) fn conflict_of_groups(kind: &str, other: &str) -> Option<String> {
    match kind {
        "overruled" => Some(format!(
            "{other} has overruled GROUP RECOVER, because the majority was alive. This server serves nobody, and its files \
             have the writes that it took since the command. To use it again, stop it, move its directory away, and start it \
             with an empty one"
        )),
        "second-group" => Some(format!(
            "{other} belongs to another group. If an address was reused, send GROUP REMOVE to the group that still lists it. \
             If an empty group has begun beside the one with the data, stop its members and empty their directories"
        )),
        _ => None,
    }
}
