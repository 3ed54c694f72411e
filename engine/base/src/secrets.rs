//! Keeps passwords secret: servers store only their hashes, and errors that quote a line of a configuration file hide them.

use sha2::{Digest, Sha256};

const STARS: &str = "***";

/// The SHA-256 of a password in hexadecimal digits, as ACL LIST shows it after a `#`.
pub fn password_hash(password: &[u8]) -> String {
    hex::encode(Sha256::digest(password))
}

/// The line, and a message that may quote parts of it, with stars for passwords. The line is invalid, so its name may be
/// misspelt and its quotes unbalanced: all that follows a name like that of a password counts as one.
pub fn without_secrets(line: &str, message: &str) -> (String, String) {
    let words: Vec<&str> = line.split_whitespace().collect();
    let is = |at: usize, name: &str| words.get(at).is_some_and(|word| word.eq_ignore_ascii_case(name));
    let names_password = |word: &&str| {
        let name = word.split(['=', ':']).next().unwrap_or_default().to_ascii_lowercase();
        let is_harmless = name.contains("bypass") || name.ends_with("-file");
        name.contains("pas") && !is_harmless || name.ends_with("auth") || name.contains("secret")
    };
    let names = if is(0, "sentinel") { 2 } else { 1 };
    let first_secret = match words.iter().take(names).position(names_password) {
        Some(name) => name + 1,
        None => words.len(),
    };
    let (mut shown, mut message, mut in_quotes) = (Vec::new(), message.to_owned(), false);
    for (at, word) in words.iter().enumerate() {
        let rule = word.trim_start_matches(['"', '\'']);
        let is_rule = is(0, "user") && at > 1 && (in_quotes || rule.starts_with(['>', '<', '#', '!']));
        in_quotes = is_rule && in_quotes != (word.matches(['"', '\'']).count() % 2 == 1);
        match word.split_once(['=', ':']) {
            _ if at >= first_secret || is_rule => {
                message = message
                    .replace(&format!("'{}", rule.trim_end_matches(['"', '\''])), &format!("'{STARS}"));
                shown.push(STARS.to_owned());
            }
            Some((name, _)) if at + 1 == first_secret && names_password(word) => {
                shown.push(format!("{name} {STARS}"))
            }
            _ => shown.push((*word).to_owned()),
        }
    }
    (if shown == words { line.to_owned() } else { shown.join(" ") }, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_become_stars_and_the_rest_stays() {
        for (line, shown) in [
            ("requirepass open sesame", "requirepass *** ***"),
            ("requirepas \"sesame", "requirepas ***"),
            ("requirepass=sesame", "requirepass ***"),
            ("MASTERAUTH sesame x", "MASTERAUTH *** ***"),
            ("user ann on \">open sesame\" +nonsense", "user ann on *** *** +nonsense"),
            ("sentinel auth-pass main sesame x", "sentinel auth-pass *** *** ***"),
            ("tls-auth-clients  maybe", "tls-auth-clients  maybe"),
        ] {
            assert_eq!(without_secrets(line, "").0, shown);
        }
        assert_eq!(without_secrets("user ann <sesame", "rule '<sesame': unknown").1, "rule '***': unknown");
    }
}
