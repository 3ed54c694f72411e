//! Turns a line of requests with placeholders into the bytes to send.

use std::collections::BTreeMap;
use std::io::Write;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::Failure;
use crate::dataset::word;

/// The number of different words that `<word>` stands for, unless the size is smaller.
const VOCABULARY: usize = 5_000;
const VECTOR_DIMENSIONS: usize = 64;

/// One or more requests for one size of the data.
pub struct Template {
    requests: Vec<Vec<Argument>>,
}

type Argument = Vec<Piece>;

enum Piece {
    Fixed(Vec<u8>),
    Serial,
    Random,
    Digits,
    Word,
    Vector,
    Variable(String),
}

/// What the placeholders stand for at one server.
pub struct Source {
    size: usize,
    /// The next value of `<i>`.
    pub serial: usize,
    pub variables: BTreeMap<String, Vec<u8>>,
    rng: ChaCha8Rng,
}

impl Source {
    /// All servers draw the same numbers, so their set-up gives them the same data.
    pub fn new(size: usize) -> Source {
        Source { size, serial: 0, variables: BTreeMap::new(), rng: ChaCha8Rng::seed_from_u64(1) }
    }

    pub fn reseed(&mut self, seed: u64) {
        self.rng = ChaCha8Rng::seed_from_u64(seed);
    }

    fn below(&mut self, limit: usize) -> usize {
        self.rng.next_u32() as usize % limit
    }

    fn append(&mut self, piece: &Piece, random: usize, bytes: &mut Vec<u8>) -> Result<(), Failure> {
        match piece {
            Piece::Fixed(fixed) => bytes.extend_from_slice(fixed),
            Piece::Serial => write!(bytes, "{}", self.serial)?,
            Piece::Random => write!(bytes, "{random}")?,
            Piece::Digits => write!(bytes, "{:04}", self.below(10_000))?,
            Piece::Word => bytes.extend_from_slice(word(self.below(self.size.min(VOCABULARY))).as_bytes()),
            Piece::Vector => {
                for _ in 0..VECTOR_DIMENSIONS {
                    bytes.extend_from_slice(&(self.below(2_000) as f32 / 1e3 - 1.0).to_le_bytes());
                }
            }
            Piece::Variable(name) => {
                let value = self.variables.get(name);
                bytes.extend_from_slice(value.ok_or_else(|| format!("<{name}> is no placeholder"))?);
            }
        }
        Ok(())
    }
}

impl Template {
    pub fn new(line: &str, size: usize) -> Result<Template, Failure> {
        let line =
            repeated(&line.replace("<n>", &size.to_string()).replace("<half>", &(size / 2).to_string()))?;
        let request = |words: &Vec<&str>| words.iter().map(|word| pieces(word, size)).collect();
        Ok(Template { requests: split(&line)?.iter().map(request).collect() })
    }

    pub fn requests(&self) -> usize {
        self.requests.len()
    }

    /// Appends one pass through the requests, in which `<i>` and `<r>` keep their values.
    pub fn encode(&self, source: &mut Source, bytes: &mut Vec<u8>) -> Result<(), Failure> {
        let random = source.below(source.size);
        let mut drawn = Vec::new();
        for request in &self.requests {
            write!(bytes, "*{}\r\n", request.len())?;
            for argument in request {
                let text = if let [Piece::Fixed(fixed)] = &argument[..] {
                    fixed
                } else {
                    drawn.clear();
                    argument.iter().try_for_each(|piece| source.append(piece, random, &mut drawn))?;
                    &drawn
                };
                write!(bytes, "${}\r\n", text.len())?;
                bytes.extend_from_slice(text);
                bytes.extend_from_slice(b"\r\n");
            }
        }
        source.serial += 1;
        Ok(())
    }
}

/// The words of each request of a line. Single quotes keep spaces and semicolons in a word.
pub fn split(line: &str) -> Result<Vec<Vec<&str>>, Failure> {
    let (mut requests, mut words) = (Vec::new(), Vec::new());
    let mut rest = line.trim();
    while !rest.is_empty() {
        let (word, after) = match rest.strip_prefix('\'') {
            Some(quoted) => quoted.split_once('\'').ok_or("a quote is not closed")?,
            None => rest.split_once(' ').unwrap_or((rest, "")),
        };
        if word == ";" && rest.starts_with(';') {
            requests.push(std::mem::take(&mut words));
        } else {
            words.push(word);
        }
        rest = after.trim_start();
    }
    requests.push(words);
    if requests.iter().any(Vec::is_empty) {
        return Err("a request is empty".into());
    }
    Ok(requests)
}

