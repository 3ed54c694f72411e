//! The functions that the server gives to scripts, at Lua's limits: of depth, of memory, and with a collection at every
//! allocation. An error that Lua raised inside one of them would jump over its frames, and leave the VM without its memory
//! limit or the server with a panic.

use squall_resp::Protocol;

use crate::oracle::in_process::InProcessEngine;

const SCRIPTS: &[&str] = &include!("facts/scripts.in");
/// It has no constant 0, which a script would share with its -0.
const EAGER_COLLECTOR: &str =
    "collectgarbage('setpause', #'') collectgarbage('setstepmul', #'') collectgarbage() ";

/// Calls every function of the server, with valid and invalid arguments, and leaves errors as garbage.
const USE_ALL: &str = "
local function use_all()
    for _, library in ipairs{redis, cjson, cjson.new(), cmsgpack, struct, bit, math, os} do
        for name, f in pairs(library) do
            if type(f) == 'function' then pcall(f, 'GET', 'k') pcall(f, 1, 2) pcall(f, '[1]') pcall(f, {{}}) end
        end
    end
    string.find(('a'):rep(2000), '^(a*)(a*)(a*)$')
    return #redis.call('GET', 'k')
end ";

fn eval(squall: &mut InProcessEngine, script: &str) -> String {
    let request = ["EVAL", script, "2", "k1", "k2", "arg1", "2"].map(|word| word.as_bytes().to_vec());
    String::from_utf8_lossy(&squall.ask(&request)).into_owned()
}

fn with_key() -> InProcessEngine {
    let mut squall = InProcessEngine::start(Protocol::Resp2);
    eval(&mut squall, "redis.call('SET', 'k', ('x'):rep(1e5))");
    squall
}

fn assert_intact(squall: &mut InProcessEngine, after: &str) {
    let reply = eval(
        squall,
        "local s = ('x'):rep(1e3):rep(1e3) return {#redis.call('GET', 'k'), pcall(table.concat, {1, 2, 3}, s)}",
    );
    assert!(reply.starts_with("*3\r\n:100000\r\n:1\r\n"), "{after}: {reply:.100}");
}

fn assert_limited(squall: &mut InProcessEngine) {
    let greedy = "local t, s = {}, ('x'):rep(1e3):rep(1e4) for i = 1, 30 do t[i] = s .. i end return #t";
    assert!(eval(squall, greedy).contains("not enough memory"), "the memory limit is off");
}

#[test]
#[ignore = "slow"]
fn a_collection_at_every_allocation_changes_no_reply() {
    let [mut eager, mut usual] = [(); 2].map(|()| InProcessEngine::start(Protocol::Resp2));
    // The digest of the script follows an error.
    let without_digest = |reply: String| reply.split(" script: ").next().unwrap_or_default().to_owned();
    for script in
        SCRIPTS.iter().filter(|script| !script.starts_with("#!") && !script.contains("collectgarbage"))
    {
        let expected = without_digest(eval(&mut usual, &format!("do end {script}")));
        assert_eq!(
            without_digest(eval(&mut eager, &format!("{EAGER_COLLECTOR}{script}"))),
            expected,
            "{script}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn functions_work_or_fail_at_the_limit_of_c_calls() {
    let mut squall = with_key();
    let mut outcomes = Vec::new();
    for depth in 190..202 {
        let descend = "local function descend(left) if left == 0 then return use_all() end \
            return select(2, assert(pcall(descend, left - 1))) end";
        let reply = eval(
            &mut squall,
            &format!("{USE_ALL} {descend} use_all() {EAGER_COLLECTOR} return descend({depth})"),
        );
        outcomes.push(reply == ":100000\r\n");
        assert!(reply == ":100000\r\n" || reply.contains("stack overflow"), "{depth}: {reply:.200}");
        assert_intact(&mut squall, &format!("depth {depth}"));
    }
    assert!(outcomes.contains(&true) && outcomes.contains(&false), "the limit was not crossed");
    assert_limited(&mut squall);
}

/// Lua's list of calls doubles, so it overflows at 16,384.
#[test]
#[ignore = "slow"]
fn functions_work_or_fail_at_the_limit_of_lua_calls() {
    let mut squall = with_key();
    let mut outcomes = Vec::new();
    for depth in 16_370..16_386 {
        let script = format!(
            "local function descend(left) \
                if left > 0 then return 0 + descend(left - 1) end \
                {EAGER_COLLECTOR} return #redis.call('GET', 'k') + #cjson.encode(cjson.decode('[]')) - 2 \
            end \
            collectgarbage('stop') for _ = 1, 50 do pcall(redis.call, 'NO-SUCH-COMMAND') cjson.new() end \
            return descend({depth})"
        );
        let mut fresh = with_key();
        let reply = eval(&mut fresh, &script);
        outcomes.push(reply == ":100000\r\n");
        assert!(reply == ":100000\r\n" || reply.contains("stack overflow"), "{depth}: {reply:.200}");
        assert_intact(&mut fresh, &format!("depth {depth}"));
        squall = fresh;
    }
    assert!(outcomes.contains(&true) && outcomes.contains(&false), "the limit was not crossed");
    assert_limited(&mut squall);
}

#[test]
fn functions_work_or_fail_at_the_limit_of_memory() {
    let mut squall = with_key();
    let script = format!(
        "{USE_ALL} collectgarbage('stop') \
        local kept, count, small = {{}}, 0, ('x'):rep(1e3) \
        for i = 1, 1e3 do kept[i] = false end \
        for _, s in ipairs{{small:rep(1e4), small:rep(1e2), small}} do \
            while pcall(function() kept[count + 1] = s .. count count = count + 1 end) do end \
            for _ = 1, 3 do pcall(use_all) end \
        end \
        return count > 20"
    );
    let reply = eval(&mut squall, &script);
    assert!(reply == ":1\r\n" || reply.contains("not enough memory"), "{reply:.200}");
    assert_intact(&mut squall, "a full memory");
    assert_limited(&mut squall);
}
