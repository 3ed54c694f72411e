//! Connections that are refused when they open: over `maxclients`, or from another machine in protected mode.

use squall_base::is_local;
use squall_commands::Engine;

pub(crate) const TOO_MANY: &str = "ERR max number of clients reached";
const PROTECTED: &str = "DENIED Squall is running in protected mode: no password is set, so connections are \
accepted from this machine only. To accept others, set a password with 'requirepass', or turn protected mode \
off with 'CONFIG SET protected-mode no' from this machine, 'protected-mode no' in the configuration file, or \
'--protected-mode no' on the command line.";

/// Why a connection from `peer` is turned away, if it is.
pub(crate) fn refusal(engine: &Engine, peer: &str) -> Option<&'static str> {
    let config = &engine.config;
    // A client goes to the first shard that has fewest, which is full only if all are.
    let clients_max = match config.shard {
        Some(shard) => config.maxclients.saturating_sub(shard.index.into()).div_ceil(shard.count.into()),
        None => config.maxclients,
    };
    if engine.clients.counted_len(&engine.config, &engine.process_info) >= clients_max as usize {
        return Some(TOO_MANY);
    }
    let open = !config.protected_mode || !engine.acl.default_user_needs_no_auth() || is_local(peer);
    if open { None } else { Some(PROTECTED) }
}
