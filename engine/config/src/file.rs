//! Reads redis.conf and the command line. A line consists of a name and words, which may be quoted as in
//! inline commands. `#` begins a comment line. `include` reads other files at its position; its path may
//! contain `*` and `?`. Command-line options (`command_line.rs`) are applied after the file.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use squall_base::Lookalike;
use squall_base::text::decode;

use crate::directives::{Unsupported, unsupported};
use crate::words::{split_words, user_words, words_of};
use crate::{Config, Parameter, command_line, compression, modules, password_files, rewrite};

/// The value of a `save` directive without arguments.
const NOTHING: &[&[u8]] = &[b""];

/// Maximum nesting of `include`.
const INCLUDE_DEPTH_MAX: usize = 16;
/// A file that includes itself several times has many more.
const ERRORS_MAX: usize = 100;

/// An invalid configuration. `Display` explains the error and may suggest a parameter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigError {
    /// Empty for the command line, and for valid lines that contradict each other.
    pub file: String,
    pub line_number: usize,
    /// The line as written, with stars for passwords.
    pub line: String,
    pub message: String,
    /// A parameter with a similar name.
    pub suggestion: Option<&'static str>,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.file.as_str(), self.line.as_str()) {
            ("", "") => return f.write_str(&self.message),
            ("", line) => write!(f, "command line: '{line}': ")?,
            (file, line) => write!(f, "{file}, line {}: '{line}': ", self.line_number)?,
        }
        f.write_str(&self.message)?;
        match self.suggestion {
            Some(name) => write!(f, "; did you mean '{name}'?"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for ConfigError {}

/// Reads the files that a path matches. Returns their paths and contents.
pub type ReadFiles<'a> = &'a mut dyn FnMut(&str) -> Result<Vec<(String, Vec<u8>)>, String>;

/// Reads configurations. `user` and `rename-command` lines name commands, which only a server knows.
#[derive(Clone, Copy, Default)]
pub struct ConfigReader {
    /// Without it, such lines are taken as they are.
    pub commands: Option<CommandChecks>,
}

#[derive(Clone, Copy)]
pub struct CommandChecks {
    pub is_command: fn(&str) -> bool,
    /// Checks the rules of all `user` lines.
    pub check_users: fn(&Config) -> Result<(), String>,
}

impl ConfigReader {
    /// Reads the configuration of `squall-server <args>`: defaults, then the file, then standard input if the
    /// last argument is `-`, then `--options`. `read` is called with the path of a file, or `-` for standard
    /// input.
    pub fn command_line(self, args: &[String], read: ReadFiles<'_>) -> Result<Config, ConfigError> {
        let mut loader = Loader { commands: self.commands, ..Loader::default() };
        loader.read_command_line(args, read)?;
        loader.finish()
    }

    /// Reads the same, and skips every line that is wrong. Returns all errors.
    pub fn check_command_line(self, args: &[String], read: ReadFiles<'_>) -> (Config, Vec<ConfigError>) {
        let mut loader = Loader { commands: self.commands, ignored: Some(Vec::new()), ..Loader::default() };
        let last = loader.read_command_line(args, read).err();
        loader.complete();
        let mut errors = loader.ignored.take().unwrap_or_default();
        errors.extend(last);
        errors.extend(loader.config.conflicts().into_iter().map(ConfigError::conflict));
        (loader.config, errors)
    }

    /// Parses the text of one file. Rejects `include`.
    pub fn text(self, file: &str, text: &[u8]) -> Result<Config, ConfigError> {
        let mut loader = Loader { commands: self.commands, ..Loader::default() };
        let mut refuse = |path: &str| Err(format!("can't open config file '{path}'"));
        loader.read_text(file, text, &mut refuse, 0)?;
        loader.finish()
    }
}

/// Short forms without [`CommandChecks`]. The server checks the `user` lines when it starts.
impl Config {
    pub fn from_command_line(args: &[String], read: ReadFiles<'_>) -> Result<Config, ConfigError> {
        ConfigReader::default().command_line(args, read)
    }

    pub fn check_command_line(args: &[String], read: ReadFiles<'_>) -> (Config, Vec<ConfigError>) {
        ConfigReader::default().check_command_line(args, read)
    }

    pub fn from_text(file: &str, text: &[u8]) -> Result<Config, ConfigError> {
        ConfigReader::default().text(file, text)
    }
}

impl ConfigError {
    /// Lines that are valid contradict each other.
    fn conflict(message: String) -> ConfigError {
        ConfigError { file: String::new(), line_number: 0, line: String::new(), message, suggestion: None }
    }
}

/// The position of a line, for errors.
struct LineLocation<'a> {
    file: &'a str,
    line_number: usize,
    line: &'a [u8],
}

impl<'a> LineLocation<'a> {
    fn command_line(line: &'a str) -> LineLocation<'a> {
        LineLocation { file: "", line_number: 0, line: line.as_bytes() }
    }

    fn error(&self, message: impl Into<String>) -> ConfigError {
        let (line, message) =
            squall_base::without_secrets(&String::from_utf8_lossy(self.line), &message.into());
        ConfigError { file: self.file.into(), line_number: self.line_number, line, message, suggestion: None }
    }
}

/// A configuration while it is being read.
#[derive(Default)]
struct Loader {
    commands: Option<CommandChecks>,
    config: Config,
    /// The first `save` line replaces the default save points, further lines add to them.
    save_points_seen: bool,
    /// The parameters that directives have set. Arguments of modules do not override them.
    set_by_directives: BTreeSet<&'static str>,
    /// Errors of lines that were ignored. None if the first error ends the reading.
    ignored: Option<Vec<ConfigError>>,
    /// Whether the current line stands below the heading of CONFIG REWRITE in its file.
    is_generated: bool,
    /// The passwords in such lines, by their parameter.
    generated_passwords: BTreeMap<&'static str, Vec<u8>>,
}

impl Loader {
    fn finish(mut self) -> Result<Config, ConfigError> {
        self.complete();
        match self.config.conflicts().into_iter().next() {
            None => Ok(self.config),
            Some(message) => Err(ConfigError::conflict(message)),
        }
    }

    /// Settles what depends on all lines.
    fn complete(&mut self) {
        self.replace_copied_passwords();
        self.config.imply_defaults();
    }

    fn read_command_line(&mut self, args: &[String], read: ReadFiles<'_>) -> Result<(), ConfigError> {
        let mut rest = args;
        if let Some((first, following)) = args.split_first()
            && (first == "-" || !first.starts_with("--"))
        {
            self.read_path(first, read, 0, &LineLocation::command_line(first))?;
            if first != "-" {
                self.config.config_file = first.clone();
            }
            rest = following;
        }
        if let Some((last, before)) = rest.split_last()
            && last == "-"
        {
            self.read_path(last, read, 0, &LineLocation::command_line(last))?;
            rest = before;
        }
        // `save` options on the command line replace the save points of the file.
        self.save_points_seen = false;
        let lines = command_line::lines(rest)
            .map_err(|(message, why)| LineLocation::command_line(&message).error(why))?;
        for line in lines {
            let words: Vec<&[u8]> = line.words.iter().map(Vec::as_slice).collect();
            let text = line.text();
            let applied = self.apply_line(&line.name, &words, read, 0, &LineLocation::command_line(&text));
            self.ignore_or_fail(applied)?;
        }
        Ok(())
    }

    /// The outcome of a line. An error ends the reading, unless all errors are wanted.
    fn ignore_or_fail(&mut self, outcome: Result<(), ConfigError>) -> Result<(), ConfigError> {
        match (&mut self.ignored, outcome) {
            (Some(ignored), Err(error)) if ignored.len() < ERRORS_MAX => {
                ignored.push(error);
                Ok(())
            }
            (_, outcome) => outcome,
        }
    }

    fn read_path(
        &mut self,
        path: &str,
        read: ReadFiles<'_>,
        depth: usize,
        location: &LineLocation<'_>,
    ) -> Result<(), ConfigError> {
        if depth >= INCLUDE_DEPTH_MAX {
            return Err(location.error("too many nested includes"));
        }
        let files = read(path).map_err(|message| location.error(message))?;
        for (file, text) in files {
            self.read_text(&file, &text, read, depth)?;
        }
        Ok(())
    }

    fn read_text(
        &mut self,
        file: &str,
        text: &[u8],
        read: ReadFiles<'_>,
        depth: usize,
    ) -> Result<(), ConfigError> {
        let mut is_below_heading = false;
        for (index, line) in decode(text).split(|&byte| byte == b'\n').enumerate() {
            let line = line.trim_ascii();
            is_below_heading |= line == rewrite::HEADING.as_bytes();
            // In a file whose lines end with carriage returns alone, a comment would hide all that follows, even a password.
            if line.starts_with(b"#") && line.contains(&b'\r') {
                let location = LineLocation { file, line_number: index + 1, line: b"# ..." };
                return Err(location.error("a carriage return ends this comment; save the file with the line ends of Unix or Windows"));
            }
            if line.is_empty() || line[0] == b'#' {
                continue;
            }
            self.is_generated = is_below_heading;
            let read = self.read_line(&LineLocation { file, line_number: index + 1, line }, read, depth);
            self.is_generated = false;
            self.ignore_or_fail(read)?;
        }
        Ok(())
    }

    fn read_line(
        &mut self,
        location: &LineLocation<'_>,
        read: ReadFiles<'_>,
        depth: usize,
    ) -> Result<(), ConfigError> {
        if location.line.contains(&0) {
            return Err(location.error("there are NUL bytes in it; the file has to be saved as UTF-8"));
        }
        for found in Lookalike::all_in(location.line) {
            let LineLocation { file, line_number, line } = *location;
            if !found.is_quoted {
                return Err(
                    LineLocation { file, line_number, line: &found.shown_part(line) }.error(found.refusal())
                );
            }
            // It cannot be an error, since CONFIG REWRITE writes such a value in this way.
            self.note(format!(
                "{file}, line {line_number}: a value in quotes has {found}, which is part of it"
            ));
        }
        let (buffer, ranges) = split_words(location.line)
            .ok_or_else(|| location.error("unbalanced quotes in configuration line"))?;
        match words_of(&buffer, &ranges).split_first() {
            Some((name, words)) => self.apply_line(name, words, read, depth, location),
            None => Ok(()),
        }
    }

    fn apply_line(
        &mut self,
        name: &[u8],
        words: &[&[u8]],
        read: ReadFiles<'_>,
        depth: usize,
        location: &LineLocation<'_>,
    ) -> Result<(), ConfigError> {
        let lower = name.to_ascii_lowercase();
        match lower.as_slice() {
            b"include" => {
                let [path] = words else { return Err(location.error("wrong number of arguments")) };
                return self.read_path(&String::from_utf8_lossy(path), read, depth + 1, location);
            }
            b"rename-command" => return self.rename(words).map_err(|message| location.error(message)),
            b"loadmodule" => {
                if let Some(names) = words.first().and_then(|path| modules::built_in(path)) {
                    return self
                        .apply_module_arguments(names, &words[1..])
                        .map_err(|message| location.error(message));
                }
            }
            b"user" => return self.add_user(words, read).map_err(|message| location.error(message)),
            _ => {}
        }
        let with_file =
            password_files::DIRECTIVES.iter().find(|(_, directive)| directive.as_bytes() == lower);
        if let Some((parameter, _)) = with_file {
            return self.read_password_of(parameter, words, read).map_err(|message| location.error(message));
        }
        let Some(parameter) = Parameter::by_name(name) else {
            return self.ignore_or_refuse(&lower, words, location);
        };
        if self.is_copied_password(parameter, words) {
            return Ok(());
        }
        self.config.set_password_file(parameter.name, None);
        if parameter.name == "rdbcompression" && compression::is_stream_codec(words) {
            let line = format!("rdbcompression {}", String::from_utf8_lossy(words[0]));
            self.note_ignored(&line, compression::ONLY_LZF);
        }
        self.set_by_directives.insert(parameter.name);
        // `config_file` is set when the main file has been read to its end.
        let is_outside_file = depth > 0 || !self.config.config_file.is_empty();
        if parameter.name == "replicaof" && is_outside_file {
            self.config.replicaof_outlives_rewrite = true;
        }
        // `save ""` removes all save points.
        let is_save = parameter.name == "save";
        let words = if is_save && words.is_empty() { NOTHING } else { words };
        let adds = is_save && self.save_points_seen && words != [b"".as_slice()];
        let earlier = if adds { self.config.save.clone() } else { Vec::new() };
        let result = set_parameter(parameter, &mut self.config, words);
        if adds {
            self.config.save.splice(0..0, earlier);
        }
        self.save_points_seen |= is_save;
        self.note_if_without_effect(parameter);
        result.map_err(|message| location.error(message))
    }

    /// `requirepass-file` or `masterauth-file`.
    fn read_password_of(&mut self, name: &str, words: &[&[u8]], read: ReadFiles<'_>) -> Result<(), String> {
        let [path] = words else { return Err("wrong number of arguments".into()) };
        let parameter = Parameter::by_name(name.as_bytes()).expect("the directive belongs to a parameter");
        let password = self.read_password(path, read)?;
        parameter.set_value(&mut self.config, &password)?;
        self.config.set_password_file(name, Some(path));
        Ok(())
    }

    /// The text of a password's file, without the byte-order mark and the last line break that editors add.
    fn read_password(&mut self, path: &[u8], read: ReadFiles<'_>) -> Result<Vec<u8>, String> {
        let path = String::from_utf8_lossy(path);
        let files = read(&path)?;
        let [(_, content)] = &files[..] else { return Err(format!("'{path}' has to name one file")) };
        let text = decode(content);
        let password = text.strip_suffix(b"\r\n").or_else(|| text.strip_suffix(b"\n")).unwrap_or(&text[..]);
        // An empty password would let everybody in.
        if password.is_empty() {
            return Err(format!("the password in '{path}' is empty"));
        }
        // The white space stays, because clients may already be sending it.
        if password.trim_ascii() != password {
            self.note(format!(
                "The password in '{path}' begins or ends with a space or a line break, which clients have to send too"
            ));
        }
        if let Some(found) = Lookalike::all_in(password).first() {
            self.note(format!("The password in '{path}' has {found}, which clients have to send too"));
        }
        Ok(password.to_vec())
    }

    /// CONFIG REWRITE of earlier releases appended the password from a file to the configuration. Such a line must
    /// not override the file, which may have a newer password.
    fn is_copied_password(&mut self, parameter: &Parameter, words: &[&[u8]]) -> bool {
        let [password] = words else { return false };
        if !self.is_generated || password_files::directive_of(parameter.name).is_none() {
            return false;
        }
        // The file may also be named later, as on the command line.
        self.generated_passwords.insert(parameter.name, password.to_vec());
        self.config.password_file(parameter.name).is_some()
    }

    /// When all lines are read, it is known which of the generated passwords are copies.
    fn replace_copied_passwords(&mut self) {
        for (parameter, copy) in std::mem::take(&mut self.generated_passwords) {
            let Some(path) = self.config.password_file(parameter) else { continue };
            let why = format!(
                "the password is read from '{path}'. An earlier CONFIG REWRITE has written this line, and the next one \
                 removes it"
            );
            self.note_ignored(parameter, &why);
            self.config.replace_copy_in_users(parameter, &copy);
        }
    }

    fn add_user(&mut self, words: &[&[u8]], read: ReadFiles<'_>) -> Result<(), String> {
        let mut words = user_words(words.iter().copied());
        let (name, rules) = words.split_first_mut().ok_or("a user needs a name")?;
        for rule in rules {
            if let Some(path) = rule.strip_prefix(password_files::RULE_PREFIX) {
                let password = self.read_password(path, read)?;
                *rule = self.config.add_password_file(name, &password, path);
            }
        }
        if self.config.users.iter().any(|earlier| earlier.first() == Some(&*name)) {
            let line = format!("user {}", String::from_utf8_lossy(name));
            self.note_ignored(&line, "a later line for this user replaces it");
        }
        self.config.users.push(words);
        let checked = self.commands.map_or(Ok(()), |commands| (commands.check_users)(&self.config));
        checked.inspect_err(|_| _ = self.config.users.pop())
    }

    fn apply_module_arguments(&mut self, names: &[modules::OldName], words: &[&[u8]]) -> Result<(), String> {
        for modules::ModuleArgument { name, parameter, value } in modules::arguments(names, words)? {
            let Some(parameter) = parameter else {
                self.note_ignored(&name, "this argument of a module is unknown");
                continue;
            };
            let mut changed = self.config.clone();
            parameter.set_old_value(&mut changed, value).map_err(|why| format!("{name}: {why}"))?;
            if !self.set_by_directives.contains(parameter.name) {
                self.config = changed;
                self.config.set_by_module_arguments.insert(parameter.name);
                self.note_if_without_effect(parameter);
            }
        }
        Ok(())
    }

    fn note_if_without_effect(&mut self, parameter: &Parameter) {
        if let Some(why) = parameter.without_effect
            && !parameter.is_default(&self.config)
        {
            self.note_ignored(parameter.name, why);
        }
    }

    /// Handles a line that sets no parameter: a directive of another release or server, or a typing error.
    fn ignore_or_refuse(
        &mut self,
        name: &[u8],
        words: &[&[u8]],
        location: &LineLocation<'_>,
    ) -> Result<(), ConfigError> {
        match unsupported(&String::from_utf8_lossy(name), words) {
            Some(Unsupported::Ignored(why)) => self.note_ignored(&String::from_utf8_lossy(name), why),
            Some(Unsupported::Refused(why)) => return Err(location.error(why)),
            None => {
                let mut error = location.error("bad directive or wrong number of arguments");
                error.suggestion = closest_parameter(name);
                return Err(error);
            }
        }
        Ok(())
    }

    fn note_ignored(&mut self, name: &str, why: &str) {
        self.note(format!("'{name}' changes nothing here: {why}"));
    }

    /// Keeps a remark for the log and for `--check`.
    fn note(&mut self, line: String) {
        if !self.config.ignored_lines.contains(&line) {
            self.config.ignored_lines.push(line);
        }
    }
}

impl Loader {
    /// `rename-command COMMAND name`. Each line changes which names exist for the next ones.
    fn rename(&mut self, words: &[&[u8]]) -> Result<(), String> {
        let [original, name] = words else { return Err("wrong number of arguments".into()) };
        let [original, name] =
            [original, name].map(|word| String::from_utf8_lossy(word).to_ascii_lowercase());
        let renamed = &self.config.renamed_commands;
        let exists = |name: &str| match renamed.iter().rev().find(|(from, to)| from == name || to == name) {
            Some((_, to)) => Some(to == name),
            None => self.commands.map(|commands| (commands.is_command)(name)),
        };
        if exists(&original) == Some(false) {
            return Err("No such command in rename-command".into());
        }
        if !name.is_empty() && exists(&name) == Some(true) {
            return Err("Target command name already exists".into());
        }
        self.config.renamed_commands.push((original, name));
        Ok(())
    }
}

/// A parameter with several words accepts them separately or quoted together. `""` is an empty list.
fn set_parameter(parameter: &Parameter, config: &mut Config, words: &[&[u8]]) -> Result<(), String> {
    match words {
        [] => Err("bad directive or wrong number of arguments".into()),
        [value] => parameter.set_value(config, value),
        _ => parameter.set_words(config, words),
    }
}

/// The parameter with the smallest edit distance, if it is small.
fn closest_parameter(name: &[u8]) -> Option<&'static str> {
    const EDITS_MAX: usize = 3;
    if name.len() > 64 {
        return None;
    }
    let name = String::from_utf8_lossy(name);
    let names = Parameter::all().iter().map(|parameter| parameter.name);
    let closest = names.map(|known| (strsim::levenshtein(&name, known), known)).min()?;
    (closest.0 <= EDITS_MAX.min(name.len() / 2)).then_some(closest.1)
}
