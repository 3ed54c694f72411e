//! `squall new`: writes a scenario file for a compose file, a Procfile or a real server, or asks what the options leave open.

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use squall_scenario_format::programs::shell_word;
use squall_scenario_format::starter::{Answers, Servers, Setup, Trouble, Work};
use squall_scenarios::import::system::{SystemOptions, TlsFiles, import_system, is_of_server};
use squall_scenarios::import::{Imported, LoadOptions, STACK_FILES, import, is_stack_file};
use squall_scenarios::report::artefacts::prepare_output;
use squall_sim::{Rate, Size, Span};

use crate::{EXIT_INVALID, exit_with_error, print_text};

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct StarterArguments {
    /// The file to write. It must not exist. A compose file or Procfile in this place stands for --from.
    #[arg(default_value = "scenario.toml")]
    file: PathBuf,
    /// Read the stack from this compose file or Procfile. Further compose files override the first. Default: the one in
    /// the current folder, unless one of the options below is given.
    ///
    /// Or measure a primary of Redis, Valkey or Squall: give its URL (redis://, rediss:// or unix://), or repeat --from for
    /// its redis.conf and two saved outputs of INFO ALL. A server gets only AUTH, INFO, CONFIG GET and PUBSUB NUMSUB. The
    /// password may be in REDISCLI_AUTH.
    #[arg(long, value_name = "FILE|URL", conflicts_with_all = ["setup", "servers", "replicas", "places", "workload", "fault"])]
    from: Vec<PathBuf>,
    /// Send the stack the requests of this list, HAR file or OpenAPI description. Default: requests.http, openapi.yaml or
    /// the like in the current folder, or else `GET /`.
    #[arg(long, value_name = "FILE")]
    load: Option<String>,
    /// The service that gets them. Default: the first of your own that publishes a port.
    #[arg(long, value_name = "SERVICE[:PORT]")]
    load_to: Option<String>,
    /// If the file has requests to several hosts: the one that stands for that service.
    #[arg(long, value_name = "HOST", requires = "load")]
    load_host: Option<String>,
    /// Keep a stack's only Redis as it is. Default: it gets a replica, and its host name follows the primary, so that
    /// hunts play failovers.
    #[arg(long)]
    single_server: bool,
    /// What replaces a primary that fails.
    #[arg(long)]
    setup: Option<Setup>,
    /// Which servers you run.
    #[arg(long)]
    servers: Option<Servers>,
    /// Replicas of each primary. Default: 2.
    #[arg(long, value_parser = value_parser!(u8).range(1..=i64::from(REPLICAS_MAX)))]
    replicas: Option<u8>,
    /// Data centres. Default: 2.
    #[arg(long, value_parser = value_parser!(u8).range(1..=3))]
    places: Option<u8>,
    /// What the clients do.
    #[arg(long)]
    workload: Option<Work>,
    /// What goes wrong.
    #[arg(long)]
    fault: Option<Trouble>,
    /// Ask nothing: take the default, or the first value, of each option that is not given.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    server: ServerArguments,
}

#[derive(Args, Default, PartialEq)]
#[command(next_help_heading = "With a server in --from")]
struct ServerArguments {
    /// How long to watch its load. Default: 10s.
    #[arg(long = "for", value_name = "DURATION")]
    interval: Option<Span>,
    /// The bandwidth between it and its replicas. Default: 1gbit.
    #[arg(long, value_name = "RATE")]
    bandwidth: Option<Rate>,
    /// The length of its dump.rdb, such as 800mb. Default: an estimate from its memory, without compression.
    #[arg(long, value_name = "SIZE")]
    snapshot: Option<Size>,
    /// The certificates to trust for rediss://. Default: those of this computer.
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// The name in the server's certificate. Default: the host of the URL.
    #[arg(long, value_name = "NAME")]
    sni: Option<String>,
    /// A certificate to show to the server.
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// The private key of that certificate.
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
}

