//! The indexes of subscriptions compared with a plain set.

use std::collections::BTreeSet;

use proptest::prelude::*;
use squall_commands::ClientId;
use squall_commands::pubsub::{SubscriptionKind, Subscriptions};
use squall_store::slot_of;

#[derive(Clone, Debug)]
enum Step {
    Add(u64, u8, u8),
    Remove(u64, u8, u8),
    Forget(u64),
    LeaveSlot(u8),
}

const SCOPES: [SubscriptionKind; 3] =
    [SubscriptionKind::Channel, SubscriptionKind::Pattern, SubscriptionKind::ShardChannel];

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..4u64, 0..3u8, 0..4u8).prop_map(|(client, kind, name)| Step::Add(client, kind, name)),
        2 => (0..4u64, 0..3u8, 0..4u8).prop_map(|(client, kind, name)| Step::Remove(client, kind, name)),
        1 => (0..4u64).prop_map(Step::Forget),
        1 => (0..4u8).prop_map(Step::LeaveSlot),
    ]
}

proptest! {
    /// Compares with a plain set of (client, kind, name).
    #[test]
    fn indexes_by_channel_and_by_client_agree(steps in prop::collection::vec(step(), 0..60)) {
        let (mut subscriptions, mut model) = (Subscriptions::default(), BTreeSet::new());
        for step in steps {
            match step {
                Step::Add(client, kind, name) => {
                    let fresh = subscriptions.add(ClientId(client), SCOPES[usize::from(kind)], &[name]);
                    prop_assert_eq!(fresh, model.insert((client, kind, name)));
                }
                Step::Remove(client, kind, name) => {
                    let was = subscriptions.remove(ClientId(client), SCOPES[usize::from(kind)], &[name]);
                    prop_assert_eq!(was, model.remove(&(client, kind, name)));
                }
                Step::Forget(client) => {
                    subscriptions.forget(ClientId(client));
                    model.retain(|(other, _, _)| *other != client);
                }
                Step::LeaveSlot(name) => {
                    let removed = subscriptions.remove_slot(slot_of(&[name]));
                    let before = model.len();
                    model.retain(|(_, kind, other)| *kind != 2 || *other != name);
                    prop_assert_eq!(removed.len(), before - model.len());
                }
            }
            for kind in 0..3u8 {
                for name in 0..4u8 {
                    let told = subscriptions.listeners(SCOPES[usize::from(kind)], &[name]).map(|id| id.0);
                    let known = model.iter().filter(|(_, s, n)| (*s, *n) == (kind, name)).map(|(id, _, _)| *id);
                    prop_assert_eq!(told.collect::<BTreeSet<_>>(), known.collect::<BTreeSet<_>>());
                }
            }
            let clients: BTreeSet<u64> = model.iter().map(|(client, _, _)| *client).collect();
            prop_assert_eq!(subscriptions.clients(), clients.len());
            let total: usize = clients.iter().map(|id| subscriptions.counts_of(ClientId(*id)).total()).sum();
            prop_assert_eq!(total, model.len());
            let channels: BTreeSet<_> = model.iter().map(|(_, kind, name)| (kind, name)).collect();
            prop_assert_eq!(subscriptions.counts().total(), channels.len());
        }
    }
}

#[test]
fn the_subscriptions_of_a_lost_slot_count_no_more() {
    let (mut subscriptions, client) = (Subscriptions::default(), ClientId(1));
    subscriptions.add(client, SubscriptionKind::Channel, b"stays");
    let before = (subscriptions.heap_bytes(), subscriptions.size_of(client));
    subscriptions.add(client, SubscriptionKind::ShardChannel, b"moves");
    subscriptions.remove_slot(slot_of(b"moves"));
    assert_eq!((subscriptions.heap_bytes(), subscriptions.size_of(client)), before);
}
