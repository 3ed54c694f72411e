//! The requests of `successors`: keys that clients of all sites prolong, until one of them ends the key and creates
//! another of that name.
//!
//! A client prolongs a key only while its site has not heard of the end. So every prolongation is meant for the old
//! key, and the successor has to keep the time that it was created with. The checks read that time instead of waiting
//! for it, so they also hold while clocks are wrong.

use rand_chacha::ChaCha8Rng;

use super::Workload;
use super::merging::{LOST_PROLONGED_KEY, pick, tagged};
use super::requests::{Request, words};

/// A name is `<way>:<life>:<id>`. The way says how the old key is created, and how it gives way to its successor. That
/// one is `permanent`, or is `brief` and lives for a lease. The ways `hdel` and `logout` have a session in a field, and
/// no successor. `open` has the names that clients prolong, and `ended` those whose end this site has.
///
/// Each finding names its key, and is reported once. Only a missing successor is reported as a loss that an eviction
/// can excuse, because no eviction changes a time or brings a field back.
const SCRIPT: &str = r#"local function k(name) return KEYS[1] .. ':' .. name end
local call, id, lease, step = redis.call, ARGV[1], tonumber(ARGV[2]), ARGV[3]
local day = 86400000
local long = lease + 30 * day
local ways = {
  del = {{'HSET', 'old', 1}, function(key) call('DEL', key) call('HSET', key, 'new', 1) end},
  set = {{'SET', 'old'}, function(key) call('DEL', key) call('SET', key, 'new') end},
  incr = {{'INCR'}, function(key) call('GETDEL', key) call('INCR', key) end},
  pop = {{'RPUSH', 'old'}, function(key) call('LPOP', key) call('RPUSH', key, 'new') end},
  rename = {{'SADD', 'old'}, function(key) call('SADD', k(id), 'new') call('RENAME', k(id), key) end},
  store = {{'SADD', 'old'}, function(key) call('SADD', k(id), 'new') call('SUNIONSTORE', key, k(id)) end},
  hdel = {{'HSET', 'f', 'token'}, function(key) call('HDEL', key, 'f') end, is_field = true},
  logout = {{'HSET', 'f', 'token'}, function(key) call('DEL', key) end, is_field = true},
}
local function parts(name)
  local way, life = name:match('(%a+):(%a+)')
  return ways[way], life, k(name)
end
for _, name in ipairs(call('HVALS', k'open')) do
  local way, life, key = parts(name)
  if call('SISMEMBER', k'ended', name) == 0 and call('EXISTS', key) == 1 then
    if step == 'end' then
      way[2](key)
      if life == 'brief' and not way.is_field then call('PEXPIRE', key, lease) end
      call('SADD', k'ended', name)
    elseif way.is_field then call('HPEXPIRE', key, long, 'FIELDS', 1, 'f')
    elseif step == 'persist' then call('PERSIST', key)
    else call('PEXPIRE', key, step == 'shorten' and lease or long) end
  end
end
if step == 'open' then
  local name = ARGV[4] .. ':' .. ARGV[5] .. ':' .. id
  local way, _, key = parts(name)
  call(way[1][1], key, unpack(way[1], 2))
  call('HSET', k'open', id % 4, name)
end
for _, name in ipairs(call('SRANDMEMBER', k'ended', 12)) do
  local way, life, key = parts(name)
  local left, finding = call('PTTL', key), nil
  if way.is_field then finding = left ~= -2 and 'BROKEN: a deleted field is back:'
  elseif left == -2 then finding = life == 'permanent' and '$LOST'
  elseif (left == -1) ~= (life == 'permanent') or left > lease + day then
    finding = 'BROKEN: a new key has the time of a deleted one:'
  end
  if finding and call('SADD', k'reported', name) == 1 then return finding .. ' ' .. key end
end"#;

pub(super) fn request(rng: &mut ChaCha8Rng, workload: &Workload, key: &str, id: u64) -> Request {
    let script = SCRIPT.replace("$LOST", LOST_PROLONGED_KEY);
    let lease_ms = workload.lease.0.as_millis().to_string();
    // A step that opens a key also lengthens the lives of the others.
    let step = pick(rng, &["open", "open", "open", "persist", "shorten", "end"]);
    let way = pick(rng, &["del", "set", "incr", "pop", "rename", "store", "hdel", "logout"]);
    let life = pick(rng, &["permanent", "brief"]);
    words(&["EVAL", &script, "1", &tagged(key), &id.to_string(), &lease_ms, step, way, life])
}
