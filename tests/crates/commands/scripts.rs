//! Scripts: compares the replies with those of redis-server in both protocols, checks what is propagated, and
//! runs hostile scripts.

use squall_resp::{Protocol, Value};

use crate::oracle::in_process::InProcessEngine;
use crate::oracle::{Connection, Oracle};
use crate::world::World;

/// Scripts with identical replies from both servers, including errors and their positions.
const SCRIPTS: &[&str] = &include!("facts/scripts.in");

fn words(words: &[&str]) -> Vec<Vec<u8>> {
    words.iter().map(|word| word.as_bytes().to_vec()).collect()
}

fn both(protocol: Protocol) -> (InProcessEngine, Connection, Oracle) {
    let mut oracle = Oracle::start(&[]);
    let mut connection = oracle.connect();
    if protocol == Protocol::Resp3 {
        connection.ask_words("HELLO 3");
    }
    (InProcessEngine::start(protocol), connection, oracle)
}

#[test]
#[ignore = "needs redis-server"]
fn scripts_reply_as_in_redis() {
    for protocol in [Protocol::Resp2, Protocol::Resp3] {
        let (mut squall, mut connection, _oracle) = both(protocol);
        let mut wrong = String::new();
        for script in SCRIPTS {
            let request = words(&["EVAL", script, "2", "k1", "k2", "arg1", "2"]);
            let theirs = connection.ask(&request);
            let ours = squall.ask(&request);
            if ours != theirs {
                let (ours, theirs) = (ours.escape_ascii(), theirs.escape_ascii());
                wrong.push_str(&format!("{script}\n  redis  {theirs}\n  squall {ours}\n"));
            }
        }
        assert!(wrong.is_empty(), "{protocol:?}\n{wrong}");
    }
}

