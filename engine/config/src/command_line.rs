//! Converts command-line arguments to configuration lines. Accepts `--name value value`, `'--name value'` as
//! one argument, and the mixed forms that redis-server accepts.

use crate::words::{split_words, words_of};
use crate::{Parameter, Property};

/// One configuration line from the command line.
pub(super) struct Line {
    pub name: Vec<u8>,
    pub words: Vec<Vec<u8>>,
}

impl Line {
    /// The line as it would appear in a file, for error messages.
    pub fn text(&self) -> String {
        let words = std::iter::once(&self.name).chain(&self.words);
        words.map(|word| String::from_utf8_lossy(word)).collect::<Vec<_>>().join(" ")
    }
}

/// Parameters that may have no value. A following argument that begins with `--` is the next parameter.
const ALONE: [&[u8]; 2] = [b"save", b"sentinel"];

/// Splits the arguments into lines. The error contains the invalid argument and the reason.
pub(super) fn lines(arguments: &[String]) -> Result<Vec<Line>, (String, &'static str)> {
    let mut lines: Vec<Line> = Vec::new();
    for argument in arguments {
        let is_value = lines.last().is_some_and(|line| {
            let may_stand_alone = ALONE.iter().any(|name| line.name.eq_ignore_ascii_case(name));
            !argument.starts_with("--") || line.words.is_empty() && !may_stand_alone
        });
        match (lines.last_mut(), argument.strip_prefix("--")) {
            (Some(line), _) if is_value => line.words.push(value_of(&line.name, argument)),
            (_, None) => return Err((argument.clone(), "an option begins with '--'")),
            (_, Some(text)) => {
                let unbalanced = || (argument.clone(), "unbalanced quotes");
                let (buffer, ranges) = split_words(text.as_bytes()).ok_or_else(unbalanced)?;
                let mut words = words_of(&buffer, &ranges).into_iter().map(<[u8]>::to_vec);
                let name = words.next().ok_or((argument.clone(), "an option has a name"))?;
                lines.push(Line { name, words: words.collect() });
            }
        }
    }
    Ok(lines)
}

/// The arguments in one text, with the quotes of a configuration file. None if its quotes are unbalanced.
pub fn split_arguments(text: &str) -> Option<Vec<String>> {
    let (buffer, ranges) = split_words(text.as_bytes())?;
    Some(
        words_of(&buffer, &ranges)
            .into_iter()
            .map(|word| String::from_utf8_lossy(word).into_owned())
            .collect(),
    )
}

/// What stands in the place of a password.
pub const HIDDEN: &str = "***";

/// The arguments of a server as other users of its machine may see them: without passwords.
pub fn shown_arguments(arguments: &[String]) -> Vec<String> {
    let mut line: Option<Line> = None;
    let mut shown = Vec::new();
    for argument in arguments {
        // A password may begin with `--`, but an option such as `--container` takes no parameter as its value.
        let awaits_value = |line: &Line| {
            let may_stand_alone = ALONE.iter().any(|name| line.name.eq_ignore_ascii_case(name));
            line.words.is_empty() && !may_stand_alone && Parameter::by_name(&line.name).is_some()
        };
        match (&mut line, argument.strip_prefix("--")) {
            (Some(line), option) if option.is_none() || awaits_value(line) => {
                line.words.push(argument.as_bytes().to_vec());
                shown.push(if is_secret(line) { HIDDEN.to_owned() } else { argument.clone() });
            }
            (_, None) => shown.push(argument.clone()),
            (_, Some(option)) => {
                let mut words = option.split_whitespace();
                let name = words.next().unwrap_or_default();
                let words = words.map(|word| word.as_bytes().to_vec()).collect();
                let begun = Line { name: name.into(), words };
                let hides = !begun.words.is_empty() && is_secret(&begun);
                shown.push(if hides { format!("--{name} {HIDDEN}") } else { argument.clone() });
                line = Some(begun);
            }
        }
    }
    shown
}

/// Whether the last word of a line belongs to a secret.
fn is_secret(line: &Line) -> bool {
    let names_user = line.name.eq_ignore_ascii_case(b"user");
    let is_sentinels = line.name.eq_ignore_ascii_case(b"sentinel")
        && line.words.len() > 1
        && line.words[0].to_ascii_lowercase().ends_with(b"-pass");
    let parameter = Parameter::by_name(&line.name);
    names_user
        || is_sentinels
        || parameter.is_some_and(|parameter| parameter.properties.has(Property::Sensitive))
}

/// Keeps the value as it is. For `save`, the text `""` (quotes that the shell did not remove) means no save
/// points.
fn value_of(name: &[u8], argument: &str) -> Vec<u8> {
    match argument {
        "\"\"" | "''" if name.eq_ignore_ascii_case(b"save") => Vec::new(),
        _ => argument.as_bytes().to_vec(),
    }
}
