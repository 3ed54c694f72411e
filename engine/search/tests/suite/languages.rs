//! The tokenizer and the stemmers take any bytes in every language.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_search::text::{Language, fits_wildcard, lowercase, tokens};

#[test]
fn every_language_gives_ordered_lowercase_words_with_stems() {
    let letters: Vec<char> = "aeinstyAZ\\ -'ßÄéİıçšėаяиЙοςΣәաեנעןيةالहिंोகள்数据库，。".chars().collect();
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    for language in Language::all() {
        for _ in 0..200 {
            let start = rng.next_u32() as usize;
            let mut draw = || letters[(start + rng.next_u32() as usize % 9) % letters.len()];
            let mut text = (0..12).map(|_| draw()).collect::<String>().into_bytes();
            // It may end within a character.
            text.pop();
            let mut end = 0;
            for token in tokens(&text, language) {
                assert!(end <= token.place.start && !token.word.is_empty(), "{}", text.escape_ascii());
                assert_eq!(lowercase(&token.word), *token.word);
                assert!(!language.stem(&token.word, 2).is_empty());
                end = token.place.end;
            }
        }
    }
}

#[test]
fn a_question_mark_stands_for_one_character() {
    for (pattern, fits) in [("м?сква", true), ("м??сква", false), ("*?а", true), ("*???????", false)]
    {
        assert_eq!(fits_wildcard("москва".as_bytes(), pattern.as_bytes()), fits, "{pattern}");
    }
}
