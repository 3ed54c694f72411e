//! Decides whether the snapshot or the log in a directory has the newest data.
//!
//! The configuration cannot tell, because CONFIG SET and forgotten options change which file a server writes. So
//! the files say it themselves. All snapshots and bases that are written around one log form a **series**, and each
//! has the next **number** in it. The numbers are part of the files, so no crash, copy or clock can disturb the order.
//!
//! Files of Redis and of releases up to 0.5 have no numbers. They are ordered by their dates, and the one that loses
//! is never replaced unless the server is known to have written it.

use squall_base::fnv;
use squall_commands::config::Config;

use super::Mark;
use super::check::{BaseHeader, aux_in, leading_annotation};

/// What a snapshot says about its place.
#[derive(Clone, Copy)]
pub(super) struct SnapshotPlace {
    pub series: u64,
    pub number: u64,
    /// A log whose base has this number or a higher one has all writes of the snapshot. That is the snapshot's own
    /// number, unless the server was writing a log when it saved.
    pub first_complete_base: u64,
    /// How far the log had come when the snapshot began.
    pub log_end: LogEnd,
}

/// The sequence number and the length of a log's last increment. The default comes before any other.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LogEnd {
    pub sequence: u64,
    pub bytes: u64,
}

/// What a base says about its place.
#[derive(Clone, Copy)]
pub(super) struct BasePlace {
    pub series: u64,
    pub number: u64,
    /// The snapshot that the server found at its start, which may belong to no series.
    pub found: FoundSnapshot,
}

#[derive(Clone, Copy, Default)]
pub(super) struct FoundSnapshot {
    pub digest: u64,
    /// Whether a save may replace it.
    pub is_own: bool,
}

/// The note beside the manifest that names the latest snapshot, by which a start recognises an older one that
/// somebody has put back. It is written when the snapshot is durable, and may get lost without harm.
pub(super) struct LastSave {
    pub series: u64,
    pub number: u64,
    pub second: u64,
    /// Whether a requested stop has saved it. No copy of a running server's directory has an older snapshot then.
    pub is_final: bool,
}

/// What the first bytes of a snapshot or a base tell.
pub(super) struct Front {
    pub digest: u64,
    header: BaseHeader,
    is_rdb: bool,
    is_of_squall: bool,
    place: Option<String>,
}

/// A log, as far as the order depends on it.
pub(super) struct FoundLog {
    pub base: Front,
    pub first_sequence: u64,
    pub end: LogEnd,
    pub last_save: Option<LastSave>,
    /// A server has left the note for backups that it runs without this log.
    pub is_noted_as_unused: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Newest {
    Snapshot,
    /// `has_snapshot` says that the log is known to have continued the snapshot, so that a save may replace it.
    Log {
        has_snapshot: bool,
    },
}

/// The error says why the files cannot be ordered.
pub(super) fn newest(snapshot: &Front, log: &FoundLog, config: &Config) -> Result<Newest, &'static str> {
    let base = log.base.base_place();
    let series = log.series();
    let place = snapshot.snapshot_place();
    let newest = match (place.filter(|place| place.series == series), base) {
        (Some(place), _) if log.number() < place.first_complete_base => Newest::Snapshot,
        // A log that is shorter than it was may have been cut or put back on purpose, so it counts. But the snapshot may
        // have the last copy of later writes.
        (Some(place), _) => Newest::Log { has_snapshot: log.end >= place.log_end },
        (None, Some(BasePlace { found, .. })) if found.digest == snapshot.digest => {
            Newest::Log { has_snapshot: found.is_own }
        }
        // No server could load such a file.
        (None, _) if !snapshot.is_rdb => {
            return Ok(Newest::Log { has_snapshot: false });
        }
        (None, Some(_)) if place.is_some() || !snapshot.may_follow(&log.base) => {
            return Err("the snapshot was not saved by the server of that append-only file");
        }
        (None, _) => by_dates(snapshot, log, config)?,
    };
    let Some(last) = log.last_save.as_ref().filter(|last| last.series == series) else { return Ok(newest) };
    let own_place = place.filter(|place| place.series == series);
    let is_older =
        own_place.map_or(snapshot.header.created < last.second, |place| place.number < last.number);
    let is_restored =
        base.is_some_and(|base| base.number > last.number && base.found.digest == snapshot.digest);
    if is_older && !is_restored && newest != Newest::Snapshot {
        let reason = "the snapshot has taken the place of a later one, as in a restore";
        return last.is_final.then_some(Newest::Snapshot).ok_or(reason);
    }
    Ok(newest)
}

