//! The offsets that the log reports.

use squall_commands::config::Config;
use squall_replication::ReplOffset;

use squall_replication::ReplId;

use super::*;
use crate::effect::{DiskResult, Effect};

const ALWAYS: SyncPolicy = SyncPolicy { fsync: AppendFsync::Always, suspended: false, is_member: true };

fn record(writer: &mut Writer, position: Position) {
    let stream = &[Bytes::from_static(b"*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n")];
    let begins_in = Some(0);
    let ends_in = Some(0);
    let position = Some(position);
    writer.record(&Recorded { stream, unlogged: &[], begins_in, ends_in, position }, None);
}

/// Starts the disk operations that are possible, and lets them succeed.
fn step(writer: &mut Writer, effects: &mut Effects) {
    writer.pump(ALWAYS, effects, Mono(0));
    while let Some(effect) = effects.pop() {
        if let Effect::Disk(request) = effect {
            let done = DiskDone { ticket: request.ticket, result: Ok(DiskResult::Done) };
            writer.disk_done(ALWAYS, effects, done, Mono(0)).expect("the disk works");
        }
    }
}

/// In a consensus group, an offset from before a rewind would count towards the majority that a write needs.
#[test]
fn offsets_that_were_given_up_do_not_count_as_written() {
    let at = |id: u8, offset| Position { id: ReplId::from_random([id; 20]), offset: ReplOffset(offset) };
    let mut effects = Effects::new(&Config::default());
    let file = effects.next_file();
    let mut writer = Writer::open(file, "log".to_owned(), 0, LogPosition::default(), Mono(0));
    record(&mut writer, at(1, 900));
    step(&mut writer, &mut effects);
    assert_eq!((writer.written_position, writer.durable_position()), (Some(at(1, 900)), Some(at(1, 900))));
    writer.forget_positions();
    record(&mut writer, at(2, 500));
    assert_eq!((writer.written_position, writer.durable_position()), (None, None));
    step(&mut writer, &mut effects);
    assert_eq!((writer.written_position, writer.durable_position()), (Some(at(2, 500)), Some(at(2, 500))));
}

#[test]
fn a_switch_during_an_append_lets_no_later_offset_count_as_durable() {
    let at = |offset| Position { id: ReplId::from_random([1; 20]), offset: ReplOffset(offset) };
    let mut effects = Effects::new(&Config::default());
    let mut writer =
        Writer::open(effects.next_file(), "first".to_owned(), 0, LogPosition::default(), Mono(0));
    record(&mut writer, at(100));
    writer.pump(ALWAYS, &mut effects, Mono(0));
    record(&mut writer, at(200));
    writer.switch(effects.next_file(), "second".to_owned());
    step(&mut writer, &mut effects);
    assert_ne!(writer.durable_position(), Some(at(200)));
    step(&mut writer, &mut effects);
    assert_eq!(writer.durable_position(), Some(at(200)));
}
