//! `notify-keyspace-events`: the classes of keyspace events to publish, one letter each.

use crate::kinds::{Kind, Words};

/// A class of events. `Keyspace`, `Keyevent` and the classes of subkeys are kinds of channels instead.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum EventClass {
    Generic,
    String,
    List,
    Set,
    Hash,
    ZSet,
    Expired,
    Evicted,
    Stream,
    Module,
    Array,
    Keyspace,
    Keyevent,
    KeyMiss,
    New,
    Overwritten,
    TypeChanged,
    /// Channels that name the changed fields of a hash.
    SubkeySpace,
    SubkeyEvent,
    SubkeySpaceItem,
    SubkeySpaceEvent,
}

/// The letter of each [`EventClass`], in the order in which CONFIG GET shows them.
const LETTERS: &[u8] = b"g$lshzxetdaKEmnocSTIV";
/// The classes that `A` stands for.
const IN_ALL: &[u8] = b"g$lshzxetda";
const SUBKEY_CHANNELS: u32 = 1 << EventClass::SubkeySpace as u8
    | 1 << EventClass::SubkeyEvent as u8
    | 1 << EventClass::SubkeySpaceItem as u8
    | 1 << EventClass::SubkeySpaceEvent as u8;
const CHANNELS: u32 = 1 << EventClass::Keyspace as u8 | 1 << EventClass::Keyevent as u8 | SUBKEY_CHANNELS;

/// The enabled classes of keyspace events.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EventClasses(u32);

impl EventClasses {
    pub fn has(self, class: EventClass) -> bool {
        self.0 & (1 << class as u8) != 0
    }

    /// Whether any event is published, which needs a class of events and a kind of channel.
    #[inline]
    pub fn any_enabled(self) -> bool {
        self.0 & CHANNELS != 0 && self.0 & !CHANNELS != 0
    }

    /// Whether events name the changed fields of a hash.
    #[inline]
    pub fn name_subkeys(self) -> bool {
        self.0 & SUBKEY_CHANNELS != 0
    }

    fn add(&mut self, letter: u8) -> bool {
        let bit = LETTERS.iter().position(|&known| known == letter);
        bit.map(|bit| self.0 |= 1 << bit).is_some()
    }

    fn has_letter(self, letter: u8) -> bool {
        LETTERS.iter().position(|&known| known == letter).is_some_and(|bit| self.0 & 1 << bit != 0)
    }
}

pub struct EventLetters;

impl Kind<EventClasses> for EventLetters {
    fn parse(&self, words: Words<'_>) -> Result<EventClasses, String> {
        let [letters] = words else { return Err("wrong number of arguments".into()) };
        let mut classes = EventClasses::default();
        for &letter in *letters {
            let known = match letter {
                b'A' => IN_ALL.iter().all(|&letter| classes.add(letter)),
                _ => classes.add(letter),
            };
            if !known {
                return Err("Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'.".into());
            }
        }
        Ok(classes)
    }

    fn show(&self, classes: &EventClasses) -> String {
        let all = IN_ALL.iter().all(|&letter| classes.has_letter(letter));
        let mut text = String::from(if all { "A" } else { "" });
        let shown = LETTERS.iter().filter(|&&letter| {
            let within_all = all && IN_ALL.contains(&letter);
            classes.has_letter(letter) && !within_all
        });
        text.extend(shown.map(|&letter| char::from(letter)));
        text
    }
}
