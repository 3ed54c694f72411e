//! The requests of `merged-values`, which check that a value has the writes of all sites, and no others.
//!
//! Each operation writes a number to a value and to its *witness*, a sorted set. A site applies both writes or neither,
//! so the two have to agree at any moment. The values are the module types, strings that are changed in parts, best
//! scores, and members that move between two sorted sets.

use rand_chacha::ChaCha8Rng;

use super::merging::{pick, tagged};
use super::requests::{Request, words};

/// Each entry of `types` can `add` a number, tell whether it `has` one, and `count` its numbers. Some can also `remove`
/// one. Only odd numbers are removed, and each comes with an even one, so that no value ends with its last member.
///
/// A site may refuse a write until it has heard from all others. An operation then leaves it out. A finding names
/// the keys, because a reconciliation of any of them explains it.
///
/// The arguments are the operation's number and the type.
const SCRIPT: &str = r#"local call, id, key = redis.call, tonumber(ARGV[1]), KEYS[1] .. ':' .. ARGV[2]
local witness, moved = key .. ':witness', key .. ':moved'
local function is_taken(...)
  local reply = redis.pcall(...)
  if type(reply) ~= 'table' or not reply.err then return true end
  return not reply.err:find('Try again') and error(reply)
end
local function score(n) return n + n * 7919 % 200 end
local moves = {{'ZMOVE', key, moved, 'MIN'}, {'BZMOVE', key, moved, 'MAX', 1}, {'ZMOVEMEMBER', key, moved, 'MEMBERS', 1, 2 * id}}
local types = {
  object = {
    add = function(n) return call('JSON.MERGE', key, '$', '{"m' .. n .. '":' .. n .. '}') end,
    has = function(n) return call('JSON.GET', key, '$.m' .. n) == '[' .. n .. ']' end,
    count = function() return call('JSON.OBJLEN', key) end,
    remove = function(n) return call('JSON.DEL', key, '$.m' .. n) end,
  },
  document = {
    add = function(n)
      call('JSON.SET', key, '$', '{"count":0,"items":[]}', 'NX')
      call('JSON.NUMINCRBY', key, '$.count', 1)
      return call('JSON.ARRAPPEND', key, '$.items', n)
    end,
    has = function(n) return call('JSON.ARRINDEX', key, '.items', n) >= 0 end,
    count = function()
      local count = call('JSON.ARRLEN', key, '.items')
      return count == tonumber(call('JSON.GET', key, '.count')) and count
    end,
  },
  series = {
    add = function(n) return call('TS.ADD', key, n, n) end,
    has = function(n) return #call('TS.RANGE', key, n, n, 'FILTER_BY_VALUE', n, n) == 1 end,
    count = function() return call('TS.INFO', key)[2] end,
    remove = function(n) return is_taken('TS.DEL', key, n, n) end,
  },
  filter = {
    add = function(n) return call('BF.INSERT', key, 'CAPACITY', 8, 'ERROR', 0.0001, 'ITEMS', n) end,
    has = function(n) return call('BF.EXISTS', key, n) == 1 end,
  },
  sketch = {
    add = function(n)
      if call('EXISTS', key) == 0 then call('CMS.INITBYDIM', key, 50, 2) end
      return call('CMS.INCRBY', key, n, 1)
    end,
    has = function(n) return call('CMS.QUERY', key, n)[1] > 0 end,
    count = function() return call('CMS.INFO', key)[6] end,
  },
  vectors = {
    add = function(n) return call('VADD', key, 'VALUES', 2, n, 1, n, 'SETATTR', n) end,
    has = function(n) return call('VGETATTR', key, n) == n end,
    count = function() return call('VCARD', key) end,
    remove = function(n) return call('VREM', key, n) end,
  },
  array = {
    add = function(n) return call('ARSET', key, n, n) end,
    has = function(n) return call('ARGET', key, n) == n end,
    count = function() return call('ARCOUNT', key) end,
    remove = function(n) return call('ARDEL', key, n) end,
  },
  text = {
    add = function(n) return call('APPEND', key, ('%9d,'):format(n)) end,
    has = function(n) return call('GET', key):find(' ' .. n .. ',', 1, true) end,
    count = function() return call('STRLEN', key) / 10 end,
  },
  integer = {
    add = function() return is_taken('BITFIELD', key, 'INCRBY', 'u31', 3, 1) end,
    count = function() return call('BITFIELD_RO', key, 'GET', 'u31', 3)[1] end,
  },
  best = {
    add = function(n) return is_taken('ZADD', key, 'GT', score(n), 'm') end,
    has = function() return call('ZSCORE', key, 'm') == call('ZRANGE', witness, -1, -1, 'WITHSCORES')[2] end,
  },
  moves = {
    add = function(n)
      call('ZADD', key, n, n)
      if n % 2 == 0 then call(unpack(moves[id % 3 + 1])) end
      return true
    end,
    has = function(n) return (call('ZSCORE', key, n) or '') .. (call('ZSCORE', moved, n) or '') == n end,
    count = function() return call('ZCARD', key) + call('ZCARD', moved) end,
  },
}
local it, some = types[ARGV[2]], call('ZRANDMEMBER', witness, 6)
local function broken(what) return table.concat({'BROKEN: a merged value', what, key, witness, moved}, ' ') end
if #some > 0 and call('EXISTS', key, moved) == 0 then return broken('is gone:') end
for _, n in ipairs(some) do
  if it.has and not it.has(n) then return broken('lacks the write of ' .. n .. ':') end
end
if #some > 0 and it.count and it.count() ~= call('ZCARD', witness) then
  return broken('has more or fewer writes than were made:')
end
for n = 2 * id, 2 * id + 1 do
  if not call('ZSCORE', witness, n) and it.add(n) then call('ZADD', witness, score(n), n) end
end
if it.remove and some[1] and some[1] % 2 == 1 and it.remove(some[1]) then call('ZREM', witness, some[1]) end"#;

const TYPES: [&str; 11] = [
    "object", "document", "series", "filter", "sketch", "vectors", "array", "text", "integer", "best",
    "moves",
];

pub(super) fn request(rng: &mut ChaCha8Rng, key: &str, id: u64) -> Request {
    words(&["EVAL", SCRIPT, "1", &tagged(key), &id.to_string(), pick(rng, &TYPES)])
}
