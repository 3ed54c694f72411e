//! Guesses what a key is for from the words of its name.

const LOCK_WORDS: [&str; 7] = ["lock", "locks", "redlock", "mutex", "lease", "leader", "semaphore"];

fn words_of(name: &[u8]) -> impl Iterator<Item = &[u8]> {
    name.split(|byte| !byte.is_ascii_alphabetic())
}

/// Whether one of the runs of letters in a name is among `wanted`, in any case.
pub fn has_word(name: &[u8], wanted: &[&str]) -> bool {
    words_of(name).any(|word| wanted.iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes())))
}

/// Whether a word of the key's name says that it is a lock.
pub fn has_lock_name(key: &[u8]) -> bool {
    // The capital letter tells `orderLock` from `block` and `clock`.
    has_word(key, &LOCK_WORDS) || words_of(key).any(|word| word.ends_with(b"Lock"))
}
