//! The page shows the rounds of requests across shards.

use super::browser::Browser;
use super::{folder_with, page_in};

const TRANSFERS: &str = r#"
cluster.primaries = 2
clients = [{ work = { kind = "transfers", proxy = true, rate = 5 } }]
faults.duration = "1s"
"#;

#[test]
#[ignore = "needs Chromium"]
fn a_request_across_shards_is_drawn_and_told_round_by_round() {
    let (browser, folder) = (Browser::open(), folder_with(TRANSFERS));
    browser.show(&page_in(&folder));
    let picture = || browser.eval("$('#picture').toDataURL()");
    let with_rounds = picture();
    browser.click("#toggles button:last-child");
    assert_ne!(picture(), with_rounds, "the rounds are not drawn");
    browser.click("#toggles button:last-child");
    browser.press("t");
    assert_eq!(browser.text("#details h3"), "Request across shards");
    let told = browser.text("#details dl");
    let steps =
        ["holds its keys", "round 1", "stores its part", "round 2", "records the decision", "round 4"];
    let places = steps.map(|step| told.find(step).unwrap_or_else(|| panic!("{step} is missing: {told}")));
    assert!(places.is_sorted(), "{told}");
    browser.assert_no_complaints();
}
