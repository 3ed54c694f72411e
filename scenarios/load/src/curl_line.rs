//! A command of curl in a list of requests, as documentation and a browser's "Copy as cURL" write it. Only its URL is
//! replaced. curl itself reads the options.

use std::iter::Peekable;
use std::str::Chars;

use squall_scenario_format::programs::shell_word;

use super::request::{Request, is_local};

/// The options whose value could be taken for the URL.
const WITH_A_VALUE: [&str; 27] = [
    "-A",
    "--user-agent",
    "-b",
    "--cookie",
    "-c",
    "--cookie-jar",
    "-d",
    "--data",
    "--data-ascii",
    "--data-binary",
    "--data-raw",
    "--data-urlencode",
    "--json",
    "-e",
    "--referer",
    "-F",
    "--form",
    "-H",
    "--header",
    "-o",
    "--output",
    "-T",
    "--upload-file",
    "-u",
    "--user",
    "-w",
    "--write-out",
];

/// Reads the command that begins in `first`. It takes further lines after a backslash, and while a quote is open.
pub(crate) fn read<'a>(
    first: &str,
    mut later_lines: impl Iterator<Item = &'a str>,
) -> Result<Request, String> {
    let mut command = first.trim_end().to_owned();
    let words = loop {
        if command.ends_with(" ^") || command.ends_with(" `") {
            return Err("this command is for a shell of Windows; copy it for bash".to_owned());
        }
        if let Some(words) = shlex::split(&plain_command(&command)?) {
            break words;
        }
        command.push('\n');
        command.push_str(
            later_lines.next().ok_or("the command of curl has an open quote, or ends with `\\`")?.trim_end(),
        );
    };

    let mut options = Vec::new();
    let mut addresses = Vec::new();
    let mut words = words.into_iter().skip(1);
    while let Some(word) = words.next() {
        let ends_with_option = |option: &&str| {
            // Short options can be joined, as in `-sH`. A longer word is taken for an option with its value attached.
            // So is `-XPUT`, which would otherwise seem to end with `-T`.
            let is_joined =
                option.len() == 2 && word.starts_with('-') && !word.starts_with("--") && word.len() <= 5;
            word == *option || is_joined && word.ends_with(&option[1..]) && !word.starts_with("-X")
        };
        if word == "--url" {
            addresses.extend(words.next());
        } else if WITH_A_VALUE.iter().any(ends_with_option) {
            options.push(word);
            options.extend(words.next());
        } else if is_address(&word) {
            addresses.push(word);
        } else {
            options.push(word);
        }
    }
    match &addresses[..] {
        [address] => {
            let mut request = Request::new("", address)?;
            request.curl_options.extend(options);
            Ok(request)
        }
        [] => Err("the command of curl has no URL".to_owned()),
        _ => Err(format!("the command of curl has several URLs: {}", addresses.join(", "))),
    }
}

fn is_address(word: &str) -> bool {
    let host = word.split(['/', '?']).next().unwrap_or_default();
    let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let is_domain = host.contains('.') && host.starts_with(|letter: char| letter.is_ascii_alphabetic());
    !word.starts_with('-')
        && (word.starts_with('/') || word.contains("://") || is_local(host) || has_port || is_domain)
}

/// The command without what follows it in a pipeline, and with bash's `$'...'` as ordinary quotes. No shell will run it, so
/// a variable is an error.
fn plain_command(command: &str) -> Result<String, String> {
    let mut plain = String::new();
    let mut quote = None;
    let mut letters = command.chars().peekable();
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            (Some('\''), _) => {}
            (_, '\\') => {
                plain.push(letter);
                plain.extend(letters.next());
                continue;
            }
            (None, '$') if letters.next_if_eq(&'\'').is_some() => {
                plain.push_str(&shell_word(&unescape_until_quote(&mut letters)?));
                continue;
            }
            (_, '$')
                if letters.peek().is_some_and(|next| next.is_ascii_alphabetic() || "_{(".contains(*next)) =>
            {
                let name: String =
                    letters.take_while(|it| it.is_ascii_alphanumeric() || "_{}(".contains(*it)).collect();
                return Err(format!("`${name}` needs a shell; write its value in its place"));
            }
            (None, '\'' | '"') => quote = Some(letter),
            // The 2 of `2>` belongs to the redirection.
            (None, '|' | ';' | '>') => return Ok(plain.trim_end_matches(" 2").to_owned()),
            (None, '&' | '#') if plain.ends_with(' ') => break,
            _ => {}
        }
        plain.push(letter);
    }
    Ok(plain)
}

/// The text of `$'...'`, from after its opening quote.
fn unescape_until_quote(letters: &mut Peekable<Chars<'_>>) -> Result<String, String> {
    let mut text = String::new();
    loop {
        let letter = letters.next().ok_or("the command of curl has an open quote")?;
        if letter == '\'' {
            return Ok(text);
        }
        if letter != '\\' {
            text.push(letter);
            continue;
        }
        let escaped = letters.next().unwrap_or('\\');
        let mut by_code = |digits: usize, radix: u32| {
            let code: String = letters.by_ref().take(digits).collect();
            let letter = u32::from_str_radix(&code, radix).ok().and_then(char::from_u32);
            letter
                .filter(|it| *it != '\0')
                .ok_or(format!("`\\{escaped}{code}` is no character of an argument"))
        };
        text.push(match escaped {
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'x' => by_code(2, 16)?,
            'u' => by_code(4, 16)?,
            '0' => by_code(2, 8)?,
            other => other,
        });
    }
}
