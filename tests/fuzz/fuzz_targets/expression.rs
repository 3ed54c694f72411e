//! The small languages within arguments: queries, schemas, aggregations, paths, filters, patterns, and what the libraries of
//! scripts decode. The first byte selects a command; the rest is its argument `X`, or its further arguments, divided by NUL.
#![no_main]

use std::cell::RefCell;

use libfuzzer_sys::fuzz_target;
use squall_fuzz::Server;

const COMMANDS: &[&str] = &[
    "FT.SEARCH i X DIALECT 1",
    "FT.SEARCH i X PARAMS 4 v aaaaaaaa w POLYGON((0_0)) DIALECT 2",
    "FT.EXPLAINCLI i X DIALECT 3",
    "FT.SPELLCHECK i X",
    "FT.SEARCH i @s:[WITHIN$w] PARAMS 2 w X DIALECT 3",
    "FT.AGGREGATE i * LOAD * APPLY X AS x",
    "FT.SEARCH i",
    "FT.AGGREGATE i",
    "FT.HYBRID i",
    "FT.CREATE other",
    "JSON.GET j X",
    "VSIM vectors VALUES 2 1 0 FILTER X",
    "ARGREP array - + RE X",
    "TS.MRANGE - +",
    "KEYS X",
    "EVAL return{pcall(cjson.encode,cjson.decode(ARGV[1]))} 0 X",
    "EVAL return{cmsgpack.unpack(ARGV[1])} 0 X",
    "EVAL return{struct.unpack(ARGV[1],ARGV[1]:rep(9))} 0 X",
];

thread_local!(static SERVER: RefCell<Server> = RefCell::new(Server::with_all_types()));

fuzz_target!(|data: &[u8]| {
    let Some((choice, input)) = data.split_first() else { return };
    let line = COMMANDS[usize::from(*choice) % COMMANDS.len()];
    SERVER.with_borrow_mut(|server| {
        match line.split(' ').any(|word| word == "X") {
            true => server.call(line, "X", input),
            false => server
                .send(line.split(' ').map(str::as_bytes).chain(input.split(|byte| *byte == 0)).collect()),
        };
        if line.starts_with("FT.CREATE") {
            server.call("FT.SEARCH other *", "", b"");
            server.call("FT.DROPINDEX other", "", b"");
        }
    });
});
