//! The graph of LATENCY GRAPH.

use squall_commands::administration::latency::{DelayHistory, draw_graph};

#[test]
fn latency_graph_scales_between_minimum_and_maximum() {
    let samples = [(40, 100), (70, 400), (85, 800), (100, 450)].into_iter().collect();
    let text = draw_graph("command", &DelayHistory { samples, max_ms: 900 }, 100);
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines[0], "command - high 800 ms, low 100 ms (all time high 900 ms)");
    assert_eq!(lines[2..7], ["  #", "  |", " #|#", "_|||", ""]);
    assert_eq!(lines[7..], ["1310", "m05s", " ss"]);
}
