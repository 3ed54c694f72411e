//! Conflicts: states that only an operator or a failover can end, because each way out gives up writes. Every
//! server that can see the conflict reports it in its log and in INFO, with one command that ends it.
//!
//! ```text
//! conflict0:kind=refused-sync,with=10.0.0.2:6379,send_to=10.0.0.2:6379,command=REPLICAOF 10.0.0.1 6379
//! ```

use std::fmt;

use squall_base::Address;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Conflict {
    pub kind: Kind,
    /// The other server.
    pub with: Option<Address>,
    /// The server that has to get the command. `None` stands for this one.
    pub send_to: Option<Address>,
    pub command: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A replica keeps writes that its primary lacks, because it cannot make a copy of them.
    RefusedSync,
    /// A replica in a cluster keeps a dataset that its primary has lost. The primary only sees it leave during each sync.
    RefusedDataset,
    /// A server leads as it has recorded, and the primary of its configuration does not follow it.
    SecondPrimary,
    /// Sentinels that cannot learn of a failover take this replica for the primary.
    SentinelsNameAReplica,
    /// Replicas follow each other, and no sentinel promotes any of them.
    Circle,
    /// The server has crashed before its files had the data of its last sync.
    OutdatedFiles,
    /// A server that is configured as a primary follows as it has recorded, and cannot reach its successor.
    AbsentSuccessor,
    /// A replica in a cluster does not replace its failed primary, whose writes it may lack.
    StaleReplica,
    /// A primary has lost its files, and waits for a replica that may have the last copy.
    AbsentReplica,
    /// A primary has started empty, and gives no sync to a replica of another make that has a past.
    EmptyPrimary,
    /// A primary has lost most of its sentinels and a replica.
    CutOff,
    /// The target of FAILOVER does not catch up, or does not answer.
    UnfinishedFailover,
    /// The server could not save its role, and may have been replaced.
    UnknownRole,
    /// The configuration names the server itself as its primary.
    FollowsItself,
}

/// The command that makes a server a primary.
pub(crate) const LEAD: &str = "REPLICAOF NO ONE";

/// The command that makes a server follow `primary`.
pub(crate) fn follow(primary: &Address) -> String {
    format!("REPLICAOF {}", primary.words())
}

impl Conflict {
    /// A conflict that ends when this server is told to lead.
    pub(crate) fn to_lead(kind: Kind) -> Conflict {
        Conflict { kind, with: None, send_to: None, command: LEAD.to_owned() }
    }

    /// The same conflict at the server with the address `own`.
    pub(crate) fn seen_from(self, own: Option<&Address>) -> Conflict {
        Conflict { send_to: self.send_to.filter(|target| Some(target) != own), ..self }
    }

    pub fn explanation(&self) -> String {
        let other = self.with.as_ref().map_or(String::new(), Address::to_string);
        let cause = match self.kind {
            Kind::RefusedSync => {
                format!("The replica {other} refuses to sync, because it cannot keep a copy of writes that this server lacks")
            }
            Kind::RefusedDataset => format!("This server keeps a dataset that its primary {other} has lost"),
            Kind::SecondPrimary => format!(
                "{other} and this server do not follow the same primary, against the configuration of one of them"
            ),
            Kind::SentinelsNameAReplica => {
                format!("The sentinels take this server for the primary, but it follows {other}")
            }
            Kind::Circle => format!("This server follows {other}, which waits for this server in turn"),
            Kind::OutdatedFiles => "This server's files are older than its last sync".to_owned(),
            Kind::StaleReplica => {
                "This replica may lack writes of its failed primary, and does not stand for election"
                    .to_owned()
            }
            Kind::AbsentReplica => {
                "This primary has lost its data, and waits for a replica that is away".to_owned()
            }
            Kind::EmptyPrimary => {
                "This primary has started empty, and gives no sync to a replica of Redis or Valkey that has data. \
                 Promote that replica to keep the data"
                    .to_owned()
            }
            Kind::CutOff => "This primary has lost most of its sentinels and a replica, and takes no writes".to_owned(),
            Kind::UnfinishedFailover => {
                "The target of FAILOVER does not take over, and this server takes no writes".to_owned()
            }
            Kind::UnknownRole => "This server could not save its role, and may have been replaced".to_owned(),
            Kind::FollowsItself => "This server is configured as its own replica".to_owned(),
            Kind::AbsentSuccessor => {
                format!(
                    "This server is configured as a primary, but was replaced by {other}, which is out of reach or does not lead"
                )
            }
        };
        let target = self.send_to.as_ref().map_or("this server".to_owned(), Address::to_string);
        let warning = match self.kind {
            Kind::SentinelsNameAReplica => ", unless this server is only meant to copy its data",
            Kind::UnfinishedFailover => ", unless the target leads by now",
            _ => ", which can discard acknowledged writes",
        };
        format!("{cause}. To end this, send '{}' to {target}{warning}", self.command)
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::RefusedSync => "refused-sync",
            Kind::RefusedDataset => "refused-dataset",
            Kind::SecondPrimary => "second-primary",
            Kind::SentinelsNameAReplica => "sentinels-name-a-replica",
            Kind::Circle => "circle",
            Kind::OutdatedFiles => "outdated-files",
            Kind::AbsentSuccessor => "absent-successor",
            Kind::StaleReplica => "stale-replica",
            Kind::AbsentReplica => "absent-replica",
            Kind::EmptyPrimary => "empty-primary",
            Kind::CutOff => "cut-off",
            Kind::UnknownRole => "unknown-role",
            Kind::FollowsItself => "follows-itself",
            Kind::UnfinishedFailover => "unfinished-failover",
        };
        let address =
            |address: &Option<Address>| address.as_ref().map_or("self".to_owned(), Address::to_string);
        write!(
            f,
            "kind={kind},with={},send_to={},command={}",
            address(&self.with),
            address(&self.send_to),
            self.command
        )
    }
}
