//! Events: a line of the log, a message to subscribers, and for warnings a run of the notification script.

use squall_base::{Address, LogLevel};
use squall_sentinel_format::Instance;

use crate::core::Core;
use crate::peer::Peers;
use crate::replica_set::ReplicaSet;

impl Core {
    /// An event about no replica set. Subscribers get it on the channel of its name.
    pub fn event(&mut self, level: LogLevel, name: &str, text: &str) {
        let line = if text.is_empty() { name.to_owned() } else { format!("{name} {text}") };
        self.log(level, line);
        if level > LogLevel::Debug {
            self.publish(name, text);
        }
    }
}

impl ReplicaSet {
    /// An event of this replica set.
    pub fn event(&self, core: &mut Core, level: LogLevel, name: &str, text: &str) {
        core.event(level, name, text);
        if level == LogLevel::Warning && !self.settings.notification_script.is_empty() {
            let arguments = vec![name.to_owned(), text.to_owned()];
            core.schedule_script(&self.settings.notification_script, arguments);
        }
    }

    /// An event about the primary. `more` begins with a blank, or is empty.
    pub fn event_of_primary(&self, core: &mut Core, level: LogLevel, name: &str, more: &str) {
        let text = format!("{}{more}", self.shown_primary(core));
        self.event(core, level, name, &text);
    }

    /// An event about the primary or a replica.
    pub fn event_of_server(
        &self,
        core: &mut Core,
        level: LogLevel,
        name: &str,
        address: &Address,
        more: &str,
    ) {
        if *address == self.primary {
            return self.event_of_primary(core, level, name, more);
        }
        let text =
            Instance::replica(self.shown(core, address)).message_under(&self.shown_primary(core)) + more;
        self.event(core, level, name, &text);
    }

    /// An event about another sentinel.
    pub fn event_of_peer(&self, core: &mut Core, level: LogLevel, name: &str, id: &str, peers: &Peers) {
        let Some(peer) = peers.get(id) else { return };
        let text = Instance::sentinel(id, peer.address.clone()).message_under(&self.shown_primary(core));
        self.event(core, level, name, &text);
    }

    fn shown_primary(&self, core: &Core) -> Instance {
        Instance::primary(&self.name, self.shown(core, &self.primary))
    }
}
