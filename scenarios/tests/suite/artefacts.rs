//! Files for other programs.

use squall_scenarios::report::artefacts::{FinishedRun, junit};

#[test]
fn junit_contains_failures_and_the_command_to_repeat_them() {
    let run = |seed, failures: &[&str], panicked| FinishedRun {
        halt: None,
        tested_nothing: false,
        scenario: "one & two".to_owned(),
        seed,
        seconds: 0.25,
        failures: failures.iter().map(|text| (*text).to_owned()).collect(),
        panicked,
        replay: None,
    };
    let runs = [
        run(1, &[], false),
        run(2, &["lag is <3 s", "and \u{1}more"], false),
        run(3, &["boom\u{ffff}"], true),
    ];
    insta::assert_snapshot!(junit(&runs, &[]), @r#"
    <?xml version="1.0" encoding="UTF-8"?>
    <testsuites name="squall" tests="3" skipped="0" failures="1" errors="1">
        <testsuite name="one &amp; two" tests="3" skipped="0" errors="1" failures="1" time="0.750">
            <testcase name="seed 1" classname="one &amp; two" time="0.250"/>
            <testcase name="seed 2" classname="one &amp; two" time="0.250">
                <failure message="lag is &lt;3 s">lag is &lt;3 s
    and more
    squall run one &amp; two --seed 2</failure>
            </testcase>
            <testcase name="seed 3" classname="one &amp; two" time="0.250">
                <error message="boom�">boom�
    squall run one &amp; two --seed 3</error>
            </testcase>
        </testsuite>
    </testsuites>
    "#);
}
