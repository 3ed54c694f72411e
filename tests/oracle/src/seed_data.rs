//! Valid commands that create values of each type, small or large, under the keys that generated commands use.

use squall_commands::table::Group;
use squall_testkit::{Request, parse_command};

use crate::random::Random;
use crate::values::{self, LEX_KEY};

const KINDS: &[(&str, Group)] = &[
    ("strings", Group::String),
    ("bitmaps", Group::Bitmap),
    ("lists", Group::List),
    ("sets", Group::Set),
    ("hashes", Group::Hash),
    ("sorted-sets", Group::SortedSet),
    ("streams", Group::Stream),
    ("hyperloglogs", Group::HyperLogLog),
    ("geo", Group::Geo),
];
/// Older servers do not have them, so only their own family creates them.
const ARRAYS: &str = "arrays";

/// Commands that create the first values of a module's family, and one of another type.
pub fn module_values(family: &str) -> impl Iterator<Item = Request> {
    let own: &[&str] = match family {
        "json" => &[
            r#"JSON.SET j1 $ {"a":1,"l":[1,2.5,"x",true],"o":{"a":5,"b":"y","l":[]},"n":{}}"#,
            r#"JSON.SET j2 $ {"l":[3,[1]],"a":"é","b":false,"größe":[7]}"#,
        ],
        "time-series" => {
            &["TS.CREATE t1 LABELS room a floor 1", "TS.MADD t1 100 1 t1 520 4.5 t1 530 -2", "TS.CREATE c1"]
        }
        "count-min" => &["CMS.INITBYDIM f1 5 3"],
        "top-k" => &["TOPK.RESERVE f1 3 5 2 1"],
        "t-digest" => &["TDIGEST.CREATE f1 COMPRESSION 9000"],
        _ => &[],
    };
    ["SET s1 text"]
        .iter()
        .chain(own)
        .map(|line| line.split(' ').map(|word| word.as_bytes().to_vec()).collect())
}

/// A command that creates a value, mostly of a type that the family uses.
pub fn seed_command(family: &str, random: &mut Random) -> Request {
    let own = KINDS.iter().chain(&[(ARRAYS, Group::Array)]).find(|(name, _)| *name == family);
    let group = match own {
        Some((_, group)) if !random.one_in(4) => *group,
        _ => KINDS[random.below(KINDS.len())].1,
    };
    let key = values::random_key(group, random);
    let some = if random.one_in(8) { 150 } else { 1 + random.below(12) };
    match group {
        Group::Bitmap => {
            let len = random.below(30);
            let bits = random.bytes(len);
            vec![b"SET".to_vec(), key, bits]
        }
        Group::List => {
            command_with_many("RPUSH", key, some, random, |random| vec![values::element(Group::List, random)])
        }
        Group::Set if random.one_in(2) => command_with_many("SADD", key, some, random, |random| {
            vec![random.below(400).to_string().into_bytes()]
        }),
        Group::Set => {
            command_with_many("SADD", key, some, random, |random| vec![values::element(Group::Set, random)])
        }
        Group::Hash => command_with_many("HSET", key, some, random, |random| {
            vec![values::field(random), values::string_value(random)]
        }),
        Group::SortedSet if random.one_in(5) => {
            command_with_many("ZADD", LEX_KEY.into(), some, random, |random| {
                vec![b"0".to_vec(), values::element(Group::SortedSet, random)]
            })
        }
        Group::SortedSet => command_with_many("ZADD", key, some, random, |random| {
            vec![values::score(random), values::element(Group::SortedSet, random)]
        }),
        Group::Stream if random.one_in(2) => {
            let mut words = parse_command("XGROUP CREATE key g 0 MKSTREAM");
            words[2] = key;
            words
        }
        Group::Stream => {
            let mut words = parse_command("XADD key id name");
            (words[1], words[2]) = (key, values::stream_id(random));
            words.push(values::string_value(random));
            words
        }
        Group::Array if random.one_in(3) => {
            command_with_many("ARINSERT", key, some, random, |random| vec![values::array_element(random)])
        }
        Group::Array => command_with_many("ARMSET", key, some, random, |random| {
            vec![values::array_index(random), values::array_element(random)]
        }),
        Group::HyperLogLog => command_with_many("PFADD", key, some * 4, random, |random| {
            vec![values::element(Group::HyperLogLog, random)]
        }),
        Group::Geo => command_with_many("GEOADD", key, some.min(20), random, |random| {
            vec![
                values::geo_number("longitude", random),
                values::geo_number("latitude", random),
                values::geo_member(random),
            ]
        }),
        _ => vec![b"SET".to_vec(), key, values::string_value(random)],
    }
}

fn command_with_many(
    command: &str,
    key: Vec<u8>,
    times: usize,
    random: &mut Random,
    mut draw: impl FnMut(&mut Random) -> Request,
) -> Request {
    let mut words = vec![command.as_bytes().to_vec(), key];
    for _ in 0..times {
        words.extend(draw(random));
    }
    words
}
