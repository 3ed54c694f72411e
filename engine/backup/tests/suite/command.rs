//! The command line: options, and the times that operators write.

use jiff::tz::TimeZone;
use squall_backup::command::{Command, Task, read, time};
use squall_backup::{Keep, Source};
use squall_node::Config;

fn parse(line: &str) -> Result<Command, String> {
    let words = line.split_whitespace().map(str::to_owned).collect();
    read(words, |arguments| {
        let mut files = |path: &str| Ok(vec![(path.to_owned(), b"dir /srv\nappendonly yes\n".to_vec())]);
        Config::from_command_line(arguments, &mut files).map_err(|error| error.to_string())
    })
}

#[test]
fn a_backup_takes_the_arguments_of_the_server() {
    let expected = |directory: &str, has_log, keep| Task::BackUp {
        source: Source {
            server: directory.to_owned(),
            directory: directory.to_owned(),
            manifest: "appendonlydir/appendonly.aof.manifest".to_owned(),
            snapshot: "dump.rdb".to_owned(),
            nodes_conf: "nodes.conf".to_owned(),
            acl_file: None,
            shared_settings_file: None,
            is_new_dataset: false,
            begins_timeline: false,
            has_log,
        },
        keep,
    };
    let by_file = parse("/etc/squall.conf --backup /b --keep 7 --limit 2kb").unwrap();
    assert_eq!(by_file.task, expected("/srv", Some(true), Some(Keep::Count(7))));
    assert_eq!((by_file.target.as_str(), by_file.bytes_per_second), ("/b", Some(2048)));
    let by_directory = parse("--backup s3://b/c --dir /data --keep 30d").unwrap();
    assert_eq!(by_directory.task, expected("/data", None, Some(Keep::Seconds(30 * 86_400))));
    assert_eq!(
        parse("--backup /b --dir /data --appendonly no").unwrap().task,
        expected("/data", Some(false), None)
    );
}

#[test]
fn mistakes_are_named() {
    for (line, what) in [
        ("--backup", "--backup needs a value"),
        ("--backup --dir /data", "--backup needs a value"),
        ("--backup /b --backup /c", "--backup is there twice"),
        ("--backup /b --restore /c --dir /d", "Usage:"),
        ("--backup /b --keep 0", "--keep 0:"),
        ("--backup /b --keep 7w", "--keep 7w:"),
        ("--backup /b --limit fast", "--limit fast:"),
        ("--backup /b --nonsense 1", "nonsense"),
        ("--restore /b", "--dir is missing"),
        ("--restore /b --dir /d --port 1", "'--port' does not go with --restore"),
        ("--restore /b --dir /d --restore-to noon", "'noon' is no time"),
        ("--restore /b --dir /d --timeline last", "--timeline last:"),
        ("--restore /b --dir /d --restore-to 5 --before-flush", "neither with a time"),
        ("--backup /b --follow --cluster a:1", "--follow does not go with --cluster"),
        ("--backup s3:bucket", "is no target"),
        ("--restore user@host:backups/cache --dir /d", "is no target"),
        ("--backup /b --interval 5", "only with --follow"),
        ("--backup /b --follow --interval 0", "--interval 0:"),
        ("--backup /b --follow --new-timeline", "--new-timeline is for one backup"),
        ("--backup /b --dry-run", "'--dry-run' goes only with"),
        ("--prune-backups /b", "--keep is missing"),
        ("--list-backups /b --keep 7", "'--keep' does not go with --list-backups"),
    ] {
        let error = parse(line).expect_err(line);
        assert!(error.contains(what), "{line}: {error}");
    }
}

#[test]
fn times_are_local_or_have_an_offset() {
    let zone = TimeZone::get("Europe/Berlin").expect("jiff knows it, or the system");
    for (text, second) in [
        ("2026-12-20 14:03:05", 1_797_771_785),
        ("2026-12-20T14:03:05", 1_797_771_785),
        ("2026-12-20T14:03:05+01:00", 1_797_771_785),
        ("2026-12-20 13:03:05Z", 1_797_771_785),
        ("1797771785", 1_797_771_785),
    ] {
        assert_eq!(time::parse(text, &zone), Ok(second), "{text}");
    }
    for (text, what) in [
        ("2026-12-20", "write it like"),
        ("", "write it like"),
        ("2026-12-20 14:03:05.5", "whole seconds"),
        ("1950-01-01 00:00:00", "before 1970"),
        ("2026-10-25 02:30:00", "the clocks were changed"),
        ("2026-03-29 02:30:00", "the clocks were changed"),
    ] {
        let error = time::parse(text, &zone).expect_err(text);
        assert!(error.contains(what), "{text}: {error}");
    }
}
