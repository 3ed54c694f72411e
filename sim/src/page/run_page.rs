//! The page of a run. What never changes is written here, and the script fills the empty elements.

use maud::{Html, html};
use serde_json::Value;

use super::{Page, embed_data, with_code_spans};

/// These files form one module of JavaScript. Each may use what the others define, and `main.js` starts it all.
const SCRIPT: &str = concat!(
    include_str!("script/elements.js"),
    include_str!("script/run.js"),
    include_str!("script/view.js"),
    include_str!("script/address.js"),
    include_str!("script/theme.js"),
    include_str!("script/lanes.js"),
    include_str!("script/pen.js"),
    include_str!("script/diagram.js"),
    include_str!("script/rounds.js"),
    include_str!("script/charts.js"),
    include_str!("script/selectable.js"),
    include_str!("script/selection.js"),
    include_str!("script/pointer.js"),
    include_str!("script/keyboard.js"),
    include_str!("script/list.js"),
    include_str!("script/tables.js"),
    include_str!("script/controls.js"),
    include_str!("script/findings.js"),
    include_str!("script/programs.js"),
    include_str!("script/main.js"),
);

/// The buttons beside the filter: the key that does the same, the label, and what it does.
const BUTTONS: [(&str, &str, &str); 4] =
    [("-", "−", "Zoom out"), ("+", "+", "Zoom in"), ("0", "Whole run", "Whole run"), ("?", "Keys", "Keys")];

const HELP: [(&str, &str); 14] = [
    ("← →", "move through time"),
    ("+ − 0", "zoom in, zoom out, show the whole run"),
    ("o m b", "select the next operation, message or band"),
    ("f r l", "select the next fault, order or line of output"),
    ("t", "select the next attempt of a request across shards"),
    ("n p", "select the next or previous one of the same kind"),
    ("d", "go to the details of the selection"),
    ("Esc", "clear the selection"),
    ("s", "fold or unfold the lanes of the selected band's shard, or all"),
    ("↑ ↓ Enter", "in a table or a row of buttons: move, and choose"),
    ("click on a name", "fold or unfold the lanes of its shard"),
    ("drag", "move through time"),
    ("Shift + drag", "zoom in on a period"),
    ("Ctrl + wheel", "zoom where the pointer is"),
];