/// Orders files without numbers. The date of a base says only when its log began, so a later snapshot may be older or
/// newer than the end of the log.
fn by_dates(snapshot: &Front, log: &FoundLog, config: &Config) -> Result<Newest, &'static str> {
    let is_continued = snapshot.is_of_squall && snapshot.has_dataset_of(&log.base);
    let the_log = Newest::Log { has_snapshot: is_continued };
    let is_abandoned = snapshot.header.abandoned_log == Some(log.first_sequence);
    if is_abandoned && snapshot.header.created >= log.base.header.created {
        return Ok(Newest::Snapshot);
    }
    // This server has written the base and found no such snapshot. An earlier release leaves the note when it goes on
    // without the log. Without the note, the snapshot has come from elsewhere, as from `redis-cli --rdb`.
    if log.base.base_place().is_some() && !snapshot.header.is_beside_log {
        let reason = "the snapshot was not saved by the server of that append-only file";
        return if log.is_noted_as_unused { Ok(Newest::Snapshot) } else { Err(reason) };
    }
    if snapshot.header.is_beside_log || snapshot.header.created <= log.base.header.created {
        return Ok(the_log);
    }
    // A user who asks for the log has presumably done so before. The default says nothing about the past.
    let was_in_use = config.appendonly && config.names("appendonly");
    if snapshot.is_of_squall {
        let has_gone_on_without = !was_in_use || is_continued && log.is_noted_as_unused;
        return Ok(if has_gone_on_without { Newest::Snapshot } else { Newest::Log { has_snapshot: false } });
    }
    if was_in_use && !log.base.is_of_squall {
        return Ok(the_log);
    }
    Err("another program has saved the snapshot after the append-only file began, and either may be newer")
}

impl FoundLog {
    /// A log whose base has no number begins a series that is named after that base.
    pub fn series(&self) -> u64 {
        self.base.base_place().map_or(self.base.digest, |place| place.series)
    }

    pub fn number(&self) -> u64 {
        self.base.base_place().map_or(0, |place| place.number)
    }
}

impl Front {
    pub fn read(bytes: &[u8], file_bytes: u64) -> Front {
        let header = BaseHeader::read(bytes, &[]);
        let aux = aux_in(bytes);
        let annotated = leading_annotation(bytes, b"#PLACE:").and_then(|text| std::str::from_utf8(text).ok());
        Front {
            digest: fnv::extend(fnv::digest(bytes), &file_bytes.to_le_bytes()),
            is_rdb: bytes.starts_with(b"REDIS") || bytes.starts_with(b"VALKEY"),
            is_of_squall: aux.hash_seed.is_some() || header.denies_dataset || !header.dataset_ids.is_empty(),
            place: Mark::Place.of(&aux).or(annotated).map(str::to_owned),
            header,
        }
    }

    pub fn snapshot_place(&self) -> Option<SnapshotPlace> {
        let [series, number, first_complete_base, sequence, bytes] = parse(self.place.as_deref()?)?;
        Some(SnapshotPlace { series, number, first_complete_base, log_end: LogEnd { sequence, bytes } })
    }

    fn base_place(&self) -> Option<BasePlace> {
        let [series, number, digest, is_own] = parse(self.place.as_deref()?)?;
        Some(BasePlace { series, number, found: FoundSnapshot { digest, is_own: is_own == 1 } })
    }

    /// Whether an earlier release may have loaded `base`, and then saved this snapshot.
    fn may_follow(&self, base: &Front) -> bool {
        self.is_of_squall && self.has_dataset_of(base) && self.header.created >= base.header.created
    }

    fn has_dataset_of(&self, other: &Front) -> bool {
        let (own, others) = (&self.header.dataset_ids, &other.header.dataset_ids);
        own == others || own.iter().any(|id| others.contains(id))
    }
}

impl SnapshotPlace {
    pub fn text(self) -> String {
        render(&[
            self.series,
            self.number,
            self.first_complete_base,
            self.log_end.sequence,
            self.log_end.bytes,
        ])
    }
}

impl BasePlace {
    pub fn text(self) -> String {
        render(&[self.series, self.number, self.found.digest, self.found.is_own.into()])
    }
}

impl LastSave {
    pub fn path(config: &Config) -> String {
        format!("{}/{}.saved", config.appenddirname, config.appendfilename)
    }

    pub fn text(&self, config: &Config) -> String {
        format!(
            "{} {}\n",
            render(&[self.series, self.number, self.second, self.is_final.into()]),
            config.dbfilename
        )
    }

    /// The note, and the name of its snapshot. None if it is torn.
    pub fn parse(text: &[u8]) -> Option<(LastSave, &str)> {
        let (numbers, name) = std::str::from_utf8(text).ok()?.strip_suffix('\n')?.split_once(' ')?;
        let [series, number, second, is_final] = parse(numbers)?;
        Some((LastSave { series, number, second, is_final: is_final == 1 }, name))
    }
}

/// The numbers have a fixed width, so that equal datasets give files of equal size.
fn render(numbers: &[u64]) -> String {
    numbers.iter().map(|number| format!("{number:016x}")).collect::<Vec<_>>().join("-")
}

fn parse<const COUNT: usize>(text: &str) -> Option<[u64; COUNT]> {
    let numbers: Option<Vec<u64>> =
        text.split('-').map(|digits| u64::from_str_radix(digits, 16).ok()).collect();
    numbers?.try_into().ok()
}
