//! The references in the docs that are generated from the tables of parameters and commands.

use std::collections::BTreeMap;

use squall_commands::config::directives::{IGNORED, REFUSED};
use squall_commands::config::{Config, Parameter, Property};
use squall_commands::table::{Category, CommandTable, Flag, Group, Row};

const TABLES_BEGIN: &str = "<!-- The tables below are written by a test of squall-commands. -->\n";

/// The tables of directives in `docs/configuration.md`.
fn directives() -> String {
    let mut text = String::from(
        "\n## Supported directives\n\n| directive | meaning | default | can be changed |\n| --- | --- | --- | --- |\n",
    );
    let config = Config::from_text("redis.conf", b"").expect("no line is wrong");
    let mut supported: Vec<&Parameter> =
        Parameter::all().iter().filter(|row| row.without_effect.is_none()).collect();
    supported.sort_unstable_by_key(|row| row.name);
    for row in supported {
        assert!(!row.meaning.is_empty(), "the row of {} needs a doc comment", row.name);
        let names: Vec<String> =
            std::iter::once(&row.name).chain(row.aliases).map(|name| format!("`{name}`")).collect();
        let value = row.show(&config);
        let value = if value.is_empty() { String::new() } else { format!("`{value}`") };
        let when = match (row.properties.has(Property::Immutable), row.properties.has(Property::Protected)) {
            (true, _) => "at startup",
            (_, true) => "if `enable-protected-configs` allows it",
            _ => "by CONFIG SET",
        };
        text.push_str(&format!("| {} | {} | {value} | {when} |\n", names.join(", "), row.meaning));
    }
    text.push_str("\n## Ignored directives\n\n| directives | reason |\n| --- | --- |\n");
    let mut ignored: Vec<(&str, Vec<&str>)> = Vec::new();
    let stored = Parameter::all().iter().filter_map(|row| Some((row.without_effect?, row.name)));
    let others =
        IGNORED.iter().flat_map(|directives| directives.names.iter().map(|name| (directives.why, *name)));
    for (why, name) in stored.chain(others) {
        match ignored.iter_mut().find(|(reason, _)| *reason == why) {
            Some((_, names)) => names.push(name),
            None => ignored.push((why, vec![name])),
        }
    }
    for (why, mut names) in ignored {
        names.sort_unstable();
        text.push_str(&format!("| {} | {why} |\n", listed(&names)));
    }
    text.push_str(
        "\n## Refused directives\n\n| directives | except with the value | reason |\n| --- | --- | --- |\n",
    );
    for refused in REFUSED {
        let unless = refused.accepted_value.map_or(String::new(), |value| format!("`{value}`"));
        text.push_str(&format!("| {} | {unless} | {} |\n", listed(refused.names), refused.why));
    }
    text
}

fn listed(names: &[&str]) -> String {
    names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

/// The tables of `docs/commands.md`, one for each family.
fn commands() -> String {
    let table = CommandTable::shared();
    let mut families: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
    for row in table.rows().iter().filter(|row| !row.is_container() && row.command.name != "help") {
        let command = row.parent.map_or(row, |parent| table.row(parent)).command;
        let module = command.categories.iter().last().map_or("vector-set", Category::name);
        let family = if command.group == Group::Module { module } else { command.group.name() };
        families.entry(family).or_default().push(row);
    }
    let links: Vec<String> = families.keys().map(|family| format!("[{family}](#{family})")).collect();
    let mut text = format!("\n{}\n", links.join(" · "));
    for (family, mut rows) in families {
        rows.sort_by_key(|row| &row.full_name);
        text += &format!("\n## {family}\n\n| command | meaning | kind |\n| --- | --- | --- |\n");
        for row in rows {
            let flags = [Flag::Write, Flag::ReadOnly, Flag::Blocking, Flag::Admin].into_iter();
            let kinds: Vec<_> = flags.filter(|flag| row.command.flags.has(*flag)).map(Flag::name).collect();
            let mut meaning = row.command.summary.to_owned();
            assert!(!meaning.is_empty(), "{} needs a summary", row.full_name);
            meaning.extend(row.command.deprecated.map(|(_, other)| format!(" Deprecated: use {other}.")));
            let [syntax, meaning] = [row.syntax(), meaning].map(|cell| cell.replace('|', "\\|"));
            text += &format!("| `{syntax}` | {meaning} | {} |\n", kinds.join(", "));
        }
    }
    text
}

#[allow(clippy::disallowed_methods, reason = "the page is a file of this repository")]
fn check_page(name: &str, tables: &str) {
    let path = format!("{}/../../docs/{name}", env!("CARGO_MANIFEST_DIR"));
    let page = std::fs::read_to_string(&path).expect("the page is there");
    let (head, shown) = page.split_once(TABLES_BEGIN).expect("the page has tables");
    if std::env::var_os("SQUALL_UPDATE_DOCS").is_some() {
        return std::fs::write(path, [head, TABLES_BEGIN, tables].concat()).expect("the page can be written");
    }
    assert!(
        shown == tables,
        "write {name} again: SQUALL_UPDATE_DOCS=1 cargo test --test commands the_page_for"
    );
}

#[test]
fn the_page_for_operators_lists_every_directive() {
    check_page("configuration.md", &directives());
}

#[test]
fn the_page_for_programmers_lists_every_command() {
    check_page("commands.md", &commands());
}
