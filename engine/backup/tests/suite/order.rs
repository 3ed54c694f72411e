//! Several servers share a target. Ancestry decides which backup has the newest state, and which ones retention keeps.

use squall_backup::{BackupError, Keep, Made, Reason, Source, back_up, remove_old};

use crate::log::{Log, command, load};
use crate::machine::{Machine, on_machine};

/// A server whose log names replication ids and offsets, but no times. Its directory has its name.
struct Server<'a> {
    machine: &'a Machine,
    name: &'static str,
}

impl<'a> Server<'a> {
    fn start(machine: &'a Machine, name: &'static str) -> Server<'a> {
        let server = Server { machine, name };
        machine.write(&format!("{name}/log/a.manifest"), b"file a.1.incr seq 1 type i\n");
        server.forget_log();
        server
    }

    /// After a rewrite, the files name no earlier id.
    fn forget_log(&self) {
        self.machine.write(&format!("{}/log/a.1.incr", self.name), b"");
    }

    /// A write whose value is its offset.
    fn write(&self, id: &str, offset: u32) {
        let group = format!("#SYNCED:{:016}\r\n#ID:{id}\r\n{}#AT:{offset}:", 0, command(&offset.to_string()));
        let text = format!("{group}{:016x}\r\n", checksum(&group));
        self.machine.append(&format!("{}/log/a.1.incr", self.name), text.as_bytes());
    }

    /// Makes the server a member of the group whose id repeats this digit.
    fn join_group(&self, digit: &str) {
        let text = format!("group {}\n", digit.repeat(32));
        self.machine.write(&format!("{}/group.conf", self.name), text.as_bytes());
    }

    async fn back_up(&self, begins_timeline: bool) -> Made {
        let machine = self.machine;
        let name = self.name.to_owned();
        let source = Source { server: name.clone(), directory: name, begins_timeline, ..machine.source() };
        back_up(&machine.repository(machine.target()), &source, &machine.pace()).await.unwrap()
    }

    /// A backup with `--keep 1`. Returns why it is passed over.
    async fn cron(&self) -> Option<Reason> {
        self.machine.wait(3_600);
        let made = self.back_up(false).await;
        remove_old(&self.machine.repository(self.machine.target()), Keep::Count(1), &made).await.unwrap();
        made.passed_over.map(|passed_over| passed_over.reason)
    }
}

/// The CRC-64 of RDB files, bit by bit.
fn checksum(text: &str) -> u64 {
    let shift = |crc: u64, _| (crc >> 1) ^ ((crc & 1) * 0x95ac_9329_ac4b_c9b5);
    text.bytes().fold(0, |crc, byte| (0..8).fold(crc ^ u64::from(byte), shift))
}

/// A replication id as in a group or a cluster.
fn id(digit: &str) -> String {
    digit.repeat(40)
}

fn id_after_promotions(digit: &str, promotions: u32) -> String {
    format!("{}5c0a11d{promotions:06x}0", digit.repeat(26))
}

async fn last_restored_write(machine: &Machine) -> u32 {
    machine.remove("r");
    machine.restore("r", None).await.unwrap();
    *load(machine, "r").last().unwrap()
}

#[test]
fn a_dead_primary_stays_behind_its_successor_through_rewrites_and_retention() {
    on_machine(async |machine| {
        let old = Server::start(&machine, "old");
        let successor = Server::start(&machine, "successor");
        old.write(&id("a"), 9_000);
        successor.write(&id("a"), 100);
        successor.cron().await;
        for offset in 101..104 {
            successor.forget_log();
            successor.write(&id("b"), offset);
            assert_eq!(successor.cron().await, None);
            for _ in 0..2 {
                assert_eq!(old.cron().await, Some(Reason::ReplacedHistory));
            }
            assert_eq!(last_restored_write(&machine).await, offset);
        }
    });
}

