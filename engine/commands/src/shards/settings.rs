//! One configuration for all shards. The first one makes a change, with all that can fail, and the others follow in the
//! same order. Nothing is stored for that. This covers only what is no shared setting.

use bytes::Bytes;
use squall_resp::Args;

use crate::config::{Parameter, SetError};
use crate::config_change::config_set_error;
use crate::node_control::ConfigChange;
use crate::state::siblings::{Answer, Asker, Body, Change, Question};
use crate::{CommandResult, Config, Engine, LogLevel, NodeControl, ReplyTicket};

/// Refuses a CONFIG SET of what the shards' threads, folders and ports were made from.
pub(super) fn check_parameters(config: &Config, args: Args<'_>) -> CommandResult {
    let is_fixed = |name: &str| match name {
        "io-threads" | "dir" | "port" | "tls-port" | "tls-cluster" | "tls-replication" => true,
        _ => name.contains("-announce") && name.ends_with("-port"),
    };
    let mut changed = (2..args.len()).step_by(2).filter_map(|index| {
        Parameter::by_name(args.at(index))
            .filter(|it| args.get(index + 1) != Some(it.show(config).as_bytes()))
    });
    changed.find(|it| is_fixed(it.name)).map_or(Ok(()), |parameter| {
        let reason = "it can't be changed with 'shards' above 1".into();
        Err(config_set_error(SetError::Refused { name: parameter.name.into(), reason }))
    })
}

pub(super) fn send(engine: &mut Engine, change: Change) {
    engine.siblings.broadcast(&engine.config, &Body::Ask(None, Question::Change(change)));
}

/// The configuration has changed, and was `before`.
pub fn send_parameters(engine: &mut Engine, before: &Config) {
    let Some(shard) = engine.config.shard else { return };
    let changed = Parameter::all()
        .iter()
        .filter(|it| shard.index == 0 && it.is_of_one_server())
        .filter(|it| it.show(&engine.config) != it.show(before));
    let pairs: Vec<_> = changed.map(|it| (it.name.into(), it.show(&engine.config).into())).collect();
    if !pairs.is_empty() {
        send(engine, Change::Parameters(pairs));
    }
    super::memory::review(engine);
}

/// ACL LOAD has read this text.
pub fn send_users(engine: &mut Engine, text: &[u8]) {
    send(engine, Change::Users(Bytes::copy_from_slice(text)));
}

/// Replies OK when all shards have the changes so far.
pub fn confirm(engine: &mut Engine, ticket: ReplyTicket) {
    let own = Answer { reply: b"+OK\r\n".to_vec(), ..Answer::default() };
    engine.siblings.ask(&engine.config, Asker::Change(ticket), Question::Change(Change::Barrier), own);
}

pub(super) fn apply(engine: &mut Engine, node: &mut dyn NodeControl, change: &Change) {
    let mut result = Ok(());
    match change {
        Change::Parameters(pairs) => {
            let applied = ConfigChange { pairs: pairs.clone(), allows_protected: true }.apply(engine, node);
            result = applied.map_err(|error| String::from_utf8_lossy(&error.text()).into_owned());
        }
        Change::Users(text) => {
            let dismissed = engine.load_users(&engine.config.aclfile.clone(), text);
            result = dismissed.map(|ids| ids.into_iter().for_each(|id| node.close_client(engine, id)));
        }
        Change::Barrier => {}
    }
    if let Err(reason) = result {
        node.log(LogLevel::Warning, format!("A change of the first shard has no effect here: {reason}"));
    }
}
