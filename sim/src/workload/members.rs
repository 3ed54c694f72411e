//! The requests of `members`, which use the commands of Redis 8.12: members of a set that expire, members that move
//! between sorted sets, and a key that is blessed.
//!
//! Each script records in a plain hash what its command should have done, and the next one compares the keys with that
//! record. A failover or a crash loses a script only as a whole. So the two differ only if a command was executed,
//! replicated, stored or migrated wrongly.
//!
//! Clients of `proxy-port` also send the commands outside of scripts, where the proxy has to route them and BZMOVE can
//! block. Those go to other keys, which have no record, and must be equal on all copies.

use rand_chacha::ChaCha8Rng;

use super::merging::{pick, tagged};
use super::requests::{Request, words};
use crate::random::below;

/// The record has these fields:
///
/// - `time:N` is what SPEXPIRETIME has to return for the member N. With `brief:N` the member may also have expired. The
///   script does not ask the clock whether it has, because clocks may jump.
/// - `side:N` is 1 or 2, for the sorted set that has the member N. Its score is N.
/// - `blessed` is 1 while the record itself is blessed.
///
/// All commands of a script count a time to live from the script's start. TIME comes first, because it moves on in a
/// script that has run for long. SPEXPIRETIME returns -2 for a missing member, and -1 for one that never expires.
const SCRIPT: &str = r#"local call = redis.call
local clock = call('TIME')
local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
local set, record = KEYS[3], KEYS[4]
local step, member, from, life = ARGV[1], ARGV[2], tonumber(ARGV[3]), tonumber(ARGV[4])
local to = 3 - from
local function noted(field) return tonumber(call('HGET', record, field) or nil) end
local function expiry(name) return call('SPEXPIRETIME', set, 'MEMBERS', 1, name)[1] end
local lowest, highest
for name = 1, tonumber(ARGV[5]) do
  local time, side = expiry(name), noted('side:' .. name)
  if time ~= (noted('time:' .. name) or -2) and not (time == -2 and noted('brief:' .. name) == 1) then
    return 'BROKEN: the member ' .. name .. ' has the expiry time ' .. time .. ' in ' .. set
  end
  for each = 1, 2 do
    if call('ZSCORE', KEYS[each], name) ~= (each == side and tostring(name)) then
      return 'BROKEN: the member ' .. name .. ' is missing, surplus or changed in ' .. KEYS[each]
    end
  end
  if side == from then lowest, highest = lowest or name, name end
end
call('HSETNX', record, 'blessed', 0)
if #call('BLESS', 'GET', record) ~= noted('blessed') then
  return 'BROKEN: a blessing has come or gone at ' .. record
end
local function note_time(time, is_brief)
  call('HSET', record, 'time:' .. member, time, 'brief:' .. member, is_brief and 1 or 0)
end
local function note_move(name) if name then call('HSET', record, 'side:' .. name, to) end end
if step == 'add' then
  call('SADDEX', set, 'PX', life, 'MEMBERS', 1, member)
  note_time(now + life, life < 60000)
elseif step == 'expire' then
  note_time(expiry(member) == -2 and -2 or now + life, life < 60000)
  call('SPEXPIRE', set, life, 'MEMBERS', 1, member)
elseif step == 'persist' then
  note_time(expiry(member) == -2 and -2 or -1, false)
  call('SPERSIST', set, 'MEMBERS', 1, member)
elseif step == 'move-lowest' then
  call('ZMOVE', KEYS[from], KEYS[to], 'MIN')
  note_move(lowest)
elseif step == 'move-highest' then
  call('BZMOVE', KEYS[from], KEYS[to], 'MAX', 0)
  note_move(highest)
elseif step == 'move' then
  call('ZADD', KEYS[from], member, member)
  call('ZMOVEMEMBER', KEYS[from], KEYS[to], 'MEMBERS', 1, member)
  note_move(member)
else
  call('BLESS', noted('blessed') == 1 and 'CLEAR' or 'SET', record, 'NO-EVICT')
  call('HSET', record, 'blessed', 1 - noted('blessed'))
end"#;

const MEMBER_COUNT: u64 = 4;
/// A member expires before its write has reached a replica, or during a typical fault, or after thirty days.
const LIVES_MS: [&str; 5] = ["1", "200", "3000", "2592000000", "2592000000"];
const STEPS: [&str; 8] = ["add", "add", "expire", "persist", "move", "move-lowest", "move-highest", "bless"];

/// `@` stands for the prefix of the keys, `#` for a member, and `~` for its time to live. BZMOVE blocks for less than the
/// time after which a reply counts as late.
const PLAIN_COMMANDS: [&str; 11] = [
    "SADDEX @set PX ~ MEMBERS 1 #",
    "SPEXPIRE @set ~ MEMBERS 1 #",
    "SEXPIRE @set 1 LT MEMBERS 1 #",
    "SPERSIST @set MEMBERS 1 #",
    "BLESS SET @set NO-EVICT",
    "BLESS CLEAR @set NO-EVICT",
    "ZADD @left # #",
    "ZMOVE @right @left MAX",
    "ZMOVEMEMBER @right @left MEMBERS 1 #",
    "BZMOVE @left @right MIN 0.05 COUNT 4",
    "BZMOVE @left @right MAX 0.05",
];

pub(super) fn plain_command(rng: &mut ChaCha8Rng, key: &str) -> Request {
    let member = (1 + below(rng, MEMBER_COUNT)).to_string();
    let life = pick(rng, &LIVES_MS);
    let prefix = format!("{}:plain-", tagged(key));
    let command = pick(rng, &PLAIN_COMMANDS).replace('#', &member).replace('~', life).replace('@', &prefix);
    command.split(' ').map(|word| word.as_bytes().to_vec()).collect()
}

pub(super) fn request(rng: &mut ChaCha8Rng, key: &str) -> Request {
    let step = pick(rng, &STEPS);
    let member = (1 + below(rng, MEMBER_COUNT)).to_string();
    let from = pick(rng, &["1", "2"]);
    let life = pick(rng, &LIVES_MS);
    let mut request = words(&["EVAL", SCRIPT, "4"]);
    request.extend(
        ["left", "right", "set", "record"].map(|name| format!("{}:{name}", tagged(key)).into_bytes()),
    );
    request.extend(words(&[step, &member, from, life, &MEMBER_COUNT.to_string()]));
    request
}
