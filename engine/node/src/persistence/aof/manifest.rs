//! The manifest: which files the append-only file consists of, in which order. Redis 7's format:
//!
//! ```text
//! manifest := line*
//! line     := "file" name "seq" number "type" kind (word word)* \n     or  # anything \n
//! kind     := "b" base, at most one | "i" increment | "h" history: replaced, to be removed
//! ```
//!
//! This server adds `kept bytes` to replaced increments that stay for a while, so that a backup can copy
//! them. Other servers ignore these fields and remove the files.
//!
//! The dataset is the base, followed by the increments in the order of their numbers. The manifest is only
//! ever replaced atomically, so it always describes a consistent set of files. A file that it does not name
//! is never loaded, and `survey` says what happens if it is missing.

use std::fmt;

use bytes::Bytes;
use squall_resp::{ArgRange, split_line};

/// The files that a manifest names.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Manifest {
    pub base: Option<LogFile>,
    pub increments: Vec<LogFile>,
    pub history: Vec<LogFile>,
}

/// A base or an increment. Its name is relative to the directory of the append-only file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogFile {
    pub name: String,
    pub sequence: u64,
    /// The size of a replaced increment that stays for backups.
    pub kept_bytes: Option<u64>,
}

/// An error in a manifest, and its line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ManifestError {
    /// The line number, counted from 1.
    pub line: usize,
    pub what: &'static str,
}

/// The length limit of a line of the manifest.
const LINE_BYTES_MAX: usize = 1024;

impl LogFile {
    pub fn new(name: String, sequence: u64) -> LogFile {
        LogFile { name, sequence, kept_bytes: None }
    }
}

impl Manifest {
    pub fn parse(text: &[u8]) -> Result<Manifest, ManifestError> {
        let mut manifest = Manifest::default();
        let lines = text.strip_suffix(b"\n").unwrap_or(text).split(|&byte| byte == b'\n');
        for (index, line) in lines.enumerate() {
            let refuse = |what| ManifestError { line: index + 1, what };
            if line.first() != Some(&b'#') {
                manifest.take_line(line).map_err(refuse)?;
            }
        }
        if manifest.base.is_none() && manifest.increments.is_empty() {
            return Err(ManifestError { line: 1, what: "no file is named" });
        }
        Ok(manifest)
    }

    /// The text of the manifest.
    pub fn render(&self) -> Bytes {
        let mut text = String::new();
        let mut put = |file: &LogFile, kind: char| {
            text.push_str(&format!("file {} seq {} type {kind}", quoted(&file.name), file.sequence));
            text.push_str(&file.kept_bytes.map_or("\n".to_owned(), |bytes| format!(" kept {bytes}\n")));
        };
        if let Some(file) = &self.base {
            put(file, 'b');
        }
        for file in &self.history {
            put(file, 'h');
        }
        for file in &self.increments {
            put(file, 'i');
        }
        Bytes::from(text)
    }

    /// The files that hold the dataset, in order.
    pub fn files(&self) -> impl Iterator<Item = &LogFile> {
        self.base.iter().chain(&self.increments)
    }

    /// The manifest with one more increment.
    pub fn extended(&self, increment: LogFile) -> Manifest {
        let mut next = self.clone();
        next.increments.push(increment);
        next
    }

    /// The manifest with a new base, and `increment` after it. All other files become history.
    pub fn rebased(&self, base: LogFile, increment: Option<LogFile>) -> Manifest {
        let replaced = self.files().filter(|file| Some(*file) != increment.as_ref());
        let history = self.history.iter().chain(replaced).cloned().collect();
        Manifest { base: Some(base), increments: increment.into_iter().collect(), history }
    }

    /// Replaced increments that lead to the first current one, in order.
    pub fn kept(&self) -> impl Iterator<Item = &LogFile> {
        self.history.iter().filter(|file| file.kept_bytes.is_some())
    }

    /// The manifest without the files that are to be removed.
    pub fn without_history(&self) -> Manifest {
        Manifest { history: self.kept().cloned().collect(), ..self.clone() }
    }

    fn take_line(&mut self, line: &[u8]) -> Result<(), &'static str> {
        if line.len() > LINE_BYTES_MAX {
            return Err("the line is too long");
        }
        let words = words_of(line).ok_or("unbalanced quotes")?;
        if words.len() < 6 || !words.len().is_multiple_of(2) {
            return Err("a line consists of 'file', 'seq' and 'type', each with its value");
        }
        let mut name = None;
        let mut sequence = None;
        let mut kind = None;
        let mut kept_bytes = None;
        for pair in words.as_chunks::<2>().0 {
            let value = std::str::from_utf8(&pair[1]).map_err(|_| "it is not UTF-8")?;
            match pair[0].to_ascii_lowercase().as_slice() {
                b"file" if value.contains('/') || value.is_empty() => {
                    return Err("a file lies in the same directory");
                }
                b"file" => name = Some(value.to_owned()),
                b"seq" => sequence = value.parse::<u64>().ok().filter(|&number| number > 0),
                b"type" => kind = Some(value.to_owned()),
                b"kept" => kept_bytes = value.parse().ok(),
                // Later versions may add more fields.
                _ => {}
            }
        }
        let name = name.ok_or("there is no file name")?;
        let sequence = sequence.ok_or("there is no sequence number")?;
        let kept_bytes = kept_bytes.filter(|_| kind.as_deref() == Some("h"));
        self.add(LogFile { name, sequence, kept_bytes }, kind.as_deref())
    }

    fn add(&mut self, file: LogFile, kind: Option<&str>) -> Result<(), &'static str> {
        let last = self.increments.last().map_or(0, |increment| increment.sequence);
        match kind {
            Some("b") if self.base.is_some() => return Err("there is a base already"),
            Some("b") => self.base = Some(file),
            Some("h") => self.history.push(file),
            Some("i") if file.sequence <= last => {
                return Err("the numbers of increments have to grow");
            }
            Some("i") => self.increments.push(file),
            _ => return Err("the type is none of 'b', 'i' and 'h'"),
        }
        Ok(())
    }
}

