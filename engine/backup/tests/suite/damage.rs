//! Whatever is altered, cut off or missing in a target is found out, and never restored.

use squall_backup::{BackupError, Key, RestorePoint, RestoreRequest};

use crate::log::{Log, command, load};
use crate::machine::{Machine, on_machine};

const KEY: &str = "1111111111111111222222222222222233333333333333334444444444444444";

async fn two_backups(machine: &Machine) {
    let mut log = Log::begin(machine);
    for _ in 0..2 {
        log.write(2);
        machine.back_up().await.unwrap();
    }
}

/// Whether every backup is whole, by a full check.
async fn all_are_whole(machine: &Machine) -> bool {
    let verified = machine.verify().await;
    verified.len() == 2 && verified.iter().all(|verified| verified.result.is_ok())
}

#[test]
#[ignore = "slow"]
fn damage_at_every_byte_is_found_out() {
    for key in [None, Key::parse(KEY)] {
        damage_each_byte(key);
    }
}

fn damage_each_byte(key: Option<Key>) {
    on_machine(async |mut machine| {
        machine.key = key;
        two_backups(&machine).await;
        assert!(all_are_whole(&machine).await);
        for path in machine.files("target") {
            let whole = machine.read(&path).unwrap();
            for at in 0..whole.len() {
                let mut altered = whole.clone();
                altered[at] ^= 1 << (at % 8);
                for damaged in [&altered[..], &whole[..at]] {
                    machine.write(&path, damaged);
                    // zstd has bits without a meaning, so a piece may still have its content.
                    let is_whole = all_are_whole(&machine).await;
                    let may_be_whole =
                        path.contains("pieces") && machine.key.is_none() && damaged.len() == whole.len();
                    assert!(!is_whole || may_be_whole, "byte {at} of {path}");
                    // Without the note that the check has left.
                    machine.remove("target/damaged");
                    let restored = machine.restore("r", None).await;
                    match restored {
                        // The newest backup does not need this file.
                        Ok(_) => assert_eq!(load(&machine, "r"), [0, 1, 2, 3], "byte {at} of {path}"),
                        Err(error) => {
                            assert!(!is_whole && matches!(error, BackupError::Damaged(_)), "{path}: {error}")
                        }
                    }
                    machine.remove("r");
                }
            }
            machine.write(&path, &whole);
        }
        assert!(all_are_whole(&machine).await);
    });
}

/// A backup that is interrupted before its last step does not exist. The next one uses what was copied.
#[test]
fn an_interrupted_backup_does_not_exist() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        log.write(1);
        machine.back_up().await.unwrap();
        let index = machine.files("target/backups").pop().unwrap();
        machine.remove(&index);
        machine.write("target/pieces/0123.part", b"half");
        assert!(machine.list().await.is_empty());
        let made = machine.back_up().await.unwrap();
        assert_eq!(made.written_bytes, 0);
    });
}

/// With one name for both, a late write or removal of one backup's index would hit the other backup.
#[test]
fn simultaneous_backups_of_the_same_files_have_different_names() {
    on_machine(async |machine| {
        Log::begin(&machine).write(1);
        let first = machine.back_up().await.unwrap();
        // The second backup finds the target as it was just before the first one has written its index.
        machine.remove(&format!("target/backups/{}", first.name));
        assert!(machine.list().await.is_empty());
        assert_ne!(machine.back_up().await.unwrap().name, first.name);
    });
}

/// A restore that is interrupted leaves a directory in which no server starts.
#[test]
fn an_interrupted_restore_leaves_nothing_to_start_from() {
    on_machine(async |machine| {
        two_backups(&machine).await;
        let pieces = machine.files("target/pieces");
        for path in &pieces {
            let whole = machine.read(path).unwrap();
            // The size is right, so the damage is found when the piece is read.
            machine.write(path, &vec![0; whole.len()]);
            if machine.restore("r", None).await.is_err() {
                let manifest = String::from_utf8(machine.read("r/log/a.manifest").unwrap()).unwrap();
                let base = manifest.split(' ').nth(1).unwrap();
                assert_eq!(machine.read(&format!("r/log/{base}")), None, "{manifest}");
                let other_time = machine.restore("r", Some(1)).await;
                assert!(
                    matches!(other_time, Err(BackupError::Failed(why)) if why.contains("another restore"))
                );
            }
            machine.remove("r");
            machine.write(path, &whole);
        }
    });
}