/// Writes out each `((COUNT: text))` with spaces between the copies, and each `((COUNT, text))` with commas.
pub fn repeated(line: &str) -> Result<String, Failure> {
    let mut written = String::new();
    let mut rest = line;
    while let Some((before, inside)) = rest.split_once("((") {
        let unreadable = "a repetition is `((COUNT: text))` or `((COUNT, text))`";
        let (inside, after) = inside.split_once("))").ok_or(unreadable)?;
        let (count, text) = inside.split_once([':', ',']).ok_or(unreadable)?;
        let separator = if inside[count.len()..].starts_with(',') { "," } else { " " };
        let count: usize = count.parse().map_err(|_| unreadable)?;
        let copies: Vec<String> = (0..count).map(|k| text.trim().replace("<k>", &k.to_string())).collect();
        written += before;
        written += &copies.join(separator);
        rest = after;
    }
    Ok(written + rest)
}

fn pieces(argument: &str, size: usize) -> Argument {
    let is_name = |name: &str| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".:".contains(&byte))
    };
    let mut parts = argument.split('<');
    let mut pieces = vec![Piece::Fixed(parts.next().unwrap_or_default().into())];
    for part in parts {
        match part.split_once('>').filter(|(name, _)| is_name(name)) {
            Some((name, after)) => pieces.extend([placeholder(name, size), Piece::Fixed(after.into())]),
            None => pieces.push(Piece::Fixed(format!("<{part}").into())),
        }
    }
    pieces.retain(|piece| !matches!(piece, Piece::Fixed(fixed) if fixed.is_empty()));
    pieces
}

fn placeholder(name: &str, size: usize) -> Piece {
    if let Some(len) = name.strip_prefix("text:").and_then(|len| len.parse().ok()) {
        return Piece::Fixed(text(len));
    }
    match name {
        "i" => Piece::Serial,
        "r" => Piece::Random,
        "digits" => Piece::Digits,
        "word" => Piece::Word,
        "vector" => Piece::Vector,
        "newline" => Piece::Fixed(b"\n".to_vec()),
        "text" => Piece::Fixed(text(size)),
        _ => Piece::Variable(name.to_owned()),
    }
}

/// This many bytes of words, which compress about as well as prose does.
fn text(len: usize) -> Vec<u8> {
    let mut rng = ChaCha8Rng::seed_from_u64(len as u64);
    let mut text = Vec::new();
    while text.len() < len {
        text.extend_from_slice(word(rng.next_u32() as usize % VOCABULARY).as_bytes());
        text.push(b' ');
    }
    text.truncate(len);
    text
}

#[cfg(test)]
mod tests {
    use super::{Source, Template};

    /// The requests of one pass, without the lines that give lengths.
    fn words(line: &str, size: usize) -> Vec<String> {
        let mut bytes = Vec::new();
        Template::new(line, size).unwrap().encode(&mut Source::new(size), &mut bytes).unwrap();
        let text = String::from_utf8(bytes).unwrap();
        text.lines().filter(|line| !line.starts_with(['*', '$'])).map(str::to_owned).collect()
    }

    #[test]
    fn repetitions_quotes_and_sizes_are_written_out() {
        assert_eq!(
            words("A ((<n>: e<k>)) [((2, <k>))] 'a ; b < c' '' ; B <half> <i>", 2).join("|"),
            "A|e0|e1|[0,1]|a ; b < c||B|1|0"
        );
        assert_eq!(words("<text> <text:3>", 20).iter().map(String::len).collect::<Vec<_>>(), [20, 3]);
    }

    #[test]
    fn the_requests_of_a_pass_share_their_random_number() {
        let words = words("SREM <r> ; SADD <r>", 1_000_000);
        assert_eq!(words[1], words[3]);
    }

    #[test]
    fn mistakes_are_refused() {
        for line in ["GET 'key", "GET a ; ; GET b", "DEL ((3 key))", "DEL ((3: key"] {
            assert!(Template::new(line, 1).is_err(), "{line}");
        }
        assert!(
            Template::new("GET <typo>", 1).unwrap().encode(&mut Source::new(1), &mut Vec::new()).is_err()
        );
    }
}
