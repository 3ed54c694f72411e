//! The page of a run says only what is so: its bands, tiles, charts and events agree, and its failures have their proof.

use std::path::Path;

use serde_json::Value;
use squall_sim::page::embedded_data;

use super::browser::Browser;
use super::{CLUSTER, QUEUE, folder_with, page_in};

const HAND_OVER: &str = r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
server = { repl-diskless-sync-delay = 0 }
clients = [{ name = "w", work = { kind = "appends", rate = 20, write_to = ["a", "b"] } }]
operator = [{ at = "1s", do = "switch-over", node = "b" }]
faults = { duration = "3s" }
fault = [{ at = "2s", for = "300ms", fault = "pause", node = "b" }]
"#;

fn data_of(page: &Path) -> Value {
    embedded_data(&std::fs::read_to_string(page).expect("the page is written")).expect("it has its data")
}

fn items(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

/// The kind of the band of a node at a time.
fn band_at<'a>(run: &'a Value, node: &Value, at: i64) -> &'a str {
    let lane = items(&run["nodes"]).iter().find(|lane| lane["name"] == *node).expect("the node has a lane");
    let band = items(&lane["states"]).iter().rfind(|band| band[0].as_i64() <= Some(at));
    band.and_then(|band| band[2].as_str()).expect("the node has a band")
}

#[test]
fn a_band_shows_a_primary_whenever_its_node_takes_a_write() {
    for scenario in [QUEUE, CLUSTER, HAND_OVER] {
        let run = data_of(&page_in(&folder_with(scenario)));
        let operations = &run["operations"];
        let mut writers = Vec::new();
        for index in 0..items(&operations["from"]).len() {
            let number = |column: &str| operations[column][index].as_i64().expect("a number");
            let word = |column: &str| &operations["words"][number(column) as usize];
            if number("outcome") == 0 && (word("action") == "append" || word("action") == "put") {
                let replied = number("from") + number("left");
                assert_eq!(band_at(&run, word("node"), replied), "primary", "#{} of {scenario}", index + 1);
                writers.push(word("node"));
            }
        }
        assert!(writers.iter().any(|node| *node != writers[0]), "no successor has written in {scenario}");
    }
}

