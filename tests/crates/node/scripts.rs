//! Slow scripts: which clients wait, which get an error, how a script is ended, and what it leaves.

use squall_clock::{Mono, Nanos};
use squall_node::Effect;
use squall_resp::Value;

use crate::common::{STOPWATCH, World};
use crate::mesh::{A, B, pair};

const FOREVER: &str = "while true do end";
const SLOW: &str = "redis.call('incr', 'n') for i = 1, 3000000 do end redis.call('incr', 'n') return 'done'";

fn bulk(text: &str) -> Value {
    Value::Bulk(text.to_owned().into())
}

fn error_of(value: Value) -> String {
    match value {
        Value::Error(text) => text,
        other => panic!("an error is expected, not {other:?}"),
    }
}

#[test]
fn others_wait_while_a_script_goes_on() {
    let mut world = World::new(&[]);
    let (writer, other) = (world.connect(), world.connect());
    assert_eq!(world.try_call(writer, &["EVAL", SLOW, "0"]), None);
    assert_eq!(world.try_call(other, &["GET", "n"]), None, "half of a script is nobody's business");
    world.advance(Nanos::from_millis(100));
    assert_eq!(world.reply(writer), Some(bulk("done")));
    assert_eq!(world.reply(other), Some(bulk("2")));
}

/// Each of these loops has too few instructions to end a time slice.
#[test]
fn the_work_of_library_calls_ends_a_time_slice() {
    let data = "local text = '[' .. ('1,'):rep(2000) .. '1]' local list = cjson.decode(text) \
                local packed = cmsgpack.pack(list)";
    for call in [
        "cjson.decode(text)",
        "pcall(cjson.decode, text .. '?')",
        "cjson.new().encode(list)",
        "cmsgpack.pack(list)",
        "cmsgpack.unpack(packed)",
        "struct.pack('s', text)",
        "redis.sha1hex(text)",
        "next(list)",
        "text:upper()",
        "text:gsub('1', '2')",
        "table.concat({text, text})",
        "table.sort(list)",
    ] {
        let mut world = World::new(&[]);
        let client = world.connect();
        let script = |calls| format!("{data} for n = 1, {calls} do {call} end return 'done'");
        assert_eq!(world.try_call(client, &["EVAL", &script(1), "0"]), Some(bulk("done")), "{call}");
        assert_eq!(world.try_call(client, &["EVAL", &script(250), "0"]), None, "{call}");
        world.advance(Nanos::from_secs(1));
        assert_eq!(world.reply(client), Some(bulk("done")), "{call}");
    }
}

/// A script is atomic for clients that wait for keys, too.
#[test]
fn half_of_a_script_unblocks_nobody() {
    let mut world = World::new(&[]);
    let (writer, waiter) = (world.connect(), world.connect());
    assert_eq!(world.try_call(waiter, &["BLPOP", "l", "0"]), None);
    let script = |end: &str| {
        format!("redis.call('rpush', 'l', 'x') for i = 1, 3000000 do end return redis.call({end})")
    };
    assert_eq!(world.try_call(writer, &["EVAL", &script("'lpop', 'l'"), "0"]), None);
    world.advance(Nanos::from_millis(100));
    assert_eq!((world.reply(writer), world.reply(waiter)), (Some(bulk("x")), None));

    assert_eq!(world.try_call(writer, &["EVAL", &script("'pexpire', 'l', 10"), "0"]), None);
    world.advance(Nanos::from_millis(100));
    let replies = (world.reply(writer), world.reply(waiter));
    assert_eq!(replies, (Some(Value::Integer(1)), None), "the list expired before the script's end");
}

/// Scripts wait with `while now() < deadline`.
#[test]
fn the_time_goes_on_for_a_script_that_takes_too_long() {
    let mut world = World::new(&["--busy-reply-threshold", "50"]);
    let client = world.connect();
    let wait = "local function ms() local t = redis.call('TIME') return t[1] * 1000 + t[2] / 1000 end \
                local begun = ms() while ms() < begun + 60 do end return 'over'";
    assert_eq!(world.try_call(client, &["EVAL", wait, "0"]), None);
    world.advance(Nanos::from_millis(40));
    assert_eq!(world.reply(client), None);
    world.advance(Nanos::from_millis(40));
    assert_eq!(world.reply(client), Some(bulk("over")));
}

