//! Enums for parameters whose value is one of a few words.

pub use squall_base::LogLevel;

/// An enum whose variants have the names used in redis.conf.
pub trait Choice: Copy + PartialEq + 'static {
    const ALL: &'static [(&'static str, Self)];

    fn name(self) -> &'static str {
        Self::ALL.iter().find(|(_, choice)| *choice == self).expect("every variant has a name").0
    }
}

macro_rules! choices {
    ($( $(#[$doc:meta])* $type:ident { $( $variant:ident = $name:literal ),+ $(,)? } )*) => { $(
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum $type { $( $variant ),+ }

        impl Choice for $type {
            const ALL: &'static [(&'static str, $type)] = &[$( ($name, $type::$variant) ),+];
        }
    )* };
}

choices! {
    /// The format of log lines.
    LogFormat { Legacy = "legacy", Logfmt = "logfmt", Json = "json" }

    LogTimestampFormat { Legacy = "legacy", Iso8601 = "iso8601", Milliseconds = "milliseconds" }

    /// How queries rate documents unless they say it.
    SearchScorer {
        Bm25Std = "BM25STD",
        Bm25StdTanh = "BM25STD.TANH",
        Bm25StdNorm = "BM25STD.NORM",
        Tfidf = "TFIDF",
        TfidfDocNorm = "TFIDF.DOCNORM",
        Bm25 = "BM25",
        DisMax = "DISMAX",
        DocScore = "DOCSCORE",
    }

    /// What a query does that has looked at too many documents.
    SearchOnTimeout { Return = "return", Fail = "fail", ReturnStrict = "return-strict" }

    SearchOnOom { Return = "return", Fail = "fail", Ignore = "ignore" }

    /// How the chunks of a time series store samples.
    SeriesEncoding { Compressed = "compressed", Uncompressed = "uncompressed" }

    /// When the append-only file is synced to disk.
    AppendFsync { Everysec = "everysec", Always = "always", No = "no" }

    EvictionPolicy {
        VolatileLru = "volatile-lru",
        VolatileLfu = "volatile-lfu",
        VolatileLrm = "volatile-lrm",
        VolatileRandom = "volatile-random",
        VolatileTtl = "volatile-ttl",
        AllKeysLru = "allkeys-lru",
        AllKeysLfu = "allkeys-lfu",
        AllKeysLrm = "allkeys-lrm",
        AllKeysRandom = "allkeys-random",
        NoEviction = "noeviction",
        AllKeysAdaptive = "allkeys-adaptive",
    }

    /// Whether a replica loads a snapshot from its primary directly into memory.
    DisklessLoad {
        Disabled = "disabled",
        OnEmptyDb = "on-empty-db",
        SwapDb = "swapdb",
        FlushBeforeLoad = "flush-before-load",
        FlushDb = "flushdb"
    }

    /// Which clients may use a protected command.
    Protection { No = "no", Yes = "yes", Local = "local" }

    SanitizeDump { No = "no", Yes = "yes", Clients = "clients" }

    PubSubDefault { AllChannels = "allchannels", ResetChannels = "resetchannels" }

    /// What a node does if it cannot write nodes.conf: exit, or continue without the actions that depend on
    /// the file.
    ConfigSaveBehavior { Sync = "sync", BestEffort = "best-effort" }

    PreferredEndpoint { Ip = "ip", Hostname = "hostname", Unknown = "unknown-endpoint" }

    OomScoreAdjust { No = "no", Yes = "yes", Relative = "relative", Absolute = "absolute" }

    PropagationError { Ignore = "ignore", Panic = "panic", PanicOnReplicas = "panic-on-replicas" }

    Supervision { Upstart = "upstart", Systemd = "systemd", Auto = "auto", No = "no" }

    SyslogFacility {
        User = "user",
        Local0 = "local0",
        Local1 = "local1",
        Local2 = "local2",
        Local3 = "local3",
        Local4 = "local4",
        Local5 = "local5",
        Local6 = "local6",
        Local7 = "local7",
    }

    RdbVersionCheck { Strict = "strict", Relaxed = "relaxed" }

    /// The part of a client certificate that contains the user name.
    CertificateUser { Off = "off", CommonName = "CN", Uri = "URI" }

    TlsAuthClients { No = "no", Yes = "yes", Optional = "optional" }
}

impl Choice for LogLevel {
    const ALL: &'static [(&'static str, LogLevel)] = &[
        ("debug", LogLevel::Debug),
        ("verbose", LogLevel::Verbose),
        ("notice", LogLevel::Notice),
        ("warning", LogLevel::Warning),
        ("nothing", LogLevel::Nothing),
    ];
}

impl EvictionPolicy {
    /// Whether it evicts only keys that expire.
    pub fn is_volatile(self) -> bool {
        use EvictionPolicy::{VolatileLfu, VolatileLrm, VolatileLru, VolatileRandom, VolatileTtl};
        matches!(self, VolatileLru | VolatileLfu | VolatileLrm | VolatileRandom | VolatileTtl)
    }
}
