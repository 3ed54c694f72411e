//! What operators and sentinels have decided for a server, in the record that a restart reads.
//!
//! **Once a server has acted on a handover, a promotion, a rewind or a restore, no restart takes that back.**
//! If its data files are too old for the decision, it refuses writes and says what it needs. Without the rule:
//!
//! 1. P hands its role to R, and is restarted for an upgrade.
//! 2. Its configuration is read-only, or nobody has rewritten it, so it starts as a second primary.
//! 3. P acknowledges writes, which are lost when it follows R again.
//!
//! Editing `replicaof` is a decision too, because people manage servers through files. So the record names the
//! configured values that its role overrides, and any other value wins over it.

use squall_base::Address;
use squall_clock::Now;
use squall_replication::ReplId;

use crate::event::{Event, Events};
use crate::order::FollowReason;
use crate::record::{Past, Record, ReplicaOf};

/// The most ids that a server remembers having led.
const LED_MAX: usize = 16;

/// What a process knows before it has read any file.
#[derive(Clone)]
pub struct Setup {
    /// The random name of this process.
    pub run_id: String,
    /// The path of the snapshot, which tells this server's record from a copy of it.
    pub data_path: String,
    /// The name of the record's file, for the log.
    pub record_path: String,
    /// The configured `replicaof`.
    pub replicaof: ReplicaOf,
    /// The ports at which this server listens.
    pub ports: [u16; 2],
    /// `remember-role`, which is on by default.
    pub remembers_role: bool,
}

/// The record and what is needed to keep it. A server holds on to this while it is in a group, which may end.
#[derive(Clone)]
pub struct Decisions {
    pub(crate) setup: Setup,
    pub(crate) stage: Stage,
    pub(crate) record: Record,
    /// `record_past` puts this into the record if a restart could use it.
    pub(crate) past: Past,
    /// Whether a restart would find data.
    pub(crate) keeps_files: bool,
    /// Whether the last decided role is that of a primary.
    leads: bool,
    /// The values of `replicaof` that the next start may find, unless somebody edits the configuration. The
    /// first is that of this start, as long as it is among them.
    pub(crate) configured: Vec<ReplicaOf>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// A server that remembers no role reads the record only when it finds a data file.
    Unread,
    Reading,
    Running,
}

impl Decisions {
    pub fn new(mut setup: Setup) -> Decisions {
        setup.remembers_role &= !awaits_role_at_each_start(&setup);
        Decisions {
            stage: Stage::Unread,
            record: Record { server: setup.data_path.clone(), ..Record::default() },
            past: Past {
                name: Some(setup.run_id.clone()),
                configured: vec![setup.replicaof.clone()],
                ..Past::default()
            },
            keeps_files: false,
            leads: false,
            configured: vec![setup.replicaof.clone()],
            setup,
        }
    }

    /// Begins a new record for a server whose group has ended.
    pub fn begin_anew(&mut self) {
        self.stage = Stage::Running;
        self.record = self.empty_record();
        self.past = Past {
            name: self.past.name.take(),
            configured: std::mem::take(&mut self.past.configured),
            ..Past::default()
        };
    }

    /// The record that needs no file.
    pub fn empty_record(&self) -> Record {
        Record { server: self.setup.data_path.clone(), ..Record::default() }
    }

    /// What the file has to contain. `None` until it has been read.
    #[inline]
    pub fn record(&self) -> Option<&Record> {
        (self.stage == Stage::Running).then_some(&self.record)
    }

    pub fn remembers_role(&self) -> bool {
        self.setup.remembers_role
    }

    #[inline]
    pub fn keeps_files(&self) -> bool {
        self.keeps_files
    }

    /// Whether only the record keeps this replica from restarting as a primary.
    pub fn is_configured_to_lead(&self) -> bool {
        self.record.overrides.contains(&None)
    }

    /// Whether the previous process may have been demoted without a record of it.
    pub fn is_role_unknown(&self) -> bool {
        self.setup.remembers_role && self.record.is_role_unknown
    }

    /// Whether this replica has synced from its primary, and has had no order or refusal since.
    pub fn has_source(&self) -> bool {
        self.past.source.is_some()
    }

    /// The dataset that this replica has last got from this address, if it has had no order or refusal since.
    pub fn dataset_from(&self, primary: &Address) -> Option<ReplId> {
        self.past.source.as_ref().filter(|(source, _)| source == primary).map(|(_, dataset)| *dataset)
    }

