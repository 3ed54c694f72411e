//! Moves slots key by key, as `redis-cli --cluster reshard` does: the target opens the slot for import, the source
//! for migration, keys move in batches, and all nodes learn of the new owner, the target first. After an error it
//! continues from the current state until the slot has moved, as an operator would with `--cluster fix`.

use std::collections::BTreeMap;
use std::sync::Arc;

use squall_clock::{Mono, Nanos};
use squall_net::Host;
use squall_resp::Value;
use squall_sim::checkers::ClusterView;
use squall_sim::{Client, Testbed, TestbedHost};

use crate::nodes::node_client::{TIMEOUT, client};
use crate::nodes::roles::RoleDirectory;

/// Keys per MIGRATE.
const BATCH: &str = "10";
const MIGRATE_TIMEOUT_MS: &str = "2000";
/// The timeout for the reply to MIGRATE. It exceeds MIGRATE's own timeout, because the source replies only after the
/// target has.
const MIGRATE_WITHIN: Nanos = Nanos::from_secs(3);
const RETRY_DELAY: Nanos = Nanos::from_millis(200);

/// Moves slots for the operator until `deadline`.
pub(crate) struct SlotMover<'a, H: TestbedHost> {
    pub(crate) host: &'a H,
    pub(crate) roles: &'a RoleDirectory,
    pub(crate) deadline: Mono,
}

/// What the operator remembers of its attempts to move one slot.
#[derive(Default)]
struct Progress {
    has_failed: bool,
    /// The owner has reported that no key of the slot is left.
    has_moved_keys: bool,
}

impl<H: TestbedHost> SlotMover<'_, H> {
    /// Moves all slots of the range; false if the deadline passed first.
    pub(crate) async fn reshard(&self, from: &str, to: &str, slots: [u16; 2]) -> bool {
        let world = self.host.world();
        world.annotate(
            "operator",
            format_args!("moves slots {} to {} from {from} to {to}", slots[0], slots[1]),
        );
        for slot in slots[0]..=slots[1] {
            let mut progress = Progress::default();
            while !self.move_slot(from, to, slot, &mut progress).await {
                progress.has_failed = true;
                if self.host.now().mono >= self.deadline {
                    return false;
                }
                self.host.sleep_until(self.host.now().mono + RETRY_DELAY).await;
            }
        }
        world.annotate("operator", format_args!("slots {} to {} are moved", slots[0], slots[1]));
        true
    }

    /// Closes the slot without moving it, as `redis-cli --cluster fix` would. Repeats this until the deadline, because
    /// the command that opens the slot may still be on its way to a node that did not answer.
    pub(crate) async fn close(&self, slot: u16) {
        let number = slot.to_string();
        while self.host.now().mono < self.deadline {
            let views = self.roles.views();
            let is_open = |view: &ClusterView| {
                view.own_member().is_primary && view.own_member().open_slots.contains(&slot)
            };
            for (node, _) in views.iter().filter(|(_, view)| is_open(view)) {
                let mut client = client(self.host, node, TIMEOUT);
                let closed = send_ok(&mut client, &["CLUSTER", "SETSLOT", &number, "STABLE"]).await;
                let text = if closed { "obeys" } else { "does not obey" };
                self.host.world().annotate("operator", format_args!("{node} {text}: slot {slot} stays"));
            }
            self.host.sleep_until(self.host.now().mono + RETRY_DELAY).await;
        }
    }

    /// One attempt to move a slot; returns whether the slot has moved. A repeated attempt overwrites the keys that the
    /// previous one left at the target: the source still owns the slot, so its data is correct.
    async fn move_slot(&self, from: &str, to: &str, slot: u16, progress: &mut Progress) -> bool {
        let (Some(source), Some(target)) = (self.roles.resolve(from), self.roles.resolve(to)) else {
            return false;
        };
        let views = self.roles.views();
        let (Some(source_view), Some(target_view)) = (views.get(&source), views.get(&target)) else {
            return false;
        };
        let mut ends = SlotMove::new(self, &source, &target, slot);
        let owner = target_view.owner(slot).map(str::to_owned);
        if owner.as_deref() == Some(&target_view.myself)
            && source_view.owner(slot) == Some(&target_view.myself)
        {
            return ends.close_everywhere(&views, target_view).await;
        }
        if source_view.owner(slot) == Some(&source_view.myself) {
            let prepared = ends.tell_target("IMPORTING", &source_view.myself).await
                && ends.tell_source("MIGRATING", &target_view.myself).await;
            progress.has_moved_keys = prepared && ends.move_keys(&target, progress.has_failed).await;
            if !progress.has_moved_keys {
                return false;
            }
        }
        // A source that does not own the slot may have lost its disk, or be about to be replaced. Its shard still has the
        // keys then, and SETSLOT NODE would give the slot away without them.
        let is_given =
            [source_view, target_view].iter().any(|view| view.owner(slot) == Some(&target_view.myself));
        if !progress.has_moved_keys && !is_given {
            return false;
        }
        // The target first. Otherwise no node would own the slot for a while.
        ends.tell_target("NODE", &target_view.myself).await
            && ends.tell_source("NODE", &target_view.myself).await
    }
}