impl ServerArguments {
    fn import(&self, sources: &[PathBuf]) -> Result<Imported, String> {
        let interval = Duration::from_nanos(self.interval.unwrap_or(Span::from_secs(10)).0.0);
        if interval < Duration::from_secs(1) {
            return Err("--for is at least 1s".to_owned());
        }
        let tls = TlsFiles {
            cacert: self.cacert.clone(),
            cert: self.cert.clone(),
            key: self.key.clone(),
            sni: self.sni.clone(),
        };
        let options = SystemOptions { interval, bandwidth: self.bandwidth, snapshot: self.snapshot, tls };
        import_system(sources, &options, || eprintln!("Watching the load for {} s.", interval.as_secs_f64()))
    }
}

const EXAMPLES: &str = "Examples:
  squall new stack.toml --from compose.yaml
  squall new --from Procfile --load openapi.yaml
  squall new mine.toml --from rediss://user@cache.example.com:6380 --bandwidth 500mbit
  squall new mine.toml --from redis.conf --from info-1.txt --from info-2.txt
  squall new jobs.toml
  squall new locks.toml --setup cluster --workload fenced-locks --yes";

const REPLICAS_MAX: u8 = 6;

pub fn run(arguments: StarterArguments) -> ExitCode {
    match arguments.write_file() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => exit_with_error(EXIT_INVALID, &error),
    }
}

/// Writes a path so that it can be pasted into a command.
fn argument(path: &Path) -> String {
    let path = path.to_string_lossy();
    shell_word(&if path.starts_with('-') { format!("./{path}") } else { path.into_owned() })
}

impl StarterArguments {
    /// Asks only at a terminal, since a script expects no question about a stack.
    fn wants_replica(&self, server: &str) -> bool {
        if self.single_server || !std::io::stdin().is_terminal() {
            return !self.single_server;
        }
        let question = format!(
            "`{server}` is a single server. Add a replica, so that hunts play failovers? (yes, no)\n[yes]"
        );
        let parse = |answer: &str| match answer.to_lowercase().as_str() {
            "y" | "yes" => Some(true),
            "n" | "no" => Some(false),
            _ => None,
        };
        self.ask(&question, parse).unwrap_or(true)
    }

