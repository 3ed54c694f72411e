//! Which sentinels have been replaced, and are forgotten. A new pod has another address and another id than the one before it. If
//! both counted, the running sentinels would soon be no majority: they could neither fail over nor give the primary its lease.
//!
//! Silence alone does not show that a sentinel is gone, and a minority that forgot the others could elect a leader. So a replica set
//! has as many *seats* as sentinels have run at the same time, and only those in excess of the seats are forgotten.

use squall_base::LogLevel;
use squall_clock::Nanos;

use crate::core::Core;
use crate::peer::Peers;
use crate::replica_set::ReplicaSet;

impl ReplicaSet {
    /// Counts the seats, and forgets the longest silent sentinel if another has taken its seat.
    pub fn forget_replaced_peer(&mut self, core: &mut Core, peers: &Peers) {
        let now = core.now.mono;
        let answers = |id: &str| {
            peers.get(id).is_some_and(|peer| {
                peer.link.is_open() && peer.health.silence(true, now) <= core.timings.ping_period()
            })
        };
        let running = 1 + self.opinions.keys().filter(|id| answers(id)).count();
        let known = 1 + self.opinions.len();
        self.seats = self.seats.max(running);
        // One newcomer must not turn the small side of a partition into a majority.
        let may_forget = running == self.seats || running > known / 2;
        if known <= self.seats || !may_forget || self.settings.is_redis_compatible {
            return;
        }
        // A sentinel that cannot be dialled may still say hello through the servers.
        let silence_max = Nanos(2 * core.timings.publish_period().0);
        let silent = self
            .opinions
            .iter()
            .filter(|(id, opinion)| !answers(id) && now.since(opinion.hello_at) > silence_max);
        let Some(id) = silent.min_by_key(|(_, opinion)| opinion.hello_at).map(|(id, _)| id.clone()) else {
            return;
        };
        self.event_of_peer(core, LogLevel::Notice, "-dup-sentinel", &id, peers);
        self.opinions.remove(&id);
        core.changed();
    }
}