struct SlotMove<'a, H: TestbedHost> {
    mover: &'a SlotMover<'a, H>,
    source: Client<H>,
    target: Client<H>,
    slot: String,
}

impl<'a, H: TestbedHost> SlotMove<'a, H> {
    fn new(mover: &'a SlotMover<'a, H>, source: &str, target: &str, slot: u16) -> SlotMove<'a, H> {
        SlotMove {
            mover,
            source: client(mover.host, source, MIGRATE_WITHIN),
            target: client(mover.host, target, TIMEOUT),
            slot: slot.to_string(),
        }
    }

    async fn tell_target(&mut self, what: &str, id: &str) -> bool {
        send_ok(&mut self.target, &["CLUSTER", "SETSLOT", &self.slot, what, id]).await
    }

    async fn tell_source(&mut self, what: &str, id: &str) -> bool {
        send_ok(&mut self.source, &["CLUSTER", "SETSLOT", &self.slot, what, id]).await
    }

    /// Moves keys in batches until the slot is empty.
    async fn move_keys(&mut self, target: &str, again: bool) -> bool {
        let world = self.mover.host.world();
        let (ip, port) = (world.ip_of(target), world.address_of(target).port.to_string());
        while self.mover.host.now().mono < self.mover.deadline {
            let request: &[&[u8]] = &[b"CLUSTER", b"GETKEYSINSLOT", self.slot.as_bytes(), BATCH.as_bytes()];
            let Ok(Value::Array(keys)) = self.source.call(request).await else { return false };
            if keys.is_empty() {
                return true;
            }
            let login = self.mover.host.world().login();
            let mut request: Vec<&[u8]> =
                vec![b"MIGRATE", ip.as_bytes(), port.as_bytes(), b"", b"0", MIGRATE_TIMEOUT_MS.as_bytes()];
            if again {
                request.push(b"REPLACE");
            }
            request.extend(login.iter().flat_map(|user| [b"AUTH2", user.as_bytes(), user.as_bytes()]));
            request.push(b"KEYS");
            for key in &keys {
                let Value::Bulk(key) = key else { return false };
                request.push(key);
            }
            if !matches!(self.source.call(&request).await, Ok(Value::Simple(_))) {
                return false;
            }
        }
        false
    }

    /// Announces the new owner to all nodes that still have the slot open.
    async fn close_everywhere(
        &mut self,
        views: &BTreeMap<String, Arc<ClusterView>>,
        owner: &ClusterView,
    ) -> bool {
        let slot: u16 = self.slot.parse().expect("it was a number");
        for view in views.values().filter(|view| view.own_member().open_slots.contains(&slot)) {
            let Some(node) = self.mover.roles.machine_of(&view.myself) else { return false };
            let mut client = client(self.mover.host, &node, TIMEOUT);
            let request = ["CLUSTER", "SETSLOT", &self.slot, "NODE", &owner.myself];
            if view.own_member().is_primary && !send_ok(&mut client, &request).await {
                return false;
            }
        }
        true
    }
}

async fn send_ok(client: &mut Client<impl Host>, words: &[&str]) -> bool {
    let request: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
    matches!(client.call(&request).await, Ok(Value::Simple(ok)) if ok == "OK")
}
