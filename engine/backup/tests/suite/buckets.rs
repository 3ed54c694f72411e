//! Targets that archive objects, list slowly, refuse writes or are full.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::pin::pin;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::select;
use squall_backup::{
    BackupError, FollowEvent, Keep, Listing, Made, NameFilter, Repository, RestoreRequest, Result,
    StorageFault, Target, back_up, follow, list, remove_old, restore, verify,
};
use tokio::sync::Notify;

use crate::log::{Log, load};
use crate::machine::{Machine, on_machine};

/// The machine's folder of backups, with the rules of a bucket.
struct Bucket<'a> {
    machine: &'a Machine,
    archived: RefCell<BTreeSet<String>>,
    rule: Cell<Rule>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    None,
    /// All objects together have at most so many bytes.
    Quota(usize),
    /// No object can be replaced, and each request to write one arrives twice.
    NoReplacing,
    NoLeases,
    SilentAboutLeases,
    WritesNeverEnd,
    /// During each listing of pieces, a continuous backup replaces its index.
    SlowListings,
    /// During a listing of pieces, all backups are removed without a record, as `--exclusive` removes them.
    SilentRemovals,
}

impl Bucket<'_> {
    fn on(machine: &Machine, rule: Rule) -> Bucket<'_> {
        Bucket { machine, archived: RefCell::default(), rule: Cell::new(rule) }
    }

    fn repository(&self) -> Repository<'_> {
        self.machine.repository(self)
    }

    fn archive(&self, folder: &str) {
        self.archived.borrow_mut().extend(self.machine.files(&format!("target/{folder}")));
    }

    fn used_bytes(&self) -> usize {
        self.machine
            .files("target")
            .iter()
            .filter_map(|path| self.machine.read(path))
            .map(|content| content.len())
            .sum()
    }

    async fn back_up(&self) -> Result<Made> {
        back_up(&self.repository(), &self.machine.source(), &self.machine.pace()).await
    }

    /// The writes of the newest state.
    async fn restore(&self) -> Result<Vec<u32>> {
        self.machine.remove("r");
        restore(&self.repository(), "r", &RestoreRequest::default(), &self.machine.pace()).await?;
        Ok(load(self.machine, "r"))
    }

    /// Whether each backup is intact. The list and the verification have to agree on that.
    async fn intact(&self) -> Vec<bool> {
        let listed = list(&self.repository()).await.expect("the list ends");
        let verified = verify(&self.repository(), &self.machine.pace()).await.expect("the verification ends");
        let intact: Vec<bool> = listed.iter().map(|backup| backup.content.is_ok()).collect();
        assert_eq!(intact, Vec::from_iter(verified.iter().map(|backup| backup.result.is_ok())));
        intact
    }

    /// Gives the last index the next sequence number.
    fn replace_index(&self) {
        let path = self.machine.files("target/backups").pop().expect("there is a backup");
        let parts: Vec<&str> = path.split('-').collect();
        let next = parts[1].parse::<u64>().expect("a sequence number") + 1;
        self.machine.write(
            &format!("{}-{next}-{}", parts[0], parts[2]),
            &self.machine.read(&path).expect("an index"),
        );
        self.machine.remove(&path);
    }
}

