//! The verdicts of `squall test` on Python: what it must find behind ordinary code, what it must not accuse, and what it must
//! name because it cannot judge it. Each project has several functions, since starting the runner is most of a test's time.

use serde_json::Value;

use super::test_suites::{PYTEST, finding, ids, project, result, squall_test, write};
use crate::guests::{require, text};

/// A function with this name that loses an update of the key with the same name.
fn lost_update(name: &str) -> String {
    format!("def {name}(n=5):\n    total = int(db.get('{name}') or 0) + n\n    db.set('{name}', total)\n")
}

/// The place, the value that was found, and the one that was expected.
fn first_wrong<'a>(result: &'a Value, id: &str) -> [&'a str; 3] {
    let wrong = &finding(result, id)["wrong"][0];
    ["place", "found", "expected"].map(|field| wrong[field].as_str().unwrap_or_default())
}

/// The places that are not judged for a reason with these words.
pub(crate) fn not_judged<'a>(result: &'a Value, words: &str) -> Vec<&'a str> {
    let omissions = result["not_judged"].as_array().expect("a list of omissions");
    let meant =
        omissions.iter().filter(|it| it["reason"].as_str().is_some_and(|reason| reason.contains(words)));
    meant
        .flat_map(|it| it["places"].as_array().expect("a list of places"))
        .filter_map(Value::as_str)
        .collect()
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_lost_update_is_found_beside_tokens_times_and_random_test_data() {
    require(PYTEST);
    let app = r#"
import datetime, json, pickle, secrets, zlib
raw = redis.Redis.from_url('redis://localhost')
def tagged(item):
    cart = json.loads(db.get('tagged') or '{"items": []}')
    db.set('tagged', json.dumps({'items': cart['items'] + [item], 'tag': secrets.token_urlsafe(8)}))
def keyed(key):
    db.set(key, int(db.get(key) or 0) + 5)
def pickled(item):
    stored = raw.get('pickled')
    items = pickle.loads(zlib.decompress(stored))['items'] if stored else []
    raw.set('pickled', zlib.compress(pickle.dumps({'items': items + [item], 'at': datetime.datetime.now()})))
"#;
    let tests = "import random, uuid\n\
                 def test_tagged():\n    app.tagged('book')\n\
                 def test_pickled():\n    app.pickled('book')\n\
                 def test_keyed():\n    app.keyed(str(uuid.uuid1()))\n\
                 def test_large():\n    app.db.set('large', 1_800_000_000)\n    app.large()\n\
                 def test_drawn():\n    app.drawn(random.randint(1, 10**6))\n";
    let app = [app, &lost_update("large"), &lost_update("drawn")].concat();
    let result = result(project(&app, tests), &["--only", "race"], "pytest");
    assert_eq!(ids(&result), ["race:drawn", "race:keyed", "race:large", "race:pickled", "race:tagged"]);
    assert_eq!(first_wrong(&result, "race:large"), ["large", "1800000005", "1800000010"]);
    assert_eq!(first_wrong(&result, "race:pickled"), ["pickled[items]", "[book]", "[book, book]"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_value_that_is_random_as_a_whole_is_not_judged_unless_the_floor_is_lowered() {
    require(PYTEST);
    let app = r#"
import secrets
def add(n):
    pad, _, sealed = (db.get('sealed') or '0x0').partition('x')
    total = int(sealed, 16) ^ int(pad, 16)
    pad = secrets.randbits(256)
    db.set('sealed', f'{pad:064x}x{pad ^ (total + n):064x}')
def rename(name):
    db.set('name', name)
"#;
    let folder = project(app, "def test_add():\n    app.add(5)\ndef test_rename():\n    app.rename('ada')\n");
    let strict = result(&folder, &[], "pytest");
    assert_eq!(strict["status"], "inconclusive", "{strict:#}");
    assert!(strict["inconclusive"].to_string().contains("--min-judged 33"), "{strict:#}");
    assert_eq!(not_judged(&strict, "random as a whole"), ["app.py:9"]);
    let lenient = squall_test(&folder, &["--min-judged", "33"], "pytest");
    assert!(
        lenient.status.success() && text(&lenient).contains("in the part that was judged"),
        "{}",
        text(&lenient)
    );
    assert_eq!(result(&folder, &["--accept"], "pytest")["status"], "passed");
    assert_eq!(result(&folder, &[], "pytest")["coverage"]["lines_accepted"], 2);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn operations_are_found_in_threads_and_workers_and_at_any_address() {
    require(PYTEST);
    let worker = "import threading\ndef work():\n    while db.blpop('jobs', 5):\n        in_worker()\n\
                  def start():\n    threading.Thread(target=work, daemon=True).start()\n";
    let names = ["in_database", "in_pool", "in_worker", "on_port", "on_socket"];
    let app: String = names.iter().map(|name| lost_update(name)).chain([worker.to_owned()]).collect();
    let tests = r#"
import concurrent.futures, random, redis, time
def test_pool():
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(app.in_pool).result()
def test_worker():
    app.start()
    app.db.rpush('jobs', 'j')
    time.sleep(1)
def test_port():
    app.db = redis.Redis.from_url('redis://:secret@cache.example:21379')
    app.on_port()
def test_socket():
    app.db = redis.Redis.from_url('unix:///tmp/redis.sock')
    app.on_socket()
def test_database():
    app.db = redis.Redis.from_url(f'redis://localhost/{random.randint(1, 15)}')
    app.in_database()
"#;
    let result = result(project(&app, tests), &["--only", "race"], "pytest");
    assert_eq!(ids(&result), names.map(|name| format!("race:{name}")), "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn unittest_and_django_are_judged_also_below_a_wrapper_that_drops_variables() {
    require("python3 -c 'import django, pytest, redis'");
    let tests = "import unittest\nclass Sums(unittest.TestCase):\n    def setUp(self):\n        app.reset()\n    \
                 def test_add(self):\n        app.add()\n";
    let folder = project(&format!("{}def reset():\n    db.delete('add')\n", lost_update("add")), tests);
    write(&folder, "settings.py", "SECRET_KEY = 'k'\n");
    write(&folder, "launch.py", "import sys, pytest\nsys.exit(pytest.main([]))\n");
    for (line, runner) in [
        ("python3 -m unittest", "unittest"),
        ("python3 -m django test --settings settings --parallel 2", "Django"),
        ("env -u PYTEST_PLUGINS -u SQUALL_PLUGIN PYTHONPATH=. python3 launch.py", "pytest"),
    ] {
        let result = result(&folder, &["--only", "race"], line);
        assert_eq!(ids(&result), ["race:add"], "{result:#}");
        assert_eq!(result["runner"], runner);
        assert_eq!(not_judged(&result, "only fixtures call"), ["app.py:7"]);
    }
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_retry_is_seen_in_a_package_and_with_a_new_id() {
    require(PYTEST);
    let app = r#"
import again, uuid
@again.on_error
def charge():
    db.decrby('balance', 5)
def order():
    try:
        db.rpush('orders', str(uuid.uuid4()))
    except redis.ConnectionError:
        db.rpush('orders', str(uuid.uuid4()))
"#;
    let folder = project(app, "def test_charge():\n    app.charge()\ndef test_order():\n    app.order()\n");
    std::fs::create_dir(folder.path().join("site-packages")).expect("a folder");
    let package = "def on_error(function):\n    def call():\n        try:\n            return function()\n        \
                   except Exception:\n            return function()\n    return call\n";
    write(&folder, "site-packages/again.py", package);
    let result = result(&folder, &[], "PYTHONPATH=site-packages pytest");
    assert_eq!(ids(&result), ["doubled-write:charge", "doubled-write:order"], "{result:#}");
    assert_eq!(first_wrong(&result, "doubled-write:order")[1..], ["2", "1"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn correct_code_in_other_styles_is_not_accused() {
    require(PYTEST);
    let app = r#"
import json
retrying = redis.Redis()
class Outcome:
    def __init__(self, saved):
        self.saved = saved
def with_result():
    try:
        db.set('a', 1)
    except redis.RedisError:
        return Outcome(False)
    return Outcome(True)
def with_callback(on_error):
    try:
        db.set('b', 1)
    except redis.RedisError as error:
        on_error(error)
def cached_page(name):
    page = db.get(f'page:{name}')
    db.incr('found' if page else 'not-found')
    if not page:
        db.set(f'page:{name}', name.upper(), ex=60)
    return name.upper()
def postpone():
    retrying.eval("local t = cjson.decode(redis.call('GET', KEYS[1])) t.due = 7 "
                  "redis.call('SET', KEYS[1], cjson.encode(t))", 1, 'task')
def pay_once():
    retrying.eval("if redis.call('SADD', KEYS[1], 'p1') == 1 then redis.call('INCRBY', KEYS[2], 5) "
                  "else redis.call('INCR', KEYS[3]) end", 3, 'paid', 'total', 'refused')
def allow():
    count = db.incr('window')
    if db.ttl('window') < 0:
        db.expire('window', 60)
    return count <= 5
def deposit():
    db.incr('stats:deposits')
    db.incrby('balance', 5)
"#;
    let tests = r#"
import json
def test_errors():
    app.with_result()
    app.with_callback([].append)
    app.with_callback(lambda error: None)
def test_page():
    app.cached_page('a')
    app.cached_page('a')
def test_scripts():
    app.db.set('task', json.dumps({'id': 't', 'queue': 'q', 'tries': 1, 'owner': 'o', 'due': 1}))
    app.postpone()
    app.pay_once()
def test_counters():
    app.allow()
    app.deposit()
"#;
    let result = result(project(app, tests), &["--min-judged", "0"], "pytest");
    assert_eq!(result["status"], "passed", "{result:#}");
    assert!(result["notes"].to_string().contains("notices and mends"), "{result:#}");
    assert_eq!(not_judged(&result, "name of a statistic"), ["app.py:38"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_call_of_another_test_or_the_end_of_a_ttl_gets_between_two_requests() {
    require(PYTEST);
    let app = r#"
import json
def add_item(user, item):
    items = set(json.loads(db.get(f'cart:{user}') or '[]')) | {item}
    db.set(f'cart:{user}', json.dumps(sorted(items)))
def bump():
    if not db.exists('visits'):
        raise KeyError('visits')
    db.incr('visits')
def reply(token):
    db.set('token', token)
    db.expire('token', 60)
"#;
    let tests = "def test_book():\n    app.add_item('ada', 'book')\ndef test_lamp():\n    app.add_item('bob', 'lamp')\n\
                 def test_bump():\n    app.db.set('visits', 1, ex=60)\n    app.bump()\n\
                 def test_reply():\n    app.reply('t')\n";
    let result = result(project(app, tests), &[], "pytest");
    // The gravest come first, whatever their names.
    assert_eq!(ids(&result), ["race:add_item", "race:bump", "missing-ttl:reply"], "{result:#}");
    assert_eq!(first_wrong(&result, "race:add_item"), ["cart:ada", "[book]", "[book, lamp]"]);
    assert!(finding(&result, "race:bump")["title"].to_string().contains("comes back without a TTL"));
}

#[test]
#[ignore = "needs ptrace and Python"]
fn locks_context_managers_renewals_and_marks_hide_no_bug() {
    require(PYTEST);
    let app = r#"
import contextlib, json
def run_alone():
    if db.get('busy'):
        return False
    db.set('busy', 1, ex=30)
    db.delete('busy')
    return True
@contextlib.contextmanager
def cart():
    items = json.loads(db.get('cart') or '[]')
    yield items
    db.set('cart', json.dumps(items))
def renew():
    session = db.get('session')
    if session:
        db.set('session', session, ex=60)
def watch_late():
    total = int(db.get('late') or 0)
    with db.pipeline() as transaction:
        transaction.watch('late')
        transaction.multi()
        transaction.set('late', total + 5).execute()
def hold():
    db.set('lease', 'holder-7', nx=True, ex=30)
def extend():
    if db.get('lease') == 'holder-7':
        db.set('lease', 'holder-7', ex=30)
def log_out():
    db.delete('session')
def ban():
    with contextlib.suppress(redis.RedisError):
        if not db.exists('banned'):
            db.set('banned', 1, nx=True, ex=3600)
"#;
    let tests = r#"
def test_all():
    app.run_alone()
    with app.cart() as items:
        items.append('book')
    app.db.set('session', 'ada', ex=60)
    app.renew()
    app.log_out()
    app.ban()
    app.hold()
    app.extend()
    app.watch_late()
"#;
    let result = result(project(app, tests), &[], "pytest");
    assert_eq!(
        ids(&result),
        [
            "silent-failure:ban",
            "race:cart",
            "race:run_alone",
            "race:watch_late",
            "foreign-unlock:extend",
            "race:renew"
        ],
        "{result:#}"
    );
}

#[test]
#[ignore = "needs ptrace, redis-server, redis-cli and Python"]
fn commands_that_get_no_fault_are_named_and_are_no_pass() {
    require(&format!("{PYTEST} && command -v redis-cli && command -v redis-server"));
    let app = "import subprocess\ndef open_shop():\n    db.set('open', 1)\n\
               def by_process(port):\n    subprocess.run(['redis-cli', '-p', port, 'SET', 'by:process', '1'], check=True)\n";
    let tests = r#"
import pytest, redis, subprocess, time
@pytest.fixture
def own_server():
    subprocess.Popen(['redis-server', '--port', '21390', '--save', ''])
    time.sleep(1)
def test_open():
    app.open_shop()
    app.by_process('6379')
def test_unknown_client(own_server):
    app.by_process('21390')
def test_two_servers(own_server):
    usual, app.db = app.db, redis.Redis(port=21390)
    app.open_shop()
    assert not usual.exists('open')
"#;
    let result = result(project(app, tests), &[], "pytest");
    assert_eq!(result["status"], "inconclusive", "{result:#}");
    assert_eq!(not_judged(&result, "no plugin knows their client"), ["set by:*"]);
    assert_eq!(not_judged(&result, "Try --port 21390"), ["test_app.py::test_unknown_client"]);
    assert_eq!(not_judged(&result, "its own server at port 21390"), ["app.py:5"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_first_test_whose_clean_up_needs_a_later_one_runs_with_its_file() {
    require(PYTEST);
    let tests = "import pytest\nopened = []\n@pytest.fixture(scope='module', autouse=True)\n\
                     def close():\n    yield\n    opened.pop()\n\
                     def test_first():\n    app.add()\ndef test_second():\n    opened.append(1)\n";
    let result = result(project(&lost_update("add"), tests), &["--only", "race"], "pytest");
    assert_eq!(ids(&result), ["race:add"], "{result:#}");
    assert!(result["inconclusive"].is_null(), "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn an_accepted_retry_of_the_client_does_not_cover_later_functions() {
    require(PYTEST);
    let count = "db = redis.Redis()\ndef count():\n    db.incr('views')\n";
    let folder = project(count, "def test_all():\n    app.count()\n    getattr(app, 'charge', int)()\n");
    let run = |options: &[&str]| result(&folder, &[&["--only", "doubled-write"], options].concat(), "pytest");
    // An entry without functions covers all, and --accept limits it to today's.
    write(
        &folder,
        "squall-accepted.toml",
        "[[finding]]\nrule = \"doubled-write\"\nfunction = \"redis-py\"\n",
    );
    assert!(run(&[])["notes"].to_string().contains("also in code that is added later"));
    assert_eq!(run(&["--accept"])["status"], "passed");

    write(&folder, "app.py", &format!("import redis\n{count}def charge():\n    db.decrby('balance', 5)\n"));
    let later = run(&[]);
    assert_eq!(later["status"], "failed");
    assert_eq!(later["findings"][0]["affects"], serde_json::json!(["charge"]));
    assert_eq!(first_wrong(&later, "doubled-write:redis-py"), ["balance", "-10", "-5"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_ttl_hides_no_half_transfer_and_a_job_that_is_recorded_as_failed_is_not_lost() {
    require(PYTEST);
    let app = r#"
import uuid
def rename():
    if db.hset('draft', 'name', 'bob'):
        db.hset('draft', 'initial', 'b')
def transfer():
    db.decrby('credit:ada', 30)
    db.incrby('credit:bob', 30)
def render():
    if job := db.lpop('jobs'):
        db.set(f'result:{job}', 'ready', ex=60)
def log_in():
    db.set(f'session:{uuid.uuid4()}', 'ada', ex=3600)
    db.set('last-user', 'ada')
def work():
    db.lmove('active', 'jobs:failed')
    if job := db.lmove('jobs', 'active'):
        db.pipeline().sadd('done', job).lrem('active', 1, job).execute()
def work_and_drop():
    db.delete('active')
    if job := db.lmove('jobs', 'active'):
        db.pipeline().sadd('done', job).lrem('active', 1, job).execute()
"#;
    let tests = r#"
import pytest
@pytest.mark.parametrize('name', ['rename', 'transfer', 'render', 'log_in', 'work', 'work_and_drop'])
def test_call(name):
    app.db.pipeline().set('credit:ada', 100, ex=60).set('credit:bob', 0, ex=60).rpush('jobs', 'j1').execute()
    app.db.pipeline().hset('draft', 'id', 1).expire('draft', 60).execute()
    getattr(app, name)()
"#;
    let result = result(project(app, tests), &["--only", "partial-operation"], "pytest");
    let expected = ["render", "transfer", "work_and_drop"].map(|name| format!("partial-operation:{name}"));
    assert_eq!(ids(&result), expected, "{result:#}");
    assert_eq!(not_judged(&result, "only keys with a TTL"), ["app.py:6"]);
    assert!(result["notes"].to_string().contains("as failed in jobs:failed"), "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_write_that_a_worker_loses_and_a_result_that_a_retry_changes_are_no_pass() {
    require(PYTEST);
    let app = r#"
import contextlib, threading, time
def swallows(job):
    with contextlib.suppress(redis.RedisError):
        db.sadd('done', job)
def raises(job):
    db.sadd('done', job)
def acknowledges(job):
    db.pipeline().sadd('done', job).lrem('active', 1, job).execute()
def serve(handle):
    while job := db.blmove('jobs', 'active', 5):
        with contextlib.suppress(redis.RedisError):
            handle(job)
def start(handle):
    threading.Thread(target=serve, args=[handle], daemon=True).start()
def join():
    is_new = redis.Redis().sadd('members', 'ada')
    db.set('greeting', 'welcome' if is_new else 'hello again', ex=60)
"#;
    let tests = r#"
import pytest, time
@pytest.mark.parametrize('name', ['swallows', 'raises', 'acknowledges'])
def test_worker(name):
    app.start(getattr(app, name))
    time.sleep(0.1)
    app.db.rpush('jobs', 'j1')
    time.sleep(0.1)
def test_join():
    app.join()
"#;
    let result = result(project(app, tests), &["--only", "silent-failure"], "pytest");
    assert_eq!(result["status"], "inconclusive", "{result:#}");
    assert_eq!(not_judged(&result, "background work loses"), ["app.py:7", "app.py:9"], "{result:#}");
    assert_eq!(not_judged(&result, "overwritten key with a TTL"), ["app.py:19"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn races_are_tried_in_readers_and_in_further_tests_and_spare_a_clean_up() {
    require(PYTEST);
    let app = r#"
def status():
    if db.sismember('done', 'j'):
        return 'done'
    return 'waiting' if db.sismember('waiting', 'j') else 'unknown'
def careful_status():
    if db.sismember('waiting', 'j'):
        return 'waiting'
    return 'done' if db.sismember('done', 'j') else 'unknown'
def total():
    return db.scard('waiting') + db.scard('done')
def overview():
    return [db.scard('waiting'), db.scard('done')]
def finish():
    db.smove('waiting', 'done', 'j')
def withdraw(amount):
    if int(db.get('balance')) >= amount:
        db.decrby('balance', amount)
def invalidate():
    pages = sorted(db.smembers('tag'))
    db.delete('tag', *pages)
    return pages
def drain():
    jobs = sorted(db.smembers('tag'))
    db.delete('tag')
    return jobs
"#;
    let tests = r#"
import pytest
def test_job():
    app.db.sadd('waiting', 'j')
    app.status()
    app.overview()
    app.finish()
    app.careful_status()
    app.total()
@pytest.mark.parametrize('amount', [1, 60])
def test_withdraw(amount):
    app.db.set('balance', 100)
    app.withdraw(amount)
@pytest.mark.parametrize('name', ['invalidate', 'drain'])
def test_tag(name):
    app.db.pipeline().sadd('tag', 'page:1').set('page:1', 'text').execute()
    getattr(app, name)()
"#;
    let result = result(project(app, tests), &["--only", "race"], "pytest");
    assert_eq!(ids(&result), ["race:drain", "race:withdraw", "race:status", "race:total"], "{result:#}");
    assert_eq!(first_wrong(&result, "race:withdraw"), ["balance", "-20", "40"]);
    assert_eq!(first_wrong(&result, "race:status")[1..], ["'unknown'", "'waiting'"]);
    for words in ["overview can return a mix", "two calls of invalidate"] {
        assert!(result["notes"].to_string().contains(words), "{result:#}");
    }
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_race_is_found_after_any_kind_of_read_and_gaps_and_views_are_none() {
    require(PYTEST);
    let app = r#"
import uuid
def add():
    db.set('sum', int(db.getex('sum', ex=60) or 0) + 5, ex=60)
def book():
    if not db.keys('seat:*'):
        db.set(f'seat:{uuid.uuid4()}', 'ada')
def redeem():
    assert db.exists('coupon')
    db.delete('coupon')
def remove():
    assert db.exists('coupon')
    db.delete('coupon')
def register():
    if not db.hexists('users', 'ada'):
        db.hsetnx('users', 'ada', db.incr('next_id'))
def show():
    post = db.hgetall('post')
    db.hincrby('post', 'views')
    return post
def count():
    db.set('count', int(db.eval("return redis.call('GET', 'count')", 0) or 0) + 5)
def guard(accept, refuse):
    if db.exists('nonce'):
        return refuse()
    db.set('nonce', 1)
    accept()
def take():
    return db.lmove('free', 'held')
def give_back(token):
    if db.lpos('held', token) is not None:
        db.pipeline().lrem('held', 1, token).rpush('free', token).execute()
"#;
    let tests = r#"
import pytest
def accept(): pass
def refuse(): pass
def test_guard():
    app.guard(accept, refuse)
def test_token():
    app.db.rpush('free', 't1')
    app.give_back(app.take())
@pytest.mark.parametrize('name', ['add', 'book', 'count', 'redeem', 'remove', 'register', 'show'])
def test_call(name):
    app.db.pipeline().set('coupon', 1).hset('post', 'views', 3).execute()
    getattr(app, name)()
"#;
    let result = result(project(app, tests), &["--only", "race"], "pytest");
    assert_eq!(
        ids(&result),
        ["race:add", "race:count", "race:book", "race:redeem", "race:guard"],
        "{result:#}"
    );
    assert_eq!(not_judged(&result, "handed only to this client").len(), 1, "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_check_goes_stale_also_where_the_checked_key_stays_as_it_was() {
    require(PYTEST);
    let app = r#"
def join(room, user):
    db.pipeline().sadd(room, user).sadd('rooms', room).execute()
def leave(room, user):
    db.srem(room, user)
    if not db.scard(room):
        db.delete(room)
def drop_if_empty(room):
    def attempt(pipe):
        if not pipe.scard(room):
            pipe.multi()
            pipe.delete(room).srem('rooms', room)
    db.transaction(attempt, room)
def close():
    db.pipeline().set('closed', 1).delete('guests').execute()
def book(guest):
    if not db.exists('closed'):
        db.sadd('guests', guest)
def book_and_confirm(guest):
    if not db.exists('closed'):
        db.sadd('guests', guest)
        if db.exists('closed'):
            db.srem('guests', guest)
def note_state():
    db.rpush('states', db.exists('closed'))
def high_score(score):
    if score > int(db.hget('best', 'ada') or 0):
        db.hset('best', 'ada', score)
def last_score(score):
    if score != int(db.hget('last', 'ada') or 0):
        db.hset('last', 'ada', score)
def push(event):
    db.rpush('events', event)
def archive():
    events = db.lrange('events', 0, -1)
    if events:
        db.pipeline().sadd('archive', *events).delete('events').execute()
"#;
    let tests = r#"
def test_leave():
    app.join('hall', 'ada'); app.leave('hall', 'ada'); app.drop_if_empty('hall'); app.join('hall', 'bob')
def test_book():
    app.book('ada'); app.book_and_confirm('bob'); app.note_state(); app.close()
def test_scores():
    app.high_score(10); app.high_score(20); app.last_score(10); app.last_score(20)
def test_archive():
    app.push('one'); app.archive(); app.push('two')
"#;
    let result = result(project(app, tests), &["--only", "race"], "pytest");
    assert_eq!(ids(&result), ["race:archive", "race:book", "race:high_score", "race:leave"], "{result:#}");
    assert_eq!(first_wrong(&result, "race:high_score"), ["best[ada]", "10", "20"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn an_error_that_an_event_or_a_queue_carries_is_not_silent() {
    require(PYTEST);
    let app = r#"
def save(report):
    try:
        db.set('a', 1)
    except redis.RedisError as error:
        report(error)
def with_event(failed):
    save(lambda error: failed.set())
def with_queue(errors):
    save(errors.put)
def with_neither(errors):
    save(str)
"#;
    let tests = "import queue, threading\ndef test_event():\n    app.with_event(threading.Event())\n\
                 def test_queue():\n    app.with_queue(queue.Queue())\n\
                 def test_neither():\n    app.with_neither(queue.Queue())\n";
    let result = result(project(app, tests), &["--only", "silent-failure"], "pytest");
    assert_eq!(ids(&result), ["silent-failure:with_neither"], "{result:#}");
    assert!(result["inconclusive"].is_null(), "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_test_whose_client_gives_up_does_not_hide_the_retry_of_another_client() {
    require(PYTEST);
    let app = "def charge(client):\n    client.incrby('charged', 5)\n";
    let tests = r#"
import redis, redis.backoff, redis.retry
def charge_with(retries):
    retry = redis.retry.Retry(redis.backoff.NoBackoff(), retries)
    app.charge(redis.Redis(retry=retry, retry_on_error=[redis.ConnectionError]))
def test_gives_up():
    charge_with(0)
def test_retries():
    charge_with(3)
"#;
    let result = result(project(app, tests), &["--only", "doubled-write"], "pytest");
    assert_eq!(ids(&result), ["doubled-write:redis-py"], "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn the_replies_to_other_threads_do_not_vouch_for_a_dead_consumer() {
    require(PYTEST);
    let app = r#"
import contextlib, time
def dies():
    while db.blpop('jobs', 60):
        pass
def survives():
    while True:
        with contextlib.suppress(redis.ConnectionError):
            db.blpop('jobs', 60)
def beat():
    while db.set('alive', 1):
        time.sleep(5)
"#;
    let tests = r#"
import pytest, threading, time
@pytest.mark.parametrize('name', ['dies', 'survives'])
def test_job(name):
    for work in (getattr(app, name), app.beat):
        threading.Thread(target=work, daemon=True).start()
    time.sleep(0.1)
    app.db.eval("redis.call('RPUSH', KEYS[1], 'job' .. 7)", 1, 'jobs')
    time.sleep(0.1)
"#;
    let result = result(project(app, tests), &["--only", "stall"], "pytest");
    assert_eq!(ids(&result), ["stall:dies"], "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn another_branch_an_empty_search_and_a_ttl_that_equals_a_count_excuse_nothing() {
    require(PYTEST);
    let app = r#"
def bid(amount):
    best = db.get('best')
    if best is None:
        db.set('best', amount)
    elif amount > int(best):
        db.eval("redis.call('SET', KEYS[1], math.max(ARGV[1], redis.call('GET', KEYS[1])))", 1, 'best', amount)
def take():
    return db.lpop('jobs')
def finish(job):
    if not db.lpos('done', job, count=1):
        db.rpush('done', job)
def sell():
    redis.Redis().incr('sold')
    db.set('last-buyer', 'ada', ex=60)
"#;
    let tests = r#"
def test_bid():
    app.bid(10)
    app.bid(20)
def test_finish():
    app.db.rpush('jobs', 'j1')
    app.finish(app.take())
def test_sell():
    app.db.set('sold', 59)
    app.sell()
    assert app.db.get('sold') == '60'
"#;
    let result = result(project(app, tests), &["--only", "race", "--only", "doubled-write"], "pytest");
    assert_eq!(first_wrong(&result, "race:bid"), ["best", "10", "20"]);
    assert_eq!(first_wrong(&result, "race:finish")[1..], ["there twice", "there once"]);
    assert_eq!(first_wrong(&result, "doubled-write:redis-py"), ["sold", "61", "60"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn an_option_that_makes_a_command_add_gets_its_own_faults() {
    require(PYTEST);
    let app = "def score(adds):\n    redis.Redis().zadd('board', {'ada': 5}, incr=adds)\n";
    let tests = "def test_sets():\n    app.score(False)\ndef test_then_adds():\n    app.score(True)\n";
    let result = result(project(app, tests), &["--only", "doubled-write"], "pytest");
    assert_eq!(first_wrong(&result, "doubled-write:redis-py")[1..], ["10", "5"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_lost_ttl_an_unusual_empty_reply_and_the_name_of_an_option_hide_no_bug() {
    require(PYTEST);
    let app = r#"
RESET = """local existed = redis.call('DEL', KEYS[1])
redis.call('HSET', KEYS[1], 'user', 'ada')
if existed == 0 then redis.call('EXPIRE', KEYS[1], 3600) end"""
def reset():
    try:
        db.eval(RESET, 1, 'profile')
    except redis.ConnectionError:
        db.eval(RESET, 1, 'profile')
def finish():
    db.rename('waiting', 'done')
def by_type():
    return [db.type('done'), db.type('waiting')]
def by_ttl():
    return [db.ttl('done'), db.ttl('waiting')]
def by_scan():
    return [db.sscan('done'), db.sscan('waiting')]
def count_blocks():
    try:
        blocks = db.xread({'block': 0})
    except redis.ConnectionError:
        return
    db.set('height', len(blocks))
"#;
    let tests = r#"
def test_reset():
    app.reset()
def test_readers():
    app.db.sadd('waiting', 'job')
    app.by_type()
    app.by_ttl()
    app.by_scan()
    app.finish()
def test_blocks():
    app.count_blocks()
"#;
    let result = result(project(app, tests), &[], "pytest");
    let mut found = ids(&result);
    found.sort_unstable();
    let expected =
        ["doubled-write:reset", "race:by_scan", "race:by_ttl", "race:by_type", "silent-failure:count_blocks"];
    assert_eq!(found, expected, "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn the_write_of_a_service_is_not_hidden_by_a_later_write_or_script() {
    require(PYTEST);
    let service = r#"
import os, redis, socket
db = redis.Redis.from_url(os.environ['REDIS_URL'])
server = socket.create_server(('', 5432))
while True:
    with server.accept()[0] as client:
        if key := client.recv(100):
            db.incr(key)
"#;
    let app = r#"
import socket
def ask_service(key):
    with socket.create_connection(('localhost', 5432)) as service:
        service.send(key)
        service.recv(1)
def then_write():
    db.get('a')
    ask_service(b'a')
    db.incr('a')
def then_script():
    db.get('b')
    ask_service(b'b')
    db.eval('return 1', 0)
def undisturbed():
    total = int(db.get('c') or 0)
    ask_service(b'other')
    db.set('c', total + 5)
"#;
    let tests = r#"
def test_all():
    app.then_write()
    app.then_script()
    app.undisturbed()
"#;
    let scenario = r#"
[[program]]
name = "counter"
run = "python3 service.py"
background = true
ready = { port = 5432 }
"#;
    let folder = project(app, tests);
    write(&folder, "service.py", service);
    write(&folder, "services.toml", scenario);
    let result = result(&folder, &["--scenario", "services.toml"], "pytest");
    assert_eq!(ids(&result), ["race:undisturbed"], "{result:#}");
    let disturbed = not_judged(&result, "changed the same keys");
    assert_eq!(disturbed, ["app.py:10", "app.py:14"], "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_run_whose_data_cannot_be_put_back_is_no_pass() {
    require(PYTEST);
    let app = r#"
db.set('price', 5)
for user in db.acl_users():
    db.execute_command('ACL SETUSER', user, '-restore')
def price():
    return db.get('price')
"#;
    let tests = "def test_price():\n    app.price()\n";
    let result = result(project(app, tests), &[], "pytest");
    assert_eq!(result["status"], "inconclusive", "{result:#}");
    assert!(result.to_string().contains("RESTORE is refused"), "{result:#}");
}

/// Simulated time stands still in this command. If the run waited for it, the watchdog would report it as stuck.
#[test]
#[ignore = "needs ptrace and Python"]
fn the_budget_ends_a_command_that_only_computes() {
    require(PYTEST);
    let result = result(project("", ""), &["--for", "300ms"], "while :; do :; done");
    assert_eq!(result["inconclusive"], "the time was over before the first test", "{result:#}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn findings_of_an_asynchronous_view_are_accepted_under_its_name_and_not_that_of_its_keys() {
    require("python3 -c 'import fastapi, httpx, pytest, redis'");
    let app = r"
import asyncio, fastapi
api = fastapi.FastAPI()
retrying = redis.Redis()
@api.post('/add')
async def add():
    total = int(await asyncio.to_thread(db.get, ':1:sum') or 0) + 5
    await asyncio.to_thread(db.set, ':1:sum', total)
    await asyncio.to_thread(retrying.rpush, 'log:sum', total)
";
    let tests = "from fastapi.testclient import TestClient\n\
                 def test_add():\n    TestClient(app.api).post('/add')\n";
    let folder = project(app, tests);
    let entries = "[[finding]]\nrule = 'race'\nfunction = ':*'\n\
                   [[finding]]\nrule = 'doubled-write'\nfunction = 'redis-py'\naffects = ['add']\n";
    write(&folder, "squall-accepted.toml", entries);
    let result = result(folder, &[], "pytest");
    for (id, is_accepted) in
        [("race:add", false), ("doubled-write:redis-py", true), ("partial-operation:add", false)]
    {
        assert_eq!(finding(&result, id)["accepted"], is_accepted, "{id} in {result:#}");
    }
    assert!(result["notes"].to_string().contains("lists race::*, which was not found"), "{result:#}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn two_answers_of_204_are_noted_for_a_deletion_and_accused_for_a_coupon() {
    require("python3 -c 'import flask, pytest, redis'");
    let view = |name: &str| {
        format!(
            "@api.post('/{name}')\ndef {name}():\n    if not db.exists('{name}'):\n        return '', 404\n    \
             db.delete('{name}')\n    return '', 204\n"
        )
    };
    let app = format!("import flask\napi = flask.Flask('app')\n{}{}", view("delete_item"), view("redeem"));
    let tests = "def test_both():\n    for name in ['delete_item', 'redeem']:\n        app.db.set(name, 1)\n        \
                 app.api.test_client().post('/' + name)\n";
    let result = result(project(&app, tests), &["--only", "race"], "pytest");
    assert_eq!(ids(&result), ["race:redeem"], "{result:#}");
    assert!(result["notes"].to_string().contains("two calls of delete_item"), "{result:#}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_test_that_stumbles_over_the_files_of_its_last_run_is_judged() {
    require(PYTEST);
    let app = format!("import os\n{}def order():\n    os.mkdir('order')\n    add()\n", lost_update("add"));
    let folder = project(&app, "def test_order():\n    app.order()\n");
    assert_eq!(ids(&result(folder, &["--only", "race"], "pytest")), ["race:add"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn calls_of_one_line_that_change_different_data_each_get_their_faults() {
    require(PYTEST);
    let app = r#"
db = redis.Redis()
READ = """
    redis.call('HSET', KEYS[1], 'seen', 1)
    if redis.call('HEXISTS', KEYS[1], 'reads') == 1 then redis.call('HINCRBY', KEYS[1], 'reads', -1) end
"""
def read():
    db.eval(READ, 1, 'secret')
def take():
    db.lpop('jobs')
"#;
    // Each harmless call is in the shorter test.
    let tests = "def test_unlimited():\n    app.db.hset('secret', 'text', 'a')\n    app.read()\n\
                 def test_limited():\n    app.db.hset('secret', 'text', 'a')\n    \
                 app.db.hset('secret', 'reads', 3)\n    app.read()\n\
                 def test_no_job():\n    app.take()\n\
                 def test_jobs():\n    app.db.rpush('jobs', 'a', 'b')\n    app.take()\n";
    let result = result(project(app, tests), &["--only", "doubled-write", "--test", "test_"], "pytest");
    let retries = finding(&result, "doubled-write:redis-py");
    assert_eq!(retries["affects"], serde_json::json!(["read", "take"]), "{result:#}");
    assert_eq!(retries["replay"], "squall test --only doubled-write:redis-py --test test_ -- pytest");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_race_with_the_creation_of_an_id_is_only_noted_unless_a_test_overwrites_that_id() {
    require(PYTEST);
    let app = r#"
def create(task, owner):
    db.pipeline().set(f'task:{task}', owner).sadd('tasks', task).execute()
def get(task):
    if db.get(f'task:{task}') is None:
        db.srem('tasks', task)
"#;
    let tests = "def test_create():\n    app.create('task-1', 'ada')\n\
                 def test_gone():\n    app.db.sadd('tasks', 'task-1')\n    app.get('task-1')\n";
    let noted = result(project(app, tests), &["--only", "race"], "pytest");
    assert_eq!(noted["status"], "passed", "{noted:#}");
    assert!(noted["notes"].to_string().contains("get races with create"), "{noted:#}");
    let overwrites = "def test_again():\n    app.create('task-1', 'ada')\n    app.create('task-1', 'bob')\n";
    let accused = result(project(app, &[tests, overwrites].concat()), &["--only", "race"], "pytest");
    assert_eq!(ids(&accused), ["race:get"], "{accused:#}");
}