#[test]
fn a_band_changes_when_the_order_is_carried_out() {
    let run = data_of(&page_in(&folder_with(QUEUE)));
    let [promotion, demotion] = [0, 1].map(|order| run["orders"][order][0].as_i64().expect("a time"));
    // The operator learns the result one trip after the node has changed.
    for (node, at, kinds) in [("b", promotion, ["in-step", "primary"]), ("a", demotion, ["primary", "apart"])]
    {
        assert_eq!([at - 5_000, at].map(|at| band_at(&run, &node.into(), at)), kinds, "{node}");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn the_tiles_the_charts_and_the_events_agree() {
    let browser = Browser::open();
    for (scenario, has_failover) in [(QUEUE, true), (CLUSTER, true), (HAND_OVER, false)] {
        let folder = folder_with(scenario);
        browser.show(&page_in(&folder));
        let tiles = browser.texts(".tile");
        let tile = |label: &str| tiles.iter().find_map(|tile| Some(tile.strip_suffix(label)?.trim()));
        assert_eq!(browser.text("#lag .scale").strip_prefix("up to "), tile("peak lag"), "{scenario}");
        assert_eq!(tile("failover").is_some(), has_failover, "{tiles:?}");
        assert!(!browser.texts(".tile b, #measures td").contains(&"never".to_owned()), "{scenario}");
        let events = browser.texts("#events td.what");
        assert!(events.iter().any(|event| event == "primary"), "no promotion among {events:?}");
        assert!(
            !events.iter().any(|event| event == "crash" || event == "the process has ended"),
            "{events:?}"
        );
    }
    browser.assert_no_complaints();
}

#[test]
#[ignore = "needs Chromium"]
fn a_failure_leads_to_the_jobs_that_were_claimed_twice() {
    let (browser, folder) = (Browser::open(), folder_with(QUEUE));
    browser.show(&page_in(&folder));
    assert_eq!(browser.text("h1"), "</script><b>A title");
    let failure = browser.text(".failure strong");
    let count = failure.strip_prefix("repeated-claims is ").and_then(|rest| rest.split(';').next());
    browser.click(".failure button:last-child");
    assert_eq!(browser.text("#count").split(' ').next(), count, "{failure}");
    assert!(browser.texts("#operations tbody tr").iter().all(|row| row.ends_with("(twice)")));

    let evidence = browser.texts(".failure button").remove(0);
    browser.click(".failure button");
    assert_eq!(browser.text("#details h3"), format!("Operation {evidence}"));
    let links = browser.texts("#details dd button");
    let [put, claims @ ..] = &links[..] else { panic!("the claim leads nowhere") };
    assert!(claims.len() >= 2 && claims.contains(&evidence), "{links:?}");
    browser.click("#details dd button");
    assert_eq!(browser.text("#details h3"), format!("Operation {put}"));
    assert!(browser.text("#details").contains("put "));
    browser.assert_no_complaints();
}

#[test]
#[ignore = "needs Chromium"]
fn a_cluster_shows_its_lost_writes_in_folded_lanes() {
    let (browser, folder) = (Browser::open(), folder_with(CLUSTER));
    browser.show(&page_in(&folder));
    let lost = browser.text(".tile.bad b");
    assert!(browser.texts("#toggles button").contains(&format!("lost {lost}")), "{lost}");
    let height = || browser.eval("$('#picture').clientHeight").as_u64().expect("a height");
    let folded = height();
    browser.click_at(&browser.eval("($('#picture').scrollIntoView(), { x: $('#picture').getBoundingClientRect().left + 8, y: $('#picture').getBoundingClientRect().top + 30 })"));
    let with_one_shard = height();
    browser.press("ss");
    assert!(folded < with_one_shard && with_one_shard < height(), "{folded}, {with_one_shard}, {}", height());

    let first_lost = browser.eval("run.operations.lost[0]");
    browser.click_at(&browser.eval(&format!("squall.locate({first_lost})")));
    let details = browser.text("#details");
    assert!(
        details.contains(&format!("#{first_lost}\n")) && details.contains("missing at the end"),
        "{details}"
    );
    browser.assert_no_complaints();
}

#[test]
#[ignore = "needs Chromium"]
fn no_label_covers_another() {
    const RECORD_LABELS: &str = "(window.labels = [], ((fillText) => {
        CanvasRenderingContext2D.prototype.fillText = function (text, x, y) {
            if (this.canvas.id === 'picture') labels.push({ text, x, y, right: x + this.measureText(text).width });
            fillText.call(this, text, x, y);
        };
    })(CanvasRenderingContext2D.prototype.fillText))";
    const COVERED: &str = "labels.filter((one) => labels.some((other) =>
        one !== other && Math.abs(one.y - other.y) < 10 && one.x < other.right && other.x < one.right))";
    let orders =
        "{ at = '3100ms', do = 'promote', node = 'b' }, { at = '3300ms', do = 'promote', node = 'b' },";
    let folder = folder_with(&QUEUE.replace(r#"{ at = "5s""#, &format!(r#"{orders} {{ at = "5s""#)));
    let browser = Browser::open();
    browser.show(&page_in(&folder));
    assert_eq!(browser.eval("run.orders.length"), 4);
    browser.eval(RECORD_LABELS);
    for width in [1280, 390] {
        browser.resize(width, 800);
        browser.settle();
        browser.eval("labels = []");
        browser.press("0");
        assert_eq!(browser.eval("labels.some(({ text }) => text.startsWith('prom'))"), true);
        assert_eq!(browser.eval(COVERED), serde_json::json!([]), "at {width} pixels");
    }
}
