//! The pub/sub family: messages between clients, which are not stored.
//!
//! `subscribe.rs` has the commands that change subscriptions, `publish.rs` PUBLISH, SPUBLISH and PUBSUB.
//! Keyspace events come from `squall_dataset::notifications`; `slot_moves.rs` leaves out those of keys that move.

mod publish;
mod slot_moves;
mod subscribe;

use crate::Command;
use crate::context::ServerHandler;
pub use crate::state::message::Message;
pub use crate::state::subscriptions::{SubscriptionCounts, SubscriptionKind, Subscriptions};
use crate::table::{Argument, Flag, Footprint, Group, KeyFlag, KeySpec, Operands};
use publish::*;
use subscribe::*;

const SUBSCRIBE: &[Flag] =
    &[Flag::DenyOom, Flag::PubSub, Flag::NoScript, Flag::Loading, Flag::Stale, Flag::WhileSubscribed];
const UNSUBSCRIBE: &[Flag] =
    &[Flag::PubSub, Flag::NoScript, Flag::Loading, Flag::Stale, Flag::WhileSubscribed];
const PUBLISH: &[Flag] = &[Flag::PubSub, Flag::Loading, Flag::Stale, Flag::Fast];
const INSPECT: &[Flag] = &[Flag::PubSub, Flag::Loading, Flag::Stale];
/// Shard channels are routed like keys.
const SHARD_CHANNEL: &[KeySpec] = &[KeySpec::one(1, &[KeyFlag::NotKey])];
const SHARD_CHANNELS: &[KeySpec] = &[KeySpec::rest(1, &[KeyFlag::NotKey])];

const fn command(name: &'static str, arity: i32, handler: ServerHandler, flags: &[Flag]) -> Command {
    Command::new(name, arity, handler).group(Group::PubSub).flags(flags)
}

pub const COMMANDS: &[Command] = &[
    command("subscribe", -2, subscribe, SUBSCRIBE)
        .since("2.0.0")
        .complexity("O(N) where N is the number of channels.")
        .summary("Subscribes to channels.")
        .arguments(&[Argument::string("channel").multiple()])
        .operands(Operands::Channels),
    command("unsubscribe", -1, unsubscribe, UNSUBSCRIBE)
        .since("2.0.0")
        .complexity("O(N) where N is the number of channels.")
        .summary("Unsubscribes from channels, by default from all.")
        .arguments(&[Argument::string("channel").optional().multiple()]),
    command("psubscribe", -2, psubscribe, SUBSCRIBE)
        .since("2.0.0")
        .complexity("O(N) where N is the number of patterns.")
        .summary("Subscribes to the channels that match patterns.")
        .arguments(&[Argument::pattern("pattern").multiple()])
        .operands(Operands::ChannelPatterns),
    command("punsubscribe", -1, punsubscribe, UNSUBSCRIBE)
        .since("2.0.0")
        .complexity("O(N) where N is the number of patterns.")
        .summary("Unsubscribes from patterns, by default from all.")
        .arguments(&[Argument::pattern("pattern").optional().multiple()]),
    command("ssubscribe", -2, ssubscribe, SUBSCRIBE)
        .keys(SHARD_CHANNELS)
        .since("7.0.0")
        .complexity("O(N) where N is the number of shard channels.")
        .summary("Subscribes to shard channels.")
        .arguments(&[Argument::string("shardchannel").multiple()])
        .operands(Operands::Channels),
    command("sunsubscribe", -1, sunsubscribe, UNSUBSCRIBE)
        .keys(SHARD_CHANNELS)
        .since("7.0.0")
        .complexity("O(N) where N is the number of shard channels.")
        .summary("Unsubscribes from shard channels, by default from all.")
        .arguments(&[Argument::string("shardchannel").optional().multiple()]),
    command("publish", 3, publish, PUBLISH)
        .footprint(Footprint::Message)
        .since("2.0.0")
        .complexity("O(N+M) where N is the number of listeners and M the number of patterns.")
        .summary("Publishes a message to a channel.")
        .arguments(&[Argument::string("channel"), Argument::string("message")])
        .with_flag(Flag::PausedWithWrites)
        .operands(Operands::Message),
    command("spublish", 3, spublish, PUBLISH)
        .keys(SHARD_CHANNEL)
        .since("7.0.0")
        .complexity("O(N) where N is the number of listeners.")
        .summary("Publishes a message to a shard channel.")
        .arguments(&[Argument::string("shardchannel"), Argument::string("message")])
        .with_flag(Flag::PausedWithWrites)
        .operands(Operands::Message),
    Command::container("pubsub", PUBSUB)
        .group(Group::PubSub)
        .since("2.8.0")
        .summary("Information about channels and subscribers."),
];

const PUBSUB: &[Command] = &[
    command("channels", -2, channels, INSPECT)
        .since("2.8.0")
        .complexity("O(N) where N is the number of active channels.")
        .summary("Returns the channels with subscribers.")
        .arguments(&[Argument::pattern("pattern").optional()]),
    Command::help().group(Group::PubSub).since("6.2.0"),
    command("numpat", 2, numpat, INSPECT)
        .since("2.8.0")
        .summary("Returns the number of different patterns with subscribers."),
    command("numsub", -2, numsub, INSPECT)
        .since("2.8.0")
        .complexity("O(N) where N is the number of channels.")
        .summary("Returns the number of subscribers of channels, without those of patterns.")
        .arguments(&[Argument::string("channel").optional().multiple()]),
    command("shardchannels", -2, shardchannels, INSPECT)
        .since("7.0.0")
        .complexity("O(N) where N is the number of active shard channels.")
        .summary("Returns the shard channels with subscribers.")
        .arguments(&[Argument::pattern("pattern").optional()]),
    command("shardnumsub", -2, shardnumsub, INSPECT)
        .since("7.0.0")
        .complexity("O(N) where N is the number of shard channels.")
        .summary("Returns the number of subscribers of shard channels.")
        .arguments(&[Argument::string("shardchannel").optional().multiple()]),
];
