//! Languages, whose words have stems: `running` and `runs` are found by `run`.

use snowball_stemmers_rs::{Algorithm, Stemmer};

/// A language, by its place in the list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Language(pub u8);

/// No language has longer words, and the time of a stemmer grows with the square of the length.
const STEMMED_BYTES_MAX: usize = 256;

const LANGUAGES: [(&str, Option<Algorithm>); 31] = [
    ("english", Some(Algorithm::English)),
    ("chinese", None),
    ("arabic", Some(Algorithm::Arabic)),
    ("armenian", Some(Algorithm::Armenian)),
    ("basque", Some(Algorithm::Basque)),
    ("catalan", Some(Algorithm::Catalan)),
    ("danish", Some(Algorithm::Danish)),
    ("dutch", Some(Algorithm::DutchPorter)),
    ("finnish", Some(Algorithm::Finnish)),
    ("french", Some(Algorithm::French)),
    ("german", Some(Algorithm::German)),
    ("greek", Some(Algorithm::Greek)),
    ("hindi", Some(Algorithm::Hindi)),
    ("hungarian", Some(Algorithm::Hungarian)),
    ("indonesian", Some(Algorithm::Indonesian)),
    ("irish", Some(Algorithm::Irish)),
    ("italian", Some(Algorithm::Italian)),
    ("lithuanian", Some(Algorithm::Lithuanian)),
    ("malay", Some(Algorithm::Indonesian)),
    ("nepali", Some(Algorithm::Nepali)),
    ("norwegian", Some(Algorithm::Norwegian)),
    ("portuguese", Some(Algorithm::Portuguese)),
    ("romanian", Some(Algorithm::Romanian)),
    ("russian", Some(Algorithm::Russian)),
    ("serbian", Some(Algorithm::Serbian)),
    ("spanish", Some(Algorithm::Spanish)),
    ("swedish", Some(Algorithm::Swedish)),
    ("tagalog", None),
    ("tamil", Some(Algorithm::Tamil)),
    ("turkish", Some(Algorithm::Turkish)),
    ("yiddish", Some(Algorithm::Yiddish)),
];

impl Language {
    pub const ENGLISH: Language = Language(0);
    pub const CHINESE: Language = Language(1);

    pub fn all() -> impl Iterator<Item = Language> {
        (0..LANGUAGES.len() as u8).map(Language)
    }

    pub fn by_name(name: &[u8]) -> Option<Language> {
        Language::all().find(|language| name.eq_ignore_ascii_case(language.name().as_bytes()))
    }

    pub fn name(self) -> &'static str {
        LANGUAGES[usize::from(self.0)].0
    }

    /// Words of fewer than `bytes_min` bytes are their own stems, and so are very long ones. No stem is empty.
    pub fn stem(self, word: &[u8], bytes_min: usize) -> Vec<u8> {
        let stem = match (std::str::from_utf8(word), LANGUAGES[usize::from(self.0)].1) {
            (Ok(text), Some(algorithm)) if (bytes_min..=STEMMED_BYTES_MAX).contains(&word.len()) => {
                Stemmer::create(algorithm).stem(text)
            }
            _ => "".into(),
        };
        if stem.is_empty() { word.to_vec() } else { stem.into_owned().into_bytes() }
    }
}
