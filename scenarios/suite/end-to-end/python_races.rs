//! The second client of a race in Python: where real code plays it, what it must not touch, and when there can be none.

use std::collections::BTreeSet;

use super::suite_verdicts::not_judged;
use super::test_suites::{PYTEST, finding, ids, project, result, write};
use crate::guests::require;

const RACES: &[&str] = &["--only", "race"];

#[test]
#[ignore = "needs ptrace and Python"]
fn a_call_is_repeated_up_to_its_limit_with_the_memory_and_the_entropy_of_its_test() {
    require(PYTEST);
    let app = r"
import uuid
def buy():
    if int(db.get('stock')) > 0:
        db.decr('stock')
def buy_under_lock():
    with db.lock('lock', timeout=30):
        if int(db.get('stock')) > 0:
            db.decr('stock')
pending = ['ada']
def greet():
    db.hset('guests', uuid.uuid4().hex, pending.pop())
    db.set('greetings', int(db.get('greetings') or 0) + 1)
";
    let tests = "def test_buy():\n    app.db.set('stock', 10)\n    app.buy()\n\
                 def test_lock():\n    app.db.set('stock', 10)\n    app.buy_under_lock()\n\
                 def test_greet():\n    app.greet()\n";
    let result = result(project(app, tests), RACES, "pytest");
    assert_eq!(ids(&result), ["race:greet", "race:buy"], "{result:#}");
    let coverage = &result["coverage"];
    assert_eq!(coverage["passes"]["kept-out-by-lock"], 1, "{result:#}");
    assert_eq!(coverage["faults_in_place"], 4, "{result:#}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_repeated_call_writes_no_row_and_no_file_a_second_time() {
    require(PYTEST);
    let app = r"
import os, sqlite3, subprocess
run = None
def in_new_file():
    db.set('a', max(1, int(db.get('a') or 0)))
    with open('rows', 'a') as file:
        file.write(f'{run}\n')
def in_process():
    db.set('b', max(1, int(db.get('b') or 0)))
    subprocess.run(['sh', '-c', f'echo {run} >> rows'])
def in_open_file(file):
    db.set('c', max(1, int(db.get('c') or 0)))
    file.write(f'{run}\n'.encode())
def in_open_database(sql):
    db.set('d', max(1, int(db.get('d') or 0)))
    sql.execute('INSERT INTO rows VALUES (?)', [run])
";
    let tests = r"
import os, pytest, sqlite3
@pytest.fixture(autouse=True)
def number_the_run():
    app.run = os.getpid()
def test_new_file():
    app.in_new_file()
def test_process():
    app.in_process()
def test_open_file():
    with open('rows', 'ab', buffering=0) as file:
        app.in_open_file(file)
def test_open_database():
    sql = sqlite3.connect('rows.db', isolation_level=None)
    sql.execute('CREATE TABLE IF NOT EXISTS rows (run)')
    app.in_open_database(sql)
    with open('rows', 'a') as file:
        file.writelines(f'{run}\n' for run, in sql.execute('SELECT run FROM rows WHERE run = ?', [app.run]))
";
    let folder = project(app, tests);
    let result = result(&folder, &["--mode", "direct", "--jobs", "1", "--only", "race"], "pytest");
    assert_eq!(result["status"], "passed", "{result:#}");
    // The others get runs of their whole tests. A file that is only appended to can be replaced by nothing.
    assert_eq!(result["coverage"]["faults_in_place"], 1, "{result:#}");
    let rows = std::fs::read_to_string(folder.path().join("rows")).expect("the tests have written it");
    let runs: BTreeSet<&str> = rows.lines().collect();
    assert_eq!(runs.len(), rows.lines().count(), "a run has written twice:\n{rows}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_reader_gets_between_the_deletion_of_a_key_and_its_new_content() {
    require(PYTEST);
    let app = r"
def publish(key, name):
    db.delete(key)
    db.sadd(key, name)
def publish_at_once(key, name):
    db.pipeline().delete(key).sadd(key, name).execute()
def publish_in_pipeline(key, name):
    db.pipeline(transaction=False).delete(key).sadd(key, name).execute()
def refresh(key, name):
    db.delete(key)
    db.sadd(key, name)
def show(key):
    return db.smembers(key)
";
    let tests = r"
import pytest
BOARDS = [(name, 'board') for name in ['publish', 'publish_at_once', 'publish_in_pipeline']]
@pytest.mark.parametrize('name, key', [*BOARDS, ('refresh', 'cache')])
def test_replace(name, key):
    app.db.sadd(key, 'ada')
    getattr(app, name)(key, 'bob')
    assert app.show(key) == {'bob'}
";
    let result = result(project(app, tests), RACES, "pytest");
    assert_eq!(ids(&result), ["race:publish", "race:publish_in_pipeline"], "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_race_is_not_judged_where_a_lock_in_sql_or_a_private_id_may_rule_it_out() {
    require(PYTEST);
    let app = r"
import sqlite3, uuid
def lock(sql):
    sql.execute('BEGIN EXCLUSIVE')
def locks_first(sql):
    lock(sql)
    db.set('a', int(db.get('a') or 0) + 1)
def locks_too_late(sql):
    total = int(db.get('b') or 0) + 1
    lock(sql)
    db.set('b', total)
class Worker:
    def __init__(self, name=None):
        self.key = f'worker:{name or uuid.uuid4()}'
    def register(self):
        db.sadd('workers', self.key)
    def count_alone(self):
        db.set(self.key, int(db.get(self.key) or 0) + 1)
    def count_when_registered(self):
        db.set(self.key, int(db.get(self.key) or 0) + 1)
    def count_under_given_name(self):
        db.set(self.key, int(db.get(self.key) or 0) + 1)
";
    let tests = r"
import sqlite3, uuid
def test_locks():
    app.locks_first(sqlite3.connect(':memory:'))
    app.locks_too_late(sqlite3.connect(':memory:'))
def test_alone():
    app.Worker().count_alone()
def test_registered():
    worker = app.Worker()
    worker.register()
    worker.count_when_registered()
def test_given_name():
    app.Worker(uuid.uuid4()).count_under_given_name()
";
    let result = result(project(app, tests), RACES, "pytest");
    let expected =
        ["race:Worker.count_under_given_name", "race:Worker.count_when_registered", "race:locks_too_late"];
    assert_eq!(ids(&result), expected, "{result:#}");
    assert_eq!(not_judged(&result, "a lock outside of Redis"), ["app.py:9"]);
    assert_eq!(not_judged(&result, "only one object knows"), ["app.py:20"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_pass_names_the_pipelines_that_no_crash_has_cut() {
    require(PYTEST);
    let app = r"
def move(is_atomic):
    if is_atomic:
        db.pipeline().decr('a').incr('b').execute()
    else:
        db.pipeline(transaction=False).decr('a').incr('b').execute()
";
    let result =
        result(project(app, "def test_move():\n    app.move(True)\n    app.move(False)\n"), &[], "pytest");
    assert_eq!(result["status"], "passed", "{result:#}");
    assert_eq!(not_judged(&result, "a pipeline without MULTI"), ["app.py:8"], "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_cache_may_be_filled_twice_but_has_to_return_a_value() {
    require(PYTEST);
    let app = r"
def remember(key, load):
    value = db.get(key)
    if value is None:
        value = load()
        db.set(key, value, ex=60)
    return value
def look_twice(key, load):
    value = db.get(key)
    if value is None and not db.exists(key):
        value = load()
        db.set(key, value, ex=60)
    return value
def read_twice(key, load):
    value = db.get(key) or db.get(key)
    if value is None:
        value = load()
        db.set(key, value, ex=60)
    return value
def book(seat, guest):
    owner = db.get(seat)
    if owner is None:
        owner = guest
        db.set(seat, owner, ex=60)
    return owner
def add(key, load):
    total = int(db.get(key) or 0) + load()
    db.set(key, total, ex=60)
    return total
";
    let tests = r"
import pytest
@pytest.mark.parametrize('name', ['remember', 'look_twice', 'read_twice'])
def test_hit(name):
    assert getattr(app, name)(name, lambda: 'old') == 'old'
    assert getattr(app, name)(name, lambda: 'new') == 'old'
def test_book():
    assert app.book('seat', 'ada') == app.book('seat', 'bob')
def test_add():
    app.add('cache:sum', lambda: 5)
";
    let result = result(project(app, tests), RACES, "pytest");
    assert_eq!(ids(&result), ["race:add", "race:book", "race:look_twice"], "{result:#}");
    assert_eq!(finding(&result, "race:look_twice")["wrong"][0]["found"], "None", "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_counter_that_is_created_with_setnx_is_no_lock() {
    require(PYTEST);
    let app = r"
def create(key, seconds):
    db.setnx(key, 0)
    if seconds:
        db.expire(key, seconds)
def reset(key):
    db.set(key, 0, keepttl=True)
def renew(key):
    db.set(key, 0, keepttl=True)
def keep(key):
    if db.get(key) == '0':
        db.set(key, 0, ex=60)
";
    let tests = r"
import pytest
@pytest.mark.parametrize('name, seconds', [('reset', None), ('reset', 60), ('renew', 60), ('keep', 60)])
def test_rewrite(name, seconds):
    app.create('slot', seconds)
    getattr(app, name)('slot')
";
    let result = result(project(app, tests), &["--only", "foreign-unlock"], "pytest");
    assert_eq!(ids(&result), ["foreign-unlock:keep", "foreign-unlock:renew"], "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn an_accepted_race_hides_no_lost_update_in_the_same_function() {
    require(PYTEST);
    let take = r"import redis
db = redis.Redis.from_url('redis://localhost')
def take():
    due = db.zrangebyscore('due', 0, 15)
    if due:
        db.zremrangebyscore('due', 0, 15)
    return due
";
    let folder = project(take, "def test_take():\n    app.db.zadd('due', {'a': 1})\n    app.take()\n");
    assert_eq!(result(&folder, &["--only", "race", "--accept"], "pytest")["findings"][0]["accepted"], true);
    let payment = "    db.set('balance', int(db.get('balance') or 0) + 50)\n    return due";
    write(&folder, "app.py", &take.replace("    return due", payment));
    let later = result(&folder, RACES, "pytest");
    assert_eq!(later["status"], "failed", "{later:#}");
    assert_eq!(later["findings"][0]["locations"].as_array().map(Vec::len), Some(1), "{later:#}");
    assert_eq!(later["findings"][0]["wrong"][0]["place"], "balance", "{later:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_cache_may_hold_a_one_but_a_claim_must_not_return_it_twice() {
    require(PYTEST);
    let app = r"
def remember(key, load):
    value = db.get(key)
    if value is None:
        value = load()
        db.set(key, value, ex=60)
    return int(value)
def claim(key):
    if db.get(key):
        return 0
    db.set(key, 1, ex=60)
    return 1
";
    let tests = r"
def test_remember():
    assert app.remember('followers', lambda: 1) == app.remember('followers', lambda: 2)
def test_claim():
    assert [app.claim('cache:job'), app.claim('cache:job')] == [1, 0]
";
    let result = result(project(app, tests), RACES, "pytest");
    assert_eq!(ids(&result), ["race:claim"], "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_key_that_two_clients_both_claim_is_no_slight_harm() {
    require(PYTEST);
    let app = r"
def start_once(key):
    if db.get(key):
        raise KeyError(key)
    db.set(key, 'started', ex=60)
";
    let result = result(project(app, "def test_start():\n    app.start_once('job')\n"), RACES, "pytest");
    assert_eq!(finding(&result, "race:start_once")["severity"], "medium", "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_read_and_a_write_in_a_pipeline_without_multi_are_raced() {
    require(PYTEST);
    let app = r"
def redeem(key):
    return db.pipeline(transaction=False).get(key).delete(key).execute()[0]
def redeem_at_once(key):
    return db.pipeline().get(key).delete(key).execute()[0]
def redeem_if_deleted(key):
    owner, is_deleted = db.pipeline(transaction=False).get(key).delete(key).execute()
    return owner if is_deleted else None
";
    let tests = r"
import pytest
@pytest.mark.parametrize('name', ['redeem', 'redeem_at_once', 'redeem_if_deleted'])
def test_once(name):
    app.db.set('code', 'ada')
    assert getattr(app, name)('code') == 'ada'
";
    let result = result(project(app, tests), RACES, "pytest");
    assert_eq!(ids(&result), ["race:redeem"], "{result:#}");
}