/// What an interrupted restore has written is not read from the target again.
#[test]
fn a_restore_goes_on_where_it_stopped() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        log.write(2);
        log.rewrite();
        log.write(2);
        machine.back_up().await.unwrap();
        let pieces = machine.files("target/pieces");
        let whole: Vec<_> = pieces.iter().map(|path| machine.read(path).unwrap()).collect();
        let damage = |path: &String, whole: &Vec<u8>| machine.write(path, &vec![0; whole.len()]);
        let mut interrupted = 0;
        for (last, content) in pieces.iter().zip(&whole) {
            damage(last, content);
            if machine.restore("r", None).await.is_err() {
                interrupted += 1;
                // If the log was damaged, the base has been written.
                if machine.read("r/log/a.2.base").is_some_and(|base| !base.is_empty()) {
                    pieces.iter().zip(&whole).for_each(|(path, whole)| damage(path, whole));
                }
                machine.write(last, content);
                machine.remove("target/damaged");
                machine.restore("r", None).await.unwrap();
                assert_eq!(load(&machine, "r"), [0, 1, 2, 3]);
                assert!(!machine.files("r").iter().any(|path| path.contains("under-way")));
            }
            machine.remove("r");
            pieces.iter().zip(&whole).for_each(|(path, whole)| machine.write(path, whole));
        }
        assert_eq!(interrupted, 2, "the dataset has a base and a log");
        // Other files are never overwritten.
        machine.write("r/mine", b"precious");
        let refused = machine.restore("r", None).await;
        assert!(matches!(refused, Err(BackupError::Failed(why)) if why.contains("not empty")));
    });
}

/// A piece that was found damaged is written again by the next backup, if the server still has it.
#[test]
fn the_next_backup_replaces_a_damaged_piece() {
    on_machine(async |machine| {
        two_backups(&machine).await;
        for path in machine.files("target/pieces") {
            machine.write(&path, &vec![0; machine.read(&path).unwrap().len()]);
        }
        assert!(!all_are_whole(&machine).await);
        let refused = machine.restore("r", None).await;
        assert!(matches!(refused, Err(BackupError::Damaged(_))));
        machine.back_up().await.unwrap();
        machine.restore("r", None).await.unwrap();
        assert_eq!(load(&machine, "r"), [0, 1, 2, 3]);
    });
}

#[test]
fn damage_that_only_a_restore_has_found_is_repaired_too() {
    on_machine(async |machine| {
        two_backups(&machine).await;
        let mut refusals = 0;
        for path in machine.files("target/pieces") {
            machine.write(&path, &vec![0; machine.read(&path).unwrap().len()]);
            let restored = machine.restore("r", None).await;
            refusals += usize::from(matches!(restored, Err(BackupError::Damaged(_))));
            machine.remove("r");
            machine.back_up().await.unwrap();
            machine.restore("r", None).await.unwrap();
            assert_eq!(load(&machine, "r"), [0, 1, 2, 3]);
            machine.remove("r");
        }
        assert!(refusals > 0);
    });
}

/// After a loss of power a server cuts off what was not durable, and goes on differently.
#[test]
fn a_log_that_was_cut_is_copied_again() {
    // A small piece at the end is read again in any case, a large one is not.
    for len in [1, 3 << 20] {
        on_machine(async |machine| {
            let log = Log::begin(&machine);
            let durable = machine.read(&log.current()).unwrap();
            for digit in ["1", "2"] {
                machine.write(&log.current(), &durable);
                machine.append(&log.current(), command(&digit.repeat(len)).as_bytes());
                machine.back_up().await.unwrap();
                machine.append(&log.current(), command("3").as_bytes());
            }
            machine.back_up().await.unwrap();
            machine.restore("r", None).await.unwrap();
            assert!(machine.read("r/log/a.1.incr") == machine.read(&log.current()));
        });
    }
}

#[test]
fn a_base_that_cannot_be_loaded_is_not_backed_up() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        log.write(2);
        log.rewrite();
        machine.append("data/log/a.2.base", b"\0\0\0\0");
        let refusal = machine.back_up().await.unwrap_err().to_string();
        assert!(refusal.contains("a.2.base is damaged"), "{refusal}");
        assert!(machine.list().await.is_empty());
    });
}

#[test]
fn a_new_file_system_counts_as_empty() {
    on_machine(async |machine| {
        two_backups(&machine).await;
        machine.write("r/lost+found/inode", b"");
        machine.restore("r", None).await.unwrap();
        assert_eq!(load(&machine, "r"), [0, 1, 2, 3]);
    });
}