    /// Notes that this replica refuses its primary, whose dataset it must therefore not claim to bring back.
    pub fn note_refusal(&mut self) {
        self.past.source = None;
    }

    /// The members of the group that this replica follows from outside.
    pub fn members(&self) -> &[Address] {
        &self.past.members
    }

    pub fn set_members(&mut self, members: Vec<Address>) {
        self.past.members = members;
        self.record_past();
    }

    /// Notes that CONFIG REWRITE has put `written` into the configuration file, while the role is `role`. The next start
    /// must not take that value for an edit, since a later decision may have outdated it. `is_overridden` tells whether
    /// `replicaof` was given where CONFIG REWRITE cannot change it.
    pub fn config_rewritten(&mut self, written: ReplicaOf, role: &ReplicaOf, is_overridden: bool) {
        self.configured.truncate(usize::from(is_overridden));
        self.past.configured.truncate(1);
        self.past.configured.push(written.clone());
        self.record_past();
        self.configured.push(written);
        self.configured.dedup();
        self.set_role(role);
    }

    /// Brings the record up to date with `past`. That begins a record only for a server with files and replicas or a primary.
    pub(crate) fn record_past(&mut self) {
        let has_record = self.record.past.name.is_some() || self.overrides_configuration();
        let Past { peers, members, bringers, guards_foreign_replica, .. } = &self.past;
        let knows_others =
            !peers.is_empty() || !members.is_empty() || !bringers.is_empty() || *guards_foreign_replica;
        let is_needed = has_record || self.keeps_files && (knows_others || self.past.confirmed.is_some());
        // Reading the record would overwrite the change, and the next call repeats it.
        if is_needed && self.stage == Stage::Running && self.record.past != self.past {
            self.record.past.clone_from(&self.past);
        }
    }

    /// Notes that this server leads under this replication id.
    pub(crate) fn note_leading(&mut self, id: ReplId) {
        self.past.source = None;
        self.past.ordered = None;
        self.past.bringers.clear();
        self.past.led.retain(|led| *led != id);
        self.past.led.insert(0, id);
        self.past.led.truncate(LED_MAX);
    }

    pub(crate) fn note_following(&mut self, primary: &Address, reason: FollowReason) {
        self.past.source.take_if(|_| reason != FollowReason::Configured);
        self.past.predecessor = None;
        self.past.bringers.clear();
        if matches!(reason, FollowReason::Ordered | FollowReason::Edited) {
            self.past.ordered = Some(primary.clone());
        }
        if self.past.source.is_none() {
            self.past.members.clear();
        }
    }

    /// Whether a restart would need the record to take the present role.
    pub(crate) fn overrides_configuration(&self) -> bool {
        !self.record.overrides.is_empty()
    }

    /// Records the role that this server takes, together with all else that has been decided.
    pub(crate) fn decide(&mut self, role: &ReplicaOf, now: Now, events: &mut Events) {
        match self.stage {
            // A server that has found no data files, and remembers no role, has had no reason to read.
            Stage::Unread | Stage::Running => self.stage = Stage::Running,
            Stage::Reading => return,
        }
        let has_led = std::mem::replace(&mut self.leads, role.is_none());
        // A server that waits for its role has no primary, so only an address ends the doubt here.
        self.record.is_role_unknown &= role.is_none();
        let earlier = (self.record.role.clone(), self.record.overrides.clone());
        self.set_role(role);
        self.record_past();
        if (&self.record.role, &self.record.overrides) != (&earlier.0, &earlier.1) {
            self.record.decided_at = self.overrides_configuration().then(|| now.unix_ms());
        }
        let follows = role.is_some();
        events.push(Event::Store { follows, is_demotion: self.setup.remembers_role && follows && has_led });
    }

    fn set_role(&mut self, role: &ReplicaOf) {
        let is_outdated = |configured: &&ReplicaOf| self.setup.remembers_role && *configured != role;
        self.record.overrides = self.configured.iter().filter(is_outdated).cloned().collect();
        self.record.role = role.clone().filter(|_| self.overrides_configuration());
    }
}

/// Whether `replicaof` names the server itself. Kubernetes operators configure that so that a restarted pod
/// takes no writes until they have given it a role, and a remembered promotion would defeat them.
fn awaits_role_at_each_start(setup: &Setup) -> bool {
    setup.replicaof.as_ref().is_some_and(|Address { host, port }| {
        ["127.0.0.1", "::1", "localhost"].contains(&host.as_str()) && setup.ports.contains(port)
    })
}
