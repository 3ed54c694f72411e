//! The requests of `namesakes`: names that expire and are used again, by clients of all sites.
//!
//! Time is divided into slots of one `lease`, by the clock of the server. Each slot has one name for each type. During the slot,
//! clients write *old* elements that expire at its end. Two slots later they write *new* ones, which stay. A partition thus
//! leaves expired and living keys of one name at different sites, and every client checks what comes of their merge.
//!
//! Two keys that are alive together at some site rightly take the longer time. So the checks hold only while the clocks of the
//! sites differ by less than a `lease`.

use rand_chacha::ChaCha8Rng;

use super::Workload;
use super::merging::{LOST_PROLONGED_KEY, pick, tagged};
use super::requests::{Request, words};

/// Each type has a function that adds an old or a new element, and one that tells whether the key shows one. An old increment
/// is a million, so that a sum tells both.
const TYPES: &str = r#"local function k(name) return KEYS[1] .. ':' .. name end
local call, id, lease, step, sort = redis.call, ARGV[1], tonumber(ARGV[2]), ARGV[3], ARGV[4]
local time = call('TIME')
local slot = math.floor((time[1] * 1000 + math.floor(time[2] / 1000)) / lease)
local amount = {old = 1000000, new = 1}
local function sum_has(sum, age)
  sum = tonumber(sum or 0)
  return age == 'old' and sum >= amount.old or age == 'new' and sum % amount.old > 0
end
local types = {
  set = {
    add = function(key, age) call('SADD', key, age) end,
    has = function(key, age) return call('SISMEMBER', key, age) == 1 end},
  list = {
    add = function(key, age) call('RPUSH', key, age) end,
    has = function(key, age) return call('LPOS', key, age) ~= false end},
  hash = {
    add = function(key, age) call('HSET', key, age, id) end,
    has = function(key, age) return call('HEXISTS', key, age) == 1 end},
  json = {
    add = function(key, age) call('JSON.MERGE', key, '$', '{"' .. age .. '":1}') end,
    has = function(key, age) return (call('JSON.GET', key) or ''):find(age) ~= nil end},
  counter = {
    add = function(key, age) call('INCRBY', key, amount[age]) end,
    has = function(key, age) return sum_has(call('GET', key), age) end},
  field = {
    add = function(key, age) call('HINCRBY', key, 'n', amount[age]) end,
    has = function(key, age) return sum_has(call('HGET', key, 'n'), age) end},
}
local function expire_at(key, at)
  if sort == 'field' then call('HPEXPIREAT', key, at, 'FIELDS', 1, 'n') else call('PEXPIREAT', key, at) end
end
local function name_of(sort, slot) return string.format('%s:%d', sort, slot) end
"#;

/// A client that finds the old key does not always give it its time again, so that late writes come without one. A `race` sets
/// a string with a short or a long time. `seen` has the values that this site has got, and `replaced` the long-lived ones that a client has
/// seen hidden by another one.
const STEPS: &str = r#"
if step == 'old' then
  local key = k(name_of(sort, slot))
  local is_late = call('EXISTS', key) == 1 and id % 2 == 0
  types[sort].add(key, 'old')
  if not is_late then expire_at(key, (slot + 1) * lease) end
elseif step == 'new' then
  local name = name_of(sort, slot - 2)
  types[sort].add(k(name), 'new')
  if slot % 2 == 0 then expire_at(k(name), (slot + 100000) * lease) end
  call('SADD', k'renewed', name)
else
  local name = name_of('race', slot)
  call('SET', k(name), id, 'PX', id % 2 == 0 and lease * 100000 or math.ceil(lease / 2))
  call('SADD', k(name .. ':seen'), id)
end
"#;

/// Each finding is reported once, and names its key, so that a reconciliation or an eviction of that key can excuse it.
/// An element that is back waits for the next check if there are losses to report, which its reply would hide.
const CHECKS: &str = r#"
local lost = {}
local function is_first_finding(name) return call('SADD', k'reported', name) == 1 end
for _, name in ipairs(call('SRANDMEMBER', k'renewed', 12)) do
  local of_type = types[name:match('%a+')]
  if #lost == 0 and of_type.has(k(name), 'old') and is_first_finding(name) then
    return 'BROKEN: an expired element is back: ' .. k(name)
  end
  if not of_type.has(k(name), 'new') and is_first_finding(name) then lost[#lost + 1] = '$LOST ' .. k(name) end
end
for age = 0, 7 do
  local name = name_of('race', slot - age)
  local shown = call('GET', k(name))
  if shown and call('SISMEMBER', k(name .. ':replaced'), shown) == 1 and is_first_finding(name) then
    lost[#lost + 1] = '$LOST ' .. k(name)
  end
  for _, other in ipairs(shown and call('SMEMBERS', k(name .. ':seen')) or {}) do
    if other ~= shown and other % 2 == 0 then call('SADD', k(name .. ':replaced'), other) end
  end
end
if #lost > 0 then return table.concat(lost, '; ') end"#;

pub(super) fn request(rng: &mut ChaCha8Rng, workload: &Workload, key: &str, id: u64) -> Request {
    let script = [TYPES, STEPS, &CHECKS.replace("$LOST", LOST_PROLONGED_KEY)].concat();
    let lease_ms = workload.lease.0.as_millis().max(1).to_string();
    let step = pick(rng, &["old", "old", "new", "new", "race"]);
    let sort = pick(rng, &["set", "list", "hash", "json", "counter", "field"]);
    words(&["EVAL", &script, "1", &tagged(key), &id.to_string(), &lease_ms, step, sort])
}
