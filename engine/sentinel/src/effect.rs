//! What a sentinel asks its driver to do: plain values, polled in order.

use bytes::Bytes;
use squall_base::LogLevel;

/// A connection in either direction.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct ConnectionId(pub u64);

/// One run of a script.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct ScriptId(pub u64);

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Connect, then report `connected` or `closed`.
    Connect {
        connection: ConnectionId,
        host: String,
        port: u16,
        tls: bool,
    },
    Send {
        connection: ConnectionId,
        data: Bytes,
    },
    /// Close the connection after everything that was sent. Nothing more is reported for it.
    Close {
        connection: ConnectionId,
    },
    /// Replace the configuration file, durably, then report `config_written`.
    WriteConfig {
        text: Bytes,
    },
    /// Read `aclfile` for this client's ACL LOAD, then report `users_read`.
    ReadUsers {
        connection: ConnectionId,
    },
    /// Run a program, then report `script_ended`.
    RunScript {
        script: ScriptId,
        path: String,
        arguments: Vec<String>,
    },
    /// Kill a program that takes too long. Its end is still reported.
    KillScript {
        script: ScriptId,
    },
    Log {
        level: LogLevel,
        message: String,
    },
    /// Leave out the lines of the log below this level from now on.
    SetLogLevel {
        level: LogLevel,
    },
    /// End the process.
    Exit {
        status: i32,
    },
}

/// How a script has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScriptEnd {
    Exited(i32),
    Killed,
    /// It could not be started.
    NotStarted,
}
