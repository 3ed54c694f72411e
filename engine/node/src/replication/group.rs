//! Replication within a group that elects its primary: the roles that the group assigns, and the records that
//! its protocol writes into the stream. The record that opens a term changes the replication id, so a
//! member's position tells in which term its data ends.

use bytes::BytesMut;
use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_lineage::{FollowReason, History, Order, Plain};
use squall_replication::{Position, ReplId, ReplOffset};
use squall_resp::{Args, encode_command};

use super::authority::{Authority, GroupSide};
use super::cluster::ClusterSide;
use super::dataset_id::DatasetId;
use super::plain::PlainSide;
use super::role::{Role, UNKNOWN_PRIMARY};
use super::{Replication, fresh_id};
use crate::effect::{Effects, LinkId};
use crate::probes::Probe;

/// The id of an empty dataset that has no history yet.
const NO_HISTORY: [u8; 20] = [0; 20];

impl Replication {
    /// The dataset is about to be loaded, and the primary is not known yet.
    pub fn will_follow_group(&mut self, engine: &mut Engine) {
        self.will_follow(engine, Some(Address::new(UNKNOWN_PRIMARY.0, UNKNOWN_PRIMARY.1)));
    }

    /// No primary is known: this member follows no stream and takes no writes.
    pub fn await_primary(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if !self.primary.has_backlog() {
            // Empty members share one id, so they can continue each other's history without a full sync. A
            // member with data needs an id of its own: at the same position, the others would count as having
            // that data.
            let id = if engine.has_data() { fresh_id(engine) } else { ReplId::from_random(NO_HISTORY) };
            self.primary.restore(Position { id, offset: ReplOffset(0) });
        }
        self.primary.detach_replicas();
        self.change_role(engine, effects, Order::Wait);
        self.serve(engine, effects);
    }

    /// The group has taken this member's primary away, or its own lead.
    pub fn lose_primary(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if !self.is_following() {
            effects.probe(Probe::Demoted);
        }
        self.await_primary(engine, effects);
    }

    /// Keeps the link to the primary while either end is busy. A group gives a silent link up within seconds, so each
    /// long command would otherwise make a full sync begin again.
    pub fn excuse_silence(&mut self, engine: &Engine, now: Mono) {
        if let Some(link) = self.role.link_mut() {
            link.replica.excuse_silence(Nanos::from_millis(engine.config.group_busy_timeout_ms), now);
        }
    }

    /// Whether this member has followed nobody since [`Self::await_primary`].
    pub fn awaits_primary(&self) -> bool {
        matches!(self.role, Role::Waiting { .. })
    }

    /// Follows the elected primary. `is_member` tells whether this server has had the group's data before.
    pub fn follow_member(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        primary: Address,
        is_member: bool,
    ) {
        self.primary.detach_replicas();
        self.change_role(engine, effects, Order::Follow(primary, FollowReason::Elected { is_member }));
        self.serve(engine, effects);
    }

    /// This member has been elected. Its history continues under the id of the new term; replicas with one of
    /// the earlier ids can continue.
    pub fn lead(&mut self, engine: &mut Engine, effects: &mut Effects, id: ReplId, earlier: Vec<Position>) {
        self.change_role(engine, effects, Order::Lead(History::Term(id)));
        self.primary.set_earlier(earlier);
        effects.probe(Probe::Promoted);
    }

    /// Sets the ids of the group's earlier terms, from which replicas can continue.
    pub fn set_earlier_terms(&mut self, earlier: Vec<Position>) {
        self.primary.set_earlier(earlier);
    }

    /// Ends what only a plain server does, because the group decides on this one's role from now on.
    pub fn enter_group(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.change_authority(|authority| match authority {
            Authority::Plain(side) => Authority::Group(Box::new(side.into_member(engine, effects))),
            other => other,
        });
        engine.node_status.is_cut_off = false;
        self.publish_role(engine);
        self.decide_on_writes(engine);
    }

