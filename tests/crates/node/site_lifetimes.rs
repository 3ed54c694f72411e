//! Commands that create, change, delete and prolong one key, checked without the table of conflicts. Sites that
//! exchange their writes between any two commands have to answer like one plain server. And every pair and triple
//! of concurrent commands has to end as the rules in `docs/sites-applications.md` say.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::Nanos;
use squall_resp::Value;
use squall_testkit::{in_parallel, sample};

use crate::mesh::{A, B, C, Mesh, seconds};
use crate::site_limits::{figure, limited, reconcile, repeat};
use crate::sites::{assert_at_rest, flat, heal, say, sites};

const OF_ANY_TYPE: &str = "DEL k|PEXPIRE k 25|PEXPIRE k 335|PEXPIRE k 95 NX|PEXPIRE k 0|PERSIST k|RENAME k other|\
                           RENAME other k|COPY other k REPLACE|FLUSHDB";

/// The read of each type, and its writes. `#` stands for a new number.
const OF_ONE_TYPE: [(&str, &str); 6] = [
    (
        "GET k",
        "SET k #|SET k # PX 45|SET k # KEEPTTL|SET k # NX PX 75|MSET k #|INCR k|GETEX k PX 55|GETDEL k",
    ),
    ("SORT k", "SADD k 1|SADD k 2|SREM k 1 2|SMOVE k other 1|SUNIONSTORE k other|SDIFFSTORE k k other"),
    ("LRANGE k 0 -1", "RPUSH k #|LPOP k|LTRIM k 1 0|LMOVE k k LEFT RIGHT|SORT other STORE k"),
    (
        "ZRANGE k 0 -1 WITHSCORES",
        "ZADD k # a|ZINCRBY k 0.5 b|ZPOPMIN k|ZUNIONSTORE k 1 other|ZMOVE other k MIN",
    ),
    ("JSON.GET k", r#"JSON.SET k $ {"a":#}|JSON.MERGE k $ {"b":#}|JSON.DEL k $.*"#),
    (
        "HMGET k a n",
        "HSET k a text#|HSETEX k PX 45 FIELDS 1 a text|HSETNX k a text#|HINCRBY k n 1|HDEL k a n|\
         HPEXPIRE k 35 FIELDS 2 a n|HGETEX k PX 245 FIELDS 1 a|HPERSIST k FIELDS 2 a n|HPTTL k FIELDS 2 a n",
    ),
];

#[test]
fn sites_that_exchange_their_writes_between_commands_answer_like_one_server() {
    const PLAIN: usize = C;
    in_parallel(Vec::from_iter((0..).zip(OF_ONE_TYPE)), |(seed, (read, writes))| {
        let mesh = &mut sites(2);
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |end: usize| rng.next_u32() as usize % end;
        let mut story = String::new();
        for number in 0..300 {
            let commands = Vec::from_iter([OF_ANY_TYPE, writes][below(2)].split('|'));
            let command = commands[below(commands.len())].replace('#', &number.to_string());
            let site = below(2);
            // A short pause leaves the versions in place, and a long one lets them go.
            let pause_ms = [10, 10, 10, 50, 400][below(5)];
            story += &format!("\n{site}: {command}, and {pause_ms} ms");
            assert_eq!(say(mesh, site, &command), say(mesh, PLAIN, &command), "{story}");
            mesh.run(Nanos::from_millis(pause_ms));
            // At any server, a hash whose last field has expired exists until the background expiry comes by. Sites
            // take longer for that, because they wait for each other's clocks.
            let awaits_removal = |key: &&str| {
                [A, B, PLAIN].into_iter().any(|at| {
                    say(mesh, at, &format!("HMGET {key} a n")) == "nil nil"
                        && say(mesh, at, &format!("EXISTS {key}")) == "1"
                })
            };
            if read.starts_with("HMGET") && ["k", "other"].iter().any(awaits_removal) {
                mesh.run(seconds(1));
            }
            for read in [read, "PTTL k"] {
                let expected = say(mesh, PLAIN, read);
                assert_eq!([A, B].map(|at| say(mesh, at, read)), [&*expected; 2], "{story}\n{read}");
            }
        }
    });
}

/// The commands of each of three sites that are apart.
type History<T> = [Vec<T>; 3];

/// Every way in which two or three commands can be concurrent.
fn pairs_and_triples<T: Copy>(commands: &[T]) -> Vec<History<T>> {
    let mut histories = Vec::new();
    for &first in commands {
        for &second in commands {
            histories.push([vec![first], vec![second], vec![]]);
            for &third in commands {
                histories.push([vec![first, second], vec![third], vec![]]);
                histories.push([vec![first], vec![second, third], vec![]]);
                histories.push([vec![first], vec![second], vec![third]]);
            }
        }
    }
    histories
}

/// The commands of one history, in which `@` stands for a key of its own.
#[derive(Debug)]
struct Case {
    before: String,
    apart: [String; 3],
    /// The content and the time to live that the key may have in the end.
    allowed: Vec<(String, Ttl)>,
}

/// Seconds to live. The values lie so far apart that the duration of a test does not blur them.
type Ttl = u32;
/// This one passes before the sites meet.
const PASSING: Ttl = 1;
const SHORT: Ttl = 1_000;
const FIRST: Ttl = 2_000;
const LONG: Ttl = 3_000;
const FOREVER: Ttl = Ttl::MAX;

/// Runs the commands of each key, and returns its last reply. One script has the next command of all keys, since a
/// turn of three servers for each command would take most of the test's time.
fn ask_all<'a>(mesh: &mut Mesh, at: usize, of_keys: impl Iterator<Item = &'a str>) -> Vec<String> {
    const SCRIPT: &str = "local replies = {}
        for at, line in ipairs(ARGV) do
          local words = {}
          for word in line:gmatch('%S+') do words[#words + 1] = word end
          replies[at] = redis.pcall(unpack(words))
        end
        return replies";
    let mut pending = Vec::from_iter(of_keys.map(|commands| commands.split_terminator("; ")));
    let mut last_replies = vec![String::new(); pending.len()];
    loop {
        let next = pending
            .iter_mut()
            .enumerate()
            .filter_map(|(key, commands)| Some((key, commands.next()?.replace('@', &format!("k{key}")))));
        let next = Vec::from_iter(next);
        if next.is_empty() {
            return last_replies;
        }
        // Scripts may not call SITES.
        let (direct, scripted): (Vec<_>, Vec<_>) =
            next.into_iter().partition(|(_, it)| it.starts_with("SITES"));
        for (key, command) in direct {
            last_replies[key] = say(mesh, at, &command);
        }
        for chunk in scripted.chunks(200) {
            let mut words = vec!["EVAL", SCRIPT, "0"];
            words.extend(chunk.iter().map(|(_, command)| command.as_str()));
            // A script that has used up its slice goes on only when time passes.
            let reply = mesh.try_call(at, &words).or_else(|| {
                mesh.run(Nanos::from_millis(10));
                mesh.reply(at)
            });
            let Some(Value::Array(replies)) = reply else { panic!("the script has answered {reply:?}") };
            for ((key, _), reply) in chunk.iter().zip(&replies) {
                last_replies[*key] = flat(reply);
            }
        }
    }
}

/// The time that was given to a key with this reply to TTL, which is negative if it has none or is missing.
fn given_ttl(reply: &str) -> Ttl {
    reply.parse().map_or(FOREVER, |left: Ttl| left.next_multiple_of(SHORT))
}

/// Plays all cases in one partition, in which each site writes later than the one before it.
fn check(cases: &[Case], read: &str, read_ttl: &str) {
    let mesh = &mut sites(3);
    ask_all(mesh, A, cases.iter().map(|case| case.before.as_str()));
    heal(mesh);
    mesh.isolate(A);
    mesh.isolate(B);
    for at in [A, B, C] {
        ask_all(mesh, at, cases.iter().map(|case| case.apart[at].as_str()));
        mesh.run(Nanos::from_millis(10));
    }
    mesh.run(seconds(2));
    heal(mesh);
    mesh.run(seconds(4));
    assert_at_rest(mesh, &[A, B, C]);
    assert_allowed(mesh, cases, read, read_ttl);
}

fn assert_allowed(mesh: &mut Mesh, cases: &[Case], read: &str, read_ttl: &str) {
    let contents = ask_all(mesh, A, cases.iter().map(|_| read));
    let times = ask_all(mesh, A, cases.iter().map(|_| read_ttl));
    let mut wrong = Vec::new();
    for (key, case) in cases.iter().enumerate() {
        let found = (contents[key].replace("nil", ""), given_ttl(&times[key]));
        if !case.allowed.contains(&found) {
            wrong.push(format!("{found:?} after {case:?}"));
        }
    }
    assert!(
        wrong.is_empty(),
        "{} of {} are wrong: {:#?}",
        wrong.len(),
        cases.len(),
        &wrong[..wrong.len().min(8)]
    );
}

#[derive(Clone, Copy, PartialEq)]
enum OnKey {
    /// Adds an element, which creates a missing key, and then gives the key this time, if any.
    Add(Option<Ttl>),
    Prolong(Ttl),
    Delete,
    Empty,
    RenameAway,
    /// Puts another key in its place.
    Replace,
}

/// The commands for a type whose elements are numbers. `#` is the element, and `@:new` a key with that element.
#[derive(Clone, Copy)]
struct Type {
    add: &'static str,
    empty: &'static str,
    replace: &'static str,
}

const TYPES: [Type; 3] = [
    Type { add: "SADD @ #", empty: "SPOP @ 9", replace: "SUNIONSTORE @ @:new" },
    Type { add: "RPUSH @ #", empty: "LPOP @ 9", replace: "RENAME @:new @" },
    Type { add: "ZINCRBY @ 1 #", empty: "ZPOPMIN @ 9", replace: "COPY @:new @ REPLACE" },
];

impl Type {
    fn commands(self, command: OnKey, element: usize) -> String {
        let commands = match command {
            OnKey::Add(None) => self.add.to_owned(),
            OnKey::Add(Some(ttl)) => format!("{}; EXPIRE @ {ttl}", self.add),
            OnKey::Prolong(FOREVER) => "PERSIST @".to_owned(),
            OnKey::Prolong(ttl) => format!("EXPIRE @ {ttl}"),
            OnKey::Delete => "DEL @".to_owned(),
            OnKey::Empty => self.empty.to_owned(),
            OnKey::RenameAway => "RENAME @ @:old".to_owned(),
            OnKey::Replace => format!("DEL @:new; {}; {}", self.add.replace('@', "@:new"), self.replace),
        };
        commands.replace('#', &element.to_string()) + "; "
    }
}

/// What the clients of one site know of the key. The old key has the element 0.
#[derive(Default)]
struct View {
    /// The first time of the old key, until the site ends that key.
    old: Option<Ttl>,
    added: Vec<usize>,
    /// The time that the site has given to the key that it has now.
    given: Option<Ttl>,
}

impl View {
    fn apply(&mut self, command: OnKey, element: usize) {
        match command {
            OnKey::Add(ttl) => {
                self.added.push(element);
                self.given = ttl.or(self.given);
            }
            OnKey::Prolong(_) if self.old.is_none() && self.added.is_empty() => {}
            OnKey::Prolong(FOREVER) if self.given.or(self.old).is_none_or(|ttl| ttl == FOREVER) => {}
            OnKey::Prolong(ttl) => self.given = Some(ttl),
            OnKey::Delete | OnKey::Empty | OnKey::RenameAway => *self = View::default(),
            OnKey::Replace => *self = View { added: vec![element], ..View::default() },
        }
    }

    fn has_new_key(&self) -> bool {
        self.old.is_none() && !self.added.is_empty()
    }
}

/// The rules of the guide: a delete removes what its site had seen, a time belongs to the key that it was given
/// to, and the longest time of one key or of living namesakes counts.
fn merged(views: &[View; 3]) -> (String, Ttl) {
    let old = views[0].old.filter(|_| views.iter().all(|view| view.old.is_some()));
    let has_new_key = views.iter().any(View::has_new_key);
    let of_present_key = views.iter().filter(|view| view.has_new_key() == has_new_key);
    let ttl = of_present_key.filter_map(|view| view.given).max().or(old).unwrap_or(FOREVER);
    let elements = old.map(|_| 0).into_iter().chain(views.iter().flat_map(|view| view.added.clone()));
    let elements = Vec::from_iter(elements.map(|element| element.to_string()));
    if elements.is_empty() || ttl == PASSING { (String::new(), FOREVER) } else { (elements.join(" "), ttl) }
}

/// `old` is the time of the key that all sites have at first, if there is one.
fn case_of_key(history: &History<OnKey>, of_type: Type, old: Option<Ttl>) -> Case {
    let before = old.map(|ttl| of_type.commands(OnKey::Add((ttl != FOREVER).then_some(ttl)), 0));
    let mut views = [A, B, C].map(|_| View { old, ..View::default() });
    let mut apart = <[String; 3]>::default();
    for at in [A, B, C] {
        for (element, command) in (10 * at + 1..).zip(&history[at]) {
            views[at].apply(*command, element);
            apart[at] += &of_type.commands(*command, element);
        }
    }
    Case { before: before.unwrap_or_default(), apart, allowed: vec![merged(&views)] }
}

#[test]
fn every_pair_and_triple_of_commands_on_a_key_ends_as_the_guide_says() {
    use OnKey::{Add, Delete, Empty, Prolong, RenameAway, Replace};
    let commands = [
        Add(None),
        Add(Some(SHORT)),
        Prolong(SHORT),
        Prolong(LONG),
        Prolong(FOREVER),
        Delete,
        Empty,
        RenameAway,
        Replace,
    ];
    let histories = pairs_and_triples(&commands);
    let starts = [Some(FIRST), Some(FOREVER), None];
    let matrix = TYPES.into_iter().flat_map(|of_type| starts.map(|old| (of_type, old)));
    // The sample has each type and each start once.
    in_parallel(sample(4, matrix), |(of_type, old)| {
        let cases = Vec::from_iter(histories.iter().map(|history| case_of_key(history, of_type, old)));
        check(&cases, "SORT @", "TTL @");
    });
}

#[test]
fn a_new_key_keeps_its_own_time_when_either_time_passes_during_the_partition() {
    use OnKey::{Add, Delete, Empty, Prolong, RenameAway, Replace};
    let mut cases = Vec::new();
    for end in [Delete, Empty, RenameAway, Replace] {
        for new_ttl in [None, Some(PASSING), Some(SHORT)] {
            for old_ttl in [PASSING, LONG, FOREVER] {
                let history = [vec![Prolong(old_ttl)], vec![end, Add(new_ttl)], vec![]];
                cases.extend(TYPES.map(|of_type| case_of_key(&history, of_type, Some(FIRST))));
            }
        }
    }
    check(&cases, "SORT @", "TTL @");
}

#[test]
fn the_late_writes_of_a_deleted_key_and_its_successor_expire_apart() {
    let case = |old_ttl: Ttl, new_ttl: Ttl, left: &str| Case {
        before: "SADD @ 0".to_owned(),
        apart: [
            format!("SADD @ 1; EXPIRE @ {old_ttl}"),
            format!("DEL @; SADD @ 2; EXPIRE @ {new_ttl}"),
            String::new(),
        ],
        allowed: vec![(left.to_owned(), LONG)],
    };
    check(&[case(PASSING, LONG, "2"), case(LONG, PASSING, "1")], "SORT @", "TTL @");
}

#[test]
fn a_new_value_of_a_living_string_keeps_a_concurrent_time_and_a_new_key_does_not() {
    let cases = [
        ("SET @ new EX 1000", LONG),
        ("SET @ new KEEPTTL", LONG),
        ("SETEX @ 1000 new", LONG),
        ("SET @ new EX 1000; SITES REWRITE @", LONG),
        ("GETSET @ new; EXPIRE @ 1000", LONG),
        ("GETDEL @; SETEX @ 1000 new", SHORT),
        ("DEL @; SET @ first; SET @ new EX 1000", SHORT),
        ("EXPIRE @ 0; APPEND @ new", FOREVER),
        ("SET @:new new EX 1000; RENAME @:new @", SHORT),
    ];
    let cases = cases.map(|(write, ttl)| Case {
        before: format!("SET @ old EX {FIRST}"),
        apart: [format!("EXPIRE @ {LONG}"), write.to_owned(), String::new()],
        allowed: vec![("new".to_owned(), ttl)],
    });
    check(&cases, "GET @", "TTL @");
}

#[derive(Clone, Copy)]
enum OnField {
    Write(Ttl),
    Prolong(Ttl),
    Delete,
}

/// The rules of the guide: the newest written value stays with its own time. Without one, a delete wins against
/// any time, and otherwise the newest time counts.
fn case_of_field(history: &History<(&str, OnField)>) -> Case {
    let gone = (String::new(), FOREVER);
    let mut old = Some(("old".to_owned(), FIRST));
    let mut newest = None;
    let mut was_hidden = false;
    for (at, commands) in history.iter().enumerate() {
        let mut own: Option<(String, Ttl)> = None;
        for (_, command) in commands {
            match *command {
                OnField::Write(ttl) => {
                    own = Some((format!("by{at}"), ttl));
                    old = None;
                }
                OnField::Prolong(ttl) => own.iter_mut().chain(&mut old).for_each(|value| value.1 = ttl),
                OnField::Delete => {
                    was_hidden |= own.take().is_some() && newest.is_some();
                    old = None;
                }
            }
        }
        newest = own.or(newest);
    }
    let mut allowed = vec![newest.or(old).unwrap_or(gone.clone())];
    // A site that merges a newer value before its delete may remove the older one for good.
    allowed.extend(was_hidden.then_some(gone));
    let commands_of = |at: usize| Vec::from_iter(history[at].iter().map(|(words, _)| *words)).join("; ");
    let apart = [A, B, C].map(|at| commands_of(at).replace('#', &format!("by{at}")));
    Case { before: format!("HSETEX @ EX {FIRST} FIELDS 1 f old"), apart, allowed }
}

#[test]
fn every_pair_and_triple_of_commands_on_a_field_ends_as_the_guide_says() {
    let histories = pairs_and_triples(&[
        ("HSET @ f #", OnField::Write(FOREVER)),
        ("HSETEX @ EX 1000 FIELDS 1 f #", OnField::Write(SHORT)),
        ("HEXPIRE @ 1000 FIELDS 1 f", OnField::Prolong(SHORT)),
        ("HGETEX @ EX 3000 FIELDS 1 f", OnField::Prolong(LONG)),
        ("HPERSIST @ FIELDS 1 f", OnField::Prolong(FOREVER)),
        ("HDEL @ f", OnField::Delete),
        ("DEL @", OnField::Delete),
    ]);
    check(&Vec::from_iter(histories.iter().map(case_of_field)), "HGET @ f", "HTTL @ FIELDS 1 f");
}

#[test]
fn the_time_of_a_deleted_key_cancels_no_expiry_of_its_successor() {
    let mesh = &mut sites(3);
    say(mesh, A, "SET n 100 EX 600");
    heal(mesh);
    mesh.isolate(A);
    say(mesh, A, "PERSIST n");
    say(mesh, B, "DEL n; INCRBY n 10; EXPIRE n 2");
    mesh.run(seconds(1));
    mesh.isolate(B);
    mesh.run(seconds(2));
    for at in [B, C] {
        assert_eq!(say(mesh, at, "INCR n"), "1");
    }
    reconcile(mesh);
    assert_eq!(say(mesh, A, "GET n"), "2");
    assert_at_rest(mesh, &[A, B, C]);
}

#[test]
fn a_logout_holds_although_its_field_seemed_to_have_expired() {
    for (logout, expected) in [
        ("HDEL h f", "nil"),
        ("HGETDEL h FIELDS 1 f", "nil"),
        ("DEL h", "nil"),
        ("HDEL h other; DEL h", "nil"),
        ("HDEL h other", "token"),
    ] {
        let mesh = &mut sites(2);
        say(mesh, A, "HSETEX h EX 4 FIELDS 1 f token");
        heal(mesh);
        mesh.isolate(A);
        say(mesh, A, "HEXPIRE h 600 FIELDS 1 f");
        mesh.run(seconds(3));
        say(mesh, B, logout);
        reconcile(mesh);
        assert_eq!(say(mesh, B, "HGET h f"), expected, "{logout}");
        assert_at_rest(mesh, &[A, B]);
    }
}

#[test]
fn a_collection_that_is_sent_whole_stays_the_same_key() {
    let mut cases = Vec::new();
    for rewrite in [
        "SITES REWRITE @",
        "ZADD @:other 0 1; ZMOVE @:other @ MIN",
        "ZADD @:other 0 1; BZMOVE @:other @ MIN 0",
        "ZADD @ 0 2; ZMOVEMEMBER @ @:other MEMBERS 1 2",
    ] {
        for (first, second, ttl) in [
            // The old key is sent whole, with its time.
            ("%", "DEL @; ZADD @ 0 1", FOREVER),
            ("%; EXPIRE @ 1", "DEL @; ZADD @ 0 1", FOREVER),
            ("%", "DEL @; ZADD @ 0 1; EXPIRE @ 1000", SHORT),
            // The new key is sent whole.
            ("EXPIRE @ 3000", "DEL @; ZADD @ 0 1; %", FOREVER),
            ("PERSIST @", "DEL @; ZADD @ 0 1; EXPIRE @ 1000; %", SHORT),
            // There is no new key.
            ("EXPIRE @ 3000", "%", LONG),
            ("", "%", FIRST),
        ] {
            cases.push(Case {
                before: format!("ZADD @ 0 1; EXPIRE @ {FIRST}"),
                apart: [first, second, ""].map(|commands| commands.replace('%', rewrite)),
                allowed: vec![("1".to_owned(), ttl)],
            });
        }
    }
    check(&cases, "SORT @", "TTL @");
}

#[test]
fn the_time_that_a_string_has_only_kept_does_not_pass_to_a_new_key() {
    let mut cases = Vec::new();
    for keep in ["SET @ v KEEPTTL", "SET @ v IFEQ v keepttl", "MSETEX 1 @ v KEEPTTL", "SITES REWRITE @"] {
        for (old, other, ttl) in [
            ("SET @ v EX 2000", "DEL @; SET @ v EX 1000", SHORT),
            ("SET @ v EX 2000", "DEL @; APPEND @ v", FOREVER),
            ("SET @ v EX 3", "DEL @; APPEND @ v", FOREVER),
            ("SET @ v", "DEL @; SET @ v EX 1000", SHORT),
            // There is no new key.
            ("SET @ v EX 2000", "DEL @", FIRST),
            ("SET @ v EX 2000", "EXPIRE @ 3000", LONG),
            ("SET @ v EX 2000", "", FIRST),
        ] {
            for apart in [[keep, other, ""], [other, keep, ""]] {
                let allowed = vec![("v".to_owned(), ttl)];
                cases.push(Case { before: old.to_owned(), apart: apart.map(str::to_owned), allowed });
            }
        }
    }
    // This SET gives a time of its own, which counts as that of a namesake does.
    cases.push(Case {
        before: "SET @ keepttl".to_owned(),
        apart: ["SET @ v IFEQ keepttl EX 3000", "DEL @; SET @ v EX 1000", ""].map(str::to_owned),
        allowed: vec![("v".to_owned(), LONG)],
    });
    check(&cases, "GET @", "TTL @");
}

/// Writes at two sites that are apart. Then the site `full` drops its versions, so that the other one has to rebase.
fn rebased(cases: &[Case], full: usize) -> Mesh {
    let mut mesh = limited(2);
    ask_all(&mut mesh, A, cases.iter().map(|case| case.before.as_str()));
    heal(&mut mesh);
    mesh.isolate(A);
    for at in [A, B] {
        for (key, case) in cases.iter().enumerate() {
            say(&mut mesh, at, &case.apart[at].replace('@', &format!("k{key}")));
        }
    }
    mesh.run(seconds(4));
    repeat(&mut mesh, full, 8_000, "'ZINCRBY', 'edited', 0.1, 'm'");
    reconcile(&mut mesh);
    assert_at_rest(&mut mesh, &[A, B]);
    mesh
}

#[test]
fn a_new_key_keeps_its_own_time_in_a_rebase() {
    let mut cases = Vec::new();
    for prolong in ["EXPIRE @ 3000", "EXPIRE @ 1", "PERSIST @", "SADD @ 1; EXPIRE @ 3000"] {
        for renew in [
            "DEL @; SADD @ 2",
            "SPOP @; SADD @ 2",
            "MULTI; SPOP @; SADD @ 2; EXEC",
            "SADD @:new 2; RENAME @:new @",
        ] {
            for (expire, ttl) in [("", FOREVER), ("; EXPIRE @ 1000", SHORT)] {
                cases.push(Case {
                    before: format!("SADD @ 0; EXPIRE @ {FIRST}"),
                    apart: [prolong.to_owned(), format!("{renew}{expire}"), String::new()],
                    allowed: vec![("1".to_owned(), ttl)],
                });
            }
        }
    }
    for full in [A, B] {
        let mesh = &mut rebased(&cases, full);
        assert_allowed(mesh, &cases, "SISMEMBER @ 2", "TTL @");
        assert!(figure(mesh, A, "site_reconciled_keys") > 0, "the sites have merged");
    }
}

#[test]
fn a_rebase_counts_a_key_whose_time_it_changes_or_leaves_out() {
    let cases = [("SADD @ 1", LONG), ("DEL @; SADD @ 1", FOREVER)].map(|(write, ttl)| Case {
        before: format!("SADD @ 0; EXPIRE @ {FIRST}"),
        apart: [format!("EXPIRE @ {LONG}"), write.to_owned(), String::new()],
        allowed: vec![("1".to_owned(), ttl)],
    });
    let mesh = &mut rebased(&cases, B);
    assert_allowed(mesh, &cases, "SISMEMBER @ 1", "TTL @");
    assert_eq!(figure(mesh, A, "site_reconciled_keys"), 2);
}
