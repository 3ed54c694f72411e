//! How a word sounds, for fields with PHONETIC: `jon` finds `john`.

use rphonetic::{DoubleMetaphone, Encoder as _};

/// The first letters decide a code of four.
const READ_BYTES_MAX: usize = 64;

/// The primary code of Double Metaphone, with zeros behind it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Sound(pub [u8; 4]);

impl Sound {
    /// `None` if no letter of the word is heard.
    pub fn of(word: &[u8]) -> Option<Sound> {
        // Only the letters A to Z are heard. The library would also cut other letters in their middle, and panic.
        let letter = |byte: &u8| if byte.is_ascii() { char::from(*byte) } else { '_' };
        let letters: String = word.iter().take(READ_BYTES_MAX).map(letter).collect();
        let (code, mut sound) = (DoubleMetaphone::default().encode(&letters), [0; 4]);
        sound.iter_mut().zip(code.bytes()).for_each(|(place, letter)| *place = letter);
        (!code.is_empty()).then_some(Sound(sound))
    }

    pub fn code(self) -> String {
        self.0.into_iter().take_while(|letter| *letter != 0).map(char::from).collect()
    }
}