#[async_trait(?Send)]
impl Target for Bucket<'_> {
    fn name(&self) -> &str {
        "bucket"
    }

    async fn put(&self, name: &str, data: Bytes) -> io::Result<()> {
        let exists = self.machine.file(&format!("target/{name}")).is_some();
        match self.rule.get() {
            Rule::Quota(bytes) if self.used_bytes() + data.len() > bytes => {
                Err(io::ErrorKind::StorageFull.into())
            }
            Rule::NoReplacing => {
                if !exists {
                    self.machine.target().put(name, data).await?;
                }
                Err(StorageFault::Forbidden.error("locked"))
            }
            Rule::NoLeases if name.starts_with("leases/") => Err(io::Error::other("refused")),
            Rule::SilentAboutLeases if name.starts_with("leases/") => std::future::pending().await,
            Rule::WritesNeverEnd => std::future::pending().await,
            _ => self.machine.target().put(name, data).await,
        }
    }

    async fn get(&self, name: &str, bytes_max: u64) -> io::Result<Bytes> {
        if self.archived.borrow().contains(&format!("target/{name}")) {
            return Err(StorageFault::Archived.error("InvalidObjectState"));
        }
        self.machine.target().get(name, bytes_max).await
    }

    async fn list(&self, folder: &str, is_wanted: NameFilter) -> io::Result<Listing> {
        if self.rule.get() == Rule::SlowListings && folder == "pieces" {
            self.replace_index();
        }
        if self.rule.get() == Rule::SilentRemovals && folder == "pieces" {
            for path in [self.machine.files("target/backups"), self.machine.files("target/pieces")].concat() {
                self.machine.remove(&path);
            }
        }
        self.machine.target().list(folder, is_wanted).await
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        if self.rule.get() == Rule::WritesNeverEnd {
            return std::future::pending().await;
        }
        self.machine.target().remove(name).await
    }
}

/// A base with the write 0, and a log with the write 1.
fn base_and_log(machine: &Machine) -> Log<'_> {
    let mut log = Log::begin(machine);
    log.keeps = false;
    log.write(1);
    log.rewrite();
    log.write(1);
    log
}

/// Leaves one backup, and eight pieces that no index names.
async fn backup_and_garbage(machine: &Machine) -> Made {
    let mut log = base_and_log(machine);
    for _ in 0..4 {
        machine.back_up().await.unwrap();
        log.rewrite();
        log.write(1);
    }
    machine.remove("target/backups");
    machine.back_up().await.unwrap()
}

#[test]
fn archived_pieces_are_sent_again_and_can_be_used_once_they_are_retrieved() {
    on_machine(async |machine| {
        let bucket = Bucket::on(&machine, Rule::None);
        let mut log = base_and_log(&machine);
        bucket.back_up().await.unwrap();
        bucket.archive("pieces");
        assert_eq!(bucket.intact().await, [false]);
        assert!(matches!(bucket.restore().await, Err(BackupError::Damaged(why)) if why.contains("archived")));
        assert!(machine.files("r").is_empty());

        log.write(2);
        bucket.back_up().await.unwrap();
        assert_eq!(bucket.restore().await.unwrap(), [0, 1, 2, 3]);
        assert_eq!(bucket.back_up().await.unwrap().written_bytes, 0);
        bucket.archived.take();
        assert_eq!(bucket.intact().await, [true; 3]);
    });
}

#[test]
fn a_continuous_backup_notices_that_its_base_was_archived() {
    on_machine(async |machine| {
        let bucket = Bucket::on(&machine, Rule::None);
        let mut log = base_and_log(&machine);
        let shipped = Notify::new();
        let report = |event: FollowEvent<'_>| match event {
            FollowEvent::Shipped { .. } => shipped.notify_one(),
            FollowEvent::Failed(error) => panic!("{error}"),
            _ => {}
        };
        let server = async {
            shipped.notified().await;
            bucket.archive("pieces");
            log.write(1);
            shipped.notified().await;
        };
        let repository = bucket.repository();
        let source = machine.source();
        let pace = machine.pace();
        select(pin!(server), pin!(follow(&repository, &source, None, &pace, &report))).await;
        assert_eq!(bucket.restore().await.unwrap(), [0, 1, 2]);
    });
}

#[test]
fn an_archived_index_lease_or_announcement_stops_no_other_backup() {
    on_machine(async |machine| {
        let bucket = Bucket::on(&machine, Rule::None);
        let mut log = base_and_log(&machine);
        bucket.back_up().await.unwrap();
        machine.write("target/leases/0123456789abcdef", b"restore 1");
        machine.write("target/removals/0123456789abcdef", b"of a collector that was killed");
        bucket.archive("");
        log.write(1);
        bucket.back_up().await.unwrap();
        assert_eq!(bucket.intact().await, [false, true]);
        assert_eq!(bucket.restore().await.unwrap(), [0, 1, 2]);
        let last = bucket.back_up().await.unwrap();
        remove_old(&bucket.repository(), Keep::Count(1), &last).await.unwrap();
        assert_eq!(bucket.intact().await, [true]);
        assert!(machine.files("target/leases").is_empty());
    });
}

