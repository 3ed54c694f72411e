//! The trimming options of XADD and XTRIM: `MAXLEN | MINID [= | ~] threshold [LIMIT count]` and `KEEPREF |
//! DELREF | ACKED`.

use squall_config::Config;
use squall_dataset::CommandError;
use squall_dataset::arguments::counts::unsigned;
use squall_dataset::arguments::stream_ids as ids;
use squall_resp::ArgReader;
use squall_store::stream::{Bound, References, Stream, StreamId, Trim};

/// Without LIMIT, an approximate trim removes the entries of at most this many blocks.
const LIMIT_BLOCKS: u64 = 100;
const LIMIT_ENTRIES_DEFAULT: u64 = 10_000;
const LIMIT_ENTRIES_MAX: u64 = 1_000_000;

/// The options parsed so far.
#[derive(Default)]
pub(super) struct Trimming {
    bound: Option<Bound>,
    approximate: bool,
    limit: Option<u64>,
    pub references: References,
    /// The index of KEEPREF, DELREF or ACKED.
    references_at: Option<usize>,
    /// The index of the threshold. It is replaced for replicas, with the `~` before it.
    threshold_at: usize,
}

impl Trimming {
    /// Reads a trimming option. False if none comes next.
    pub fn take(&mut self, args: &mut ArgReader<'_>) -> Result<bool, CommandError> {
        if args.take_before("MAXLEN", 1) {
            let len = self.take_threshold(args)?;
            self.bound = Some(Bound::Len(unsigned(len, "ERR The MAXLEN argument must be >= 0.")?));
        } else if args.take_before("MINID", 1) {
            self.bound = Some(Bound::Id(ids::parse(self.take_threshold(args)?, 0)?));
        } else if let Some(limit) = args.take_value("LIMIT") {
            self.limit = Some(unsigned(limit, "ERR The LIMIT argument must be >= 0.")?);
        } else if self.references_at.is_none()
            && let Some(references) = args.take_one_of(REFERENCES)
        {
            self.references = references;
            self.references_at = Some(args.position() - 1);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Reads `[= | ~] threshold`. A sign that ends the command is the threshold.
    fn take_threshold<'a>(&mut self, args: &mut ArgReader<'a>) -> Result<&'a [u8], CommandError> {
        if self.bound.is_some() {
            return Err(CommandError::line(
                "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
            ));
        }
        self.approximate = !args.take_before("=", 1) && args.take_before("~", 1);
        self.threshold_at = args.position();
        Ok(args.value()?)
    }

    /// The requested trim, if any. `from_primary` is true for commands of the primary, which has already applied the
    /// limit.
    pub fn resolve(&self, config: &Config, from_primary: bool) -> Result<Option<Trim>, CommandError> {
        let Some(bound) = self.bound else {
            return match self.limit {
                Some(1..) => Err(CommandError::line(
                    "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
                )),
                Some(_) if !from_primary => Err(LIMIT_WITHOUT_APPROXIMATION),
                _ => Ok(None),
            };
        };
        let entries_max = match self.limit {
            _ if from_primary => 0,
            Some(_) if !self.approximate => return Err(LIMIT_WITHOUT_APPROXIMATION),
            Some(limit) => limit,
            None if self.approximate => match config.stream_node_max_entries.saturating_mul(LIMIT_BLOCKS) {
                0 => LIMIT_ENTRIES_DEFAULT,
                entries => entries.min(LIMIT_ENTRIES_MAX),
            },
            None => 0,
        };
        Ok(Some(Trim { bound, approximate: self.approximate, entries_max }))
    }

    /// Whether the trim is propagated as its effects, and not as an option of its command.
    pub fn looks_at_groups(&self) -> bool {
        self.bound.is_some() && self.references != References::Keep
    }

    /// Whether [`Trimming::rewrite`] has anything to change.
    pub fn needs_rewrite(&self) -> bool {
        self.approximate || self.references_at.is_some()
    }

    /// Changes the options in `args` so that every server gets the same result as `stream` has. An approximate trim becomes an
    /// exact one, because replicas may have other block boundaries. KEEPREF, which is the default, is left out, because older
    /// servers do not know it.
    pub fn rewrite(&self, args: &mut Vec<Vec<u8>>, stream: &Stream) {
        if self.approximate {
            args[self.threshold_at - 1] = b"=".to_vec();
            args[self.threshold_at] = match self.bound {
                // If no entry is left, a threshold above all ids removes all entries.
                Some(Bound::Id(_)) => {
                    stream.first().map_or(StreamId::MAX, |entry| entry.id).to_string().into_bytes()
                }
                _ => stream.len().to_string().into_bytes(),
            };
        }
        if let Some(at) = self.references_at {
            args.remove(at);
        }
    }
}

const LIMIT_WITHOUT_APPROXIMATION: CommandError = CommandError::Line(std::borrow::Cow::Borrowed(
    "ERR syntax error, LIMIT cannot be used without the special ~ option",
));

pub(super) const REFERENCES: &[(&str, References)] =
    &[("KEEPREF", References::Keep), ("DELREF", References::Delete), ("ACKED", References::Acknowledged)];
