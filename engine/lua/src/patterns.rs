//! Lua patterns, as specified in section 5.4.1 of its manual, for `string.find` and its like. Lua's own
//! matcher cannot be interrupted and may take exponentially long. This one backtracks in the same way, but
//! pauses regularly, so that a script can be suspended and killed.
//!
//! `prelude.lua` decides which matcher to use, and processes the matches.

use std::ops::Range;

use crate::errors::{self, LuaError};
use crate::{Item, Stack};

/// About a millisecond.
const STEPS_PER_SLICE: u32 = 200_000;
const CAPTURES_MAX: usize = 32;

/// A match and its captures.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Match {
    pub range: Range<usize>,
    pub captures: Vec<Capture>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Capture {
    Text(Range<usize>),
    /// `()`: a position.
    Position(usize),
}

/// Searches for a pattern from `start` on. If `anchors` is true, a `^` at the beginning matches only there,
/// as in all functions except `gmatch`. `pause` is called regularly and may end the search with an error.
pub fn find(
    subject: &[u8],
    pattern: &[u8],
    start: usize,
    anchors: bool,
    pause: &mut dyn FnMut() -> mlua::Result<()>,
) -> mlua::Result<Option<Match>> {
    // A pattern ends at its first NUL, as in C.
    let pattern = pattern.split(|byte| *byte == 0).next().unwrap_or_default();
    let is_anchored = anchors && pattern.first() == Some(&b'^');
    let mut matcher = Matcher { subject, pattern, captures: Vec::new(), steps: 0, pause };
    let starts = if is_anchored { start..=start } else { start..=subject.len() };
    for start in starts {
        matcher.captures.clear();
        if let Some(end) = matcher.matches(start, usize::from(is_anchored))? {
            return Ok(Some(Match { range: start..end, captures: matcher.captured()? }));
        }
    }
    Ok(None)
}

/// `search(subject, pattern, start, anchors)` for the prelude. Returns the first and last position of the
/// match, counted from 1, and its captures.
pub fn search(stack: &mut Stack<'_>, pause: &mut dyn FnMut() -> mlua::Result<()>) -> mlua::Result<usize> {
    let (subject, pattern, start) = search_arguments(stack)?;
    let anchors = stack.argument(4) == Some(Item::Boolean(true));
    let Some(found) = find(subject, pattern, start, anchors, pause)? else {
        return stack.returns(Item::Nil);
    };
    push_range(stack, found.range)?;
    for capture in &found.captures {
        match capture {
            Capture::Text(range) => {
                let text = search_arguments(stack)?.0[range.clone()].to_vec();
                stack.push(Item::String(&text))?;
            }
            Capture::Position(at) => stack.push(Item::Number((at + 1) as f64))?,
        }
    }
    Ok(2 + found.captures.len())
}

/// `search_plain(subject, text, start)` for the prelude. Searches for a text without special characters, in
/// linear time.
pub fn search_plain(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    let (subject, text, start) = search_arguments(stack)?;
    match memchr::memmem::find(&subject[start..], text).map(|at| start + at..start + at + text.len()) {
        Some(range) => push_range(stack, range).map(|()| 2),
        None => stack.returns(Item::Nil),
    }
}

/// The subject, the pattern, and the offset at which the search begins.
fn search_arguments<'s>(stack: &'s Stack<'_>) -> mlua::Result<(&'s [u8], &'s [u8], usize)> {
    match (stack.argument(1), stack.argument(2), errors::integer_at(stack, 3)) {
        (Some(Item::String(subject)), Some(Item::String(pattern)), Some(start @ 1..)) => {
            Ok((subject, pattern, subject.len().min(start as usize - 1)))
        }
        _ => Err(LuaError::Bare("invalid arguments of a search").into()),
    }
}

/// The first and the last position, counted from 1.
fn push_range(stack: &mut Stack<'_>, range: Range<usize>) -> mlua::Result<()> {
    stack.push(Item::Number((range.start + 1) as f64))?;
    stack.push(Item::Number(range.end as f64))
}

struct Matcher<'a> {
    subject: &'a [u8],
    pattern: &'a [u8],
    captures: Vec<Open>,
    steps: u32,
    pause: &'a mut dyn FnMut() -> mlua::Result<()>,
}