#[test]
fn promotions_order_histories_that_have_no_id_in_common() {
    on_machine(async |machine| {
        let restarted = Server::start(&machine, "restarted");
        let successor = Server::start(&machine, "successor");
        restarted.write(&id_after_promotions("a", 0), 9_000);
        successor.write(&id_after_promotions("b", 1), 101);
        assert_eq!(restarted.cron().await, None);
        assert_eq!(successor.cron().await, None);
        assert_eq!(restarted.cron().await, Some(Reason::ReplacedHistory));

        // The operator decides that the promotion was a mistake.
        restarted.back_up(true).await;
        assert_eq!(restarted.cron().await, None);
        assert_eq!(successor.cron().await, Some(Reason::EarlierTimeline));
        assert_eq!(last_restored_write(&machine).await, 9_000);
    });
}

#[test]
fn both_backups_stay_until_their_order_is_known() {
    on_machine(async |machine| {
        let dead = Server::start(&machine, "dead");
        let running = Server::start(&machine, "running");
        dead.write(&id("a"), 9_000);
        dead.cron().await;
        for offset in 101..104 {
            running.write(&id("b"), offset);
            assert_eq!(running.cron().await, None);
        }
        let reasons = machine.list().await.into_iter().map(|listed| listed.passed_over.map(|it| it.reason));
        assert_eq!(Vec::from_iter(reasons), [Some(Reason::UnknownOrder), None]);
        assert_eq!(dead.cron().await, Some(Reason::UnknownOrder));
        assert_eq!(last_restored_write(&machine).await, 103);
        assert_eq!(machine.restore("other", None).await.unwrap().alternatives.len(), 1);

        dead.write(&id("b"), 103);
        dead.cron().await;
        assert_eq!(machine.list().await.len(), 1);
    });
}

#[test]
fn a_primary_leads_again_when_a_promoted_replica_has_returned_to_it() {
    on_machine(async |machine| {
        let primary = Server::start(&machine, "primary");
        let replica = Server::start(&machine, "replica");
        let first = id_after_promotions("a", 0);
        replica.write(&first, 100);
        replica.write(&id_after_promotions("b", 1), 101);
        replica.cron().await;
        // The replica always lags, so its own backups never lead.
        for offset in [200, 300, 400] {
            primary.write(&first, offset);
            primary.cron().await;
            replica.write(&first, offset - 1);
            replica.cron().await;
        }
        assert_eq!(last_restored_write(&machine).await, 400);
    });
}

#[test]
fn a_server_whose_machine_changes_its_name_leaves_no_backups_behind() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        let repository = machine.repository(machine.target());
        for container in ["one", "two", "three"] {
            log.write(1);
            let source = Source { server: container.to_owned(), ..machine.source() };
            let made = back_up(&repository, &source, &machine.pace()).await.unwrap();
            remove_old(&repository, Keep::Count(1), &made).await.unwrap();
        }
        assert_eq!(machine.list().await.len(), 1);
    });
}

#[test]
fn the_timeline_of_a_rehearsal_is_abandoned_for_good() {
    on_machine(async |machine| {
        let real = Server { machine: &machine, name: "data" };
        let rehearsal = Server { machine: &machine, name: "rehearsal" };
        let mut log = Log::begin(&machine);
        log.keeps = false;
        real.back_up(false).await;
        machine.restore("rehearsal", None).await.unwrap();
        machine.append("rehearsal/log/a.1.incr", format!("{}#TS:1005\r\n", command("77")).as_bytes());
        rehearsal.back_up(false).await;
        for _ in 0..5 {
            log.write(1);
            machine.wait(1);
        }
        assert!(real.back_up(false).await.behind.is_some());
        log.rewrite();
        assert_eq!(real.back_up(true).await.behind, None);
        machine.restore("r", Some(1_001)).await.unwrap();
        assert_eq!(load(&machine, "r"), [0, 1]);

        assert_eq!(real.cron().await, None);
        assert_eq!(rehearsal.cron().await, Some(Reason::EarlierTimeline));
        assert_eq!(last_restored_write(&machine).await, 4);
    });
}

