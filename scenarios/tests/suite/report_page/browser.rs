//! Chromium, which `chromedriver` controls through the WebDriver protocol.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

/// WebDriver's codes of keys.
pub(super) const TAB: &str = "\u{e004}";
pub(super) const ENTER: &str = "\u{e007}";
pub(super) const SHIFT: &str = "\u{e008}";
pub(super) const ESCAPE: &str = "\u{e00c}";
pub(super) const END: &str = "\u{e010}";
pub(super) const DOWN: &str = "\u{e015}";

/// A browser and its driver.
pub(super) struct Browser {
    driver: Child,
    session: String,
}

impl Browser {
    pub(super) fn open() -> Browser {
        let driver =
            Command::new("chromedriver").arg("--port=0").stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        let mut driver = driver.expect("chromedriver is installed (Debian: chromium-driver)");
        let output = BufReader::new(driver.stdout.take().expect("its output is read"));
        let told = output.lines().map_while(Result::ok).find(|line| line.contains("successfully on port"));
        let port = told.and_then(|line| line.trim_end_matches('.').rsplit(' ').next()?.parse::<u16>().ok());
        let port = port.expect("chromedriver says where it listens");
        let base = format!("http://127.0.0.1:{port}/session");
        let arguments = [
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
        ];
        let capabilities = json!({ "capabilities": { "alwaysMatch": {
            "browserName": "chrome",
            "goog:loggingPrefs": { "browser": "ALL" },
            "goog:chromeOptions": { "args": arguments },
        }}});
        let mut browser = Browser { driver, session: base };
        let session = browser.post("", &capabilities);
        let id = session["sessionId"].as_str().expect("a session").to_owned();
        browser.session = format!("{}/{id}", browser.session);
        browser.resize(1280, 800);
        browser
    }

    pub(super) fn post(&self, what: &str, body: &Value) -> Value {
        let url = format!("{}{what}", self.session);
        let response = ureq::post(&url).config().http_status_as_error(false).build().send_json(body);
        let answer: Value = response.expect("the driver answers").body_mut().read_json().expect("JSON");
        assert!(answer["value"]["error"].is_null(), "{what}: {answer}");
        answer["value"].clone()
    }

    /// Sends a command of Chromium's own protocol.
    pub(super) fn devtools(&self, command: &str, parameters: Value) {
        self.post("/goog/cdp/execute", &json!({ "cmd": command, "params": parameters }));
    }

    pub(super) fn resize(&self, width: u32, height: u32) {
        let metrics = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.devtools("Emulation.setDeviceMetricsOverride", metrics);
    }

    /// Opens a page as a file. Its path may end with a fragment.
    pub(super) fn show(&self, page: &Path) {
        self.post("/url", &json!({ "url": format!("file://{}", page.display()) }));
        self.settle();
    }

    /// The value of an expression, in which `$` and `$$` find one and all elements, and `run` is the page's data.
    pub(super) fn eval(&self, expression: &str) -> Value {
        let script = format!(
            "const $ = (selector) => document.querySelector(selector);
             const $$ = (selector) => [...document.querySelectorAll(selector)];
             const run = JSON.parse($('#data')?.textContent ?? null);
             return {expression}"
        );
        self.post("/execute/sync", &json!({ "script": script, "args": [] }))
    }

    pub(super) fn texts(&self, selector: &str) -> Vec<String> {
        serde_json::from_value(self.eval(&format!("$$({selector:?}).map((it) => it.innerText)")))
            .expect("texts")
    }

    pub(super) fn text(&self, selector: &str) -> String {
        self.texts(selector).join("\n")
    }

    /// Waits until the page has been drawn, and has written its address.
    pub(super) fn settle(&self) {
        let script =
            "requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(arguments[0], 110)))";
        self.post("/execute/async", &json!({ "script": script, "args": [] }));
    }

    /// Scrolls to the first element that matches, and clicks it.
    pub(super) fn click(&self, selector: &str) {
        let place = self.eval(&format!(
            "((element) => {{
                 element.scrollIntoView({{ block: 'center' }});
                 const {{ left, top, height }} = element.getBoundingClientRect();
                 return {{ x: left + 8, y: top + height / 2 }};
             }})($({selector:?}))"
        ));
        self.click_at(&place);
    }

    /// `place` has `x` and `y` within the window.
    pub(super) fn click_at(&self, place: &Value) {
        self.mouse(&[
            move_to(place),
            json!({ "type": "pointerDown", "button": 0 }),
            json!({ "type": "pointerUp", "button": 0 }),
        ]);
    }

    pub(super) fn mouse(&self, actions: &[Value]) {
        self.post(
            "/actions",
            &json!({ "actions": [{ "type": "pointer", "id": "mouse", "actions": actions }] }),
        );
        self.settle();
    }

    /// Presses and releases these keys, one after the other.
    pub(super) fn press(&self, keys: &str) {
        let strokes = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key })));
        self.keyboard(&Vec::from_iter(strokes));
    }

    pub(super) fn keyboard(&self, actions: &[Value]) {
        self.post("/actions", &json!({ "actions": [{ "type": "key", "id": "keys", "actions": actions }] }));
        self.settle();
    }

    /// Fails if a page has logged an error, or has asked for anything from a network.
    pub(super) fn assert_no_complaints(&self) {
        assert_eq!(self.post("/se/log", &json!({ "type": "browser" })), json!([]));
    }
}

pub(super) fn move_to(place: &Value) -> Value {
    let [x, y] = ["x", "y"].map(|axis| place[axis].as_f64().expect("a place").round() as i64);
    json!({ "type": "pointerMove", "duration": 0, "x": x, "y": y, "origin": "viewport" })
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = ureq::delete(&self.session).call();
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
