//! The pages of variants, studies and searches.

use serde_json::json;

use super::browser::Browser;
use super::{folder_with, squall};

const PAIR: &str = r#"
compatible = "redis"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
server = { save = "", repl-diskless-sync-delay = 0 }
clients = [{ name = "w", count = 2, work = { kind = "appends", rate = 20, write_to = ["a", "b"], timeout = "300ms" } }]
fault = [{ at = "2s", for = "3s", fault = "partition", left = ["a", "w1"], right = ["*"] }]
operator = [{ at = "3s", do = "promote", node = "b" }, { at = "5s", do = "replicate", node = "a", of = "b" }]
faults = { duration = "7s" }
expect = [{ measure = "lost-writes", at_most = 0 }]
"#;

const VARIANTS: &str = r#"
[variant.as-it-is]
[variant.wait]
clients.work.wait = { replicas = 1, within = "100ms" }
[variant.distant]
links.latency = "20ms"
"#;

const FITS_THE_WINDOW: &str = "document.documentElement.scrollWidth <= innerWidth";

#[test]
#[ignore = "needs Chromium"]
fn variants_show_their_verdicts_first_and_their_costs_in_one_unit() {
    let (browser, folder) = (Browser::open(), folder_with(&[PAIR, VARIANTS].concat()));
    squall(folder.path(), "run scenario.toml --seeds 1..2 --report page.html");
    browser.show(&folder.path().join("page.html"));
    let column = |heading: &str| {
        let position = browser.texts(".variants th").iter().position(|text| text == heading).expect(heading);
        browser.texts(&format!(".variants td:nth-child({})", position + 1))
    };
    assert_eq!(column("expectations"), ["FAILED", "met", "FAILED"]);
    for (heading, unit) in [("latency p50 before", "ms"), ("longest outage", "s")] {
        let cells = column(heading);
        assert!(cells.iter().all(|cell| cell.split_whitespace().nth(1) == Some(unit)), "{cells:?}");
    }
    let caveats = browser.text(".caveats");
    assert!(
        caveats.contains("differs\nas-it-is, wait, distant: a former primary became a replica"),
        "{caveats}"
    );
    for width in [1280, 390] {
        browser.resize(width, 800);
        let are_in_sight = "$$('.variants td:nth-child(2)').map((cell) => cell.getBoundingClientRect())
            .every(({ right, bottom }) => right < innerWidth - 20 && bottom < innerHeight)";
        assert_eq!(
            [are_in_sight, FITS_THE_WINDOW].map(|test| browser.eval(test)),
            [true, true],
            "at {width} pixels"
        );
    }
    browser.assert_no_complaints();
}

#[test]
#[ignore = "needs Chromium"]
fn a_study_and_a_search_link_their_tables_and_fit_a_phone() {
    let (browser, folder) = (Browser::open(), folder_with(&PAIR.replace("at_most = 0", "at_most = 100")));
    squall(
        folder.path(),
        "study ./scenario.toml --seeds 1 --vary clients.work.rate=5,10 --measure failover --out study",
    );
    squall(folder.path(), "study ./scenario.toml --seeds 1 --largest clients.work.rate=5..6 --out search");
    browser.resize(390, 800);
    for name in ["search", "study"] {
        let out = folder.path().join(name);
        browser.show(&out.join("index.html"));
        browser.eval("$$('details').forEach((details) => { details.open = true; })");
        assert_eq!(browser.eval(FITS_THE_WINDOW), true, "{name}");
        let files = std::fs::read_dir(&out).expect("the folder is written").flatten();
        let names = files.map(|file| file.file_name().to_string_lossy().into_owned());
        let tables = Vec::from_iter(names.filter(|name| name.ends_with(".csv")));
        assert!(!tables.is_empty());
        for table in tables {
            assert_eq!(
                browser.eval(&format!("$$('a[href=\"{table}\"]').length > 0")),
                json!(true),
                "{table}"
            );
        }
    }
    assert!(
        browser.text("caption").contains("(s)") || browser.text("caption").contains("(ms)"),
        "the table has no unit"
    );
    browser.assert_no_complaints();
}
