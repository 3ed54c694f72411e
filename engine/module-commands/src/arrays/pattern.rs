//! The regular expressions of ARGREP: extended POSIX expressions, written in the syntax of the `regex` crate, whose
//! time grows with the length of the text only.
//!
//! What differs: `)` without `(` and operators without an operand are accepted, a backslash in brackets is itself,
//! and `{,n}`, `\Q...\E` have a meaning.

use std::fmt::Write;

use regex::bytes::{Regex, RegexBuilder};
use squall_dataset::CommandError;

/// Most repetitions in braces.
const REPETITIONS_MAX: u32 = 255;
/// Most memory of a compiled expression.
pub(super) const COMPILED_BYTES_MAX: usize = 1 << 20;

type Parsed<T> = Result<T, &'static str>;

pub fn compile(pattern: &[u8], ignores_case: bool) -> Result<Regex, CommandError> {
    if pattern.is_empty() {
        return Err(CommandError::line("ERR regular expression is empty"));
    }
    let invalid = |reason: &str| CommandError::line(format!("ERR invalid regular expression: {reason}"));
    let mut translation =
        Translation { pattern, at: 0, out: String::new(), depth: 0, operand: Operand::None };
    match translation.translate() {
        Err(BACKREFERENCE) => {
            return Err(CommandError::line("ERR regular expression backreferences are not supported"));
        }
        Err(reason) => return Err(invalid(reason)),
        Ok(()) => {}
    }
    RegexBuilder::new(&translation.out)
        .unicode(false)
        .dot_matches_new_line(true)
        .case_insensitive(ignores_case)
        .size_limit(COMPILED_BYTES_MAX)
        .build()
        .map_err(|error| match error {
            regex::Error::CompiledTooBig(_) => invalid("Out of memory"),
            _ => invalid("Invalid regexp"),
        })
}

const BACKREFERENCE: &str = "backreference";

/// What a repetition would repeat.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Operand {
    None,
    Item,
    /// A repeated item. It may be followed by `?`, or by braces.
    Repeated,
}

struct Translation<'a> {
    pattern: &'a [u8],
    at: usize,
    out: String,
    /// Open parentheses.
    depth: usize,
    operand: Operand,
}

