//! The encoding of [`KeyVersions`], which snapshots and packed rows share.
//!
//! ```text
//! elements | number of times, with flags | times | their period | [origins, history, fields] | [generations] | [births]
//! ```

use std::sync::Arc;

use super::births::Births;
use super::edits::Edits;
use super::element::Element;
use super::fields::Fields;
use super::generations::Generations;
use super::history::History;
use super::key::KeyVersions;
use super::times::Time;
use crate::codec::{Put, Reader};
use crate::effect::Kind;

/// A flag in the stored kind of an element: its edits follow.
const HAS_EDITS: u8 = 64;
/// A flag in the stored number of times: their origins, the history and the fields follow.
const HAS_ORIGINS: u64 = 1 << 13;
/// A flag in the stored number of times: the generations follow.
const HAS_GENERATIONS: u64 = 1 << 14;
/// A flag in the stored number of times: the births follow.
const HAS_BIRTHS: u64 = 1 << 15;
/// A flag in the stored number of times: the batch of the first time is the only birth, as at every new key.
/// That spares a packed row 16 bytes.
const IS_BORN_WITH_TIME: u64 = 1 << 16;

impl KeyVersions {
    /// Encodes the versions. What later protocols have added follows a flag, so a key without it keeps the
    /// form that earlier releases read.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.number(self.elements.len() as u64);
        for ((kind, name), element) in self.elements.iter() {
            out.push(*kind as u8 + element.edits.as_ref().map_or(0, |_| HAS_EDITS));
            out.string(name);
            element.write(out);
            element.edits.iter().for_each(|edits| edits.write(out));
        }
        let has_origins = self.follows_expiries() || self.times.iter().any(|time| time.origins.is_some());
        let origins_flag = if has_origins { HAS_ORIGINS } else { 0 };
        let generations_flag = if self.generations.is_some() { HAS_GENERATIONS } else { 0 };
        let births_flag = match self.times.first() {
            _ if self.births.is_empty() => 0,
            Some(Time { by, .. }) if self.births.are_only((by.writer, by.number), self.times_period) => {
                IS_BORN_WITH_TIME
            }
            _ => HAS_BIRTHS,
        };
        out.number(self.times.len() as u64 + origins_flag + generations_flag + births_flag);
        for time in &self.times {
            time.by.write(out);
            out.time(time.at);
        }
        out.number(self.times_period);
        if has_origins {
            self.times.iter().for_each(|time| time.write_origins(out));
            out.list(&self.history, |out, history| history.write(out));
            self.fields.write(out);
        }
        if let Some(generations) = &self.generations {
            generations.write(out);
        }
        if births_flag == HAS_BIRTHS {
            self.births.write(out);
        }
    }

    /// Decodes what [`KeyVersions::write`] has written. `depth` is the number of checkpoints around these
    /// versions.
    pub fn read(from: &mut Reader<'_>, depth: usize) -> Option<KeyVersions> {
        let element = |from: &mut Reader<'_>| {
            let kind = *from.0.split_off_first()?;
            let name = from.string()?;
            let mut element = Element::read(from)?;
            if kind & HAS_EDITS != 0 {
                element.edits = Some(Box::new(Edits::read(from)?));
            }
            Some(((Kind::numbered(usize::from(kind & !HAS_EDITS))?, name.into()), element))
        };
        let elements = from.list(element)?;
        let count = from.number()?;
        let times = (0..count & !(HAS_ORIGINS | HAS_GENERATIONS | HAS_BIRTHS | IS_BORN_WITH_TIME))
            .map(|_| Time::read(from))
            .collect::<Option<_>>()?;
        let mut versions =
            KeyVersions { elements, times, times_period: from.number()?, ..KeyVersions::default() };
        if count & HAS_ORIGINS != 0 {
            for time in &mut versions.times {
                time.read_origins(from)?;
            }
            versions.history = from.option(|from| History::read(from, depth))?.map(Arc::new);
            versions.fields = Fields::read(from, depth)?;
        }
        if count & HAS_GENERATIONS != 0 {
            versions.generations = Some(Box::new(Generations::read(from)?));
        }
        if count & HAS_BIRTHS != 0 {
            versions.births = Births::read(from)?;
        } else if count & IS_BORN_WITH_TIME != 0 {
            let by = versions.times.first()?.by;
            versions.births = Births::only((by.writer, by.number), versions.times_period);
        }
        Some(versions)
    }
}