#[test]
fn a_restored_server_that_has_died_before_its_first_backup_displaces_nothing() {
    on_machine(async |machine| {
        let replica = Server::start(&machine, "replica");
        replica.write(&id_after_promotions("a", 0), 100);
        replica.cron().await;
        machine.restore("abandoned", None).await.unwrap();
        machine.wait(60);
        machine.restore("restored", None).await.unwrap();
        let restored_at = machine.unix_seconds.get();
        let id = |digit: &str, promotions: u32| {
            format!("{}{restored_at:08x}5c0a11d{promotions:06x}2", digit.repeat(18))
        };
        let abandoned = Server { machine: &machine, name: "abandoned" };
        let restored = Server { machine: &machine, name: "restored" };
        restored.write(&id("b", 0), 9_000);
        replica.write(&id("c", 1), 101);
        for _ in 0..2 {
            assert_eq!(replica.cron().await, None);
            assert_eq!(restored.cron().await, Some(Reason::ReplacedHistory));
            assert_eq!(abandoned.cron().await, Some(Reason::EarlierTimeline));
            assert_eq!(last_restored_write(&machine).await, 101);
        }
    });
}

#[test]
fn a_replica_that_was_rebuilt_from_a_backup_does_not_displace_its_primary() {
    on_machine(async |machine| {
        let primary = Server::start(&machine, "primary");
        primary.write(&id("a"), 100);
        primary.cron().await;
        machine.restore("replica", None).await.unwrap();
        let replica = Server { machine: &machine, name: "replica" };
        replica.write(&id("a"), 200);
        replica.cron().await;
        primary.write(&id("a"), 300);
        assert_eq!(primary.cron().await, None);
        assert_eq!(replica.cron().await, Some(Reason::FewerWrites));
    });
}

#[test]
fn a_replica_that_restarts_as_a_primary_does_not_hide_the_primary_that_goes_on() {
    on_machine(async |machine| {
        let primary = Server::start(&machine, "primary");
        let restarted = Server::start(&machine, "restarted");
        restarted.write(&id_after_promotions("a", 1), 100);
        restarted.write(&id_after_promotions("b", 1), 101);
        restarted.cron().await;
        // Without times in the log, it takes two backups to show that a server still takes writes.
        for offset in [200, 300] {
            primary.write(&id_after_promotions("a", 1), offset);
            primary.cron().await;
        }
        assert_eq!(last_restored_write(&machine).await, 300);
    });
}

#[test]
fn the_last_backup_of_a_timeline_stays_until_the_restored_server_has_written_after_it() {
    on_machine(async |machine| {
        let successor = Server::start(&machine, "successor");
        successor.write(&id("a"), 100);
        successor.cron().await;
        machine.restore("restored", None).await.unwrap();
        let restored = Server { machine: &machine, name: "restored" };
        restored.write(&id("b"), 200);
        successor.write(&id("c"), 300);
        let last = successor.back_up(false).await.name;
        let is_kept = async || {
            let listed = squall_backup::list(&machine.repository(machine.target())).await.unwrap();
            listed.iter().any(|backup| backup.name == last)
        };
        for _ in 0..3 {
            restored.cron().await;
            assert!(is_kept().await);
        }
        restored.write(&id("b"), 400);
        restored.cron().await;
        assert!(!is_kept().await);
    });
}

#[test]
fn a_promoted_replica_that_has_died_does_not_remove_the_last_backup_of_its_primary() {
    on_machine(async |machine| {
        let primary = Server::start(&machine, "primary");
        let promoted = Server::start(&machine, "promoted");
        promoted.write(&id_after_promotions("b", 1), 101);
        promoted.cron().await;
        primary.write(&id_after_promotions("a", 0), 500);
        let last = primary.back_up(false).await.name;
        promoted.cron().await;
        promoted.cron().await;
        let listed = squall_backup::list(&machine.repository(machine.target())).await.unwrap();
        assert!(listed.iter().any(|backup| backup.name == last));
    });
}

#[test]
fn a_replaced_primary_that_was_backed_up_since_keeps_its_last_backup_until_it_rejoins() {
    on_machine(async |machine| {
        let primary = Server::start(&machine, "primary");
        let promoted = Server::start(&machine, "promoted");
        let promoted_id = id_after_promotions("b", 1);
        promoted.write(&promoted_id, 101);
        promoted.cron().await;
        primary.write(&id_after_promotions("a", 0), 500);
        let last = primary.back_up(false).await.name;
        for offset in 102..106 {
            promoted.write(&promoted_id, offset);
            promoted.cron().await;
        }
        let listed = squall_backup::list(&machine.repository(machine.target())).await.unwrap();
        assert!(listed.iter().any(|backup| backup.name == last));

        primary.write(&promoted_id, 105);
        primary.cron().await;
        assert_eq!(machine.list().await.len(), 1);
    });
}

