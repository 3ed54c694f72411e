//! Finds the values of variables in a text, and puts references in their place.
//!
//! Hiding every `true` or `8000` would make a page unreadable. So a value counts as a **secret** if it is long, or if its
//! name calls it a credential. A password within a value is a secret of its own, since programs take URLs apart.

#![allow(clippy::disallowed_methods, reason = "the user's file is read outside of any world")]

use std::ops::Range;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::env_file::{DOT_ENV, parse_env_file, shell_variables};
use super::{VariableTable, reference};

/// A value of this length is a secret whatever its name. A shorter secret is found only as a whole word.
const LONG_BYTES: usize = 8;
/// Less than this would be found all over a report by chance.
const HIDDEN_BYTES_MIN: usize = 4;
/// The beginning of a credential is hidden from this length on, as programs and servers cut long texts short.
const BEGINNING_BYTES_MIN: usize = 12;
/// Reports end a word that they have shortened with this.
const ELLIPSIS: &str = "…";
/// The names of credentials end with one of these.
const CREDENTIALS: [&str; 12] = [
    "password",
    "passwd",
    "pass",
    "passphrase",
    "pwd",
    "pw",
    "secret",
    "token",
    "key",
    "auth",
    "salt",
    "_pin",
];

/// The texts that a run must not show.
#[derive(Clone, Default)]
pub struct Secrets(Vec<Secret>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Secret {
    text: String,
    /// What stands between the braces of its reference.
    name: String,
    is_credential: bool,
}

/// Writes a text as it stands in a URL.
pub fn url_encoded(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, ESCAPED).to_string()
}

fn is_credential(name: &str, value: &str) -> bool {
    let name = name.to_lowercase();
    let is_switch = ["", "true", "false"].contains(&value.to_lowercase().as_str());
    !is_switch && CREDENTIALS.iter().any(|end| name.ends_with(end))
}

/// Returns the passwords within a value, as `NAME:password`, `NAME:password2` and so on: that of a URL, and those after
/// words such as `--requirepass` or `api_key=`.
pub(super) fn passwords_in(name: &str, value: &str) -> Vec<(String, String)> {
    let login = value.split_once("://").and_then(|(_, rest)| Some(rest.rsplit_once('@')?.0));
    // A long login without a password is a token itself.
    let of_url = login.and_then(|login| match login.split_once(':') {
        Some((_, password)) => Some(password),
        None => Some(login).filter(|login| login.len() >= BEGINNING_BYTES_MIN),
    });
    let words = shlex::split(value).unwrap_or_else(|| value.split_whitespace().map(str::to_owned).collect());
    let options = words.windows(2).filter(|pair| pair[0].starts_with('-')).map(|pair| (&*pair[0], &*pair[1]));
    let fields =
        words.iter().flat_map(|word| word.split(['?', '&', ';', ','])).filter_map(|it| it.split_once('='));
    let named = options.chain(fields).filter(|(name, text)| is_credential(name, text)).map(|(_, text)| text);
    let passwords = of_url.into_iter().chain(named).filter(|password| !password.is_empty());
    let numbers = std::iter::once(String::new()).chain((2..).map(|number: u32| number.to_string()));
    passwords
        .zip(numbers)
        .map(|(text, number)| (format!("{name}:password{number}"), text.to_owned()))
        .collect()
}

/// Returns the secrets of one variable to which a scenario can refer.
fn secrets_of(name: &str, value: &str) -> Vec<Secret> {
    let whole =
        Secret { text: value.to_owned(), name: name.to_owned(), is_credential: is_credential(name, value) };
    let passwords =
        passwords_in(name, value).into_iter().map(|(name, text)| Secret { text, name, is_credential: true });
    let plain =
        Some(whole).filter(|it| it.is_credential || it.text.len() >= LONG_BYTES).into_iter().chain(passwords);
    let with_encoded = |secret: Secret| {
        let encoded = Secret {
            text: url_encoded(&secret.text),
            name: format!("{}:url", secret.name),
            ..secret.clone()
        };
        [secret, encoded]
    };
    plain.flat_map(with_encoded).collect()
}

/// Returns what a program may take from this `.env`. Its own library may accept a line that is an error here, so such a line
/// must neither stop the run nor expose a secret. All that follows its name counts as a value.
fn possible_assignments(text: &str) -> Vec<(String, String)> {
    let shell = shell_variables();
    let text = text.replace("\r\n", "\n");
    let mut lines: Vec<&str> = text.split(['\n', '\r']).collect();
    let mut doubtful = Vec::new();
    loop {
        let line = match parse_env_file(&lines.join("\n"), &shell) {
            Ok(assignments) => return assignments.into_iter().chain(doubtful).collect(),
            Err(error) => lines.remove(error.line - 1),
        };
        let (name, value) = line.split_once(['=', ':']).unwrap_or_default();
        doubtful.push((name.trim().to_owned(), value.trim().trim_matches(['"', '\'']).to_owned()));
    }
}