#[test]
fn a_script_without_end_is_reported_and_killed() {
    let mut world = World::new(&["--busy-reply-threshold", "50"]);
    let (script, other, operator) = (world.connect(), world.connect(), world.connect());
    assert_eq!(world.try_call(script, &["EVAL", FOREVER, "0"]), None);
    assert_eq!(world.try_call(other, &["PING"]), None);
    world.advance(Nanos::from_millis(40));
    assert_eq!(world.reply(other), None);
    world.advance(Nanos::from_millis(20));
    let busy = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.";
    assert_eq!(error_of(world.reply(other).expect("told")), busy);
    assert_eq!(error_of(world.call(operator, &["SHUTDOWN"])), busy);
    assert_eq!(error_of(world.call(operator, &["FUNCTION", "KILL"])), busy);
    assert_eq!(world.call(operator, &["SCRIPT", "KILL"]), Value::Simple("OK".into()));
    world.advance(Nanos::from_millis(5));
    let killed = error_of(world.reply(script).expect("killed"));
    assert!(killed.starts_with("ERR Script killed by user with SCRIPT KILL."), "{killed}");
    assert_eq!(world.call(other, &["PING"]), Value::Simple("PONG".into()));
    assert!(error_of(world.call(operator, &["SCRIPT", "KILL"])).starts_with("NOTBUSY"));
}

/// SCRIPT KILL ends a script whatever it does.
#[test]
fn no_script_can_refuse_to_be_killed() {
    for stubborn in [
        "while true do pcall(function() while true do end end) end",
        "while true do pcall(pcall, function() while true do end end) end",
        "while true do xpcall(function() while true do end end, function() while true do end end) end",
        "while true do local co = coroutine.wrap(function() while true do end end) pcall(co) end",
        "while true do local co = coroutine.create(function() while true do end end) coroutine.resume(co) end",
        "local function f() pcall(f) while true do end end f()",
        "while true do redis.pcall('get', 'x') end",
        "while true do pcall(redis.call, 'nosuch') end",
        "table.sort({1, 2, 3}, function() while true do end end)",
        "string.gsub('x', '.', function() while true do end end)",
        "setmetatable({}, {__index = function() while true do end end}).x = nil while true do end",
        "string.find(('a'):rep(60), ('a*'):rep(30) .. 'b')",
        "while true do pcall(string.match, ('a'):rep(60), ('a-'):rep(30) .. 'b') end",
        "return (('a'):rep(60)):gsub(('a?'):rep(60) .. ('a'):rep(59) .. 'b', 'x')",
        "for word in (('a'):rep(100000)):gmatch('(a*)(a*)%1b') do end",
    ] {
        let mut world = World::new(&["--busy-reply-threshold", "10"]);
        let (script, operator) = (world.connect(), world.connect());
        assert_eq!(world.try_call(script, &["EVAL", stubborn, "0"]), None, "{stubborn}");
        world.advance(Nanos::from_millis(20));
        assert_eq!(world.call(operator, &["SCRIPT", "KILL"]), Value::Simple("OK".into()), "{stubborn}");
        world.advance(Nanos::from_millis(5));
        let killed = error_of(world.reply(script).unwrap_or_else(|| panic!("still running: {stubborn}")));
        assert!(killed.contains("Script killed by user"), "{stubborn}: {killed}");
        assert_eq!(world.call(script, &["EVAL", "return 7", "0"]), Value::Integer(7), "{stubborn}");
    }
}

#[test]
fn a_script_that_has_written_cannot_be_killed() {
    let mut world = World::new(&["--busy-reply-threshold", "10"]);
    let (script, operator) = (world.connect(), world.connect());
    let writes = "redis.call('set', 'k', 'v') for i = 1, 10000000 do end return 1";
    assert_eq!(world.try_call(script, &["EVAL", writes, "0"]), None);
    world.advance(Nanos::from_millis(20));
    assert!(error_of(world.call(operator, &["SCRIPT", "KILL"])).starts_with("UNKILLABLE"));
    world.advance(Nanos::from_millis(300));
    assert_eq!(world.reply(script), Some(Value::Integer(1)));
    assert_eq!(world.call(operator, &["GET", "k"]), bulk("v"));
}

#[test]
fn a_transaction_goes_on_after_its_script() {
    let mut world = World::new(&[]);
    let client = world.connect();
    world.call(client, &["MULTI"]);
    for words in [["EVAL", SLOW, "0"].as_slice(), &["GET", "n"], &["EVAL", SLOW, "0"], &["GET", "n"]] {
        world.call(client, words);
    }
    assert_eq!(world.try_call(client, &["EXEC"]), None);
    world.advance(Nanos::from_millis(200));
    let replies = Value::Array(vec![bulk("done"), bulk("2"), bulk("done"), bulk("4")]);
    assert_eq!(world.reply(client), Some(replies));
    assert_eq!(world.call(client, &["INCR", "n"]), Value::Integer(5));
}