#[test]
fn a_backup_is_judged_although_its_index_is_replaced_during_each_listing() {
    on_machine(async |machine| {
        let bucket = Bucket::on(&machine, Rule::SlowListings);
        base_and_log(&machine);
        machine.back_up().await.unwrap();
        assert_eq!(bucket.intact().await, [true]);
        assert_eq!(bucket.restore().await.unwrap(), [0, 1]);
        machine.remove(&machine.files("target/pieces")[0]);
        assert_eq!(bucket.intact().await, [false]);
        assert!(matches!(bucket.restore().await, Err(BackupError::Damaged(_))));
    });
}

#[test]
fn a_backup_that_an_exclusive_prune_removes_is_not_called_damaged() {
    on_machine(async |machine| {
        base_and_log(&machine);
        machine.back_up().await.unwrap();
        let bucket = Bucket::on(&machine, Rule::SilentRemovals);
        assert!(bucket.intact().await.is_empty());
    });
}

#[test]
fn neither_a_backup_nor_a_restore_needs_its_lease() {
    on_machine(async |machine| {
        let bucket = Bucket::on(&machine, Rule::NoLeases);
        base_and_log(&machine);
        bucket.back_up().await.unwrap();
        bucket.rule.set(Rule::WritesNeverEnd);
        assert_eq!(bucket.restore().await.unwrap(), [0, 1]);
    });
}

#[test]
fn neither_a_backup_nor_retention_has_to_replace_an_object() {
    on_machine(async |machine| {
        backup_and_garbage(&machine).await;
        let bucket = Bucket::on(&machine, Rule::NoReplacing);
        let last = bucket.back_up().await.unwrap();
        assert_eq!(remove_old(&bucket.repository(), Keep::Count(1), &last).await.unwrap().pieces, 8);
    });
}

#[test]
fn a_full_target_is_pruned_with_the_room_of_one_unfinished_file() {
    on_machine(async |machine| {
        let last = backup_and_garbage(&machine).await;
        machine.write(&format!("{}.part", machine.files("target/pieces")[0]), &[0; 100]);
        machine.write("target/leases/0123456789abcdef.part", b"");
        machine.write("target/removals/0123456789abcdef.part", b"");
        let bucket = Bucket::on(&machine, Rule::None);
        bucket.rule.set(Rule::Quota(bucket.used_bytes()));
        assert_eq!(remove_old(&bucket.repository(), Keep::Count(1), &last).await.unwrap().pieces, 9);
        assert!(!machine.files("target").iter().any(|path| path.ends_with(".part")));
        assert_eq!(bucket.intact().await, [true]);
    });
}

#[test]
fn a_target_that_takes_no_write_is_pruned_only_if_no_backup_is_running() {
    on_machine(async |machine| {
        let last = backup_and_garbage(&machine).await;
        let bucket = Bucket::on(&machine, Rule::Quota(0));
        let refusal = remove_old(&bucket.repository(), Keep::Count(1), &last).await.unwrap_err();
        assert!(refusal.is(StorageFault::Full) && refusal.to_string().contains("--exclusive"), "{refusal}");
        assert_eq!(
            remove_old(&bucket.repository().exclusive(), Keep::Count(1), &last).await.unwrap().pieces,
            8
        );
        assert_eq!(bucket.intact().await, [true]);
    });
}

/// The machine's disk answers at once, so a job that is not done after one poll has waited for its lease.
#[test]
fn neither_a_backup_nor_a_restore_waits_for_a_silent_lease() {
    on_machine(async |machine| {
        let bucket = Bucket::on(&machine, Rule::SilentAboutLeases);
        base_and_log(&machine);
        bucket.back_up().now_or_never().expect("the backup waits").unwrap();
        bucket.rule.set(Rule::WritesNeverEnd);
        assert_eq!(bucket.restore().now_or_never().expect("the restore waits").unwrap(), [0, 1]);
    });
}
