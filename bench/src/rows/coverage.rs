//! All rows, and the check that each command has a row or a reason for having none.

use std::collections::BTreeSet;

use squall_resp::Value;

use super::format::{self, Block};
use crate::Failure;
use crate::client::Client;

const FILES: [&str; 5] = [
    include_str!("../../rows/keys.txt"),
    include_str!("../../rows/collections.txt"),
    include_str!("../../rows/modules.txt"),
    include_str!("../../rows/server.txt"),
    include_str!("../../rows/setups.txt"),
];
const EXEMPTIONS: &str = include_str!("../../rows/exempt.txt");

/// The commands of a server in lower case. A subcommand is written as in `config|get`.
pub struct CommandNames(BTreeSet<String>);

impl CommandNames {
    pub fn of_server(port: u16) -> Result<CommandNames, Failure> {
        let Value::Array(names) = Client::connect(port)?.call(&["COMMAND", "LIST"])? else {
            return Err("COMMAND LIST was not answered with an array".into());
        };
        let text = |name| match name {
            Value::Bulk(name) => Ok(String::from_utf8_lossy(&name).to_lowercase()),
            other => Err(format!("COMMAND LIST has named {other:?}").into()),
        };
        names.into_iter().map(text).collect::<Result<_, Failure>>().map(CommandNames)
    }

    pub fn has_all(&self, names: &[String]) -> bool {
        names.iter().all(|name| self.0.contains(name))
    }

    /// The command or subcommand that a request calls.
    pub(super) fn name_of(&self, words: &[&str]) -> Option<String> {
        let subcommand = words.get(..2).map(|both| both.join("|"));
        let names = subcommand.into_iter().chain([words[0].to_owned()]);
        names.map(|name| name.to_lowercase()).find(|name| self.0.contains(name))
    }
}

/// The rows for a command table.
pub struct Catalogue {
    pub blocks: Vec<Block>,
    pub timed_commands: usize,
    pub exempt_commands: usize,
}

impl Catalogue {
    /// Fails unless each of the commands either has a row or is exempt.
    pub fn covering(commands: &CommandNames) -> Result<Catalogue, Failure> {
        Catalogue::read(&FILES.join("\n"), EXEMPTIONS, commands)
    }

    fn read(rows: &str, exemptions: &str, commands: &CommandNames) -> Result<Catalogue, Failure> {
        let blocks = format::read(rows, commands)?;
        let cases = blocks.iter().flat_map(|block| &block.cases);
        let timed: BTreeSet<String> = cases.flat_map(|case| case.commands.clone()).collect();
        let mut exempt = BTreeSet::new();
        for line in format::lines(exemptions) {
            let (_reason, names) =
                line.split_once(": ").ok_or_else(|| format!("{line}: there is no reason"))?;
            exempt.extend(names.split(' ').map(str::to_owned));
        }
        for (fault, names) in [
            (
                "have neither a row in bench/rows nor a reason in its exempt.txt",
                &commands.0 - &(&timed | &exempt),
            ),
            ("are exempt, but have a row", &exempt & &timed),
            ("are exempt, but Squall does not have them", &exempt - &commands.0),
        ] {
            if !names.is_empty() {
                return Err(format!("these commands {fault}: {}", Vec::from_iter(names).join(" ")).into());
            }
        }
        Ok(Catalogue { blocks, timed_commands: timed.len(), exempt_commands: exempt.len() })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use squall_commands::table::CommandTable;

    use super::{Catalogue, CommandNames};

    fn catalogue() -> Catalogue {
        let names = CommandTable::shared().rows().iter().map(|row| row.full_name.to_lowercase());
        Catalogue::covering(&CommandNames(names.collect())).unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn every_command_has_a_row_or_is_exempt() {
        catalogue();
    }

    #[test]
    fn no_two_rows_have_the_same_labels() {
        let mut seen = BTreeSet::new();
        for block in catalogue().blocks {
            for (case, size) in
                block.cases.iter().flat_map(|case| block.sizes.iter().map(move |size| (case, size)))
            {
                let labels = [block.family.clone(), case.name.clone(), block.size_label(*size)];
                assert!(seen.insert(labels.clone()), "{labels:?} needs a remark");
            }
        }
    }

    #[test]
    fn a_set_up_covers_no_command_and_stale_exemptions_are_refused() {
        let commands = CommandNames(["get", "set", "config", "config|get"].map(str::to_owned).into());
        let rows = "unsized\nsetup SET a b\nGET a ; CONFIG GET port";
        let fault = |exempt| Catalogue::read(rows, exempt, &commands).err().map(|error| error.to_string());
        assert_eq!(fault("Why: set config"), None);
        assert!(fault("Why: config").unwrap().ends_with("exempt.txt: set"));
        assert!(fault("Why: set config get").unwrap().ends_with("have a row: get"));
        assert!(fault("Why: set config gone").unwrap().ends_with("them: gone"));
    }
}
