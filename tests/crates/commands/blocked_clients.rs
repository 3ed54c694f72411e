//! Blocked clients compared with a simple model.

use bytes::Bytes;
use proptest::prelude::*;
use squall_clock::Mono;
use squall_commands::ClientId;
use squall_commands::table::CommandId;
use squall_dataset::blocked_clients::{BlockedClient, BlockedClients, KeyWait};
use squall_resp::OwnedArgs;
use squall_store::DataType;

#[derive(Clone, Debug)]
enum Step {
    Insert(u64, Vec<u8>, Option<u64>),
    Remove(u64),
    Mark(u8),
    MarkAll,
    TakeReady,
}

fn step() -> impl Strategy<Value = Step> {
    let keys = prop::collection::vec(0..5u8, 1..4);
    prop_oneof![
        4 => (0..6u64, keys, prop::option::of(0..9u64)).prop_map(|(client, keys, deadline)| Step::Insert(client, keys, deadline)),
        2 => (0..6u64).prop_map(Step::Remove),
        2 => (0..6u8).prop_map(Step::Mark),
        1 => Just(Step::MarkAll),
        2 => Just(Step::TakeReady),
    ]
}

/// A simple model: a list of blocked clients in order of arrival, and a list of ready keys.
#[derive(Default)]
struct Model {
    waiting: Vec<(u64, Vec<u8>, Option<u64>)>,
    ready: Vec<u8>,
}

impl Model {
    fn mark(&mut self, key: u8) {
        let is_waited_for = self.waiting.iter().any(|(_, keys, _)| keys.contains(&key));
        if is_waited_for && !self.ready.contains(&key) {
            self.ready.push(key);
        }
    }
}

proptest! {
    #[test]
    fn clients_are_served_in_order_of_arrival(steps in prop::collection::vec(step(), 0..60)) {
        let (mut waiting, mut model) = (BlockedClients::new(2), Model::default());
        for step in steps {
            match step {
                Step::Insert(client, _, _) if waiting.contains(ClientId(client)) => {}
                Step::Insert(client, keys, deadline) => {
                    let wait = KeyWait { kind: DataType::List, unblocks_on_key_loss: false, deadline: deadline.map(Mono) };
                    let names: Vec<[u8; 1]> = keys.iter().map(|key| [*key]).collect();
                    let names = names.iter().map(|name| &name[..]);
                    let blocked = BlockedClient::of(1, CommandId(0), OwnedArgs::default(), wait, names);
                    waiting.insert(ClientId(client), blocked);
                    model.waiting.push((client, keys, deadline));
                }
                Step::Remove(client) => {
                    let was = model.waiting.iter().any(|(id, _, _)| *id == client);
                    prop_assert_eq!(waiting.remove(ClientId(client)).is_some(), was);
                    model.waiting.retain(|(id, _, _)| *id != client);
                }
                Step::Mark(key) => {
                    waiting.mark_ready(1, &[key]);
                    model.mark(key);
                }
                Step::MarkAll => {
                    waiting.mark_all_ready(1);
                    (0..6).for_each(|key| model.mark(key));
                }
                Step::TakeReady => {
                    let expected = (!model.ready.is_empty()).then(|| model.ready.remove(0));
                    prop_assert_eq!(waiting.pop_ready_key(), expected.map(|key| (1, Bytes::copy_from_slice(&[key]))));
                }
            }
            for key in 0..6u8 {
                prop_assert_eq!(waiting.next_to_serve(1, &[key], None, &mut 0), None);
                let mut from = 0;
                let next = || waiting.next_to_serve(1, &[key], Some(DataType::List), &mut from);
                let told: Vec<u64> = std::iter::from_fn(next).map(|id| id.0).collect();
                let known = model.waiting.iter().filter(|(_, keys, _)| keys.contains(&key));
                prop_assert_eq!(told, known.map(|(id, _, _)| *id).collect::<Vec<_>>());
            }
            let first = model.waiting.iter().filter_map(|(_, _, deadline)| *deadline).min();
            prop_assert_eq!(waiting.next_deadline(), first.map(Mono));
            prop_assert_eq!(waiting.is_empty(), model.waiting.is_empty());
        }
    }
}
