//! The pages about a user's programs and test suites.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use super::browser::{Browser, ESCAPE};
use super::page_in;
use crate::test_command::test_suites::{PYTEST, project, squall_test};

#[test]
#[ignore = "needs ptrace, Python and Chromium"]
fn an_anomaly_leads_to_the_lanes_of_its_program_and_to_the_output() {
    crate::guests::require("python3 -V");
    let (browser, folder) = (Browser::open(), crate::anomalies::restart(""));
    browser.show(&page_in(&folder));
    assert!(browser.text("#programs").contains("5 lost"), "{}", browser.text("#programs"));
    browser.click(".finding:nth-child(2) tr:first-child button:first-child");
    let details = browser.text("#details");
    assert!(details.contains("SET <i>0</i> v") && details.contains("writer 1"), "{details}");
    browser.press(ESCAPE);
    browser.click(".finding:nth-child(2) tr:first-child button:last-child");
    assert!(browser.text("#output .chosen").contains("Connection refused"));
    assert_eq!(browser.eval("$$('#anomalies i, .tile').length"), 0);

    browser.press("0l");
    assert_eq!(browser.text("#details h3"), "Output of writer");
    browser.press(&format!("{ESCAPE}0"));
    browser.click("#key");
    browser.press("<i>1</i>");
    assert_eq!(browser.texts("#operations td:nth-child(4)"), ["SET <i>1</i> v"]);
    browser.resize(390, 800);
    browser.settle();
    assert_eq!(browser.eval("document.documentElement.scrollWidth <= innerWidth"), true);
    browser.assert_no_complaints();
}

#[test]
#[ignore = "needs ptrace, Python and Chromium"]
fn the_page_of_a_suite_shows_a_finding_with_its_code_as_text() {
    crate::guests::require(PYTEST);
    let browser = Browser::open();
    let app =
        "def add(n):\n    total = int(db.get('<img src=x>') or 0) + n\n    db.set('<img src=x>', total)\n";
    let folder = project(app, "def test_add():\n    app.add(5)\n");
    let output = squall_test(&folder, &["--only", "race", "--report", "page.html"], "pytest");
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stdout));
    browser.show(&folder.path().join("page.html"));
    assert_eq!(browser.texts("h1"), ["1 finding"]);
    assert_eq!(browser.texts(".source")[1], "app.py:5 db.set('<img src=x>', total)");
    assert_eq!(browser.texts(".wrong code"), ["<img src=x>", "5", "10"]);
    assert_eq!(browser.texts(".replay"), ["squall test --only race:add -- pytest"]);
    assert_eq!(browser.eval("document.images.length"), 0);
    browser.resize(390, 800);
    assert_eq!(browser.eval("document.documentElement.scrollWidth <= innerWidth"), true);
    browser.assert_no_complaints();
}