/// A capture during matching.
#[derive(Clone, Copy)]
struct Open {
    start: usize,
    extent: Extent,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    Unfinished,
    Position,
    Bytes(usize),
}

/// The end of a match, or `None`.
type Found = mlua::Result<Option<usize>>;

impl Matcher<'_> {
    /// Matches the pattern from `p` on against the subject at `s`.
    fn matches(&mut self, mut s: usize, mut p: usize) -> Found {
        loop {
            self.step()?;
            let Some(&first) = self.pattern.get(p) else { return Ok(Some(s)) };
            let second = self.pattern.get(p + 1).copied();
            match (first, second) {
                (b'(', Some(b')')) => return self.open(s, p + 2, Extent::Position),
                (b'(', _) => return self.open(s, p + 1, Extent::Unfinished),
                (b')', _) => return self.close(s, p + 1),
                (b'$', None) => return Ok((s == self.subject.len()).then_some(s)),
                (b'%', Some(b'b')) => match self.balanced(s, p + 2)? {
                    Some(end) => (s, p) = (end, p + 4),
                    None => return Ok(None),
                },
                (b'%', Some(b'f')) => match self.frontier(s, p + 2)? {
                    Some(end) => p = end,
                    None => return Ok(None),
                },
                (b'%', Some(digit @ b'0'..=b'9')) => match self.repeated(s, digit)? {
                    Some(end) => (s, p) = (end, p + 2),
                    None => return Ok(None),
                },
                _ => {
                    let end = self.item_end(p)?;
                    let is_here = self.is_at(s, p, end);
                    match self.pattern.get(end) {
                        Some(b'*') => return self.longest(s, p, end),
                        Some(b'+') if is_here => return self.longest(s + 1, p, end),
                        Some(b'+') => return Ok(None),
                        Some(b'-') => return self.shortest(s, p, end),
                        Some(b'?') => {
                            if is_here && let Some(found) = self.matches(s + 1, end + 1)? {
                                return Ok(Some(found));
                            }
                            p = end + 1;
                        }
                        _ if is_here => (s, p) = (s + 1, end),
                        _ => return Ok(None),
                    }
                }
            }
        }
    }

    fn step(&mut self) -> mlua::Result<()> {
        self.steps += 1;
        if self.steps == STEPS_PER_SLICE {
            self.steps = 0;
            (self.pause)()?;
        }
        Ok(())
    }

    fn longest(&mut self, s: usize, p: usize, end: usize) -> Found {
        let mut count = 0;
        while self.is_at(s + count, p, end) {
            count += 1;
            self.step()?;
        }
        loop {
            if let Some(found) = self.matches(s + count, end + 1)? {
                return Ok(Some(found));
            }
            match count.checked_sub(1) {
                Some(fewer) => count = fewer,
                None => return Ok(None),
            }
        }
    }

    fn shortest(&mut self, mut s: usize, p: usize, end: usize) -> Found {
        loop {
            if let Some(found) = self.matches(s, end + 1)? {
                return Ok(Some(found));
            }
            if !self.is_at(s, p, end) {
                return Ok(None);
            }
            s += 1;
        }
    }

    fn open(&mut self, s: usize, p: usize, extent: Extent) -> Found {
        if self.captures.len() == CAPTURES_MAX {
            return Err(LuaError::text("too many captures").into());
        }
        let before = self.captures.len();
        self.captures.push(Open { start: s, extent });
        let found = self.matches(s, p)?;
        if found.is_none() {
            self.captures.truncate(before);
        }
        Ok(found)
    }

    fn close(&mut self, s: usize, p: usize) -> Found {
        let innermost = self.captures.iter().rposition(|open| open.extent == Extent::Unfinished);
        let innermost = innermost.ok_or_else(|| LuaError::text("invalid pattern capture"))?;
        self.captures[innermost].extent = Extent::Bytes(s - self.captures[innermost].start);
        let found = self.matches(s, p)?;
        if found.is_none() {
            self.captures[innermost].extent = Extent::Unfinished;
        }
        Ok(found)
    }

    /// `%bxy`. `p` is the position of `x`.
    fn balanced(&mut self, s: usize, p: usize) -> Found {
        let Some(&[opening, closing]) = self.pattern.get(p..p + 2) else {
            return Err(LuaError::text("unbalanced pattern").into());
        };
        if self.subject.get(s) != Some(&opening) {
            return Ok(None);
        }
        let mut depth = 1;
        for at in s + 1..self.subject.len() {
            self.step()?;
            if self.subject[at] == closing {
                depth -= 1;
                if depth == 0 {
                    return Ok(Some(at + 1));
                }
            } else if self.subject[at] == opening {
                depth += 1;
            }
        }
        Ok(None)
    }

    /// `%f[set]`. `p` is the position of the set. Both ends of the subject count as NUL. Returns the end of
    /// the set.
    fn frontier(&mut self, s: usize, p: usize) -> Found {
        if self.pattern.get(p) != Some(&b'[') {
            return Err(LuaError::text("missing '[' after '%f' in pattern").into());
        }
        let end = self.item_end(p)?;
        let byte = |at: Option<usize>| at.and_then(|at| self.subject.get(at)).copied().unwrap_or(0);
        let is_frontier =
            !self.is_in_set(byte(s.checked_sub(1)), p, end) && self.is_in_set(byte(Some(s)), p, end);
        Ok(is_frontier.then_some(end))
    }

    /// `%1`: matches the text of an earlier capture.
    fn repeated(&mut self, s: usize, digit: u8) -> Found {
        let open =
            usize::from(digit).checked_sub(usize::from(b'1')).and_then(|index| self.captures.get(index));
        match open {
            Some(&Open { start, extent: Extent::Bytes(len) }) => {
                let is_here = self.subject[s..].starts_with(&self.subject[start..start + len]);
                Ok(is_here.then_some(s + len))
            }
            Some(Open { extent: Extent::Position, .. }) => Ok(None),
            _ => Err(LuaError::text("invalid capture index").into()),
        }
    }

    /// The end of the item at `p`: a character, a class or a set.
    fn item_end(&self, p: usize) -> mlua::Result<usize> {
        match self.pattern[p] {
            b'%' if p + 1 == self.pattern.len() => {
                Err(LuaError::text("malformed pattern (ends with '%')").into())
            }
            b'%' => Ok(p + 2),
            b'[' => {
                let mut at = p + 1 + usize::from(self.pattern.get(p + 1) == Some(&b'^'));
                loop {
                    let Some(&byte) = self.pattern.get(at) else {
                        return Err(LuaError::text("malformed pattern (missing ']')").into());
                    };
                    at += 1;
                    if byte == b'%' && at < self.pattern.len() {
                        at += 1;
                    }
                    if self.pattern.get(at) == Some(&b']') {
                        return Ok(at + 1);
                    }
                }
            }
            _ => Ok(p + 1),
        }
    }

    /// Whether the character at `s` matches the item at `p..end`.
    fn is_at(&self, s: usize, p: usize, end: usize) -> bool {
        let Some(&byte) = self.subject.get(s) else { return false };
        match self.pattern[p] {
            b'.' => true,
            b'%' => is_in_class(byte, self.pattern[p + 1]),
            b'[' => self.is_in_set(byte, p, end),
            letter => letter == byte,
        }
    }

    fn is_in_set(&self, byte: u8, p: usize, end: usize) -> bool {
        let is_negated = self.pattern[p + 1] == b'^';
        let mut set = &self.pattern[p + 1 + usize::from(is_negated)..end - 1];
        loop {
            let (is_member, len) = match set {
                [] => return is_negated,
                [b'%', class, ..] => (is_in_class(byte, *class), 2),
                [first, b'-', last, ..] => ((*first..=*last).contains(&byte), 3),
                [letter, ..] => (*letter == byte, 1),
            };
            if is_member {
                return !is_negated;
            }
            set = &set[len..];
        }
    }

    fn captured(&self) -> mlua::Result<Vec<Capture>> {
        let capture = |open: &Open| match open.extent {
            Extent::Bytes(len) => Ok(Capture::Text(open.start..open.start + len)),
            Extent::Position => Ok(Capture::Position(open.start)),
            Extent::Unfinished => Err(LuaError::text("unfinished capture").into()),
        };
        self.captures.iter().map(capture).collect()
    }
}

/// Whether a character belongs to a class such as `%a`. Upper case negates it. Other letters match
/// themselves.
fn is_in_class(byte: u8, class: u8) -> bool {
    let is_in = match class.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | 9..=13),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return class == byte,
    };
    is_in != class.is_ascii_uppercase()
}
