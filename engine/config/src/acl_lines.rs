//! Splits an ACL file into the words of its users, for servers and sentinels alike.

use squall_base::Lookalike;
use squall_base::text::decode;

use crate::words::user_words;

/// A line of an ACL file that defines a user.
pub struct AclLine {
    /// The name of the user, and its rules, which are not checked yet.
    pub words: Vec<Vec<u8>>,
    /// It is counted from 1.
    number: usize,
    lookalike: Option<Lookalike>,
}

impl AclLine {
    /// The lines of a file, without its comments. An error names `path` and the line.
    pub fn all_in(path: &str, text: &[u8]) -> Result<Vec<AclLine>, String> {
        let mut lines = Vec::new();
        for (index, text) in decode(text).split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).enumerate() {
            let mut line = AclLine { words: Vec::new(), number: index + 1, lookalike: None };
            // In a file whose lines end in this way, a comment would hide all users, and `default` would need no password.
            if text.contains(&b'\r') {
                let reason =
                    "a carriage return ends this line; save the file with the line ends of Unix or Windows";
                return Err(line.error(path, reason));
            }
            if text.is_empty() || text.starts_with(b"#") {
                continue;
            }
            line.lookalike = Lookalike::all_in(text).first().copied();
            let Some(user) = text.strip_prefix(b"user ") else {
                return Err(line.error(path, "line should start with user keyword"));
            };
            line.words = user_words(user.split(|byte| *byte == b' '));
            if line.lookalike.is_some() && !line.may_have_been_saved() {
                let reason = "a typographic character would become part of a name or a password; if that is meant, write \
                              the line as ACL SAVE does, with the password as a hash";
                return Err(line.error(path, reason));
            }
            lines.push(line);
        }
        Ok(lines)
    }

    /// Whether it has the form that ACL SAVE writes. Such a line has to load, whatever its name and patterns consist of.
    fn may_have_been_saved(&self) -> bool {
        let has_plain_password =
            self.words.iter().skip(1).any(|word| matches!(word.first(), Some(b'>' | b'<')));
        !has_plain_password && self.words.get(1).is_some_and(|word| word == b"on" || word == b"off")
    }

    /// The message for a fault of this line.
    pub fn error(&self, path: &str, reason: &str) -> String {
        let hint = self.lookalike.map(|found| format!(" This line has {found}.")).unwrap_or_default();
        format!("{path}:{}: {reason}.{hint}", self.number)
    }
}
