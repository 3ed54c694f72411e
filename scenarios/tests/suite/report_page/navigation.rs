//! A reader finds the way through the page of a run: with the mouse, the keyboard, a finger and the address.

use std::path::Path;

use serde_json::json;

use super::browser::{Browser, DOWN, END, ENTER, ESCAPE, SHIFT, TAB, move_to};
use super::{QUEUE, folder_with, long_page_in, page_in};

/// The compressed size of the diagram: an empty one is tiny.
const DRAWN: &str = "$('#picture').toDataURL().length";
const DRAWN_BYTES_MIN: u64 = 20_000;
const IS_DIAGRAM_IN_WINDOW: &str = "$('#picture').getBoundingClientRect().top >= 0 && $('#picture').getBoundingClientRect().bottom <= innerHeight";

/// A field of the page's address.
fn in_address(browser: &Browser, name: &str) -> String {
    let value = browser.eval(&format!("new URLSearchParams(location.hash.slice(1)).get('{name}')"));
    value.as_str().unwrap_or_default().to_owned()
}

fn period(browser: &Browser) -> [f64; 2] {
    ["from", "to"].map(|name| in_address(browser, name).parse().expect("the address has the period"))
}

#[test]
#[ignore = "needs Chromium"]
fn the_mouse_selects_and_zooms_and_the_theme_is_remembered() {
    let (browser, folder) = (Browser::open(), folder_with(""));
    let page = long_page_in(&folder);
    browser.show(&page);
    assert!(browser.eval("document.title").as_str().is_some_and(|title| title.contains("passed")));
    assert!(browser.eval(DRAWN).as_u64() > Some(DRAWN_BYTES_MIN), "the picture is empty");
    for number in [1, 2_000, 4_000] {
        browser.click_at(&browser.eval(&format!("squall.locate({number})")));
        assert_eq!(browser.text("#details h3"), format!("Operation #{number}"));
    }
    browser.press("0++++++++");
    assert!(browser.text("#operations .chosen").starts_with("4000\t"), "zooming has lost the selection");

    browser.press(&format!("{ESCAPE}0"));
    let top = browser.eval("$('#picture').getBoundingClientRect().top").as_f64().expect("a place");
    let at = |x: u32| move_to(&json!({ "x": x, "y": top + 60.0 }));
    let picture = || browser.eval("$('#picture').toDataURL()");
    let before = picture();
    browser.keyboard(&[json!({ "type": "keyDown", "value": SHIFT })]);
    browser.mouse(&[at(400), json!({ "type": "pointerDown", "button": 0 }), at(500)]);
    assert!(picture() != before && in_address(&browser, "from").is_empty(), "no rectangle is drawn");
    browser.mouse(&[json!({ "type": "pointerUp", "button": 0 })]);
    browser.keyboard(&[json!({ "type": "keyUp", "value": SHIFT })]);
    let [from, to] = period(&browser);
    assert!((1.0..5.0).contains(&(to - from)), "{from} to {to}");

    let paper = || browser.eval("getComputedStyle(document.documentElement).backgroundColor");
    let light = (paper(), picture());
    browser.click("#theme");
    browser.click("#theme");
    browser.post("/refresh", &json!({}));
    browser.settle();
    assert_eq!(browser.text("#theme"), "Theme: dark");
    assert!(paper() != light.0 && picture() != light.1);
    browser.assert_no_complaints();
}

#[test]
#[ignore = "needs Chromium"]
fn the_address_the_fields_and_the_view_agree() {
    let (browser, folder) = (Browser::open(), folder_with(""));
    let page = long_page_in(&folder);
    browser.show(Path::new(&format!("{}#op=100", page.display())));
    assert_eq!(browser.text("#details h3"), "Operation #100");
    browser.press("n");
    assert_eq!(browser.text("#details h3"), format!("Operation #{}", in_address(&browser, "op")));
    assert_ne!(in_address(&browser, "op"), "100");

    browser.press(&format!("{ESCAPE}0"));
    let shown = || browser.text("#count").split(' ').next().unwrap_or_default().replace(',', "");
    let count = |test: &str| {
        browser
            .eval(&format!(
                "run.operations.key.filter((key) => {test}.test(run.operations.words[key])).length"
            ))
            .to_string()
    };
    browser.click("#key");
    browser.press("register:1");
    assert_eq!(shown(), count("/^register:1$/"));
    browser.press("*");
    let with_prefix = count("/^register:1/");
    assert!(shown() == with_prefix && with_prefix != count("/^register:1$/"));

    browser.post("/url", &json!({ "url": "about:blank" }));
    browser.post("/back", &json!({}));
    browser.settle();
    assert_eq!((browser.eval("$('#key').value"), shown()), (json!("register:1*"), with_prefix.clone()));
    browser.post("/refresh", &json!({}));
    browser.settle();
    assert_eq!((browser.eval("$('#key').value"), shown()), (json!("register:1*"), with_prefix.clone()));

    browser.click("#operations tbody tr");
    assert_eq!(browser.eval(IS_DIAGRAM_IN_WINDOW), true);
    for _ in 0..8 {
        browser.press(END);
    }
    assert_eq!(browser.eval("$$('#operations tbody tr').length").to_string(), with_prefix, "all are listed");

    browser.show(Path::new(&format!("{}#op=0&client=nobody&evidence=9&from=x&to=1", page.display())));
    assert_eq!((shown(), browser.eval("location.hash")), (count("/^/"), json!("")));
    browser.assert_no_complaints();
}