#[test]
fn a_replica_that_has_missed_two_promotions_leads_after_its_own() {
    on_machine(async |machine| {
        let dead = Server::start(&machine, "dead");
        let survivor = Server::start(&machine, "survivor");
        survivor.write(&id_after_promotions("a", 0), 100);
        dead.write(&id_after_promotions("a", 0), 100);
        dead.write(&id_after_promotions("b", 1), 200);
        dead.write(&id_after_promotions("c", 2), 300);
        dead.cron().await;
        for offset in 101..104 {
            survivor.write(&id_after_promotions("d", 1), offset);
            assert_eq!(survivor.cron().await, None);
        }
        assert_eq!(dead.cron().await, Some(Reason::UnknownOrder));
        assert_eq!(last_restored_write(&machine).await, 103);
    });
}

#[test]
fn a_dead_member_of_a_restored_group_stays_behind_a_later_term() {
    let id_of_term = |term: u64| format!("{term:016x}{}", "b".repeat(24));
    for has_written in [true, false] {
        on_machine(async |machine| {
            let successor = Server::start(&machine, "successor");
            successor.write(&id("a"), 100);
            successor.cron().await;
            machine.restore("restored", None).await.unwrap();
            let restored = Server { machine: &machine, name: "restored" };
            restored.join_group("b");
            if has_written {
                restored.write(&id_of_term(1), 9_000);
            }
            // No file of the successor names the first term.
            successor.join_group("b");
            for term in [4, 5] {
                successor.write(&id_of_term(term), 200 + term as u32);
                assert_eq!(successor.cron().await, None);
                for _ in 0..2 {
                    assert_eq!(restored.cron().await, Some(Reason::ReplacedHistory));
                    assert_eq!(last_restored_write(&machine).await, 200 + term as u32);
                }
            }
            assert_eq!(machine.restore("again", None).await.unwrap().timeline, 2);
        });
    }
}

/// The restored server has led a shard and was replaced, or it has only followed a primary that went on.
#[test]
fn the_first_backup_of_a_restored_directory_stays_behind_a_later_state_of_its_data() {
    for (shared, latest) in [("b", "c"), ("a", "a")] {
        on_machine(async |machine| {
            let running = Server::start(&machine, "running");
            running.write(&id("a"), 100);
            running.cron().await;
            machine.restore("restored", None).await.unwrap();
            let restored = Server { machine: &machine, name: "restored" };
            restored.write(&id(shared), 200);
            running.write(&id(shared), 200);
            running.write(&id(latest), 300);
            running.cron().await;
            for _ in 0..2 {
                assert!(restored.cron().await.is_some());
                assert_eq!(last_restored_write(&machine).await, 300);
            }
        });
    }
}

#[test]
fn a_stale_backup_does_not_take_the_place_of_an_earlier_one_whose_index_is_unreadable() {
    on_machine(async |machine| {
        let primary = Server::start(&machine, "primary");
        let replica = Server::start(&machine, "replica");
        primary.write(&id("a"), 500);
        replica.write(&id("a"), 100);
        let best = primary.back_up(false).await.name;
        replica.back_up(false).await;
        let path = format!("target/backups/{best}");
        let index = machine.read(&path).unwrap();
        machine.write(&path, b"damaged");
        for _ in 0..2 {
            let refusal = machine.restore("r", None).await.unwrap_err();
            assert!(matches!(&refusal, BackupError::Damaged(why) if why.contains(&best)), "{refusal}");
            let made = replica.back_up(false).await;
            remove_old(&machine.repository(machine.target()), Keep::Count(1), &made).await.unwrap_err();
        }
        machine.write(&path, &index);
        assert_eq!(last_restored_write(&machine).await, 500);

        // Once the replica has gone on, its order with the damaged backup is unknown.
        machine.write(&path, b"damaged");
        replica.write(&id("a"), 600);
        replica.back_up(false).await;
        let restored = machine.restore("other", None).await.unwrap();
        assert_eq!(restored.alternatives[&best].reason, Reason::UnreadableIndex);
    });
}