impl Secret {
    /// Returns the ways in which programs and reports write it. Output is read line by line, so each long line counts.
    fn spellings(self) -> impl Iterator<Item = Secret> {
        let in_json = serde_json::Value::from(self.text.as_str()).to_string();
        let in_report = self.text.as_bytes().escape_ascii().to_string().replace("\\\"", "\"");
        let decoded = percent_decode_str(&self.text).decode_utf8_lossy().into_owned();
        let mut texts = vec![self.text.clone(), in_json[1..in_json.len() - 1].to_owned(), in_report, decoded];
        texts.extend(
            self.text.lines().map(str::trim).filter(|line| line.len() >= LONG_BYTES).map(str::to_owned),
        );
        texts.into_iter().map(move |text| Secret { text, ..self.clone() })
    }

    /// Returns where the text has it. With `or_beginning`, a secret that was cut short counts too.
    fn places<'a>(&'a self, text: &'a str, or_beginning: bool) -> impl Iterator<Item = Range<usize>> + 'a {
        let starts = self.text.chars().take(1).flat_map(|first| text.match_indices(first));
        starts.filter_map(move |(start, _)| {
            let common = text[start..].chars().zip(self.text.chars()).take_while(|(one, other)| one == other);
            let len: usize = common.map(|(letter, _)| letter.len_utf8()).sum();
            let after = &text[start + len..];
            let is_found = if len == self.text.len() {
                let is_in_word = text[..start].ends_with(char::is_alphanumeric)
                    || after.starts_with(char::is_alphanumeric);
                len >= LONG_BYTES || !is_in_word
            } else {
                or_beginning
                    && (len >= HIDDEN_BYTES_MIN && after.starts_with(ELLIPSIS)
                        || len >= BEGINNING_BYTES_MIN && self.is_credential)
            };
            is_found.then_some(start..start + len)
        })
    }
}

impl Secrets {
    /// Collects those of the variables, of their files, and of `.env` in the current folder. A part of one of the `public`
    /// texts is no secret.
    pub(crate) fn new(table: &VariableTable, public: &[String]) -> Secrets {
        let file = std::fs::read(DOT_ENV).unwrap_or_default();
        let text = String::from_utf8_lossy(&squall_base::text::decode(&file)).into_owned();
        let dot_env = possible_assignments(&text);
        let others = table.unlisted.iter().chain(&dot_env);
        let variables = table.values().chain(others.map(|(name, value)| (name.as_str(), value.as_str())));
        let mut secrets: Vec<Secret> =
            variables.flat_map(|(name, value)| secrets_of(name, value)).flat_map(Secret::spellings).collect();
        secrets.retain(|secret| secret.text.len() >= HIDDEN_BYTES_MIN);
        secrets.retain(|secret| !public.iter().any(|text| text.contains(&secret.text)));
        secrets.sort();
        secrets.dedup_by(|later, earlier| later.text == earlier.text);
        Secrets(secrets)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the text with a reference in place of each secret.
    pub fn hide(&self, text: &str) -> String {
        self.replace(text, true)
    }

    fn replace(&self, text: &str, or_beginnings: bool) -> String {
        let places = self
            .0
            .iter()
            .flat_map(|secret| secret.places(text, or_beginnings).map(move |place| (place, secret)));
        let mut places: Vec<(Range<usize>, &Secret)> = places.collect();
        // A URL goes before the password in it.
        places.sort_by_key(|(place, _)| (place.start, std::cmp::Reverse(place.end)));
        let mut done = String::new();
        let mut end = 0;
        for (place, secret) in places {
            // Of two secrets that overlap, a report hides both. In a scenario, that would repeat their common part.
            if place.start >= end || or_beginnings && place.end > end {
                done += &text[end..place.start.max(end)];
                done += &reference(&secret.name);
                end = place.end;
            }
        }
        done + &text[end..]
    }
}

impl VariableTable {
    /// Returns the text with references in place of its secrets, so that filling it gives the text again.
    pub fn with_references(&self, text: &str) -> String {
        Secrets(self.values().flat_map(|(name, value)| secrets_of(name, value)).collect())
            .replace(text, false)
    }
}
