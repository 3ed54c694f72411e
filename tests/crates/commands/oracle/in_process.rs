//! Squall in the same process, with the interface of [`super::Oracle`].

use bytes::BytesMut;
use squall_clock::{Mono, Nanos, Now};
use squall_commands::config::{Config, Protection};
use squall_commands::node_control::{
    BackupOrder, ClientControl, ClusterControl, ConfigChange, ConfigControl, FailoverRequest, GroupChange,
    LogLevel, MigrateRequest, NodeSection, PendingBytes, PersistenceControl, ProcessControl,
    ReplicationControl, ShutdownOptions, WaitAofTarget,
};
use squall_commands::{Client, ClientId, CommandResult, Dispatched, Engine, Session};
use squall_resp::{Args, Limits, OwnedArgs, Parsed, Protocol, Reply, RequestParser};

/// An engine with one client.
pub struct InProcessEngine {
    pub engine: Engine,
    client: Client,
}

impl InProcessEngine {
    pub fn start(protocol: Protocol) -> InProcessEngine {
        let config = Config { enable_debug_command: Protection::Yes, ..Config::default() };
        let mut engine = Engine::new(config, [7; 32], now());
        engine.data.propagation.feeds_replicas = true;
        let mut session = engine.open_session("127.0.0.1:1".to_owned(), "127.0.0.1:6379".to_owned());
        session.protocol = protocol;
        InProcessEngine { engine, client: Client::new(session) }
    }

    /// Sends a request and returns the exact bytes of its reply.
    pub fn ask(&mut self, args: &[Vec<u8>]) -> Vec<u8> {
        self.engine.data.now = now();
        let slices: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
        let owned = OwnedArgs::from_slices(&slices);
        let Client { session, output, .. } = &mut self.client;
        let dispatched = self.engine.dispatch(session, output, owned.as_args(), &mut UnreachableNode);
        assert_eq!(dispatched, Dispatched::Done, "no command is postponed");
        while self.engine.scripts.is_suspended() {
            self.engine.resume_script(&mut self.client, &mut UnreachableNode);
        }
        let mut slices = [std::io::IoSlice::new(&[]); 1_024];
        let count = self.client.output.slices(&mut slices);
        let reply = slices[..count].iter().flat_map(|slice| slice.iter().copied()).collect();
        self.client.output.clear();
        reply
    }

    /// The commands propagated since the last call.
    pub fn propagated(&mut self) -> Vec<Vec<Vec<u8>>> {
        let mut stream = BytesMut::from(&self.engine.data.propagation.take().unwrap_or_default()[..]);
        let (mut parser, mut commands) = (RequestParser::new(), Vec::new());
        while let Parsed::Command { consumed } = parser.parse(&stream, &Limits::default()).expect("requests")
        {
            commands.push(parser.args(&stream).iter().map(<[u8]>::to_vec).collect());
            let _ = stream.split_to(consumed);
        }
        commands
    }
}

/// The wall clock, which redis-server uses as well.
fn now() -> Now {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("after 1970");
    Now { mono: Mono(since.as_nanos() as u64), unix_us: since.as_micros() as u64 }
}

/// A node for tests that never access replication or persistence.
pub struct UnreachableNode;

macro_rules! out_of_place {
    ($($name:ident($($arg:ty),*) -> $result:ty;)*) => {
        $(fn $name(&mut self, $(_: $arg),*) -> $result {
            unreachable!("these tests keep to data")
        })*
    };
}

impl ReplicationControl for UnreachableNode {
    fn primary_session(&self) -> Option<&Session> {
        None
    }

    out_of_place! {
        replica_of(&mut Engine, &mut Session, Option<(String, u16)>, &mut Reply<'_>) -> CommandResult;
        failover(&mut Engine, &mut Session, FailoverRequest, &mut Reply<'_>) -> CommandResult;
        change_group(&mut Engine, &mut Session, GroupChange, &mut Reply<'_>) -> CommandResult;
        role(&Engine, &Session, &mut Reply<'_>) -> ();
        replconf(&mut Engine, &mut Session, Args<'_>, &mut Reply<'_>) -> CommandResult;
        psync(&mut Engine, &mut Session, Args<'_>, &mut Reply<'_>) -> CommandResult;
        wait(&mut Engine, &mut Session, u64, Option<Nanos>, &mut Reply<'_>) -> CommandResult;
        wait_aof(&mut Engine, &mut Session, WaitAofTarget, Option<Nanos>, &mut Reply<'_>) -> CommandResult;
        debug_change_replication_id(&mut Engine) -> ();
    }
}

impl PersistenceControl for UnreachableNode {
    fn drop_background_save(&mut self, _: &mut Engine) {}

    fn last_save(&self) -> u64 {
        unreachable!("these tests keep to data")
    }

    out_of_place! {
        backup(&mut Engine, &mut Session, BackupOrder, &mut Reply<'_>) -> CommandResult;
        save(&mut Engine, &mut Session, &mut Reply<'_>) -> CommandResult;
        background_save(&mut Engine, bool, &mut Reply<'_>) -> CommandResult;
        cancel_background_save(&mut Engine, &mut Reply<'_>) -> CommandResult;
        background_aof_rewrite(&mut Engine, &mut Reply<'_>) -> CommandResult;
        debug_load_aof(&mut Engine, &mut Session) -> CommandResult;
        debug_reload(&mut Engine, &mut Reply<'_>) -> CommandResult;
    }
}

impl ClusterControl for UnreachableNode {
    out_of_place! {
        cluster(&mut Engine, &mut Session, Args<'_>, &mut Reply<'_>) -> CommandResult;
        admit_redis_node(&mut Engine, &mut Session, &[u8]) -> bool;
        migrate(&mut Engine, &mut Session, MigrateRequest) -> ();
        publish_to_cluster(&mut Engine, bool, &[u8], &[u8]) -> ();
    }
}

impl ConfigControl for UnreachableNode {
    out_of_place! {
        config_changed(&mut Engine, &Config) -> ();
        config_set_deferred(&mut Engine, &mut Session, Config, ConfigChange) -> CommandResult;
        config_rewrite(&mut Engine, &mut Session) -> CommandResult;
        acl_load(&mut Engine, &mut Session) -> CommandResult;
        acl_save(&mut Engine, &mut Session) -> CommandResult;
    }
}

impl ClientControl for UnreachableNode {
    out_of_place! {
        close_client(&mut Engine, ClientId) -> ();
        unblock_client(&mut Engine, ClientId, bool) -> bool;
    }
}

impl ProcessControl for UnreachableNode {
    fn info(&self, _: &Engine, _: NodeSection, _: &mut String) {
        unreachable!("these tests keep to data")
    }

    fn pending_bytes(&self) -> PendingBytes {
        unreachable!("these tests keep to data")
    }

    fn log(&mut self, _: LogLevel, _: String) {}

    out_of_place! {
        shutdown(&mut Engine, &mut Session, ShutdownOptions) -> CommandResult;
        debug_sleep(Nanos) -> ();
        debug_crash() -> ();
        debug_restart(&mut Engine, &mut Session, bool, Nanos) -> ();
    }
}