    /// Makes this former member a plain replica of `heir`, or else a plain primary. Its history goes on under the same id.
    pub fn leave_group(&mut self, engine: &mut Engine, effects: &mut Effects, heir: Option<Address>) {
        self.change_authority(|authority| {
            let Authority::Group(side) = authority else { return authority };
            let GroupSide { mut decisions, mut file } = *side;
            decisions.begin_anew();
            // The file may still have a record from before the group.
            file.outdate();
            let mut side = PlainSide::new(decisions, file, engine.data.now.mono);
            side.may_return_to_group = true;
            Authority::Plain(Box::new(side))
        });
        self.primary.detach_members();
        let aux = self.snapshot_aux(engine);
        self.load_lineage(engine, Some(&aux));
        match heir {
            Some(heir) => self.change_role(engine, effects, Order::Follow(heir, FollowReason::Ordered)),
            None => {
                self.tell(engine, effects, Plain::record_role);
                self.save_decisions(engine, effects);
            }
        }
        self.serve(engine, effects);
    }

    fn change_authority(&mut self, change: impl FnOnce(Authority) -> Authority) {
        let placeholder = Authority::Cluster(ClusterSide::default());
        self.authority = change(std::mem::replace(&mut self.authority, placeholder));
    }

    /// Writes a record of the group's protocol into the stream, and returns the offsets before and after it.
    pub fn write_record(&mut self, engine: &mut Engine, effects: &mut Effects, record: &str) -> (u64, u64) {
        let begin = self.offset();
        let mut unit = BytesMut::new();
        // In the form of GETACK the record is harmless to a replica outside the group, which merely
        // acknowledges it.
        encode_command(&mut unit, [&b"REPLCONF"[..], b"GETACK", record.as_bytes()].into_iter());
        self.primary.feed(unit.freeze(), 1, engine.data.now.mono);
        self.last_write = self.offset();
        self.serve(engine, effects);
        (begin, self.offset())
    }

    /// Names the dataset after the group. All members have one dataset, wherever its first key was written.
    pub fn belong_to_group(&mut self, group: ReplId) {
        // Later records keep the name of the dataset that the group was founded with.
        if self.dataset_id.is_none_or(|id| id.name != group) {
            self.dataset_id = Some(DatasetId::new(group).replacing(self.dataset_id));
        }
    }

    /// Gives this member's data a history of its own, which no other member can continue or rewind.
    pub fn forget_history(&mut self, engine: &mut Engine) {
        let position = Position { id: fresh_id(engine), offset: ReplOffset(self.offset()) };
        self.primary.adopt_history(position, engine.data.now.mono);
    }

    /// The stream goes on under another id from here on.
    pub fn rename_stream(&mut self, effects: &mut Effects, id: ReplId) {
        if self.primary.history().id != id {
            if let Some(link) = self.role.link_mut() {
                link.replica.rename(id);
            }
            self.primary.change_replication_id(id);
            effects.probe(Probe::HistoryRenamed);
        }
    }

    /// The offset that has to be committed before a reply may show the data. At the primary that is the end
    /// of the last write, so that reads do not wait for pings. At a replica it is the whole stream.
    pub fn shown_offset(&self) -> u64 {
        if self.is_following() { self.offset() } else { self.last_write }
    }

    /// The link over which the stream of this member's primary arrives.
    pub fn stream_link(&self) -> Option<LinkId> {
        self.role.link().filter(|link| link.is_streaming())?.id()
    }
}

/// The record in a unit of the stream, if it is one of a group's protocol.
pub(super) fn record_in(args: Args<'_>) -> Option<&str> {
    let is_question = args.len() == 3
        && args.at(0).eq_ignore_ascii_case(b"replconf")
        && args.at(1).eq_ignore_ascii_case(b"getack");
    let text = args.get(2).filter(|text| is_question && text.starts_with(b"group:"))?;
    std::str::from_utf8(text).ok()
}
