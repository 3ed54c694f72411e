//! Flags of a command, which COMMAND shows and the dispatcher checks, and categories for ACL rules.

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

impl Flag {
    /// The flags that COMMAND shows.
    pub const SHOWN: [Flag; 21] = [
        Flag::Write,
        Flag::ReadOnly,
        Flag::DenyOom,
        Flag::Admin,
        Flag::PubSub,
        Flag::NoScript,
        Flag::Blocking,
        Flag::Loading,
        Flag::Stale,
        Flag::SkipMonitor,
        Flag::SkipSlowlog,
        Flag::Asking,
        Flag::Fast,
        Flag::NoAuth,
        Flag::MayReplicate,
        Flag::NoAsyncLoading,
        Flag::NoMulti,
        Flag::NoMandatoryKeys,
        Flag::MovableKeys,
        Flag::AllowBusy,
        Flag::ScriptRunner,
    ];

    /// Empty for a flag that is not shown.
    pub const fn name(self) -> &'static str {
        match self {
            Flag::Write => "write",
            Flag::ReadOnly => "readonly",
            Flag::DenyOom => "denyoom",
            Flag::Admin => "admin",
            Flag::PubSub => "pubsub",
            Flag::NoScript => "noscript",
            Flag::Blocking => "blocking",
            Flag::Loading => "loading",
            Flag::Stale => "stale",
            Flag::SkipMonitor => "skip_monitor",
            Flag::SkipSlowlog => "skip_slowlog",
            Flag::Asking => "asking",
            Flag::Fast => "fast",
            Flag::NoAuth => "no_auth",
            Flag::MayReplicate => "may_replicate",
            Flag::NoAsyncLoading => "no_async_loading",
            Flag::NoMulti => "no_multi",
            Flag::NoMandatoryKeys => "no_mandatory_keys",
            Flag::AllowBusy => "allow_busy",
            Flag::ScriptRunner => "script_runner",
            Flag::MovableKeys => "movablekeys",
            _ => "",
        }
    }
}

/// A set of [`Flag`]s.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Flags(u64);

impl Flags {
    pub const fn of(flags: &[Flag]) -> Flags {
        let mut bits = 0;
        let mut index = 0;
        while index < flags.len() {
            bits |= 1 << flags[index] as u8;
            index += 1;
        }
        Flags(bits)
    }

    pub const fn has(self, flag: Flag) -> bool {
        self.0 & (1 << flag as u8) != 0
    }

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

impl Category {
    pub const ALL: [Category; 30] = [
        Category::Keyspace,
        Category::Read,
        Category::Write,
        Category::Set,
        Category::SortedSet,
        Category::List,
        Category::Hash,
        Category::String,
        Category::Array,
        Category::Bitmap,
        Category::HyperLogLog,
        Category::Geo,
        Category::Stream,
        Category::PubSub,
        Category::Admin,
        Category::Fast,
        Category::Slow,
        Category::Blocking,
        Category::Dangerous,
        Category::Connection,
        Category::Transaction,
        Category::Scripting,
        Category::Json,
        Category::Search,
        Category::Bloom,
        Category::Cuckoo,
        Category::CountMin,
        Category::TopK,
        Category::TDigest,
        Category::TimeSeries,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Category::Keyspace => "keyspace",
            Category::Read => "read",
            Category::Write => "write",
            Category::Set => "set",
            Category::SortedSet => "sortedset",
            Category::List => "list",
            Category::Hash => "hash",
            Category::String => "string",
            Category::Bitmap => "bitmap",
            Category::HyperLogLog => "hyperloglog",
            Category::Geo => "geo",
            Category::Stream => "stream",
            Category::PubSub => "pubsub",
            Category::Admin => "admin",
            Category::Fast => "fast",
            Category::Slow => "slow",
            Category::Blocking => "blocking",
            Category::Dangerous => "dangerous",
            Category::Connection => "connection",
            Category::Transaction => "transaction",
            Category::Scripting => "scripting",
            Category::Json => "json",
            Category::Search => "search",
            Category::Bloom => "bloom",
            Category::Cuckoo => "cuckoo",
            Category::CountMin => "cms",
            Category::TopK => "topk",
            Category::TDigest => "tdigest",
            Category::TimeSeries => "timeseries",
            Category::Array => "array",
        }
    }

    pub fn by_name(name: &[u8]) -> Option<Category> {
        Category::ALL.into_iter().find(|category| category.name().as_bytes().eq_ignore_ascii_case(name))
    }
}

/// A set of [`Category`]s.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Categories(u32);

impl Categories {
    pub const fn of(categories: &[Category]) -> Categories {
        let mut bits = 0;
        let mut index = 0;
        while index < categories.len() {
            bits |= 1 << categories[index] as u8;
            index += 1;
        }
        Categories(bits)
    }

    pub const fn has(self, category: Category) -> bool {
        self.0 & (1 << category as u8) != 0
    }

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