#[test]
#[ignore = "needs Chromium"]
fn the_keyboard_selects_everything_and_keeps_its_place() {
    let (browser, folder) = (Browser::open(), folder_with(QUEUE));
    browser.show(&page_in(&folder));
    let is_focused =
        |selector: &str| browser.eval(&format!("document.activeElement.matches({selector:?})")) == true;
    let tab_to = |selector: &str| {
        let presses = (1..=20).find(|_| {
            browser.press(TAB);
            is_focused(selector)
        });
        presses.unwrap_or_else(|| panic!("Tab does not reach {selector}"))
    };
    assert!(tab_to("#events tr") <= 12, "there are too many stops before the tables");
    browser.press(&format!("{DOWN}{DOWN}{ENTER}"));
    assert!(is_focused("#events tr:nth-child(3)"));
    assert_eq!(browser.eval(IS_DIAGRAM_IN_WINDOW), true);

    browser.press(ESCAPE);
    assert_eq!(tab_to("#operations tr"), 1, "a table is one stop");
    browser.press(&format!("{DOWN}{ENTER}"));
    assert!(is_focused("#operations .chosen:nth-child(2)"));
    browser.press("+");
    assert!(is_focused("#operations .chosen"), "the focus stays when the table changes");
    browser.press("d");
    assert!(is_focused("#details"));
    browser.press(&format!("{TAB}{ENTER}"));
    assert!(is_focused("#operations tr") && browser.text("#details").is_empty(), "Close returns the focus");

    let kinds = [
        ("o", "op", "Operation #"),
        ("m", "message", "Message"),
        ("b", "band", "Node "),
        ("r", "order", "Order"),
    ];
    for (key, kind, title) in kinds {
        browser.press(&format!("0{key}"));
        assert!(browser.text("#details h3").starts_with(title), "{kind}");
        let first = in_address(&browser, kind);
        browser.press("n");
        assert_ne!(in_address(&browser, kind), first, "{kind}");
        browser.press("p");
        assert_eq!(in_address(&browser, kind), first, "{kind}");
    }
    browser.press("f");
    assert!(browser.text("#details").contains("partition"));
    browser.assert_no_complaints();
}

#[test]
#[ignore = "needs Chromium"]
fn a_phone_shows_the_page_and_a_swipe_on_a_chart_scrolls_it() {
    let (browser, folder) = (Browser::open(), folder_with(QUEUE));
    browser.resize(390, 800);
    browser.devtools("Emulation.setTouchEmulationEnabled", json!({ "enabled": true }));
    browser.show(&page_in(&folder));
    assert_eq!(browser.eval("document.documentElement.scrollWidth <= innerWidth"), true);
    for canvas in ["#picture", "#latency canvas"] {
        let before = browser.eval(&format!("($('{canvas}').scrollIntoView({{ block: 'center' }}), scrollY)"));
        browser.settle();
        for (kind, y) in [("touchStart", 400), ("touchMove", 350), ("touchMove", 300), ("touchCancel", 300)] {
            let points = Vec::from_iter((kind != "touchCancel").then(|| json!({ "x": 200, "y": y })));
            browser.devtools("Input.dispatchTouchEvent", json!({ "type": kind, "touchPoints": points }));
            browser.settle();
        }
        assert!(browser.eval("scrollY").as_f64() > before.as_f64(), "a swipe on {canvas} does not scroll");
    }
    browser.assert_no_complaints();
}