    fn write_file(&self) -> Result<(), String> {
        // As the name of a file, a URL would put its password on the disk.
        if self.file.to_string_lossy().contains("://") {
            return Err("a URL belongs after --from: squall new mine.toml --from redis://HOST".to_owned());
        }
        let file = if is_stack_file(&self.file) { Path::new("scenario") } else { &self.file };
        let is_toml = file.extension().is_some_and(|extension| extension == "toml");
        let path = if is_toml { file.to_owned() } else { file.with_added_extension("toml") };
        let name = path.display();
        let word = argument(&path);
        if path.exists() {
            return Err(format!("{name} exists already; name another file"));
        }
        prepare_output(&path)?;
        let write = |text: String| {
            let written =
                std::fs::File::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes()));
            written.map_err(|error| format!("{name}: {error}"))
        };
        if self.from.iter().any(|source| is_of_server(source)) {
            if self.load.is_some() || self.load_to.is_some() {
                return Err("--load and --load-to need a stack; a server's load is measured".to_owned());
            }
            let Imported { text, notes } = self.server.import(&self.from)?;
            write(text)?;
            let notes: String = notes.iter().flat_map(|note| ["  - ", note, "\n"]).collect();
            print_text(&format!("Wrote {name}. Check in it:\n{notes}Next:\n  squall size {word}\n"));
            return Ok(());
        }
        if self.server != ServerArguments::default() {
            return Err(
                "--for, --bandwidth, --snapshot and the files of TLS need a server in --from".to_owned()
            );
        }
        let stack = self.stack_files();
        let load =
            LoadOptions { file: self.load.clone(), to: self.load_to.clone(), host: self.load_host.clone() };
        if stack.is_empty() && (load.file.is_some() || load.to.is_some()) {
            return Err("a load needs a stack; name a compose file or a Procfile with --from".to_owned());
        }
        if stack.is_empty() && self.single_server {
            return Err(
                "--single-server needs a stack; name a compose file or a Procfile with --from".to_owned()
            );
        }
        if let Some(first) = stack.first() {
            let Imported { text, notes } = import(&stack, &load, |server| self.wants_replica(server))?;
            write(text)?;
            let notes: String = notes.iter().flat_map(|note| ["  - ", note, "\n"]).collect();
            print_text(&format!("Wrote {name} from {}. What differs:\n{notes}", first.display()));
            print_text(&format!(
                "Next:\n  squall run {word}     # does it start?\n  squall hunt {word}    # draws faults\n"
            ));
            return Ok(());
        }
        let answers = self.answers()?;
        write(answers.to_file())?;
        let seeds = if answers.setup == Setup::Group { "" } else { " --seeds 1..10" };
        let page = argument(&path.with_extension("html"));
        print_text(&format!("Wrote {name}. Next:\n  squall run {word}{seeds} --report {page}\n"));
        Ok(())
    }

    fn stack_files(&self) -> Vec<PathBuf> {
        let mut files: Vec<PathBuf> =
            [&self.file].into_iter().filter(|file| is_stack_file(file)).chain(&self.from).cloned().collect();
        if files.is_empty()
            && matches!(
                self,
                StarterArguments {
                    setup: None,
                    servers: None,
                    replicas: None,
                    places: None,
                    workload: None,
                    fault: None,
                    yes: false,
                    ..
                }
            )
        {
            files.extend(STACK_FILES.map(PathBuf::from).into_iter().find(|file| file.is_file()));
        }
        files
    }

    fn answers(&self) -> Result<Answers, String> {
        let setup = self.setup.unwrap_or_else(|| self.choose("What is your set-up?"));
        let is_group = setup == Setup::Group;
        if is_group
            && (self.servers == Some(Servers::Redis) || self.replicas.is_some_and(|count| count % 2 == 1))
        {
            return Err("a group consists of Squall's servers, with 2, 4 or 6 replicas".to_owned());
        }
        let servers = self.servers.or(is_group.then_some(Servers::Squall));
        let replicas: Vec<u8> =
            (1..=REPLICAS_MAX).filter(|count| !is_group || count.is_multiple_of(2)).collect();
        Ok(Answers {
            setup,
            servers: servers.unwrap_or_else(|| self.choose("Which servers do you run?")),
            replicas: self
                .replicas
                .unwrap_or_else(|| self.count("How many replicas has a primary?", &replicas))
                .into(),
            places: self.places.unwrap_or_else(|| self.count("In how many data centres?", &[1, 2, 3])).into(),
            work: self.workload.unwrap_or_else(|| self.choose("What do your clients do?")),
            trouble: self.fault.unwrap_or_else(|| self.choose("What goes wrong?")),
        })
    }

    fn choose<T: ValueEnum + Copy>(&self, question: &str) -> T {
        let choices = T::value_variants();
        let lines = choices.iter().filter_map(T::to_possible_value).zip(1..).map(|(choice, number)| {
            format!(
                "\n  {number}  {:<13} {}",
                choice.get_name(),
                choice.get_help().cloned().unwrap_or_default()
            )
        });
        let parse = |answer: &str| match answer.parse::<usize>() {
            Ok(number) => choices.get(number.checked_sub(1)?).copied(),
            Err(_) => T::from_str(answer, true).ok(),
        };
        self.ask(&format!("{question}{}\n[1]", lines.collect::<String>()), parse).unwrap_or(choices[0])
    }

    fn count(&self, question: &str, counts: &[u8]) -> u8 {
        let listed: Vec<String> = counts.iter().map(u8::to_string).collect();
        let question = format!("{question} ({})\n[2]", listed.join(", "));
        self.ask(&question, |answer| answer.parse().ok().filter(|count| counts.contains(count))).unwrap_or(2)
    }

    /// `None` for the default: after an empty line, or at the end of the input.
    fn ask<T>(&self, question: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        if self.yes {
            return None;
        }
        loop {
            eprint!("{question} ");
            let line = std::io::stdin().lines().next().and_then(Result::ok);
            eprintln!();
            let answer = line.as_deref().map(str::trim).filter(|answer| !answer.is_empty())?;
            match parse(answer) {
                None => eprintln!("`{answer}` is none of the answers."),
                chosen => return chosen,
            }
        }
    }
}
