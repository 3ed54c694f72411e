//! Starts this program again with arguments that nobody else can see. `ps` shows every user the command line of each
//! process, so a password must not stay there. The new process has stars in its place, and reads the real arguments from
//! its standard input, a pipe:
//!
//! ```text
//! role 0 number-of-arguments 0 argument 0 argument 0 ... what the old process got on its standard input
//! ```
//!
//! It also starts again for huge pages, since the allocator reads its options from the environment before `main`.
#![allow(clippy::disallowed_methods, reason = "a process has arguments and an environment of its own")]

use std::io::{self, Read, Write};
use std::os::unix::process::{CommandExt, parent_id};
use std::process::{Command, Stdio};

use squall_net::real::platform;
use squall_node::config::shown_arguments;

/// Names the process that has written the arguments into the pipe. A process that only inherits the variable is neither
/// that process nor its child.
pub const SENDER: &str = "SQUALL_ARGUMENTS_FROM";

/// jemalloc's options, with the prefix that it is built with.
const ALLOCATOR_OPTIONS: &str = "_RJEM_MALLOC_CONF";

/// What this process was started with.
pub struct Launch {
    /// The first one is the name of the program.
    pub arguments: Vec<String>,
    /// The text of standard input, where it has been read.
    pub standard_input: Option<Vec<u8>>,
    /// This is the process that `daemonize` has started.
    pub is_in_background: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It takes the place of the old process.
    Successor,
    /// The old process waits until it serves.
    Background,
}

/// Reads the arguments. If there are passwords among them, the process begins anew without them.
pub fn read() -> Result<Launch, String> {
    let arguments = std::env::args_os().enumerate().map(|(number, argument)| {
        // It is not shown, since it may be a password.
        argument.into_string().map_err(|_| format!("argument {number} is not valid UTF-8"))
    });
    let mut launch = Launch {
        arguments: arguments.collect::<Result<_, _>>()?,
        standard_input: None,
        is_in_background: false,
    };
    let sender = std::env::var(SENDER).ok().and_then(|sender| sender.parse().ok());
    if sender.is_some_and(|sender: u32| sender == std::process::id() || sender == parent_id()) {
        return received(&mut io::stdin().lock())
            .ok_or_else(|| "the arguments of this process did not arrive".to_owned());
    }
    if shown_arguments(&launch.arguments) != launch.arguments {
        if launch.arguments.iter().any(|argument| argument == "-") {
            let mut text = Vec::new();
            io::stdin()
                .read_to_end(&mut text)
                .map_err(|error| format!("can't read standard input: {error}"))?;
            launch.standard_input = Some(text);
        }
        command(&launch).and_then(|command| succeed(command, &launch)).map_err(|error| {
            format!(
                "can't hide the passwords among the arguments from other users: {error}. Put them into a \
                 configuration file"
            )
        })?;
    }
    Ok(launch)
}

/// `disable-thp no`: begins anew with an allocator that asks for huge pages. Returns if the allocator has options already.
pub fn use_huge_pages(launch: &Launch) -> io::Result<()> {
    if !platform::HAS_TRANSPARENT_HUGE_PAGES || std::env::var_os(ALLOCATOR_OPTIONS).is_some() {
        return Ok(());
    }
    let mut command = command(launch)?;
    command.env(ALLOCATOR_OPTIONS, "thp:always");
    succeed(command, launch)
}

/// Replaces this process. Returns only if that is not possible.
fn succeed(mut command: Command, launch: &Launch) -> io::Result<()> {
    let (reader, writer) = io::pipe()?;
    platform::fill_pipe(writer, &letter(launch, Role::Successor))?;
    Err(command.stdin(reader).exec())
}

/// Starts the process that serves in the background. Its complaints arrive at its standard error.
pub fn start_in_background(launch: &Launch) -> io::Result<std::process::Child> {
    let mut child =
        command(launch)?.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    let mut pipe = child.stdin.take().expect("it was asked for");
    pipe.write_all(&letter(launch, Role::Background))?;
    Ok(child)
}

fn command(launch: &Launch) -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    let shown = shown_arguments(&launch.arguments);
    if let Some((name, arguments)) = shown.split_first() {
        // The name decides whether it is a Sentinel.
        command.arg0(name).args(arguments);
    }
    command.env(SENDER, std::process::id().to_string());
    Ok(command)
}

fn letter(launch: &Launch, role: Role) -> Vec<u8> {
    let role = if role == Role::Background { "background" } else { "successor" };
    let count = launch.arguments.len().to_string();
    let mut letter = Vec::new();
    for word in [role, &count].into_iter().chain(launch.arguments.iter().map(String::as_str)) {
        letter.extend_from_slice(word.as_bytes());
        letter.push(0);
    }
    letter.extend_from_slice(launch.standard_input.as_deref().unwrap_or_default());
    letter
}

/// None if the text was not written by `letter`.
fn received(input: &mut impl Read) -> Option<Launch> {
    let mut letter = Vec::new();
    input.read_to_end(&mut letter).ok()?;
    let mut rest = letter.as_slice();
    let mut word = || {
        let end = rest.iter().position(|byte| *byte == 0)?;
        let word = String::from_utf8(rest[..end].to_vec()).ok()?;
        rest = &rest[end + 1..];
        Some(word)
    };
    let is_in_background = word()? == "background";
    let count: usize = word()?.parse().ok()?;
    let arguments = (0..count).map(|_| word()).collect::<Option<Vec<_>>>()?;
    Some(Launch { arguments, standard_input: Some(rest.to_vec()), is_in_background })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_letter_arrives_as_it_was_written() {
        let arguments =
            ["squall-server", "--save", "", "--requirepass", "so secret"].map(str::to_owned).to_vec();
        let sent = Launch {
            arguments: arguments.clone(),
            standard_input: Some(b"port 1\0\n".to_vec()),
            is_in_background: false,
        };
        for role in [Role::Successor, Role::Background] {
            let received = received(&mut letter(&sent, role).as_slice()).expect("whole");
            assert_eq!(received.arguments, arguments);
            assert_eq!(received.standard_input, sent.standard_input);
            assert_eq!(received.is_in_background, role == Role::Background);
        }
        assert!(received(&mut &b"successor\x002\x00only-one\x00"[..]).is_none());
    }
}
