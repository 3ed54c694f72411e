//! Where `squall test` draws the line between a note and a finding, and between two severities. Each test has a function on
//! either side of one such line.

use super::test_suites::{PYTEST, finding, ids, project, result};
use crate::guests::require;

/// One test for each of these functions, which begins with the statement `arrange`.
fn tests_of(functions: &[&str], arrange: &str) -> String {
    functions.iter().map(|name| format!("def test_{name}():\n    {arrange}\n    app.{name}()\n")).collect()
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_record_that_a_crash_leaves_under_an_unknown_id_is_only_noted() {
    require(PYTEST);
    let app = r"
import time, uuid
def submit():
    job = str(uuid.uuid4())
    db.hset(f'job:{job}', 'state', 'new')
    db.lpush('jobs', job)
def submit_paid():
    db.pipeline().decr('credit').hset(f'job:{uuid.uuid4()}', 'state', 'new').execute()
    db.lpush('jobs', 'paid')
def submit_listed():
    db.hset(f'job:{uuid.uuid4()}', 'state', 'new')
    db.keys('job:*')
    db.lpush('jobs', 'listed')
def submit_by_time():
    db.hset(f'job:{time.time():.0f}', 'state', 'new')
    db.lpush('jobs', 'timed')
";
    let functions = ["submit", "submit_by_time", "submit_listed", "submit_paid"];
    let tests = tests_of(&functions, "app.db.set('credit', 5)");
    let result = result(project(app, &tests), &["--only", "partial-operation"], "pytest");
    let expected: Vec<_> = functions[1..].iter().map(|name| format!("partial-operation:{name}")).collect();
    assert_eq!(ids(&result), expected, "{result:#}");
    assert!(result["notes"].to_string().contains("a crash in submit leaves a key"), "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn the_logged_loss_of_an_entry_of_a_capped_log_is_only_noted() {
    require(PYTEST);
    let app = r"
import logging
def append(key, is_capped=True, is_logged=True):
    try:
        db.lpush(key, 'text')
        if is_capped:
            db.ltrim(key, 0, 99)
    except redis.RedisError:
        if is_logged:
            logging.warning('it is lost')
def note_error(): append('build:errors')
def note_for_ever(): append('audit:log', is_capped=False)
def note_in_silence(): append('build:errors', is_logged=False)
def say(): append('chat')
";
    let functions = ["note_error", "note_for_ever", "note_in_silence", "say"];
    let result = result(project(app, &tests_of(&functions, "pass")), &["--only", "silent-failure"], "pytest");
    let expected: Vec<_> = functions[1..].iter().map(|name| format!("silent-failure:{name}")).collect();
    assert_eq!(ids(&result), expected, "{result:#}");
    assert!(result["notes"].to_string().contains("note_error logs an error"), "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_secret_that_two_clients_get_is_graver_than_a_record_that_both_create() {
    require(PYTEST);
    let app = r"
def reveal():
    secret = db.get('secret')
    db.delete('secret')
    return secret
def create():
    return not db.exists('counter') and db.set('counter', 0)
";
    let tests = tests_of(&["reveal", "create"], "app.db.set('secret', 'owl')");
    let result = result(project(app, &tests), &["--only", "race"], "pytest");
    assert_eq!(finding(&result, "race:reveal")["severity"], "medium", "{result:#}");
    assert_eq!(finding(&result, "race:create")["severity"], "low", "{result:#}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_clean_up_before_and_after_a_test_is_no_consumer_that_polls() {
    require(PYTEST);
    let app = "def clear():\n    db.delete('guests')\ndef greet():\n    db.sadd('guests', 'ada')\n";
    let tests = "setup_function = teardown_function = lambda: app.clear()\n\
                 def test_greet():\n    app.greet()\n\
                 def test_clear():\n    app.clear()\n";
    let result = result(project(app, tests), &["--min-judged", "100"], "pytest");
    assert_eq!(result["status"], "passed", "{result:#}");
}