/// Requests about functions, which are sent to both servers in this order.
#[test]
#[ignore = "needs redis-server"]
fn functions_reply_as_in_redis() {
    let (mut squall, mut connection, _oracle) = both(Protocol::Resp2);
    let mut wrong = String::new();
    for line in include_str!("facts/functions.txt").lines().filter(|line| !line.starts_with('#')) {
        let request: Vec<Vec<u8>> =
            line.split('|').map(|word| word.replace("\\n", "\n").into_bytes()).collect();
        let theirs = connection.ask(&request);
        let ours = squall.ask(&request);
        // The order of functions in the reply is undefined.
        if crate::oracle::value(&ours) != crate::oracle::value(&theirs) && sorted(&ours) != sorted(&theirs) {
            wrong.push_str(&format!(
                "{line}\n  redis  {}\n  squall {}\n",
                theirs.escape_ascii(),
                ours.escape_ascii()
            ));
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
    let mut payload = words(&["FUNCTION", "RESTORE"]);
    for code in [
        "#!lua name=one\nredis.register_function('one', function() return 1 end)",
        "#!lua name=two\nredis.register_function('two', function() return 2 end)",
    ] {
        connection.ask(&words(&["FUNCTION", "LOAD", code]));
    }
    let Value::Bulk(dump) = crate::oracle::value(&connection.ask(&words(&["FUNCTION", "DUMP"]))) else {
        panic!("a payload")
    };
    payload.push(dump.to_vec());
    assert_eq!(squall.ask(&payload), b"+OK\r\n");
    assert_eq!(squall.ask(&words(&["FCALL", "two", "0"])), b":2\r\n");
    let Value::Bulk(dump) = crate::oracle::value(&squall.ask(&words(&["FUNCTION", "DUMP"]))) else {
        panic!("a payload")
    };
    payload[2] = dump.to_vec();
    payload.push(b"REPLACE".to_vec());
    assert_eq!(connection.ask(&payload), b"+OK\r\n");
}

/// Sorts the parts of a reply that may be in any order.
fn sorted(reply: &[u8]) -> String {
    fn text(value: &Value) -> String {
        match value {
            Value::Array(items) => {
                let mut texts: Vec<String> = items.iter().map(text).collect();
                texts.sort();
                format!("{texts:?}")
            }
            other => format!("{other:?}"),
        }
    }
    text(&crate::oracle::value(reply))
}

#[test]
fn scripts_propagate_their_effects_as_a_unit() {
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    let effects = |squall: &mut InProcessEngine, script: &str| -> Vec<String> {
        squall.ask(&words(&["EVAL", script, "0"]));
        let lines =
            squall.propagated().into_iter().map(|command| String::from_utf8(command.join(&b' ')).unwrap());
        lines.filter(|line| !line.starts_with("SELECT")).collect()
    };
    assert_eq!(effects(&mut squall, "return 1"), [""; 0]);
    assert_eq!(effects(&mut squall, "return redis.call('get', 'a')"), [""; 0]);
    assert_eq!(effects(&mut squall, "redis.call('set', 'a', 1)"), ["set a 1"]);
    assert_eq!(
        effects(&mut squall, "redis.call('set', 'a', 1) redis.call('incr', 'a') error('too late')"),
        ["MULTI", "set a 1", "incr a", "EXEC"]
    );
    assert_eq!(
        effects(
            &mut squall,
            "redis.set_repl(redis.REPL_NONE) redis.call('incr', 'a') redis.set_repl(redis.REPL_ALL)"
        ),
        [""; 0]
    );
    assert_eq!(
        effects(&mut squall, "redis.call('incr', 'a') for i = 1, 1000000 do end redis.call('incr', 'a')"),
        ["MULTI", "incr a", "incr a", "EXEC"]
    );
    squall.ask(&words(&[
        "FUNCTION",
        "LOAD",
        "#!lua name=l\nredis.register_function('f', function() redis.call('incr', 'a') end)",
    ]));
    assert_eq!(squall.propagated().len(), 1, "the library is part of the dataset");
    squall.ask(&words(&["FCALL", "f", "0"]));
    assert_eq!(squall.propagated(), [words(&["incr", "a"])]);
}

/// Scripts that exceed a limit fail, and the server continues.
#[test]
#[ignore = "slow"]
fn hostile_scripts_end_in_errors() {
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    for (script, expected) in [
        ("local s = 'x' while true do s = s .. s end", "not enough memory"),
        ("return ('x'):rep(1e9):rep(1e9)", "memory"),
        ("local function f() return f() + 1 end return f()", "stack overflow"),
        ("local f f = function() return pcall(f) end return error(tostring(f()))", ""),
        ("local t = {} for i = 1, 100000 do t = {t} end return cjson.encode(t)", "excessive nesting"),
        ("return cjson.decode(('['):rep(1e6))", "too many nested"),
        ("return cmsgpack.unpack(('\\145'):rep(1e6))", "Bad data format"),
        ("return string.find(('a'):rep(1e5), ('a?'):rep(1e5))", "malformed pattern"),
        ("return string.find(('a'):rep(8192), ('a?'):rep(8192) .. 'b') and 1", ""),
        ("return string.find(('a'):rep(2e7), ('a'):rep(1e7) .. 'b', 1, true)", "$-1"),
        ("return string.find(('a'):rep(2e7) .. 'b', ('a'):rep(1e7) .. 'b', -1e9, true)", ":10000001"),
        ("error({})", "unknown error"),
        ("local t = {} t[1] = t return t", "stack"),
        ("table.insert(redis, 1)", "readonly table"),
        ("getmetatable(_G).__index = {}", "readonly table"),
        ("return loadstring('\\27Lua' .. ('x'):rep(100))()", "attempt to call a nil value"),
        ("return loadstring(('('):rep(1e6))()", "attempt to call a nil value"),
        ("return table.concat(setmetatable({}, {__index = function() return 'x' end}), ',', 1, 2)", ""),
        ("return {unpack({}, 1, 1e7)}", "too many results to unpack"),
        ("return {unpack({1, 2, 3}, -2147483648, 4294967296)}", "too many results to unpack"),
        ("return {unpack({}, -2^31, 2^31 - 1)}", "too many results to unpack"),
        ("table.insert({}, -2^31, 1)", "position out of bounds"),
        ("return string.format('%99999d', 1)", "invalid"),
        ("return struct.pack('c2000000000', 'x')", "too large"),
        ("return struct.unpack('i4', 'abcd', -1)", "offset"),
        ("coroutine.yield(1)", "attempt to yield"),
        ("local co co = coroutine.wrap(function() return co() end) return co()", "cannot resume"),
        ("local m = setmetatable({}, {}) getmetatable(m).__index = m return m.x", "loop in gettable"),
        ("redis.call('set', 'k', ('x'):rep(1e6)) return #redis.call('get', 'k')", ""),
    ] {
        let reply = squall.ask(&words(&["EVAL", script, "0"]));
        let text = String::from_utf8_lossy(&reply).into_owned();
        assert!(text.contains(expected), "{script}: {}", &text[..text.len().min(300)]);
        assert_eq!(squall.ask(&words(&["EVAL", "return 7", "0"])), b":7\r\n", "{script}");
    }
}

/// The same script has the same reply in every process: no addresses are visible.
#[test]
fn tostring_shows_no_addresses() {
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    let script =
        "return {tostring({}), tostring(pcall), tostring(coroutine.create(function() end)), tostring(redis)}";
    let reply = squall.ask(&words(&["EVAL", script, "0"]));
    assert_eq!(
        String::from_utf8_lossy(&reply),
        "*4\r\n$21\r\ntable: 0x000000000020\r\n$24\r\nfunction: 0x000000000040\r\n$22\r\nthread: 0x000000000060\r\n\
         $21\r\ntable: 0x000000000080\r\n"
    );
}

/// Tables with keys that are identified by address are iterated in a deterministic order, or not at all.
#[test]
fn tables_are_iterated_in_deterministic_order() {
    let script = "local t, f = {}, function() end
        local mixed = {[t] = 't', z = 'z', a = 'a', [2] = '2', [1.5] = '1.5', [true] = 'true', [cjson.null] = 'null'}
        local seen = {}
        for _, value in pairs(mixed) do seen[#seen + 1] = value end
        local key, value = next(mixed)
        while key ~= nil do seen[#seen + 1] = value key, value = next(mixed, key) end
        table.foreach(mixed, function(_, value) seen[#seen + 1] = value end)
        for key in pairs(mixed) do mixed[key] = nil end
        seen[#seen + 1] = tostring(next(mixed))
        for key, value in pairs({10, 20, x = 30}) do seen[#seen + 1] = value end
        return table.concat(seen, ' ') .. ' ' .. #cmsgpack.pack({[t] = 1, a = 2})";
    let walk = "1.5 2 a z true null t";
    let expected = format!("{walk} {walk} {walk} nil 10 20 30 6");
    // Different memory layouts.
    let ballast: Vec<InProcessEngine> = (0..3).map(|_| InProcessEngine::start(Protocol::Resp2)).collect();
    for mut squall in ballast {
        let reply = squall.ask(&words(&["EVAL", script, "0"]));
        assert_eq!(String::from_utf8_lossy(&reply), format!("${}\r\n{expected}\r\n", expected.len()));
    }
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    for refused in [
        "for k in pairs({[{}] = 1, [pairs] = 2}) do end",
        "return next({[{}] = 1, [coroutine.create(pairs)] = 2})",
        "return cmsgpack.pack({[{}] = 1, [{}] = 2})",
        "return {set = {[{}] = 1, [{}] = 2}}",
    ] {
        let reply = squall.ask(&words(&["EVAL", refused, "0"]));
        assert!(String::from_utf8_lossy(&reply).contains("has no order"), "{refused}");
    }
    let reply = squall.ask(&words(&["EVAL", "local s = {[{}] = 1, [{}] = 2} return 7", "0"]));
    assert_eq!(reply, b":7\r\n", "the table works, but cannot be iterated");
}

/// No state of a script is visible to the next one.
#[test]
fn scripts_share_no_state() {
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    for script in [
        "table.insert(redis, 'x') table.insert(_G, 'x') getmetatable(_G).x = 1",
        "string.format = nil",
        "collectgarbage('stop')",
    ] {
        squall.ask(&words(&["EVAL", script, "1", "key", "arg"]));
    }
    let look = "return {#KEYS, #ARGV, rawget(redis, 1) or 0, rawget(_G, 1) or 0, getmetatable(_G).x or 0, string.format and 1}";
    let reply = squall.ask(&words(&["EVAL", look, "0"]));
    assert_eq!(String::from_utf8_lossy(&reply), "*6\r\n:0\r\n:0\r\n:0\r\n:0\r\n:0\r\n:1\r\n");
}

/// Valkey also names the table `server`.
#[test]
fn scripts_and_libraries_can_use_the_name_server() {
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    let script = "server.call('SET', 'k', 'v') return server.call('GET', 'k')";
    assert_eq!(squall.ask(&words(&["EVAL", script, "0"])), b"$1\r\nv\r\n");
    let library =
        "#!lua name=own\nserver.register_function('read', function() return server.call('GET', 'k') end)";
    assert_eq!(squall.ask(&words(&["FUNCTION", "LOAD", library])), b"$3\r\nown\r\n");
    assert_eq!(squall.ask(&words(&["FCALL", "read", "0"])), b"$1\r\nv\r\n");
}

/// The memory limit is about what a script needs, not about what it or an earlier one has left behind.
#[test]
#[ignore = "slow"]
fn scripts_run_in_the_room_that_garbage_takes() {
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    squall.ask(&[b"SET".to_vec(), b"k".to_vec(), vec![b'x'; 100_000_000]]);
    let mut run = |script: &str| squall.ask(&words(&["EVAL", script, "0"])).escape_ascii().to_string();
    let greedy = run("local t = {} for i = 1, 1e8 do t[i] = {i} end return #t");
    assert!(greedy.contains("not enough memory"), "{greedy}");
    assert_eq!(run("return 1"), ":1\\r\\n");
    assert_eq!(run("local s for i = 1, 5 do s = redis.call('GET', 'k') end return #s"), ":100000000\\r\\n");
    let joined = "local s for i = 1, 5 do s = redis.call('GETRANGE', 'k', 0, 5e7) .. i end return #s";
    assert_eq!(run(joined), ":50000002\\r\\n");
    assert_eq!(run("return 1"), ":1\\r\\n");
}

/// Lua holds only some thousand values for the server at once.
#[test]
fn large_tables_are_converted() {
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    let fill = "local t = {} for i = 1, 20000 do t['key' .. i] = i end ";
    for (script, expected) in [
        ("return #cjson.encode(t)", ":317789"),
        ("return #cmsgpack.pack(t)", ":228515"),
        ("redis.setresp(3) return {map = t}", "*40000"),
        ("redis.setresp(3) return {set = t}", "*20000"),
        ("local l = {} for i = 1, 7999 do l[i] = i end return select('#', unpack(l))", ":7999"),
        ("local l = {} for i = 1, 7999 do l[i] = i end return redis.call('LPUSH', 'l', unpack(l))", ":7999"),
    ] {
        let reply = squall.ask(&words(&["EVAL", &format!("{fill}{script}"), "0"]));
        let start = reply.split(|byte| *byte == b'\r').next().unwrap_or_default();
        assert_eq!(start.escape_ascii().to_string(), expected, "{script}");
    }
}

/// Redis 8.6 has this setting, which stays in force for later scripts.
#[test]
fn decoded_arrays_can_stay_arrays() {
    let mut world = World::start();
    let client = world.connect();
    let encoded = "return cjson.encode(cjson.decode('{\"a\":[],\"b\":{},\"c\":[1]}'))";
    let mut eval = |script: &str| world.ask(client, &format!("EVAL \"{}\" 0", script.replace('"', "\\\"")));
    assert!(eval(encoded).contains(r#""a":{}"#));
    assert_eq!(eval("return {cjson.decode_array_with_array_mt(true)}"), "*1\r\n:1\r\n");
    let reply = eval(encoded);
    assert!(
        reply.contains(r#""a":[]"#) && reply.contains(r#""b":{}"#) && reply.contains(r#""c":[1]"#),
        "{reply}"
    );
    assert!(eval("return cjson.decode_array_with_array_mt('x')").contains("invalid option 'x'"));
}

/// `pairs` used to hand out the table behind a read-only one.
#[test]
fn a_script_cannot_replace_functions_for_later_scripts() {
    let mut world = World::start();
    let client = world.connect();
    let reply = world.ask(client, "EVAL 'local _, t = pairs(redis) t.call = function() return 7 end' 0");
    assert!(reply.contains("readonly table"), "{reply}");
    assert_eq!(world.ask(client, "EVAL 'return redis.call(ARGV[1])' 0 PING"), "+PONG\r\n");
}

#[test]
fn lists_of_every_length_and_depth_are_decoded_whole() {
    let script = "local list = {}
        for n = 1, 300 do
            list[n] = n
            for _, copy in ipairs{cjson.decode(cjson.encode(list)), cmsgpack.unpack(cmsgpack.pack(list))} do
                assert(table.concat(copy) == table.concat(list))
            end
        end
        local deep = string.rep(ARGV[1], 900) .. 0 .. string.rep(ARGV[2], 900)
        return cjson.encode(cjson.decode(deep)) == deep";
    let request = words(&["EVAL", script, "0", "[1,2,3,4,5,6,7,8,9,", ",1]"]);
    assert_eq!(InProcessEngine::start(Protocol::Resp2).ask(&request), b":1\r\n");
}

/// The order of a table shows the hashes. An unchanged Lua 5.1 skips the only byte in which these keys differ.
#[test]
fn every_byte_of_a_long_string_is_hashed() {
    let script = "local t, order = {}, '' \
                  for n = 1, 9 do t[n .. string.rep('x', 70)] = n end \
                  for _, n in pairs(t) do order = order .. n end \
                  return tonumber(order)";
    let order_in_redis = b":214396587\r\n";
    assert_eq!(InProcessEngine::start(Protocol::Resp2).ask(&words(&["EVAL", script, "0"])), order_in_redis);
}
