//! Finds the characters that web pages and word processors put in place of plain spaces and quotes. Nobody sees them in an
//! editor, and in a configuration they would become part of a name or a password.

use std::fmt;

/// Such a character in a line. `Display` names it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lookalike {
    /// Its offset in the line.
    pub at: usize,
    /// Whether it stands between plain quotes, which is how a file says that it is meant.
    pub is_quoted: bool,
    letter: char,
    name: &'static str,
}

impl Lookalike {
    /// All of them, in order. The line need not be UTF-8.
    pub fn all_in(line: &[u8]) -> Vec<Lookalike> {
        let mut found = Vec::new();
        let mut open_quote = None;
        let mut is_escaped = false;
        let mut at = 0;
        for chunk in line.utf8_chunks() {
            for letter in chunk.valid().chars() {
                let is_quoted = open_quote.is_some();
                found.extend(name_of(letter).map(|name| Lookalike { at, is_quoted, letter, name }));
                match open_quote {
                    None if matches!(letter, '"' | '\'') => open_quote = Some(letter),
                    Some(quote) if letter == quote && !is_escaped => open_quote = None,
                    _ => {}
                }
                is_escaped = letter == '\\' && !is_escaped;
                at += letter.len_utf8();
            }
            at += chunk.invalid().len();
        }
        found
    }

    /// The first one that stands outside of plain quotes.
    pub fn unquoted_in(line: &[u8]) -> Option<Lookalike> {
        Lookalike::all_in(line).into_iter().find(|found| !found.is_quoted)
    }

    /// What an error may show of its line. Passwords are recognised by the words before them, which the character may join.
    pub fn shown_part(self, line: &[u8]) -> Vec<u8> {
        [&line[..self.at], b" ..."].concat().trim_ascii().to_vec()
    }

    /// The message of an error, for a format whose values can be quoted.
    pub fn refusal(self) -> String {
        format!("this line has {self}; replace it, or put the value in plain quotes if it belongs there")
    }
}

fn name_of(letter: char) -> Option<&'static str> {
    match letter {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some("a no-break space"),
        '\u{200b}' | '\u{2060}' | '\u{feff}' => Some("a space without width"),
        '\u{2018}'..='\u{201f}' => Some("a curly quote"),
        _ if letter.is_whitespace() && !letter.is_ascii() => Some("a typographic space"),
        _ => None,
    }
}

impl fmt::Display for Lookalike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (U+{:04X})", self.name, u32::from(self.letter))
    }
}
