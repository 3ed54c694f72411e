//! The words of a line of redis.conf.

use squall_base::Lookalike;
use squall_resp::{Args, split_line};

/// Writes the text as one word of redis.conf. Letters outside ASCII stay as they are, so that a person can read them.
pub fn config_word(text: &str) -> String {
    let is_plain = |letter: char| !letter.is_whitespace() && !letter.is_control() && !"\"'".contains(letter);
    if text.chars().all(is_plain) && !text.is_empty() && Lookalike::all_in(text.as_bytes()).is_empty() {
        return text.to_owned();
    }
    let mut quoted = String::from('"');
    for letter in text.chars() {
        if letter.is_control() || "\"\\".contains(letter) {
            quoted.push_str(&letter.to_string().as_bytes().escape_ascii().to_string());
        } else {
            quoted.push(letter);
        }
    }
    quoted + "\""
}

/// Returns the words of a line of redis.conf, as the server reads them. `None` if a quote is open, or a word is not
/// UTF-8.
pub fn config_words(line: &str) -> Option<Vec<String>> {
    let mut text = Vec::new();
    let mut ranges = Vec::new();
    split_line(line.as_bytes(), &mut text, &mut ranges).ok()?;
    Args::from_ranges(&text, &ranges).iter().map(|word| String::from_utf8(word.to_vec()).ok()).collect()
}
