//! The date at which a run begins. It is fixed, so that a seed replays on any day. A newer certificate would not be
//! valid yet, so the certificates of the project move it.

#![allow(clippy::disallowed_methods, reason = "certificates are read before any world begins")]

use std::path::Path;
use std::sync::LazyLock;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use squall_net::real::tls::{read_certificates, unix_seconds};

use crate::access::TLS_PATHS;
use crate::file::Scenario;

/// By default, a run begins on 1 January 2026.
const DEFAULT_SECONDS: i64 = 1_767_225_600;
/// A run begins at least this long after a certificate became valid, so that a clock may be a little behind.
const MARGIN_SECONDS: i64 = 60;
/// How many levels below the current folder are searched for certificates.
const FOLDER_DEPTH_MAX: u32 = 3;
const FILE_BYTES_MAX: u64 = 64 << 10;

impl Scenario {
    /// Returns `date` in microseconds since 1970, if it is set and valid.
    pub fn date_micros(&self) -> Option<i64> {
        let text = self.date.as_ref()?;
        let time = text
            .parse::<Timestamp>()
            .or_else(|_| Offset::UTC.to_timestamp(text.parse::<DateTime>()?))
            .ok()?;
        (1971..=2200).contains(&Offset::UTC.to_datetime(time).year()).then(|| time.as_microsecond())
    }

    /// Returns the time at which a run begins, in microseconds since 1970.
    pub fn start_micros(&self) -> u64 {
        self.date_micros().unwrap_or(DEFAULT_SECONDS * 1_000_000).unsigned_abs()
    }

    /// Returns the date that the certificates need, if the default is too early. Those count that the scenario names,
    /// and those near the top of the current folder.
    pub fn date_for_certificates(&self) -> Option<String> {
        static OF_PROJECT: LazyLock<Option<i64>> =
            LazyLock::new(|| newest_below(Path::new("."), FOLDER_DEPTH_MAX));
        // A date that the user has chosen stays.
        if self.date.is_some() || self.programs.is_empty() {
            return None;
        }
        let of_nodes = self
            .nodes
            .iter()
            .flat_map(|node| TLS_PATHS.map(|name| self.directive(&node.get_ref().name, name)));
        let texts =
            self.programs.iter().flat_map(|spec| spec.get_ref().env.values().chain([&spec.get_ref().run]));
        let texts: Vec<String> = texts.map(|text| self.variables.fill(text)).collect();
        let words = texts.iter().flat_map(|text| text.split([' ', '=', '&', '"', '\'']));
        let named = of_nodes
            .flatten()
            .map(|path| newest_in(Path::new(&path)))
            .chain(words.map(|word| newest_below(Path::new(word), 0)));
        // Older certificates have already become valid at the default date.
        let newest = named.chain([*OF_PROJECT]).max()?.filter(|seconds| *seconds > DEFAULT_SECONDS)?;
        Some(Timestamp::from_second(newest + MARGIN_SECONDS).ok()?.to_string())
    }
}

/// Tells when the newest certificate at `path`, or up to `depth` levels below it, became valid, in seconds since 1970.
fn newest_below(path: &Path, depth: u32) -> Option<i64> {
    if path
        .extension()
        .is_some_and(|extension| ["pem", "crt", "cert", "cer"].iter().any(|known| extension == *known))
    {
        return newest_in(path);
    }
    let depth = depth.checked_sub(1)?;
    let entries = std::fs::read_dir(path).ok()?.flatten();
    // These folders are large, and certificates in them are not the project's own.
    let own = entries.filter(|entry| {
        ![".git", "node_modules", "target", "vendor"].iter().any(|name| entry.file_name() == *name)
    });
    own.filter_map(|entry| newest_below(&entry.path(), depth)).max()
}

/// Tells when the last of a file's certificates became valid. One that is not valid yet in reality is meant to be
/// refused.
fn newest_in(path: &Path) -> Option<i64> {
    // Paths are guessed from names. Reading a pipe could block, and a large file would delay the run.
    path.metadata().ok().filter(|file| file.is_file() && file.len() <= FILE_BYTES_MAX)?;
    let certificates = read_certificates(path).ok()?;
    let starts = certificates.iter().filter_map(|certificate| unix_seconds(certificate.not_before()));
    starts.filter(|start| *start <= Timestamp::now().as_second()).max()
}