#[test]
fn a_script_ends_even_when_its_client_is_gone() {
    let mut world = World::new(&[]);
    let (gone, other) = (world.connect(), world.connect());
    assert_eq!(world.try_call(gone, &["EVAL", SLOW, "0"]), None);
    world.node.client_closed(gone, world.now);
    assert_eq!(world.try_call(other, &["GET", "n"]), None);
    world.advance(Nanos::from_millis(100));
    assert_eq!(world.reply(other), Some(bulk("2")), "all of it, or nothing");
}

/// A shutdown in the middle of a script.
#[test]
fn a_node_can_be_dropped_in_the_middle_of_a_script() {
    let mut world = World::new(&[]);
    let client = world.connect();
    assert_eq!(world.try_call(client, &["EVAL", FOREVER, "0"]), None);
}

#[test]
fn libraries_are_saved_and_loaded() {
    let mut world = World::new(&["--appendonly", "no"]);
    let client = world.connect();
    let library = "#!lua name=lib\nredis.register_function('f', function(keys) return keys[1] end)";
    assert_eq!(world.call(client, &["FUNCTION", "LOAD", library]), bulk("lib"));
    world.call(client, &["SET", "k", "v"]);
    let saved = world.try_call(client, &["SAVE"]).or_else(|| world.reply(client));
    assert_eq!(saved, Some(Value::Simple("OK".into())));
    let mut world = World::on(&[], world.disk, world.now);
    let client = world.connect();
    assert_eq!(world.call(client, &["FCALL", "f", "1", "key"]), bulk("key"));
}

#[test]
fn the_clock_of_a_script_advances_with_its_slices() {
    let mut world = World::new(&[]);
    let client = world.connect();
    let wait = "local begun = os.clock() while os.clock() - begun < 0.02 do end return 'over'";
    assert_eq!(world.try_call(client, &["EVAL", wait, "0"]), None);
    world.advance(Nanos::from_millis(15));
    assert_eq!(world.reply(client), None);
    world.advance(Nanos::from_millis(10));
    assert_eq!(world.reply(client), Some(bulk("over")));
}

#[test]
fn clients_that_repeat_slow_scripts_take_turns() {
    STOPWATCH.set(Some(|| Mono(0)));
    let mut world = World::new(&[]);
    STOPWATCH.set(None);
    // The pause lets all requests arrive before the first one runs.
    let reader = world.connect();
    world.call(reader, &["CLIENT", "PAUSE", "10"]);
    for name in ["a", "b", "c"] {
        let client = world.connect();
        let request = format!("EVAL \"for i = 1, 1e6 do end redis.call('append', 'order', '{name}')\" 0\r\n");
        world.send(client, request.repeat(2).as_bytes());
    }
    world.advance(Nanos::from_millis(100));
    assert_eq!(world.call(reader, &["GET", "order"]), bulk("abcabc"));
}

#[test]
fn keys_expire_between_slow_scripts_that_leave_no_gap() {
    let mut world = World::new(&[]);
    let reader = world.connect();
    world.call(reader, &["SET", "session", "v", "PX", "20"]);
    // DBSIZE counts an expired key until it is deleted, so the last script sees whether that has happened.
    let script = "for i = 1, 3e6 do end redis.call('set', 'size', redis.call('dbsize'))";
    let client = world.connect();
    world.send(client, format!("EVAL \"{script}\" 0\r\n").repeat(6).as_bytes());
    world.advance(Nanos::from_secs(1));
    assert_eq!(world.call(reader, &["GET", "size"]), bulk("1"));
}

#[test]
fn a_replica_resumes_its_stream_before_any_client_can_begin_the_next_script() {
    let mut mesh = pair(&[]);
    mesh.send(B, &["EVAL_RO", "for i = 1, 1e6 do end", "0"]);
    assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    let mut now = mesh.now;
    let node = &mut mesh.servers[B].node;
    let first_effect = (0..100).find_map(|_| {
        now.mono = now.mono + Nanos::from_millis(1);
        node.timeout(now);
        std::iter::from_fn(|| node.poll_effect())
            .find(|effect| matches!(effect, Effect::WakeLink(_) | Effect::WakeClient(_)))
    });
    assert!(matches!(first_effect, Some(Effect::WakeLink(_))));
}

#[test]
fn a_save_point_is_kept_between_scripts_that_follow_each_other() {
    let mut world = World::new(&["--appendonly", "no", "--save", "1 1"]);
    let client = world.connect();
    world.advance(Nanos::from_secs(3));
    world.send(client, format!("EVAL \"{SLOW}\" 0\r\n").repeat(100).as_bytes());
    world.advance(Nanos::from_millis(400));
    assert!(world.disk.files.contains_key("dump.rdb"));
}
