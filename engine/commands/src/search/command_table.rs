//! The commands of the search family, as data. The names of indexes are no keys: every node of a cluster has every index.

use squall_dataset::table::DataHandler;
use squall_dataset::table::common::*;

use super::aggregate::aggregate;
use super::broadcast::{everywhere, only_here};
use super::cursors::cursor;
use super::definitions::*;
use super::explain::*;
use super::find::search;
use super::hybrid::hybrid;
use super::info::info;
use super::settings::config;
use super::vocabulary::*;
use super::{documents, shards, suggest};
use crate::Command;
use crate::context::ServerHandler;
use crate::table::{Argument, Category, Flag, Footprint, Group, KeyFlag, KeySpec};

const INDEX: Argument = Argument::string("index");
const QUERY: Argument = Argument::string("query");
const ALIAS: Argument = Argument::string("alias");
const OPTIONS: Argument = Argument::string("option").optional().multiple();
const FIELDS: Argument = Argument::string("field").token("SCHEMA").multiple();
const GROWS: &[Flag] = &[Flag::Write, Flag::DenyOom];

const fn reading(name: &'static str, handler: ServerHandler) -> Command {
    Command::new(name, -1, handler)
        .group(Group::Module)
        .flags(&[Flag::ReadOnly])
        .acl(&[Category::Search])
        .since("1.0.0")
        .complexity("O(N) with N the documents that the query finds")
}

/// A command that changes indexes, and not what they are about.
const fn defining(name: &'static str, handler: ServerHandler) -> Command {
    Command::new(name, -1, handler)
        .group(Group::Module)
        .flags(&[Flag::Write])
        .footprint(Footprint::Definitions)
        .acl(&[Category::Search])
        .since("1.0.0")
        .complexity("O(1)")
}

/// The same where more memory is needed.
const fn growing(name: &'static str, handler: ServerHandler) -> Command {
    defining(name, handler).flags(GROWS).complexity("O(N) with N the keys, over later turns")
}

const fn adding(name: &'static str) -> Command {
    const DOCUMENT: &[KeySpec] = &[KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update])];
    const ARGUMENTS: &[Argument] = &[
        INDEX,
        KEY,
        Argument::double("score"),
        OPTIONS,
        Argument::string("field").token("FIELDS").multiple(),
    ];
    growing(name, documents::add)
        // It calls the commands that write.
        .footprint(Footprint::Nothing)
        .keys(DOCUMENT)
        .complexity("O(N) with N the fields")
        .summary("Writes a hash as a document of an index.")
        .arguments(ARGUMENTS)
        .deprecated("2.0.0", "`HSET`")
}

/// A command on suggestions, which are under a key.
const fn completing(
    name: &'static str,
    handler: DataHandler,
    flags: &[Flag],
    keys: &'static [KeySpec],
) -> Command {
    Command::on_data(name, -1, handler)
        .group(Group::Module)
        .flags(flags)
        .keys(keys)
        .acl(&[Category::Search])
        .since("1.0.0")
        .complexity("O(log N) with N the texts under the key")
}

const WORD: Argument = Argument::string("word").multiple();
const DICTIONARY: Argument = Argument::string("dictionary");

