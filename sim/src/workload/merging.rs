//! The requests of `races`, `edit-races`, `promises`, `caches` and `sessions`, the workloads for servers that take writes at
//! once and merge them.

use rand_chacha::ChaCha8Rng;
use squall_clock::Mono;

use super::Workload;
use super::requests::{Request, words};
use crate::random::below;

/// An operation of `promises`, `caches` or `sessions` that finds a broken promise is refused with a reason that
/// begins with this text, and ends with the keys that disagree.
pub const BROKEN_PROMISE: &str = "BROKEN";

/// Clients race for a key for this long. Then nobody writes it again, so a difference stays to the end.
const RACE_NANOS: u64 = 1_500_000_000;

/// Each list has the commands that race for one key. `k` stands for the key, and `#` for the operation's number.
pub(super) const RACES: &[&[&str]] = &[
    &["SET k #", "INCRBY k #", "INCRBY k #", "DEL k"],
    &["INCRBY k #", "INCRBY k #", "INCRBY k #", "DEL k"],
    &[
        "HSET k a #",
        "HINCRBY k b #",
        "HDEL k a",
        "HDEL k b",
        "HDEL k a b",
        "SET k #",
        "SADD k #",
        "SPOP k",
        "DEL k",
    ],
    &[
        "RPUSH k #",
        "LPUSH k #",
        "RPUSH k job",
        "LPOP k",
        "RPOP k",
        "LSET k 0 #",
        "LREM k 1 job",
        "LMOVE k k LEFT RIGHT",
    ],
];

pub(super) const EDIT_RACES: &[&[&str]] = &[
    &[
        r#"JSON.SET k $ {"n":0,"o":{"n":0}} NX"#,
        r#"JSON.SET k $.o {"n":#}"#,
        "JSON.SET k $.m# 1",
        "JSON.NUMINCRBY k $..n 0.#",
    ],
    &["JSON.SET k $ [1,2,3] NX", "JSON.ARRAPPEND k $ #", "JSON.ARRAPPEND k $ #", "JSON.ARRPOP k $ -2"],
    &["BF.INSERT k CAPACITY 4 ITEMS #"],
    &["ARSET k 0 #", "ARSET k 1 #", "ARDEL k 0", "ARDEL k 1"],
    &["ZINCRBY k 0.# m", "ZINCRBY k 1 m"],
    &["SETRANGE k 50 #", "APPEND k #", "APPEND k #", "APPEND k #", "SETBIT k 400 1", "DEL k"],
    &["APPEND k #", "SETBIT k 6 1", "SETBIT k 6 0", "BITFIELD k INCRBY u8 3 #", "DEL k"],
    &["ZADD k GT # m", "ZADD k LT -# m", "ZADD k # m", "ZINCRBY k 1 m"],
    &["TS.ADD k 1# #", "TS.ADD k 1 # ON_DUPLICATE LAST", "TS.DEL k 1 1", "TS.ALTER k LABELS a #"],
];

/// A promise that is broken with this reason has lost a prolonged key, or some writes of it. The keys that disagree follow. An operation
/// that finds several such keys gives this reason for each, with `; ` between them.
///
/// A cache may evict a prolonged key. No client can tell which keys it has evicted, so the workloads report every loss, and
/// leave the excuse to whoever observes the servers. The operation has made its own change all the same.
pub const LOST_PROLONGED_KEY: &str = "BROKEN: a prolonged key has other writes than were made:";

/// Checks what must hold at any site that applies each write after those that its writer had seen. [`CHANGES`] add
/// a member to the set `live` and count it in `added`, copy that count into the hash `effects`, and move all
/// members to the set `dead`. In the script, `k` gives the full name of a key, and `id` is the operation's number.
///
/// A member leaves `live` only for `dead`. A reconciliation may bring deleted members back, and may lose increments of `added`.
/// But it unites two sets, and a rebased DEL removes only what its site had seen, so it takes no member from both. The reason
/// for a vanished member therefore names no key that a reconciliation could excuse, and that check comes first.
const CHECK: &str = "local function k(name) return KEYS[1] .. ':' .. name end
local call, id = redis.call, ARGV[1]
local function broken(what, ...)
  for _, name in ipairs{...} do what = what .. ' ' .. k(name) end
  return 'BROKEN: ' .. what
end
if #call('SUNION', k'live', k'dead') < tonumber(call('GET', k'added') or 0) then
  return broken('a member that nobody has deleted has vanished from ' .. KEYS[1])
end
for _, seen in ipairs(call('HVALS', k'effects')) do
  if tonumber(seen) > tonumber(call('GET', k'added') or 0) then return broken('an effect without its cause:', 'added') end