/// The page of the run with this data. Texts in the data stay texts.
pub fn render(title: &str, data: &Value) -> String {
    let heading = [&data["title"], &data["name"]].map(text).into_iter().find(|text| !text.is_empty());
    let context = html! {
        (data["servers"].as_str().unwrap_or("Squall")) " · " (text(&data["name"])) " · "
        @if let Some(server) = data["server"].as_str() { (server) } @else { "seed " (data["seed"].to_string()) }
    };
    let content = html! {
        (verdict(data))
        section id="failures" aria-label="Failures" {}
        section id="transactions" aria-label="Anomalies of transactions" {}
        (programs())
        section id="anomalies" aria-label="Anomalies" {}
        (story(data))
        (tiles(data))
        (diagram())
        (output())
        div.columns { (events()) (operations()) }
        (measures(data))
        (origin(data))
        (help())
        (embed_data(data))
    };
    Page { title, context, heading: html! { (heading.unwrap_or_default()) }, content }
        .render_with(Some(SCRIPT))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn verdict(data: &Value) -> Html {
    let harms = Vec::from_iter(items(&data["harms"]).iter().map(text)).join(", ");
    let (class, label) = match (data["passed"] == true, data["inconclusive"] == true) {
        // A run that has done harm is not shown in green, although its scenario allows that harm.
        (true, _) => (if harms.is_empty() { "passed" } else { "tolerated" }, "✓ passed"),
        (false, true) => ("inconclusive", "? inconclusive"),
        (false, false) => ("failed", "✗ failed"),
    };
    html! {
        div.row.verdict {
            span id="verdict" class={ "badge " (class) } { (label) }
            @if !harms.is_empty() { span.badge.failed { (harms) } }
            button id="theme" type="button" { "Theme" }
        }
    }
}

/// What has happened, then what limits its meaning, and then how to see it again.
fn story(data: &Value) -> Html {
    let is_replayable = data["scenario"].is_string() && data["server"].is_null();
    html! {
        p.lead id="story" { (text(&data["story"])) }
        dl.caveats {
            @for caveat in items(&data["caveats"]) { dt { (text(&caveat[0])) } dd { (with_code_spans(text(&caveat[1]))) } }
        }
        section.about {
            p.soft { (with_code_spans(text(&data["about"]).trim())) }
            div.row {
                code.replay id="replay" { @if is_replayable { "squall run THIS-PAGE.html" } @else { (text(&data["replay"])) } }
                button id="copy" type="button" { "Copy" }
            }
        }
    }
}

fn tiles(data: &Value) -> Html {
    html! {
        section.tiles aria-label="Key figures" {
            @for tile in items(&data["tiles"]) {
                div.tile.bad[tile["is_bad"] == true] title=(text(&tile["meaning"])) {
                    b { (text(&tile["amount"])) } " " span { (text(&tile["label"])) }
                }
            }
        }
    }
}

fn programs() -> Html {
    html! {
        section.card id="programs" hidden {
            h2 { "Programs" }
            div.wide { (empty_table("", &["program", "what it did", "longest outage", "how it ended"])) }
        }
    }
}

fn diagram() -> Html {
    html! {
        section.card id="diagram" aria-label="Space-time diagram" {
            div.controls {
                div.row id="toggles" role="toolbar" aria-label="What to show" {}
                // The address restores the fields, so the browser must not.
                div.row.soft {
                    label {
                        "Key "
                        input id="key" type="search" list="known-keys" placeholder="name or prefix*" size="17"
                            spellcheck="false" autocapitalize="none" autocomplete="off";
                    }
                    datalist id="known-keys" {}
                    @for (id, name) in [("client", "Client"), ("node", "Node"), ("evidence", "Evidence of")] {
                        label { (name) " " select id=(id) autocomplete="off" { option value="" { "any" } } }
                    }
                }
                div.row id="zoom" role="toolbar" aria-label="Zoom" {
                    @for (key, label, name) in BUTTONS {
                        button type="button" data-key=(key) aria-label=(name) title={ (name) " (" (key) ")" } { (label) }
                    }
                }
            }
            div id="drawing" {
                canvas id="overview" aria-hidden="true" {}
                canvas id="picture" tabindex="0" role="application"
                    aria-label="A lane for each node and client. The question mark lists the keys." {}
                p.legend id="legend" {}
                div id="charts" {}
                div id="tip" hidden {}
            }
            aside id="details" tabindex="-1" aria-live="polite" aria-label="Details" hidden {}
        }
    }
}

fn output() -> Html {
    html! {
        section.card id="output" hidden {
            h2 { "Output " select id="printer" aria-label="Program" autocomplete="off" {} }
            p.hint { "Choose a line to show its time in the diagram. " span id="omitted" {} }
            div.list { (empty_table("lines", &["at", "line"])) }
        }
    }
}

fn events() -> Html {
    html! {
        section.card {
            h2 { "Events" }
            p.hint { "Faults, orders, changes of role and the servers' logs. Choose one to show it in the diagram." }
            div.list { (empty_table("events", &["at", "where", "what"])) }
        }
    }
}

fn operations() -> Html {
    html! {
        section.card {
            h2 { "Operations " span.hint id="count" {} }
            p.hint { "Those within the filter and the visible period, by their start." }
            div.list { (empty_table("operations", &["#", "at", "client", "command", "node", "reply"])) }
        }
    }
}

fn empty_table(id: &str, columns: &[&str]) -> Html {
    html! {
        table id=[(!id.is_empty()).then_some(id)] {
            thead { tr { @for column in columns { th { (column) } } } }
            tbody {}
        }
    }
}

fn measures(data: &Value) -> Html {
    let measures = items(&data["measures"]);
    html! {
        @if !measures.is_empty() {
            section.card {
                h2 { "All measures" }
                table id="measures" {
                    @for measure in measures {
                        tr.bad[measure["is_bad"] == true] {
                            @for column in ["name", "amount", "meaning"] { td { (text(&measure[column])) } }
                        }
                    }
                }
            }
        }
    }
}

fn origin(data: &Value) -> Html {
    html! {
        @if let Some(scenario) = data["scenario"].as_str() {
            details.card { summary { "The scenario" } pre { (scenario) } }
        }
        footer {
            @if let Some(version) = data["version"].as_str() { "squall " (version) ". " }
            @if data["server"].is_string() {
                "Run with real processes: the run is not reproducible."
            } @else {
                "Trace " code { (text(&data["trace"])) } ". "
                "The same scenario, seed and commit give the same run, byte for byte."
            }
            @if let Some(count @ 1..) = data["left_out"].as_u64() {
                " " (count) " later messages and events are left out of this page."
            }
        }
    }
}

fn help() -> Html {
    html! {
        dialog id="help" aria-label="Keys" {
            h2 { "Keys" }
            dl { @for (keys, effect) in HELP { dt { (keys) } dd { (effect) } } }
            form method="dialog" { button { "Close" } }
        }
    }
}