pub const COMMANDS: &[Command] = &[
    growing("ft._createifnx", |context| everywhere(context, create_unless_there))
        .summary("Creates an index unless there is one with this name.")
        .arguments(&[INDEX, OPTIONS, FIELDS]),
    growing("ft._alterifnx", |context| everywhere(context, alter_unless_there))
        .summary("Adds fields to an index unless it has them.")
        .arguments(&[INDEX, Argument::string("field").token("SCHEMA ADD").multiple()]),
    defining("ft._dropifx", |context| {
        everywhere(context, |context| drop_if_there(context, drop_with_documents))
    })
    .summary("Deletes an index with its documents, if there is one.")
    .arguments(&[INDEX]),
    defining("ft._dropindexifx", |context| everywhere(context, |context| drop_if_there(context, drop_index)))
        .summary("Deletes an index if there is one.")
        .arguments(&[INDEX]),
    defining("ft._aliasaddifnx", |context| everywhere(context, alias_add_unless_there))
        .summary("Adds an alias unless there is one.")
        .arguments(&[ALIAS, INDEX]),
    defining("ft._aliasdelifx", |context| everywhere(context, alias_delete_if_there))
        .summary("Deletes an alias if there is one.")
        .arguments(&[ALIAS]),
    Command::new("ft._local", -1, only_here)
        .group(Group::Module)
        .flags(&[Flag::Write, Flag::Admin, Flag::NoScript])
        .since("1.0.0")
        .complexity("That of the command")
        .summary("Changes the indexes of one node of a cluster. Nodes send it to each other.")
        .arguments(&[Argument::string("command"), OPTIONS]),
    Command::new("ft._shard", -1, shards::answer)
        .group(Group::Module)
        .flags(&[Flag::ReadOnly, Flag::Admin, Flag::NoScript])
        .since("1.0.0")
        .complexity("That of the query")
        .summary("Answers a query for some slots. Nodes send it to each other.")
        .arguments(&[Argument::integer("format"), Argument::string("request"), QUERY, OPTIONS]),
    reading("ft._list", list)
        .complexity("O(N) with N the indexes")
        .summary("Returns the names of all indexes."),
    adding("ft.add"),
    adding("ft.safeadd"),
    reading("ft.aliaslist", alias_list)
        .since("8.10.0")
        .complexity("O(N) with N the aliases")
        .summary("Returns the aliases of an index.")
        .arguments(&[INDEX]),
    reading("ft.aggregate", aggregate)
        .summary("Groups, sorts and computes what a query finds.")
        .arguments(&[INDEX, QUERY, OPTIONS]),
    defining("ft.aliasadd", |context| everywhere(context, alias_add))
        .flags(GROWS)
        .summary("Adds another name for an index.")
        .arguments(&[ALIAS, INDEX]),
    defining("ft.aliasdel", |context| everywhere(context, alias_delete))
        .summary("Deletes another name of an index.")
        .arguments(&[ALIAS]),
    defining("ft.aliasupdate", |context| everywhere(context, alias_update))
        .flags(GROWS)
        .summary("Gives another name to an index, and takes it from one that has it.")
        .arguments(&[ALIAS, INDEX]),
    growing("ft.alter", |context| everywhere(context, alter))
        .summary("Adds fields to an index.")
        .arguments(&[INDEX, Argument::string("field").token("SCHEMA ADD").multiple()]),
    defining("ft.config", config)
        .footprint(Footprint::Nothing)
        .flags(&[Flag::Admin])
        .summary("Shows and changes parameters of queries.")
        .arguments(&[
            Argument::string("action"),
            Argument::string("option"),
            Argument::string("value").optional(),
        ])
        .deprecated("8.0.0", "`CONFIG GET search-*` and `CONFIG SET`"),
    growing("ft.create", |context| everywhere(context, create))
        .summary("Creates an index over hashes or JSON documents.")
        .arguments(&[INDEX, OPTIONS, FIELDS]),
    reading("ft.cursor", cursor).summary("Reads further rows of an aggregation, or ends it.").arguments(&[
        Argument::one_of("operation", &[Argument::keyword("READ"), Argument::keyword("DEL")]),
        INDEX,
        Argument::integer("cursor"),
        Argument::integer("count").token("COUNT").optional(),
    ]),
    defining("ft.del", documents::delete)
        .footprint(Footprint::WholeKeys)
        .summary("Deletes a document of an index.")
        .arguments(&[INDEX, Argument::string("document")])
        .deprecated("2.0.0", "`DEL`"),
    reading("ft.get", documents::get)
        .summary("Returns a document of an index.")
        .arguments(&[INDEX, Argument::string("document")])
        .deprecated("2.0.0", "`HGETALL`"),
    reading("ft.mget", documents::get_many)
        .summary("Returns documents of an index.")
        .arguments(&[INDEX, Argument::string("document").multiple()])
        .deprecated("2.0.0", "`HGETALL`"),
    growing("ft.dictadd", |context| everywhere(context, add_to_dictionary))
        .complexity("O(N) with N the words")
        .summary("Adds words to a dictionary for spell checks.")
        .arguments(&[DICTIONARY, WORD]),
    defining("ft.dictdel", |context| everywhere(context, remove_from_dictionary))
        .summary("Removes words from a dictionary.")
        .arguments(&[DICTIONARY, WORD]),
    reading("ft.dictdump", dump_dictionary)
        .complexity("O(N) with N the words")
        .summary("Returns the words of a dictionary.")
        .arguments(&[DICTIONARY]),
    defining("ft.drop", |context| everywhere(context, drop_with_documents))
        .summary("Deletes an index with its documents.")
        .arguments(&[INDEX, Argument::pure_token("keep", "KEEPDOCS").optional()])
        .deprecated("2.0.0", "`FT.DROPINDEX`"),
    defining("ft.dropindex", |context| everywhere(context, drop_index))
        .summary("Deletes an index, and its documents if that is said.")
        .arguments(&[INDEX, Argument::pure_token("documents", "DD").optional()]),
    reading("ft.explain", explain)
        .complexity("O(1)")
        .summary("Returns how a query is read.")
        .arguments(&[INDEX, QUERY, OPTIONS]),
    reading("ft.explaincli", explain_lines)
        .complexity("O(1)")
        .summary("Returns how a query is read, line by line.")
        .arguments(&[INDEX, QUERY, OPTIONS]),
    reading("ft.hybrid", hybrid)
        .since("8.4.0")
        .summary("Finds documents by words and by a vector.")
        .arguments(&[INDEX, QUERY.token("SEARCH"), Argument::string("vector").token("VSIM"), OPTIONS]),
    reading("ft.info", info)
        .complexity("O(N) with N the fields")
        .summary("Describes an index.")
        .arguments(&[INDEX]),
    reading("ft.profile", profile).summary("Executes a query, and describes its parts.").arguments(&[
        INDEX,
        Argument::string("command"),
        Argument::string("query").token("QUERY"),
        OPTIONS,
    ]),
    reading("ft.spellcheck", check_spelling)
        .complexity("O(N) with N the words of the index")
        .summary("Suggests words for those that the index does not have.")
        .arguments(&[INDEX, QUERY, OPTIONS]),
    completing("ft.sugadd", suggest::add, &[Flag::Write, Flag::DenyOom], UPDATE)
        .summary("Adds a text that completes others.")
        .arguments(&[
            KEY,
            Argument::string("text"),
            Argument::double("score"),
            Argument::pure_token("increment", "INCR").optional(),
            Argument::string("payload").token("PAYLOAD").optional(),
        ]),
    completing("ft.sugdel", suggest::delete, &[Flag::Write], UPDATE)
        .summary("Removes a text that completes others.")
        .arguments(&[KEY, Argument::string("text")]),
    completing("ft.sugget", suggest::get, &[Flag::ReadOnly], READ)
        .complexity("O(N) with N the texts that begin so")
        .summary("Returns the likeliest texts that begin with a prefix.")
        .arguments(&[KEY, Argument::string("prefix"), OPTIONS]),
    completing("ft.suglen", suggest::len, &[Flag::ReadOnly], READ)
        .complexity("O(1)")
        .summary("Returns the number of texts.")
        .arguments(&[KEY]),
    growing("ft.synadd", |context| everywhere(context, add_synonyms))
        .complexity("O(1)")
        .summary("Adds words that mean the same.")
        .arguments(&[INDEX, Argument::string("group"), WORD])
        .deprecated("1.2.0", "`FT.SYNUPDATE`"),
    reading("ft.syndump", dump_synonyms)
        .complexity("O(N) with N the words")
        .summary("Returns words that mean the same.")
        .arguments(&[INDEX]),
    growing("ft.synupdate", |context| everywhere(context, add_synonyms))
        .complexity("O(1)")
        .summary("Adds words that mean the same.")
        .arguments(&[INDEX, Argument::string("group"), WORD]),
    reading("ft.tagvals", tag_values)
        .complexity("O(N) with N the tags")
        .summary("Returns the tags that documents have.")
        .arguments(&[INDEX, Argument::string("field")]),
    reading("ft.search", search).summary("Finds documents by a query.").arguments(&[INDEX, QUERY, OPTIONS]),
];