impl Translation<'_> {
    fn translate(&mut self) -> Parsed<()> {
        while let Some(byte) = self.next() {
            match byte {
                b'\\' => self.escape()?,
                b'[' => self.brackets()?,
                b'{' => self.braces()?,
                b'*' | b'+' | b'?' => self.repeat(byte)?,
                b'(' => {
                    self.out.push('(');
                    self.group_options()?;
                    self.depth += 1;
                    self.operand = Operand::None;
                }
                b')' if self.depth > 0 => {
                    self.out.push(')');
                    self.depth -= 1;
                    self.operand = Operand::Item;
                }
                b'|' => {
                    self.out.push('|');
                    self.operand = Operand::None;
                }
                b'^' | b'$' | b'.' => {
                    self.out.push(char::from(byte));
                    self.operand = if byte == b'^' { Operand::None } else { Operand::Item };
                }
                byte => self.literal(byte),
            }
        }
        if self.depth > 0 { Err("Missing ')'") } else { Ok(()) }
    }

    fn next(&mut self) -> Option<u8> {
        let byte = self.pattern.get(self.at).copied();
        self.at += usize::from(byte.is_some());
        byte
    }

    fn literal(&mut self, byte: u8) {
        self.push_literal(byte);
        self.operand = Operand::Item;
    }

    fn push_literal(&mut self, byte: u8) {
        if byte.is_ascii_alphanumeric() {
            self.out.push(char::from(byte));
        } else {
            write!(self.out, "\\x{byte:02x}").expect("writing to a string succeeds");
        }
    }

    /// `(?:`, `(?i)` and `(?i:`.
    fn group_options(&mut self) -> Parsed<()> {
        let rest = &self.pattern[self.at..];
        let [b'?', options @ ..] = rest else { return Ok(()) };
        let len = options.iter().take_while(|byte| matches!(byte, b'i' | b'-')).count();
        match options.get(len) {
            Some(end @ (b':' | b')')) if len > 0 || *end == b':' => {
                let options = std::str::from_utf8(&options[..len]).expect("these are ASCII");
                write!(self.out, "?{options}").expect("writing to a string succeeds");
                self.at += 1 + len;
                if *end == b':' {
                    self.out.push(':');
                    self.at += 1;
                }
                Ok(())
            }
            _ => Err("Invalid regexp"),
        }
    }

    fn repeat(&mut self, operator: u8) -> Parsed<()> {
        match self.operand {
            // As in Redis, an operator without an operand repeats nothing.
            Operand::None => {}
            Operand::Item => {
                self.out.push(char::from(operator));
                self.operand = Operand::Repeated;
            }
            Operand::Repeated if operator == b'?' && !self.out.ends_with("??") => self.out.push('?'),
            Operand::Repeated => return Err("Invalid use of repetition operators"),
        }
        Ok(())
    }

    /// `{n}`, `{n,}`, `{n,m}` and `{,m}`.
    fn braces(&mut self) -> Parsed<()> {
        let rest = &self.pattern[self.at..];
        let end = rest.iter().position(|byte| *byte == b'}').ok_or("Missing '}'")?;
        let (content, invalid) = (&rest[..end], "Invalid contents of {}");
        self.at += end + 1;
        let number = |digits: &[u8]| match std::str::from_utf8(digits).ok().and_then(|text| text.parse().ok())
        {
            Some(number) if number > REPETITIONS_MAX => Err("Maximum repetition in {} larger than 255"),
            Some(number) => Ok(number),
            None => Err(invalid),
        };
        let (min, max) = match content.iter().position(|byte| *byte == b',') {
            None => (number(content)?, Some(number(content)?)),
            Some(comma) => {
                let (min, max) = (&content[..comma], &content[comma + 1..]);
                let min = if min.is_empty() { 0 } else { number(min)? };
                (min, if max.is_empty() { None } else { Some(number(max)?) })
            }
        };
        if max.is_some_and(|max| max < min) {
            return Err(invalid);
        }
        if self.operand == Operand::None {
            return Ok(());
        }
        match max {
            Some(max) => write!(self.out, "{{{min},{max}}}"),
            None => write!(self.out, "{{{min},}}"),
        }
        .expect("writing to a string succeeds");
        self.operand = Operand::Repeated;
        Ok(())
    }

    fn escape(&mut self) -> Parsed<()> {
        let byte = self.next().ok_or("Trailing backslash")?;
        match byte {
            b'1'..=b'9' => return Err(BACKREFERENCE),
            b'Q' => {
                while let Some(byte) = self.next() {
                    if byte == b'\\' && self.pattern.get(self.at) == Some(&b'E') {
                        self.at += 1;
                        break;
                    }
                    self.literal(byte);
                }
            }
            b'b' | b'B' | b'<' | b'>' => {
                write!(self.out, "\\{}", char::from(byte)).expect("writing to a string succeeds");
                self.operand = Operand::Item;
            }
            b'w' | b'W' | b's' | b'S' | b'd' | b'D' => {
                write!(self.out, "\\{}", char::from(byte)).expect("writing to a string succeeds");
                self.operand = Operand::Item;
            }
            b't' => self.literal(b'\t'),
            b'n' => self.literal(b'\n'),
            b'r' => self.literal(b'\r'),
            b'f' => self.literal(0x0c),
            b'a' => self.literal(0x07),
            b'e' => self.literal(0x1b),
            b'x' => {
                let digits =
                    self.pattern[self.at..].iter().take(2).take_while(|byte| byte.is_ascii_hexdigit());
                let digits: Vec<u8> = digits.copied().collect();
                self.at += digits.len();
                let text = std::str::from_utf8(&digits).expect("digits are ASCII");
                self.literal(u8::from_str_radix(text, 16).unwrap_or(0));
            }
            byte => self.literal(byte),
        }
        Ok(())
    }

    /// A set of characters. A first `]` and every backslash stand for themselves.
    fn brackets(&mut self) -> Parsed<()> {
        const UNCLOSED: &str = "Missing ']'";
        self.out.push('[');
        if self.pattern.get(self.at) == Some(&b'^') {
            self.out.push('^');
            self.at += 1;
        }
        let first = self.at;
        loop {
            let byte = self.next().ok_or(UNCLOSED)?;
            if byte == b']' && self.at > first + 1 {
                break;
            }
            if byte == b'[' && matches!(self.pattern.get(self.at), Some(b':' | b'.' | b'=')) {
                self.class_name()?;
                continue;
            }
            match (self.pattern.get(self.at), self.pattern.get(self.at + 1).copied()) {
                (Some(b'-'), Some(end)) if end != b']' => {
                    if end < byte {
                        return Err("Invalid character range");
                    }
                    self.at += 2;
                    self.push_literal(byte);
                    self.out.push('-');
                    self.push_literal(end);
                }
                _ => self.push_literal(byte),
            }
        }
        self.out.push(']');
        self.operand = Operand::Item;
        Ok(())
    }

    /// `[:alpha:]` and its like, from behind the bracket on.
    fn class_name(&mut self) -> Parsed<()> {
        const NAMES: [&str; 12] = [
            "alnum", "alpha", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space",
            "upper", "xdigit",
        ];
        if self.pattern[self.at] != b':' {
            return Err("Unknown collating element");
        }
        let rest = &self.pattern[self.at + 1..];
        let name = NAMES
            .iter()
            .find(|name| rest.strip_prefix(name.as_bytes()).is_some_and(|rest| rest.starts_with(b":]")));
        let name = name.ok_or("Unknown character class name")?;
        write!(self.out, "[:{name}:]").expect("writing to a string succeeds");
        self.at += name.len() + 3;
        Ok(())
    }
}
