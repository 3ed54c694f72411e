//! A server saves the writes that it is about to discard for another server's data, so that an operator can look at them
//! and apply them again. The sync is put off until that copy is on the disk. Clusters follow this rule too.

/// What a server would lose by taking another one's data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Loss {
    /// No write, or only writes that another server still has.
    Nothing,
    /// Writes that a decision has given up, or of which nobody can tell whether the other server has them.
    Bearable,
    /// Writes that the other server lacks, and that no decision has given up.
    Undecided,
}

/// How far a copy has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Keeping {
    Pending,
    /// The writes are in a file, or there are none to keep.
    Done,
    /// The server has no persistence, or no room.
    Impossible,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    Follow,
    /// The server makes the copy, and tries again when that has ended.
    CopyFirst,
    /// The server keeps its data and serves none of it, until REPLICAOF names its primary again or promotes it.
    Refuse,
}

impl Loss {
    /// The loss of a server that cannot compare lineages, and only knows whether it may have the last copy of some write.
    pub fn if_last_copy(may_be_last_copy: bool) -> Loss {
        if may_be_last_copy { Loss::Bearable } else { Loss::Nothing }
    }

    /// Decides on a sync. `copy` is `None` if the server has not looked for one yet.
    pub fn judge(self, copy: Option<Keeping>) -> Verdict {
        match (self, copy) {
            (Loss::Nothing, _) | (_, Some(Keeping::Done)) => Verdict::Follow,
            (_, None | Some(Keeping::Pending)) => Verdict::CopyFirst,
            (Loss::Bearable, Some(Keeping::Impossible)) => Verdict::Follow,
            (Loss::Undecided, Some(Keeping::Impossible)) => Verdict::Refuse,
        }
    }
}
