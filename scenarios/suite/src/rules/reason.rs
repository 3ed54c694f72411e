//! Why a fault has passed. The JSON report counts the reasons, which shows the excuses that correct programs need.

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Reason {
    /// The data is that of a run without the fault.
    SameData,
    /// The outcome is that of one client after the other, or of an expiry before or after the call.
    SerialOutcome,
    /// The call has raised an error, or has reported the failure in another way.
    CallerWasTold,
    /// A lock has kept the second client out.
    KeptOutByLock,
    /// WATCH, or the condition of a command or a script, has refused the late write.
    WriteRefused,
    /// The call writes nothing that builds on what it had read before the second client came.
    NoStaleWrite,
    /// The call goes on to write in spite of the second client, so the race before that write judges it.
    NoTornRead,
    /// Another function may rely on finishing second, and of two fills of a cache either is right.
    EitherOrderIsRight,
    /// The call goes on in the same way if it finds the key, so that key is no lock.
    NoLock,
    /// The lock of the next holder is untouched.
    LockLeftAlone,
    /// The data is that after a crash before the first write or after the last.
    WholeCalls,
    /// The command of `--repair` has mended the data.
    Repaired,
    /// A repeated request has only drawn an ID in vain.
    GapInIds,
    /// A script has only noted that it refused the repetition.
    RepetitionRefused,
    /// Background work has made up for the lost write, or its job is still in Redis.
    WorkNotLost,
    /// The consumer has reconnected, and has got the write.
    ConsumerRecovered,
    /// A command without a plugin has ended, which is all that can be seen of it.
    NoHang,
}

impl Reason {
    pub(crate) fn id(self) -> &'static str {
        match self {
            Reason::SameData => "same-data",
            Reason::SerialOutcome => "serial-outcome",
            Reason::CallerWasTold => "caller-was-told",
            Reason::KeptOutByLock => "kept-out-by-lock",
            Reason::WriteRefused => "write-refused",
            Reason::NoStaleWrite => "no-stale-write",
            Reason::NoTornRead => "no-torn-read",
            Reason::EitherOrderIsRight => "either-order-is-right",
            Reason::NoLock => "no-lock",
            Reason::LockLeftAlone => "lock-left-alone",
            Reason::WholeCalls => "whole-calls",
            Reason::Repaired => "repaired",
            Reason::GapInIds => "gap-in-ids",
            Reason::RepetitionRefused => "repetition-refused",
            Reason::WorkNotLost => "work-not-lost",
            Reason::ConsumerRecovered => "consumer-recovered",
            Reason::NoHang => "no-hang",
        }
    }
}
