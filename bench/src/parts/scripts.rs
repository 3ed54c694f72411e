//! Scripts: small ones by EVALSHA in a pipeline, and single operations that a script repeats in a loop.

use squall_resp::Value;

use super::Comparison;
use crate::Failure;
use crate::figures::{Goal, Table};

const CPU_RATIO_MAX: f64 = 0.7;
const CALLS: usize = 20_000;
const LOOPS: usize = 20;
const LOOP_LEN: usize = 2_000;

const SCRIPTS: [(&str, &str); 3] = [
    ("EVALSHA: return 1", "return 1"),
    (
        "EVALSHA: a rate limiter",
        "local count = redis.call('INCR', KEYS[1])
         if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
         return {count, redis.call('PTTL', KEYS[1])}",
    ),
    (
        "EVALSHA: a job through a queue",
        "local fields = {}
         for name, value in pairs(cjson.decode(ARGV[2])) do
             table.insert(fields, name)
             table.insert(fields, tostring(value))
         end
         redis.call('HSET', 'job', unpack(fields))
         redis.call('LPUSH', 'waiting', 'job')
         return redis.call('HGETALL', redis.call('RPOP', 'waiting'))",
    ),
];

const DATA: &str = "redis.call('SET', 'string', 'value')
    for n = 1, 10 do redis.call('HSET', 'hash', 'field' .. n, n) redis.call('ZADD', 'zset', n, 'member' .. n) end";
const VALUES: &str = "local value = {a = {1, 2, 3, {b = 'text'}}, c = {d = 1.5}}
    local json, packed = cjson.encode(value), cmsgpack.pack(value)";
const OPERATIONS: [&str; 10] = [
    "redis.call('GET', 'string')",
    "redis.call('HSET', 'other', 'field', n)",
    "redis.call('HGETALL', 'hash')",
    "redis.call('ZRANGE', 'zset', 0, -1)",
    "cjson.decode(json)",
    "cjson.encode(value)",
    "cmsgpack.unpack(packed)",
    "cmsgpack.pack(value)",
    "value.c.d = (value.c.d * 31 + n) % 1000",
    "value.a = {n, 'item:' .. n}",
];

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let mut running = comparison.start_all()?;
    running.1.iter_mut().try_for_each(|client| client.call(&["EVAL", DATA, "0"]).map(drop))?;
    let scripts = SCRIPTS.map(|(name, text)| (name.to_owned(), text.to_owned(), CALLS, 1));
    let loops = OPERATIONS.map(|text| {
        (format!("`{text}`"), format!("{VALUES} for n = 1, {LOOP_LEN} do {text} end"), LOOPS, LOOP_LEN)
    });
    let mut rows = Vec::new();
    for (name, text, calls, each) in scripts.into_iter().chain(loops) {
        let mut digest = String::new();
        for client in &mut running.1 {
            if let Value::Bulk(loaded) = client.call(&["SCRIPT", "LOAD", &text])? {
                digest = String::from_utf8(loaded.to_vec())?;
            }
        }
        let request =
            ["EVALSHA", &digest, "1", "limit", "60000", r#"{"name":"mail","attempts":3,"delay":0}"#];
        let requests = vec![request.map(str::to_owned).to_vec(); calls];
        let row = comparison.row_of_cpu_time(&name, &mut running, &requests, calls * each)?;
        rows.push(row.with_goal(Some(Goal::RatioAtMost(CPU_RATIO_MAX))));
    }
    Ok(vec![Table { title: "Server CPU time, µs".to_owned(), labels: vec!["test"], rows }])
}
