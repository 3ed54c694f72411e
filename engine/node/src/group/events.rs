//! The events of Sentinel, which a member derives from the changes of its view of the group.
//!
//! A client library reacts to an event by asking for the primary and the replicas, and connects to whatever it is told.
//! So an event is published when the answers are of use, which is not always when the view changes:
//!
//! | change | events |
//! | --- | --- |
//! | Another member is the primary | `+sdown` and `+odown` for the former one, `+switch-master`, and `+slave` for each replica |
//! | An election takes long, or this member is cut off | `+sdown` and `+odown`, and `-sdown` and `-odown` if the same primary returns |
//! | A member joins | `+slave` |
//! | A replica stops serving reads or is removed, and serves them again | `+sdown`, and `-sdown` |

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_commands::group::{GroupMember, MemberState};
use squall_group::Address;
use squall_sentinel_format::{Instance, switch_message};

/// For how many `group-timeout`s the loss of the primary is kept from clients, in the hope of naming its successor. A
/// client that asks in vain sleeps for a second, or turns to the frozen primary and waits there.
const ELECTION_TIMEOUTS: u64 = 3;
/// For how many `group-timeout`s after an election no member that is down counts as back. The new primary reports every
/// member as online for two of them, even its dead predecessor, and clients would connect to that one.
const DOUBT_TIMEOUTS: u64 = 3;

/// What this member's subscribers have been told.
#[derive(Default)]
pub(crate) struct Announced {
    /// The last primary that this member has known, and its term.
    primary: Option<(Address, u64)>,
    /// Since when this member has known no primary.
    lost_at: Option<Mono>,
    /// Whether `+odown` has been published for that primary.
    is_primary_down: bool,
    replicas: BTreeSet<Address>,
    /// The end of the time that [`DOUBT_TIMEOUTS`] describes.
    doubts_until: Mono,
}

/// The channel and the message of each event, in order.
type Events = Vec<(&'static str, String)>;

impl Announced {
    /// Publishes what has changed in the engine's view of the group, and tells the engine which members are down.
    pub fn update(&mut self, engine: &mut Engine) {
        let mut events = Events::new();
        let primary =
            engine.group_view.members.iter().find(|member| member.is_primary).map(GroupMember::address);
        match primary {
            Some(primary) => {
                let former = self.note_primary(engine, &primary, &mut events);
                self.note_replicas(engine, &primary, former, &mut events);
            }
            None => self.note_loss(engine, &mut events),
        }
        for (channel, message) in events {
            engine.publish(channel.as_bytes(), message.as_bytes());
        }
    }

    /// Without a primary nothing is known of the replicas, so what has been said about them stands.
    fn note_loss(&mut self, engine: &Engine, events: &mut Events) {
        let Some((primary, _)) = self.primary.clone() else { return };
        let now = engine.data.now.mono;
        if now >= *self.lost_at.get_or_insert(now) + timeouts(engine, ELECTION_TIMEOUTS) {
            self.give_up(engine, primary, events);
        }
    }

    /// Announces that the primary is down, unless that has been done.
    fn give_up(&mut self, engine: &Engine, primary: Address, events: &mut Events) {
        if !std::mem::replace(&mut self.is_primary_down, true) {
            let primary = Instance::primary(&engine.config.group_name, primary);
            let majority = engine.group_view.members.len() / 2 + 1;
            events.push(("+sdown", primary.to_string()));
            events.push(("+odown", format!("{primary} #quorum {majority}/{majority}")));
        }
    }

    /// Returns the former primary, if this one has just replaced it.
    fn note_primary(&mut self, engine: &Engine, primary: &Address, events: &mut Events) -> Option<Address> {
        let name = &engine.config.group_name;
        let term = engine.group_view.term;
        self.lost_at = None;
        let (former, former_term) = self.primary.replace((primary.clone(), term))?;
        let is_replaced = former != *primary;
        if is_replaced || former_term != term {
            self.doubts_until = engine.data.now.mono + timeouts(engine, DOUBT_TIMEOUTS);
        }
        if is_replaced {
            // A replica cannot tell a planned failover from a failure, and some libraries hear only these events.
            self.give_up(engine, former.clone(), events);
            events.push(("+switch-master", switch_message(name, &former, primary)));
        } else if self.is_primary_down {
            let message = Instance::primary(name, primary.clone()).to_string();
            events.extend([("-sdown", message.clone()), ("-odown", message)]);
        }
        self.is_primary_down = false;
        is_replaced.then_some(former)
    }

    fn note_replicas(
        &mut self,
        engine: &mut Engine,
        primary: &Address,
        former: Option<Address>,
        events: &mut Events,
    ) {
        let now = engine.data.now.mono;
        let were_down = std::mem::take(&mut engine.down_members);
        let mut replicas = BTreeSet::new();
        let mut down = BTreeMap::new();
        for member in engine.group_view.members.iter().filter(|member| !member.is_primary) {
            let replica = member.address();
            let since = were_down.get(&replica).copied();
            let is_down = match member.state {
                // A member that is syncing or stalled answers, but refuses reads.
                MemberState::Silent | MemberState::Syncing | MemberState::Stalled => true,
                _ if former.as_ref() == Some(&replica) => true,
                MemberState::Online => since.is_some() && now < self.doubts_until,
                MemberState::Unknown => since.is_some(),
            };
            if is_down {
                down.insert(replica.clone(), since.unwrap_or(now));
            }
            replicas.insert(replica);
        }

        let mut announce = |channel, replica: &Address| {
            let primary = Instance::primary(&engine.config.group_name, primary.clone());
            events.push((channel, Instance::replica(replica.clone()).message_under(&primary)));
        };
        for replica in replicas.iter().filter(|it| former.is_some() || !self.replicas.contains(*it)) {
            announce("+slave", replica);
        }
        for replica in &replicas {
            match (were_down.contains_key(replica), down.contains_key(replica)) {
                (false, true) => announce("+sdown", replica),
                (true, false) => announce("-sdown", replica),
                _ => {}
            }
        }
        // Sentinel has no event for a replica that leaves.
        for left in
            self.replicas.difference(&replicas).filter(|it| *it != primary && !were_down.contains_key(*it))
        {
            announce("+sdown", left);
        }
        self.replicas = replicas;
        engine.down_members = down;
    }
}

fn timeouts(engine: &Engine, count: u64) -> Nanos {
    Nanos::from_millis(engine.config.group_timeout_ms.saturating_mul(count))
}
