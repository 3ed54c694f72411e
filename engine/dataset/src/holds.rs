//! May data change now? A [`Hold`] is a reason why it may not, and each [`Writer`] waits for some of them.

use squall_clock::Mono;
use squall_store::Slot;

use crate::Dataset;

/// Why a change or a client's request has to wait.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Hold {
    /// CLIENT PAUSE, or a shutdown that waits for the replicas.
    Pause,
    /// A failover is in progress, or a replica has to catch up. The replication stream stands still.
    Failover,
    /// This primary of a group has not heard from the others for a moment.
    Group,
    /// A read at a replica of a group waits until the primary has said how much is committed. Only requests wait.
    Question,
    /// The node takes a break from a long pipeline, to attend to its cluster or its group. Only requests wait.
    Break,
    /// Other clients have so much to read that another long reply would cost keys. Only requests wait.
    Replies,
    /// A dataset is being loaded.
    Loading,
    /// `import-mode`: the source may still change any key.
    Import,
    /// This site takes no writes yet.
    Site,
    /// This site has no room for more writes until the connected ones have answered.
    Backpressure,
    /// A script waits for its next time slice.
    Script,
    /// MIGRATE has sent keys and not deleted them yet.
    KeysInTransit,
    /// The append-only file cannot be written.
    Disk,
    /// More writes would take the room on the disk that the running rewrite or snapshot needs, or pile up in front of
    /// the disk of a group's primary.
    Room,
    /// The owner of this slot is about to change.
    Slot(Slot),
    /// A request across shards holds a key. Only requests wait, and if `is_late` not here but at their proxy.
    Keys { is_late: bool },
}

/// Who wants to change data, other than a client. Admission decides about those, request by request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Writer {
    Expiry,
    Eviction,
    /// A read that stores what it has computed: PFCOUNT.
    CachingRead,
    /// A blocked client whose data came while a key of its command was in transit.
    BlockedClient,
    /// Applies the writes of another site.
    OtherSite,
    /// Applies what the source of a slot migration sends.
    SlotImport,
    /// Memcached's `flush_all`, when its delay is over.
    DelayedFlush,
    /// Runs or drops a stored part of a request across shards.
    StoredPart,
    /// Adds to the replication stream without changing a key.
    Stream,
}

impl Writer {
    /// The first reason for which this writer has to wait.
    #[inline]
    pub fn check(self, is_held: impl Fn(Hold) -> bool) -> Result<(), Hold> {
        use Hold::*;
        let holds: &[Hold] = match self {
            Writer::Expiry => &[Pause, Failover, Group, Loading, Import],
            Writer::CachingRead | Writer::BlockedClient => &[Pause, Failover, Group],
            Writer::Eviction => &[Pause, Failover, Group, Loading, Import, Site, Script],
            Writer::OtherSite | Writer::DelayedFlush => {
                &[Pause, Failover, Group, Script, KeysInTransit, Disk, Room]
            }
            Writer::StoredPart => &[Pause, Failover, Group, Script],
            Writer::SlotImport => &[Pause, Failover, Script],
            Writer::Stream => &[Failover, Group],
        };
        holds.iter().copied().find(|hold| is_held(*hold)).map_or(Ok(()), Err)
    }
}

/// The holds that the node and clients set.
#[derive(Clone, Copy, Default, Debug)]
pub struct WriteHolds {
    /// `CLIENT PAUSE`.
    pub pause: Option<Pause>,
    /// A failover is in progress, or a replica has to catch up.
    pub by_node: bool,
    /// This primary of a group has not heard from the others for a moment.
    pub by_group: bool,
    /// The disk has no room for writes until a rewrite or a snapshot has ended, or is too far behind them.
    pub by_room: bool,
    /// A shutdown waits for the replicas, at most until then.
    pub by_shutdown: Option<Mono>,
}

/// `CLIENT PAUSE`: its end, and whether it holds back reads as well as writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pause {
    pub until: Mono,
    pub includes_reads: bool,
}

impl Dataset {
    /// The `CLIENT PAUSE` that is in force.
    #[inline]
    pub fn client_pause(&self) -> Option<Pause> {
        self.write_holds.pause.filter(|pause| self.now.mono < pause.until)
    }

    #[inline]
    pub fn is_held(&self, hold: Hold) -> bool {
        let holds = &self.write_holds;
        match hold {
            Hold::Pause => self.client_pause().is_some() || holds.by_shutdown.is_some(),
            Hold::Failover => holds.by_node,
            Hold::Group => holds.by_group,
            Hold::Room => holds.by_room,
            Hold::Loading => self.loading,
            Hold::Import => self.config.import_mode,
            // The engine knows these. Expiry and reads, the writers that ask here, do not wait for them.
            Hold::Script | Hold::KeysInTransit | Hold::Disk | Hold::Slot(_) | Hold::Keys { .. } => false,
            Hold::Site | Hold::Backpressure | Hold::Break | Hold::Question | Hold::Replies => false,
        }
    }

    /// For writers within a command. The others ask `Engine::may_change`.
    pub fn may_change(&self, by: Writer) -> Result<(), Hold> {
        by.check(|hold| self.is_held(hold))
    }
}