end
if #call('SINTER', k'live', k'dead') > 0 then return broken('a deleted member is back:', 'live', 'dead') end
if call('SCARD', k'live') + call('SCARD', k'dead') ~= tonumber(call('GET', k'added') or 0) then
  return broken('the members are not those that were added:', 'live', 'dead', 'added')
end
";

/// Reports each key that was made persistent and is gone. A key is reported once, so this comes after the change, whose error
/// would otherwise take the place of the report.
const CHECK_PROLONGED: &str = "
local lost = {}
for _, session in ipairs(call('SMEMBERS', k'kept')) do
  if call('EXISTS', k(session)) == 0 then
    call('SREM', k'kept', session)
    lost[#lost + 1] = '$LOST ' .. k(session)
  end
end
if #lost > 0 then return table.concat(lost, '; ') end";

const CHANGES: [&str; 5] = [
    "call('SADD', k'live', id) call('INCR', k'added')",
    "call('HSET', k'effects', ARGV[2], call('GET', k'added') or 0)",
    "for _, member in ipairs(call('SMEMBERS', k'live')) do call('SADD', k'dead', member) end call('DEL', k'live')",
    "call('SET', k(id), 1, 'PX', $TTL) call('SET', k'newest', id)",
    "local session = call('GET', k'newest') \
     if session and call('PERSIST', k(session)) == 1 then call('SADD', k'kept', session) end",
];

/// Checks the hashes of all clients, and adds a field to this client's own. A whole hash has a time to live, the
/// fields `count`, `body` and `first`, and `count` further fields. `first` names the one with which it has begun.
///
/// Each hash has only one client, so a merge cannot explain a partial one. It explains only this kind of surplus field:
///
/// 1. fra adds a field. That write reaches nyc, but fra loses it in a crash.
/// 2. fra restarts, evicts the hash, and begins it anew, which deletes what fra has seen of it.
/// 3. The lost write comes back from nyc. Its field outlasts the delete, and its increment goes with the old `count`.
///
/// So each later field is also noted, with its `first`, in a key that has no time to live and is never evicted. Beginning the hash
/// anew deletes that key too. A note whose `first` is gone has therefore outlasted a delete, and its field has to do the same.
///
/// The arguments are the operation's number, the client, the size of the body and the time to live.
const CACHE: &str = "local call, own = redis.call, KEYS[1] .. ':' .. ARGV[2]
local is_new = call('EXISTS', own) == 0
if call('INFO', 'sites'):find('site_writes_id:0+\\r') then return 'BROKEN: a site without data answers a read' end
local function outlasting_fields(key)
  local count = 0
  for _, field in ipairs(call('HKEYS', 'notes:' .. key)) do
    local first = call('HGET', 'notes:' .. key, field)
    if call('HEXISTS', key, field) == 1 and call('HEXISTS', key, first) == 0 then count = count + 1 end
  end
  return count
end
for _, key in ipairs(call('KEYS', KEYS[1] .. ':*')) do
  local surplus = call('HLEN', key) - tonumber(call('HGET', key, 'count') or 0) - 3
  if call('PTTL', key) == -1 or surplus ~= outlasting_fields(key) then
    return 'BROKEN: a part of a key is shown'
  end
end
local added = redis.pcall('HSET', own, ARGV[1], 1)
if type(added) == 'table' then return added.err:find('OOM') and 'BROKEN: no room is made' or added end
call('HINCRBY', own, 'count', 1)
if is_new then
  call('HSET', own, 'body', ('x'):rep(ARGV[3]), 'first', ARGV[1])
  call('PEXPIRE', own, ARGV[4])
  call('DEL', 'notes:' .. own)
else
  call('HSET', 'notes:' .. own, ARGV[1], call('HGET', own, 'first'))
end";

/// Visits the sessions of all sites, also expired ones, or opens one. The first letter of a name is the type, and a counter
/// that never expires has the number of visits. A session that was made persistent has to have them all.
///
/// The types `n` and `d` are a counter and a document that each visit creates with NX if they are missing. The type `f` is a
/// field with a time of its own. That is only ever made persistent, since of a field's concurrent times the newest counts.
///
/// Each entry of `types` has the command that makes a visit, the one that reads the number of visits, and perhaps
/// one that creates the key. The arguments are the operation's number, the lease, the step and the type of a new
/// session.
const SESSION: &str = r#"local function k(name) return KEYS[1] .. ':' .. name end
local call, id, lease = redis.call, ARGV[1], tonumber(ARGV[2])
local types = {
  s = {{'INCR'}, {'GET'}}, h = {{'HINCRBY', 'n', 1}, {'HGET', 'n'}}, z = {{'ZINCRBY', 1, 'n'}, {'ZSCORE', 'n'}},
  l = {{'RPUSH', id}, {'LLEN'}}, j = {{'JSON.MERGE', '$', '{"' .. id .. '":1}'}, {'JSON.OBJLEN'}},
  n = {{'INCR'}, {'GET'}, {'SET', 0, 'NX'}}, f = {{'HINCRBY', 'n', 1}, {'HGET', 'n'}},
  d = {{'JSON.NUMINCRBY', '$.n', 1}, {'JSON.GET', 'n'}, {'JSON.SET', '$', '{"n":0}', 'NX'}},
}
local function run(name, which)
  local words = types[name:sub(1, 1)][which]
  return words and call(words[1], k(name), unpack(words, 2))
end
local function visit(name) run(name, 3) run(name, 1) call('INCR', k(name .. ':visits')) end
local function timed(command, name, ...)
  if name:sub(1, 1) ~= 'f' then return call(command, k(name), ...) end
  local words = {...}
  for _, word in ipairs{'FIELDS', 1, 'n'} do words[#words + 1] = word end
  return call('H' .. command, k(name), unpack(words))[1]
end
for _, name in ipairs(call('HVALS', k'open')) do
  local left = timed('PTTL', name)
  if left < 0 or left > lease / 3 then visit(name)
  elseif ARGV[3] == 'keep' or name:sub(1, 1) == 'f' then timed('PERSIST', name) call('SADD', k'kept', name)
  else call('PEXPIRE', k(name), lease) end
end
if ARGV[3] == 'open' then
  local name = ARGV[4] .. id
  visit(name) timed('PEXPIRE', name, lease) call('HSET', k'open', id % 3, name)
end
local lost = {}
for _, name in ipairs(call('SRANDMEMBER', k'kept', 6)) do
  if tonumber(run(name, 2) or 0) ~= tonumber(call('GET', k(name .. ':visits')) or 0) then
    call('SREM', k'kept', name)
    lost[#lost + 1] = '$LOST ' .. k(name) .. ' ' .. k(name .. ':visits')
  end
end
if #lost > 0 then return table.concat(lost, '; ') end"#;

pub(super) fn pick<T: Copy>(rng: &mut ChaCha8Rng, choices: &[T]) -> T {
    choices[below(rng, choices.len() as u64) as usize]
}

pub(super) fn race(rng: &mut ChaCha8Rng, races: &[&[&str]], key: &str, id: u64, now: Mono) -> Request {
    let sort = below(rng, races.len() as u64) as usize;
    let (key, id) = (format!("{}:{sort}:{}", tagged(key), now.0 / RACE_NANOS), id.to_string());
    let line = pick(rng, races[sort]).replace('#', &id);
    let filled = line.split(' ').map(|word| if word == "k" { &key[..] } else { word });
    words(&filled.collect::<Vec<_>>())
}

pub(super) fn promise(
    rng: &mut ChaCha8Rng,
    workload: &Workload,
    key: &str,
    id: u64,
    client: &str,
) -> Request {
    let (key, ttl_ms) = (tagged(key), (workload.lease.0.as_millis() * 9 / 20).max(1));
    let change = pick(rng, &CHANGES).replace("$TTL", &ttl_ms.to_string());
    let script = [CHECK, &change, &CHECK_PROLONGED.replace("$LOST", LOST_PROLONGED_KEY)].concat();
    words(&["EVAL", &script, "1", &key, &id.to_string(), client])
}

pub(super) fn cache(workload: &Workload, key: &str, id: u64, client: &str) -> Request {
    let [id, bytes, lease] =
        [id, workload.value.0, workload.lease.0.as_millis()].map(|number| number.to_string());
    words(&["EVAL", CACHE, "1", &tagged(key), &id, client, &bytes, &lease])
}

pub(super) fn session(rng: &mut ChaCha8Rng, workload: &Workload, key: &str, id: u64) -> Request {
    let [id, lease] = [id, workload.lease.0.as_millis()].map(|number| number.to_string());
    let step = pick(rng, &["open", "prolong", "keep", "keep", "keep", "keep"]);
    let script = SESSION.replace("$LOST", LOST_PROLONGED_KEY);
    words(&[
        "EVAL",
        &script,
        "1",
        &tagged(key),
        &id,
        &lease,
        step,
        pick(rng, &["s", "h", "z", "l", "j", "n", "d", "f"]),
    ])
}

/// Whether an error only says that another client has changed the key, or that not all sites have it yet.
pub(super) fn is_lost_race(error: &str) -> bool {
    error.starts_with("WRONGTYPE")
        || error == "ERR no such key"
        || error.ends_with("at the root")
        || error.ends_with("doesn't exist")
        || error.ends_with("does not exist")
        || error.contains("Try again")
}

/// Keys that begin with this are in the slot of `key`.
pub(super) fn tagged(key: &str) -> String {
    if key.contains('{') { key.to_owned() } else { format!("{{{key}}}") }
}
