//! The node of a private engine. Handlers take one as an argument, but no command that runs on lent keys calls it.

use squall_clock::Nanos;
use squall_resp::{Args, Reply};

use crate::node_control::*;
use crate::{ClientId, CommandResult, Config, Engine, Session};

pub(super) struct NoNode;

/// Implements methods, given by the types of their receiver and their arguments, that are never called.
macro_rules! never_called {
    ($( $name:ident($receiver:ty $(, $argument:ty)*) $(-> $result:ty)?; )*) => {$(
        fn $name(self: $receiver $(, _: $argument)*) $(-> $result)? {
            unreachable!("a command on lent keys needs no node")
        }
    )*};
}

impl ReplicationControl for NoNode {
    never_called! {
        replica_of(&mut Self, &mut Engine, &mut Session, Option<(String, u16)>, &mut Reply<'_>) -> CommandResult;
        failover(&mut Self, &mut Engine, &mut Session, FailoverRequest, &mut Reply<'_>) -> CommandResult;
        change_group(&mut Self, &mut Engine, &mut Session, GroupChange, &mut Reply<'_>) -> CommandResult;
        role(&mut Self, &Engine, &Session, &mut Reply<'_>);
        replconf(&mut Self, &mut Engine, &mut Session, Args<'_>, &mut Reply<'_>) -> CommandResult;
        psync(&mut Self, &mut Engine, &mut Session, Args<'_>, &mut Reply<'_>) -> CommandResult;
        wait(&mut Self, &mut Engine, &mut Session, u64, Option<Nanos>, &mut Reply<'_>) -> CommandResult;
        wait_aof(&mut Self, &mut Engine, &mut Session, WaitAofTarget, Option<Nanos>, &mut Reply<'_>) -> CommandResult;
        primary_session(&Self) -> Option<&Session>;
        debug_change_replication_id(&mut Self, &mut Engine);
    }
}

impl PersistenceControl for NoNode {
    never_called! {
        save(&mut Self, &mut Engine, &mut Session, &mut Reply<'_>) -> CommandResult;
        background_save(&mut Self, &mut Engine, bool, &mut Reply<'_>) -> CommandResult;
        cancel_background_save(&mut Self, &mut Engine, &mut Reply<'_>) -> CommandResult;
        drop_background_save(&mut Self, &mut Engine);
        backup(&mut Self, &mut Engine, &mut Session, BackupOrder, &mut Reply<'_>) -> CommandResult;
        last_save(&Self) -> u64;
        background_aof_rewrite(&mut Self, &mut Engine, &mut Reply<'_>) -> CommandResult;
        debug_load_aof(&mut Self, &mut Engine, &mut Session) -> CommandResult;
        debug_reload(&mut Self, &mut Engine, &mut Reply<'_>) -> CommandResult;
    }
}

impl ClusterControl for NoNode {
    never_called! {
        cluster(&mut Self, &mut Engine, &mut Session, Args<'_>, &mut Reply<'_>) -> CommandResult;
        admit_redis_node(&mut Self, &mut Engine, &mut Session, &[u8]) -> bool;
        migrate(&mut Self, &mut Engine, &mut Session, MigrateRequest);
        publish_to_cluster(&mut Self, &mut Engine, bool, &[u8], &[u8]);
    }
}

impl ConfigControl for NoNode {
    never_called! {
        config_changed(&mut Self, &mut Engine, &Config);
        config_set_deferred(&mut Self, &mut Engine, &mut Session, Config, ConfigChange) -> CommandResult;
        config_rewrite(&mut Self, &mut Engine, &mut Session) -> CommandResult;
        acl_load(&mut Self, &mut Engine, &mut Session) -> CommandResult;
        acl_save(&mut Self, &mut Engine, &mut Session) -> CommandResult;
    }
}

impl ClientControl for NoNode {
    never_called! {
        close_client(&mut Self, &mut Engine, ClientId);
        unblock_client(&mut Self, &mut Engine, ClientId, bool) -> bool;
    }
}

impl ProcessControl for NoNode {
    never_called! {
        info(&Self, &Engine, NodeSection, &mut String);
        pending_bytes(&Self) -> PendingBytes;
        log(&mut Self, LogLevel, String);
        shutdown(&mut Self, &mut Engine, &mut Session, ShutdownOptions) -> CommandResult;
        debug_sleep(&mut Self, Nanos);
        debug_crash(&mut Self);
        debug_restart(&mut Self, &mut Engine, &mut Session, bool, Nanos);
    }
}
