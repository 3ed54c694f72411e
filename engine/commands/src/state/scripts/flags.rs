//! The flags of scripts, from the first line (`#!lua flags=no-writes`) or from `redis.register_function`.

use crate::CommandError;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ScriptFlag(u8);

pub(crate) const NO_WRITES: ScriptFlag = ScriptFlag(1);
pub(crate) const ALLOW_OOM: ScriptFlag = ScriptFlag(1 << 1);
pub(crate) const ALLOW_STALE: ScriptFlag = ScriptFlag(1 << 2);
pub(crate) const NO_CLUSTER: ScriptFlag = ScriptFlag(1 << 3);
pub(crate) const ALLOW_CROSS_SLOT_KEYS: ScriptFlag = ScriptFlag(1 << 4);
/// The script has no shebang line. There are no checks before it runs, only for each of its commands.
pub(crate) const NO_SHEBANG: ScriptFlag = ScriptFlag(1 << 5);

const NAMES: [(&str, ScriptFlag); 5] = [
    ("no-writes", NO_WRITES),
    ("allow-oom", ALLOW_OOM),
    ("allow-stale", ALLOW_STALE),
    ("no-cluster", NO_CLUSTER),
    ("allow-cross-slot-keys", ALLOW_CROSS_SLOT_KEYS),
];

/// A set of flags.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct ScriptFlags(u8);

impl ScriptFlags {
    /// The flags of a script without a shebang line.
    pub const NO_SHEBANG: ScriptFlags = ScriptFlags(NO_SHEBANG.0);

    pub fn has(self, flag: ScriptFlag) -> bool {
        self.0 & flag.0 != 0
    }

    pub fn with(self, flag: ScriptFlag) -> ScriptFlags {
        ScriptFlags(self.0 | flag.0)
    }

    pub fn by_name(name: &[u8]) -> Option<ScriptFlag> {
        NAMES.iter().find(|(known, _)| known.as_bytes() == name).map(|(_, flag)| *flag)
    }

    pub fn names(self) -> impl Iterator<Item = &'static str> {
        NAMES.iter().filter(move |(_, flag)| self.has(*flag)).map(|(name, _)| *name)
    }
}

/// Splits a script of EVAL into its flags and its code, in which the shebang line is empty.
pub(crate) fn read_shebang(script: &[u8]) -> Result<(ScriptFlags, Vec<u8>), CommandError> {
    let Some(first) = script.strip_prefix(b"#!") else {
        return Ok((ScriptFlags::NO_SHEBANG, script.to_vec()));
    };
    let end = first.iter().position(|&byte| byte == b'\n');
    let end = end.ok_or(CommandError::line("ERR Invalid script shebang"))?;
    let mut words = first[..end].split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    let engine = words.next().ok_or(CommandError::line("ERR Invalid engine in script shebang"))?;
    if first[..end].first().is_some_and(u8::is_ascii_whitespace) || engine != b"lua" {
        return Err(CommandError::Bytes([b"ERR Unexpected engine in script shebang: #!", engine].concat()));
    }
    let mut flags = ScriptFlags::default();
    for word in words {
        let Some(names) = word.strip_prefix(b"flags=") else {
            return Err(CommandError::Bytes([b"ERR Unknown lua shebang option: ", word].concat()));
        };
        for name in names.split(|&byte| byte == b',').filter(|name| !name.is_empty()) {
            let unknown = || CommandError::Bytes([b"ERR Unexpected flag in script shebang: ", name].concat());
            flags = flags.with(ScriptFlags::by_name(name).ok_or_else(unknown)?);
        }
    }
    // The line break stays, so that errors refer to the right line.
    Ok((flags, first[end..].to_vec()))
}
