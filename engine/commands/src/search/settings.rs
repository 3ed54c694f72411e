//! FT.CONFIG, the older way to the parameters that CONFIG calls `search-*`.

use super::ARITY;
use super::options::UNLIMITED_RESULTS;
use crate::config::{Config, Parameter, Property, modules::SEARCH_NAMES};
use crate::shared::changes::change_parameters;
use crate::{CommandError, CommandResult, Context};

/// Options of RediSearch 2 that have no parameter and no effect here, with its defaults.
const FIXED: [(&str, Option<&str>); 4] = [
    ("FORK_GC_CLEAN_NUMERIC_EMPTY_NODES", Some("true")),
    ("GC_POLICY", Some("fork")),
    ("UPGRADE_INDEX", None),
    ("_FORK_GC_CLEAN_NUMERIC_EMPTY_NODES", Some("true")),
];

/// `FT.CONFIG GET option` and `FT.CONFIG HELP option`, where `*` stands for all, and `FT.CONFIG SET option value`.
pub(super) fn config(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=4)?;
    let known = options_named(context.arg(2));
    match context.arg(1).to_ascii_uppercase().as_slice() {
        action @ (b"GET" | b"HELP") => {
            reply_options(context, &known, action == b"HELP");
            Ok(())
        }
        b"SET" => {
            if known.is_empty() && FIXED.iter().any(|(name, _)| is_named(context.arg(2), name)) {
                return Err(CommandError::line("Not modifiable at runtime"));
            }
            let [(_, parameter)] = known[..] else { return Err(CommandError::line("Invalid option")) };
            if parameter.properties.has(Property::Immutable) {
                return Err(CommandError::line("Not modifiable at runtime"));
            }
            change_parameters(context, vec![parameter], set)
        }
        _ => Err(CommandError::line("No such configuration action")),
    }
}

fn is_named(option: &[u8], name: &str) -> bool {
    option == b"*" || option.eq_ignore_ascii_case(name.as_bytes())
}

fn options_named(option: &[u8]) -> Vec<(&'static str, &'static Parameter)> {
    let known = SEARCH_NAMES.iter().filter(|(name, _)| is_named(option, name));
    known.filter_map(|(name, parameter)| Some((*name, Parameter::by_name(parameter.as_bytes())?))).collect()
}

/// Sets an option that exists.
fn set(context: &mut Context<'_>) -> CommandResult {
    let (name, parameter) = options_named(context.arg(2))[0];
    let value = context.args.get(3).ok_or(CommandError::line("Expected an argument, but none provided"))?;
    let set = context.engine.configure(|config| parameter.set_old_value(config, value));
    set.map_err(|_| {
        CommandError::line(match (name, squall_store::parse_i64(value)) {
            ("ON_TIMEOUT", _) => "Invalid ON_TIMEOUT value",
            ("MINSTEMLEN", Some(0..2)) => "Minimum stem length cannot be lower than 2",
            ("DEFAULT_DIALECT", Some(5..)) => "Default dialect version cannot be higher than 4",
            (_, Some(_)) => "Value is outside acceptable bounds",
            (_, None) => "Could not convert argument to expected type",
        })
    })?;
    context.reply.ok();
    Ok(())
}

fn reply_options(context: &mut Context<'_>, options: &[(&str, &Parameter)], has_help: bool) {
    let (reply, config) = (&mut context.reply, &context.engine.config);
    let fixed = FIXED.iter().filter(|(name, _)| is_named(context.args.at(2), name));
    let options: Vec<_> = options
        .iter()
        .map(|(name, parameter)| (*name, description(name, parameter), shown(parameter, config)))
        .chain(fixed.map(|(name, value)| (*name, "Has no effect".to_owned(), value.map(str::to_owned))))
        .collect();
    let is_resp3 = reply.is_resp3();
    if is_resp3 {
        reply.map(options.len())
    } else {
        reply.array(options.len())
    }
    for (name, description, value) in options {
        if !is_resp3 {
            reply.array(if has_help { 5 } else { 2 });
        }
        reply.simple(name);
        if has_help {
            if is_resp3 {
                reply.map(2);
            }
            reply.simple("Description");
            reply.simple(&description);
            reply.simple("Value");
        }
        match value {
            Some(value) => reply.bulk_str(&value),
            None => reply.null(),
        }
    }
}

/// What FT.CONFIG HELP says. Options that change no answer only name their parameter.
fn description(name: &str, parameter: &Parameter) -> String {
    match name {
        "CURSOR_MAX_IDLE" => "Longest idle time of a cursor, in milliseconds",
        "DEFAULT_DIALECT" => "Dialect of queries that name none",
        "MAXAGGREGATERESULTS" => "Most rows of FT.AGGREGATE",
        "MAXEXPANSIONS" | "MAXPREFIXEXPANSIONS" => "Most terms that a pattern stands for",
        "MAXSEARCHRESULTS" => "Most results of FT.SEARCH",
        "MINPREFIX" => "Shortest prefix that is searched for",
        "MINSTEMLEN" => "Shortest word that is stemmed",
        "ON_TIMEOUT" => "Whether a query that times out returns what it has, or fails",
        "TIMEOUT" => "Query (search) timeout",
        _ => return format!("The parameter {}", parameter.name),
    }
    .to_owned()
}

fn shown(parameter: &Parameter, config: &Config) -> Option<String> {
    let value = parameter.show(config);
    Some(match value.as_str() {
        "" => return None,
        "yes" => "true".to_owned(),
        "no" => "false".to_owned(),
        _ if parameter.name.ends_with("-results") && value.parse() == Ok(UNLIMITED_RESULTS) => {
            "unlimited".to_owned()
        }
        _ => value,
    })
}
