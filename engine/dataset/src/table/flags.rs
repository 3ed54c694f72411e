//! Flags of a command, which COMMAND shows and the dispatcher checks, and categories for ACL rules.

use super::flag_set::flag_set;

/// Properties of a command. COMMAND uses the same names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Flag {
    Write,
    ReadOnly,
    DenyOom,
    Admin,
    PubSub,
    NoScript,
    Blocking,
    Loading,
    Stale,
    SkipMonitor,
    SkipSlowlog,
    Asking,
    Fast,
    NoAuth,
    MayReplicate,
    NoAsyncLoading,
    NoMulti,
    /// The command may be called without keys (scripts).
    NoMandatoryKeys,
    AllowBusy,
    ScriptRunner,
    /// The key specs do not find every key. Clients have to use COMMAND GETKEYS.
    MovableKeys,

    // COMMAND does not show the others.
    /// The arguments may contain a password, so MONITOR and SLOWLOG hide them.
    Secret,
    /// The command is not queued after MULTI.
    NeverQueued,
    /// MONITOR shows the command after it was executed (EXEC after its commands).
    MonitorAfter,
    /// A subscribed RESP2 client may send the command.
    WhileSubscribed,
    /// EXEC: what is checked for a request is checked for the queued commands.
    RunsTransaction,
    /// PING fails while a primary cannot keep writes, so that a Sentinel replaces it.
    ReportsDisk,
    /// CLIENT PAUSE ALL does not hold the command back.
    EndsPause,
    /// CLIENT PAUSE WRITE holds it back: it may store a cache, or is replicated.
    PausedWithWrites,
    /// CLIENT CACHING applies to the next command after these subcommands.
    KeepsCachingChoice,
    /// The server may sleep after the command, which counts as its time.
    Sleeps,
    /// In a busy script, the command sees the time go on.
    ReadsClock,
    /// MIGRATE runs where its keys are while their slot moves.
    SendsKeys,
    /// Any node can answer the call with the cursor 0.
    ScansCluster,
    /// The command may access every key of the selected database.
    WholeDatabase,
    /// The command accesses every database.
    AllDatabases,
    /// A read that is answered also at a site without a dataset.
    WithoutDataset,
}

// The flags that COMMAND shows. The others have no name.
flag_set!(Flags(u64) of Flag::SHOWN {
    Write => "write",
    ReadOnly => "readonly",
    DenyOom => "denyoom",
    Admin => "admin",
    PubSub => "pubsub",
    NoScript => "noscript",
    Blocking => "blocking",
    Loading => "loading",
    Stale => "stale",
    SkipMonitor => "skip_monitor",
    SkipSlowlog => "skip_slowlog",
    Asking => "asking",
    Fast => "fast",
    NoAuth => "no_auth",
    MayReplicate => "may_replicate",
    NoAsyncLoading => "no_async_loading",
    NoMulti => "no_multi",
    NoMandatoryKeys => "no_mandatory_keys",
    MovableKeys => "movablekeys",
    AllowBusy => "allow_busy",
    ScriptRunner => "script_runner",
} else "");

impl Flags {
    /// Whether the command runs a script that may write to any key.
    pub const fn is_writing_script(self) -> bool {
        self.has(Flag::NoMandatoryKeys) && !self.has(Flag::ReadOnly)
    }

    pub const fn with(self, flag: Flag) -> Flags {
        Flags(self.0 | 1 << flag as u8)
    }

    pub fn shown(self) -> impl Iterator<Item = Flag> {
        Flag::SHOWN.into_iter().filter(move |&flag| self.has(flag))
    }
}

/// Groups of commands for ACL rules and `COMMAND LIST FILTERBY ACLCAT`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Category {
    Keyspace,
    Read,
    Write,
    Set,
    SortedSet,
    List,
    Hash,
    String,
    Array,
    Bitmap,
    HyperLogLog,
    Geo,
    Stream,
    PubSub,
    Admin,
    Fast,
    Slow,
    Blocking,
    Dangerous,
    Connection,
    Transaction,
    Scripting,
    Json,
    Search,
    Bloom,
    Cuckoo,
    CountMin,
    TopK,
    TDigest,
    TimeSeries,
}

flag_set!(Categories(u32) of Category::ALL {
    Keyspace => "keyspace",
    Read => "read",
    Write => "write",
    Set => "set",
    SortedSet => "sortedset",
    List => "list",
    Hash => "hash",
    String => "string",
    Array => "array",
    Bitmap => "bitmap",
    HyperLogLog => "hyperloglog",
    Geo => "geo",
    Stream => "stream",
    PubSub => "pubsub",
    Admin => "admin",
    Fast => "fast",
    Slow => "slow",
    Blocking => "blocking",
    Dangerous => "dangerous",
    Connection => "connection",
    Transaction => "transaction",
    Scripting => "scripting",
    Json => "json",
    Search => "search",
    Bloom => "bloom",
    Cuckoo => "cuckoo",
    CountMin => "cms",
    TopK => "topk",
    TDigest => "tdigest",
    TimeSeries => "timeseries",
});

impl Category {
    pub fn by_name(name: &[u8]) -> Option<Category> {
        Category::ALL.into_iter().find(|category| category.name().as_bytes().eq_ignore_ascii_case(name))
    }
}

impl Categories {
    /// Adds the categories that follow from a command's flags.
    pub(crate) const fn with_implied_by(self, flags: Flags) -> Categories {
        let mut bits = self.0;
        if flags.has(Flag::Write) {
            bits |= 1 << Category::Write as u8;
        }
        if flags.has(Flag::ReadOnly) && !self.has(Category::Scripting) {
            bits |= 1 << Category::Read as u8;
        }
        if flags.has(Flag::Admin) {
            bits |= 1 << Category::Admin as u8 | 1 << Category::Dangerous as u8;
        }
        if flags.has(Flag::PubSub) {
            bits |= 1 << Category::PubSub as u8;
        }
        if flags.has(Flag::Blocking) {
            bits |= 1 << Category::Blocking as u8;
        }
        let speed = if flags.has(Flag::Fast) { Category::Fast } else { Category::Slow };
        Categories(bits | 1 << speed as u8)
    }

    pub fn iter(self) -> impl Iterator<Item = Category> {
        Category::ALL.into_iter().filter(move |&category| self.has(category))
    }
}