#[test]
fn an_encrypted_backup_shows_nothing_and_needs_its_key() {
    on_machine(async |mut machine| {
        let mut log = Log::begin(&machine);
        log.write(1);
        let plain = machine.back_up().await.unwrap();
        let plain_objects = machine.files("target");
        machine.key = Key::parse(KEY);
        let refusal = machine.restore("r", None).await.unwrap_err().to_string();
        assert!(refusal.contains(&plain.name) && refusal.contains("is not encrypted"), "{refusal}");
        assert!(machine.verify().await[0].result.is_err(), "a verification judges as the restore does");

        machine.back_up().await.unwrap();
        let is_encrypted = |path: &String| !plain_objects.contains(path);
        let encrypted: Vec<String> = machine.files("target").into_iter().filter(is_encrypted).collect();
        assert_eq!(encrypted.len(), 2, "an index and a piece: {encrypted:?}");
        for path in encrypted {
            let content = String::from_utf8_lossy(&machine.read(&path).unwrap()).into_owned();
            assert!(!content.contains("PUSH") && !content.contains("manifest"), "{path}");
            assert!(
                plain_objects.iter().all(|plain| plain[..40] != path[..40]),
                "{path} has the name of its content"
            );
        }
        machine.restore("r", None).await.unwrap();
        assert_eq!(load(&machine, "r"), [0]);

        for (key, why) in [(None, "--key-file"), (Key::parse(&KEY.replace('1', "5")), "another key")] {
            machine.key = key;
            for refusal in [machine.back_up().await.err(), machine.restore("other", None).await.err()] {
                assert!(
                    matches!(&refusal, Some(BackupError::Refused(text)) if text.contains(why)),
                    "{refusal:?}"
                );
            }
        }
    });
}

#[test]
fn an_old_index_under_a_later_name_is_not_restored() {
    for (part, later) in [("19700101T", "19700102T"), ("Z-1-", "Z-3-")] {
        on_machine(async |mut machine| {
            machine.key = Key::parse(KEY);
            two_backups(&machine).await;
            let old = machine.files("target/backups").remove(0);
            machine.write(&old.replace(part, later), &machine.read(&old).unwrap());
            let verified = machine.verify().await;
            let damaged: Vec<_> = verified.iter().filter(|backup| backup.result.is_err()).collect();
            assert!(damaged.len() == 1 && damaged[0].name.contains(later), "{verified:?}");
            let request = RestoreRequest::to(RestorePoint::Backup(damaged[0].name.clone()));
            let refusal = machine.restore_as("r", &request).await.unwrap_err().to_string();
            assert!(refusal.contains("another name"), "{refusal}");
        });
    }
}

#[test]
fn an_index_cannot_make_a_restore_write_outside_of_its_folder() {
    on_machine(async |machine| {
        two_backups(&machine).await;
        let path = machine.files("target/backups").remove(1);
        let stored = machine.read(&path).unwrap();
        let text = zstd::decode_all(&stored[..]).unwrap_or(stored);
        let mut index: serde_json::Value = serde_json::from_slice(&text).unwrap();
        index["datasets"][0]["manifest"] = "../elsewhere/appendonly.aof.manifest".into();
        let forged = index.to_string();

        // The name of an index ends with the beginning of its hash.
        let old_hash = path.rsplit('-').next().unwrap().split('.').next().unwrap();
        let digest = ring::digest::digest(&ring::digest::SHA256, forged.as_bytes());
        let hash: String = digest.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        machine.remove(&path);
        machine.write(&path.replace(old_hash, &hash[..old_hash.len()]), forged.as_bytes());

        let damaged = machine.verify().await.into_iter().find(|backup| backup.result.is_err()).unwrap();
        let request = RestoreRequest::to(RestorePoint::Backup(damaged.name));
        let refusal = machine.restore_as("r", &request).await.unwrap_err().to_string();
        assert!(refusal.contains("leads out of the folder"), "{refusal}");
    });
}

#[test]
fn frequent_rewrites_are_not_taken_for_missing_files() {
    on_machine(async |machine| {
        Log::begin(&machine).write(2);
        let changes_of_manifest = &machine.disk.1;
        changes_of_manifest.set(12);
        machine.back_up().await.unwrap();

        let failure = async || machine.back_up().await.expect_err("the backup fails").to_string();
        changes_of_manifest.set(u32::MAX);
        assert!(failure().await.contains("rewrites its append-only file so often"));
        changes_of_manifest.set(0);
        machine.remove("data/log/a.1.base");
        assert!(failure().await.contains("names files that do not exist"));
    });
}