impl fmt::Display for ManifestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.what)
    }
}

impl std::error::Error for ManifestError {}

fn words_of(line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut text = Vec::new();
    let mut ranges = Vec::new();
    split_line(line, &mut text, &mut ranges).ok()?;
    Some(
        ranges
            .iter()
            .map(|range: &ArgRange| text[range.start as usize..(range.start + range.len) as usize].to_vec())
            .collect(),
    )
}

/// A name as it is written in a line: quoted if it would not be read as one word.
fn quoted(name: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_graphic() && !b"\"'\\".contains(&byte);
    if name.bytes().all(plain) {
        return name.to_owned();
    }
    let mut text = String::from("\"");
    for byte in name.bytes() {
        match byte {
            b'"' | b'\\' => text.extend(['\\', char::from(byte)]),
            byte if byte.is_ascii_graphic() || byte == b' ' => text.push(char::from(byte)),
            byte => text.push_str(&format!("\\x{byte:02x}")),
        }
    }
    text.push('"');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Manifest, String> {
        Manifest::parse(text.as_bytes()).map_err(|error| error.to_string())
    }

    /// A manifest that redis-server 7.0 wrote after a rewrite.
    #[test]
    fn a_manifest_of_redis_is_read_and_written_back() {
        let text = "file appendonly.aof.2.base.rdb seq 2 type b\n\
                    file appendonly.aof.1.base.rdb seq 1 type h\n\
                    file appendonly.aof.1.incr.aof seq 1 type h\n\
                    file appendonly.aof.2.incr.aof seq 2 type i\n\
                    file appendonly.aof.3.incr.aof seq 3 type i\n";
        let manifest = parse(text).unwrap();
        assert_eq!(manifest.files().map(|file| file.sequence).collect::<Vec<_>>(), [2, 2, 3]);
        assert_eq!(manifest.render(), text);
        let noted = format!("# a note\n{}", text.replace("type i\n", "type i startoffset 77\n"));
        assert_eq!(parse(&noted).unwrap(), manifest);
        assert_eq!(parse(text.trim_end()).unwrap(), manifest);
    }

    #[test]
    fn names_with_blanks_are_quoted() {
        let name = "a \"b\\ \u{e9}".to_owned();
        let manifest = Manifest { base: Some(LogFile::new(name, 1)), ..Manifest::default() };
        assert_eq!(Manifest::parse(&manifest.render()).unwrap(), manifest);
    }

    #[test]
    fn what_is_wrong_is_said_with_its_line() {
        let good = "file a.1.base.rdb seq 1 type b\n";
        for (line, what) in [
            ("file b seq 2 type b", "line 2: there is a base already"),
            ("file ../b seq 2 type i", "line 2: a file lies in the same directory"),
            ("file b seq 0 type i", "line 2: there is no sequence number"),
            ("file b seq 1 type x", "line 2: the type is none of 'b', 'i' and 'h'"),
            ("file b seq 1", "line 2: a line consists of 'file', 'seq' and 'type', each with its value"),
            ("", "line 2: a line consists of 'file', 'seq' and 'type', each with its value"),
            ("file \"b seq 1 type i", "line 2: unbalanced quotes"),
        ] {
            assert_eq!(parse(&format!("{good}{line}\n")).unwrap_err(), what, "{line}");
        }
        assert_eq!(parse("# only this\n").unwrap_err(), "line 1: no file is named");
        let backwards = "file b seq 2 type i\nfile a seq 1 type i\n";
        assert_eq!(parse(backwards).unwrap_err(), "line 2: the numbers of increments have to grow");
    }

    #[test]
    fn a_rewrite_turns_what_was_into_history() {
        let file = |name: &str, sequence| LogFile::new(name.to_owned(), sequence);
        let begun = Manifest::default().rebased(file("base1", 1), Some(file("one", 1)));
        let rewritten = begun.extended(file("two", 2)).rebased(file("base2", 2), Some(file("two", 2)));
        assert_eq!(
            String::from_utf8_lossy(&rewritten.render()),
            "file base2 seq 2 type b\nfile base1 seq 1 type h\nfile one seq 1 type h\nfile two seq 2 type i\n"
        );
        assert_eq!(rewritten.without_history().files().count(), 2);
    }
}
