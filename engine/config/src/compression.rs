//! The values of `rdbcompression` and `repl-compression`. Since 9.2, Valkey can compress whole snapshots and the
//! replication stream. This server compresses only single strings in snapshots, with LZF, which every release reads.

use crate::kinds::{Integer, Kind, Text, Words, YesNo};

const STREAM_CODECS: [&str; 2] = ["lz4", "zstd"];

/// Why `rdbcompression` with such a codec is the same as `yes`.
pub(crate) const ONLY_LZF: &str = "strings in snapshots are compressed with LZF, as with 'yes'";

/// Whether the value names a codec for whole files and streams.
pub(crate) fn is_stream_codec(words: Words<'_>) -> bool {
    let [word] = words else { return false };
    STREAM_CODECS.iter().any(|codec| word.eq_ignore_ascii_case(codec.as_bytes()))
}

/// `yes` or `no`. The name of a codec counts as `yes`.
pub(crate) struct SnapshotCompression;

impl Kind<bool> for SnapshotCompression {
    fn parse(&self, words: Words<'_>) -> Result<bool, String> {
        let is_lzf = matches!(words, [word] if word.eq_ignore_ascii_case(b"lzf"));
        if is_lzf || is_stream_codec(words) {
            return Ok(true);
        }
        YesNo.parse(words)
    }

    fn show(&self, value: &bool) -> String {
        YesNo.show(value)
    }
}

/// `yes`, `no` or the name of a codec, as in Valkey, or a level of zstd, as in Redis.
pub(crate) struct StreamCompression;

impl Kind<String> for StreamCompression {
    fn parse(&self, words: Words<'_>) -> Result<String, String> {
        let is_level = Kind::<u32>::parse(&Integer::within(0, 22), words).is_ok();
        if !is_level && !is_stream_codec(words) && YesNo.parse(words).is_err() {
            return Err(format!(
                "argument(s) must be one of the following: no, yes, {}",
                STREAM_CODECS.join(", ")
            ));
        }
        Ok(Text.parse(words)?.to_ascii_lowercase())
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}
