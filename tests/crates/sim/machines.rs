//! Tests of disks, clocks and crashes as processes see them, and of the determinism of a seed.

use std::io::{BufRead, BufReader, ErrorKind, Write};

use bytes::Bytes;
use squall_clock::Nanos;
use squall_net::{Disk, DiskFile, Host, OpenMode};
use squall_sim::{DiskFault, DiskOp, Latency, LinkSettings, Size, Span, Uniform};
use tokio::io::AsyncWriteExt;

use crate::echo_world::{EchoWorld, elapsed_us, in_world, read_some};

#[test]
fn synced_files_with_synced_names_survive_a_power_loss() {
    let run = in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        probe
            .on_client(async |host| {
                let disk = host.disk();
                let file = disk.open("temp", OpenMode::Append).await.unwrap();
                file.append(Bytes::from_static(b"synced")).await.unwrap();
                file.sync().await.unwrap();
                disk.rename("temp", "data").await.unwrap();
                disk.sync_dir(".").await.unwrap();
                file.append(Bytes::from_static(b" and not")).await.unwrap();
                disk.open("unnamed", OpenMode::Append).await.unwrap().sync().await.unwrap();
            })
            .await;
        let torn_tail = squall_sim::TornTail::Lost;
        probe.world.set_disk_fault(probe.client, DiskFault { torn_tail, ..Default::default() });
        probe.world.lose_power(probe.client);
        probe
            .on_client(async |host| {
                assert_eq!(host.disk().list("").await.unwrap(), ["data"]);
                let file = host.disk().open("data", OpenMode::Read).await.unwrap();
                assert_eq!(file.read(0, 100).await.unwrap(), "synced");
                assert_eq!(file.read(6, 100).await.unwrap(), "");
            })
            .await;
    });
    assert!(run.events > 0 && run.trace.lines > 0);
}

#[test]
fn the_page_cache_survives_a_crash_but_not_a_new_disk() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let write = async |host: squall_sim::SimHost| {
            let file = host.disk().open("data", OpenMode::Append).await.unwrap();
            file.append(Bytes::from_static(b"x")).await.unwrap();
        };
        probe.on_client(write).await;
        probe.world.crash(probe.client);
        let read = async |host: squall_sim::SimHost| {
            assert_eq!(host.disk().open("data", OpenMode::Read).await.unwrap().len().await.unwrap(), 1);
        };
        probe.on_client(read).await;
        probe.world.replace_disk(probe.client);
        probe.on_client(async |host| assert_eq!(host.disk().list("").await.unwrap().len(), 0)).await;
    });
}

#[test]
fn disk_faults_take_effect() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let (world, client) = (probe.world.clone(), probe.client);
        probe
            .on_client(async move |host| {
                let file = host.disk().open("data", OpenMode::Append).await.unwrap();
                let fault = |fault: DiskFault| world.set_disk_fault(client, fault);

                fault(DiskFault { latency: Some(Span::from_millis(40)), ..Default::default() });
                let start = host.now();
                file.sync().await.unwrap();
                assert_eq!(elapsed_us(&host, start), 40_500);

                fault(DiskFault { capacity: Some(Size(4)), ..Default::default() });
                let full = file.append(Bytes::from_static(b"123456")).await.unwrap_err();
                assert_eq!(full.kind(), ErrorKind::StorageFull);
                assert_eq!(file.len().await.unwrap(), 4, "a failed append may have written a part");

                fault(DiskFault { rots: "dat".to_owned(), ..Default::default() });
                file.append(Bytes::from_static(b"ab")).await.unwrap();
                assert_eq!(file.read(4, 2).await.unwrap(), "ac", "a bit has been turned");
                let other = host.disk().open("other", OpenMode::Append).await.unwrap();
                other.append(Bytes::from_static(b"ab")).await.unwrap();
                assert_eq!(other.read(0, 2).await.unwrap(), "ab");

                fault(DiskFault { fails: vec![DiskOp::Sync], ..Default::default() });
                assert!(file.sync().await.is_err());
                file.append(Bytes::from_static(b"5")).await.unwrap();

                fault(DiskFault { read_only: true, ..Default::default() });
                let refused = host.disk().remove("data").await.unwrap_err();
                assert_eq!(refused.kind(), ErrorKind::ReadOnlyFilesystem);

                fault(DiskFault::default());
                world.flip_bit(client, "data", 0).unwrap();
                assert_eq!(file.read(0, 9).await.unwrap(), "0234ac5");
            })
            .await;
    });
}

#[test]
fn a_clock_jump_does_not_affect_deadlines() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let (world, client) = (probe.world.clone(), probe.client);
        probe
            .on_client(async move |host| {
                let before = host.now();
                world.jump_clock(client, -3_600_000_000);
                assert_eq!(host.now().unix_us, before.unix_us - 3_600_000_000);
                assert_eq!(host.now().mono, before.mono);
                world.set_clock_drift(client, 1_000);
                host.sleep_until(before.mono + Nanos::from_secs(100)).await;
                assert_eq!(elapsed_us(&host, before), 100_000_000);
                assert_eq!(host.now().unix_us, before.unix_us - 3_600_000_000 + 100_100_000);
            })
            .await;
    });
}

#[test]
fn a_panic_of_a_process_ends_the_run_with_its_message() {
    let body = async |world: squall_sim::World| {
        let server = world.add_machine("server");
        world.start(server, std::rc::Rc::new(|host| Box::pin(crate::echo_world::echo(host))));
        let client = world.add_machine("client");
        let assert_in_vain = |host: squall_sim::SimHost| async move {
            // Open connections and timers must survive the unwinding.
            let _stream = crate::echo_world::connect(&host).await.unwrap();
            host.sleep_until(host.now().mono + Nanos::from_secs(1)).await;
            host.world().trace("client", format_args!("last words"));
            panic!("an invariant is broken");
        };
        world.start(client, std::rc::Rc::new(move |host| Box::pin(assert_in_vain(host))));
        world.sleep(Nanos::from_secs(5)).await;
    };
    let (trace, sink) = std::io::pipe().unwrap();
    let options =
        squall_sim::WorldOptions { trace: Some(Box::new(sink.try_clone().unwrap())), ..Default::default() };
    let failure = squall_sim::run(1, options, body).unwrap_err();
    // The failed run may keep its end of the pipe open.
    writeln!(&sink, "end").unwrap();
    let mut lines = BufReader::new(trace).lines().map(Result::unwrap).take_while(|line| line != "end");
    assert!(lines.any(|line| line.ends_with("client last words")));
    assert_eq!(failure.message, "an invariant is broken");
}

#[test]
fn entropy_follows_from_the_seed_and_the_machine() {
    let draw = |seed| {
        let (sender, drawn) = std::sync::mpsc::channel();
        in_world(seed, LinkSettings::default(), async move |probe: EchoWorld| {
            probe
                .on_client(async move |host| {
                    let mut bytes = [0; 16];
                    host.entropy(&mut bytes);
                    sender.send(bytes).unwrap();
                })
                .await;
        });
        drawn.recv().unwrap()
    };
    assert_eq!(draw(1), draw(1));
    assert_ne!(draw(1), draw(2));
}

#[test]
fn a_suspension_stops_the_monotonic_clock_and_its_timers_but_not_the_wall_clock() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let (world, client) = (probe.world.clone(), probe.client);
        world.schedule(world.now() + Nanos::from_millis(50), move |world| world.suspend(client));
        world.schedule(world.now() + Nanos::from_millis(350), move |world| world.resume(client));
        probe
            .on_client(async |host| {
                let start = host.now();
                host.sleep_until(start.mono + Nanos::from_millis(100)).await;
                assert_eq!(elapsed_us(&host, start) / 1_000, 100);
                assert_eq!((host.now().unix_us - start.unix_us) / 1_000, 400);
            })
            .await;
    });
}

#[test]
fn a_disk_with_slow_syncs_appends_at_once() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let slow = DiskFault { sync_latency: Some(Span::from_millis(300)), ..DiskFault::default() };
        probe.world.set_disk_fault(probe.client, slow);
        probe
            .on_client(async |host| {
                let start = host.now();
                let file = host.disk().open("log", OpenMode::Append).await.unwrap();
                file.append(Bytes::from_static(b"write")).await.unwrap();
                assert_eq!(elapsed_us(&host, start) / 1_000, 0);
                file.sync().await.unwrap();
                assert_eq!(elapsed_us(&host, start) / 1_000, 300);
            })
            .await;
    });
}

#[test]
fn one_seed_gives_one_trace_and_another_seed_another() {
    let trace = |seed| {
        let latency = Latency::Uniform(Uniform { min: Span::from_micros(100), max: Span::from_millis(5) });
        let links = LinkSettings { latency, loss: 0.05, short: 0.2, ..LinkSettings::default() };
        let run = in_world(seed, links, async |probe: EchoWorld| {
            let (world, server) = (probe.world.clone(), probe.server);
            world.schedule(world.now() + Nanos::from_millis(50), move |world| world.pause(server));
            world.schedule(world.now() + Nanos::from_millis(90), move |world| world.resume(server));
            probe.on_client(talk).await;
        });
        (run.trace, run.events, run.simulated)
    };
    let first = trace(7);
    assert!(first.0.lines > 100, "{first:?}");
    let beside = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..3).map(|_| scope.spawn(|| trace(7))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect::<Vec<_>>()
    });
    assert!(beside.iter().all(|other| *other == first), "{first:?} {beside:?}");
    assert_ne!(trace(8).0.hash, first.0.hash);
}

/// Several conversations at once, in tasks that the executor schedules at random.
async fn talk(host: squall_sim::SimHost) {
    let done = std::rc::Rc::new(std::cell::Cell::new(0));
    for number in 0..8u8 {
        let (host, done) = (host.clone(), std::rc::Rc::clone(&done));
        host.clone().spawn(async move {
            let mut stream = crate::echo_world::connect(&host).await.unwrap();
            for round in 0..20 {
                stream.write_all(&[number, round]).await.unwrap();
                read_some(&mut stream).await.unwrap();
            }
            done.set(done.get() + 1);
        });
    }
    while done.get() < 8 {
        host.sleep_until(host.now().mono + Nanos::from_millis(1)).await;
    }
}

#[test]
fn a_stalled_disk_answers_after_the_fault() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let (world, client) = (probe.world.clone(), probe.client);
        probe
            .on_client(async move |host| {
                let file = host.disk().open("data", OpenMode::Append).await.unwrap();
                world.set_disk_fault(client, DiskFault { stalled: true, ..Default::default() });
                let start = host.now();
                let heal =
                    move |world: &squall_sim::World| world.set_disk_fault(client, DiskFault::default());
                world.schedule(start.mono + Nanos::from_secs(3), heal);
                file.append(Bytes::from_static(b"x")).await.unwrap();
                assert_eq!(elapsed_us(&host, start), 3_000_000);
                let start = host.now();
                file.sync().await.unwrap();
                assert_eq!(elapsed_us(&host, start), 500, "and then it is as fast as before");
            })
            .await;
    });
}

#[test]
fn a_write_that_fails_may_leave_a_part_behind() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let (world, client) = (probe.world.clone(), probe.client);
        probe
            .on_client(async move |host| {
                let file = host.disk().open("data", OpenMode::Append).await.unwrap();
                let fails = vec![DiskOp::Append];
                world.set_disk_fault(client, DiskFault { fails: fails.clone(), ..Default::default() });
                assert!(file.append(Bytes::from_static(&[1; 1_000])).await.is_err());
                assert_eq!(file.len().await.unwrap(), 0);
                world.set_disk_fault(client, DiskFault { fails, short_writes: true, ..Default::default() });
                assert!(file.append(Bytes::from_static(&[1; 1_000])).await.is_err());
                let written = file.len().await.unwrap();
                assert!((1..1_000).contains(&written), "{written}");
            })
            .await;
    });
}

#[test]
fn a_directory_whose_syncs_are_lost_loses_names_and_keeps_bytes() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let torn_tail = squall_sim::TornTail::Lost;
        let write = async |host: squall_sim::SimHost, name: &str| {
            let file = host.disk().open(name, OpenMode::Append).await.unwrap();
            file.append(Bytes::from_static(b"x")).await.unwrap();
            file.sync().await.unwrap();
            host.disk().sync_dir(".").await.unwrap();
        };
        probe.on_client(async move |host| write(host, "before").await).await;
        probe
            .world
            .set_disk_fault(probe.client, DiskFault { loses_names: true, torn_tail, ..Default::default() });
        probe
            .on_client(async move |host| {
                write(host.clone(), "after").await;
                write(host, "before").await;
            })
            .await;
        probe.world.lose_power(probe.client);
        probe
            .on_client(async |host| {
                assert_eq!(host.disk().list("").await.unwrap(), ["before"]);
                let file = host.disk().open("before", OpenMode::Read).await.unwrap();
                assert_eq!(file.read(0, 9).await.unwrap(), "xx", "the file itself was synced");
            })
            .await;
    });
}

/// A clock that is ten per cent fast is six seconds ahead after a minute, and stays ahead after the fault.
#[test]
fn a_drifting_clock_gains_time_until_the_fault_is_over() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let world = probe.world.clone();
        let faults = squall_sim::FaultInjector::new(&world);
        let drift = squall_sim::Fault::ClockDrift { node: "client".to_owned(), ppm: 100_000 };
        faults.begin(&drift, Some(Nanos::from_secs(60))).expect("it can be done");
        probe
            .on_client(async move |host| {
                let before = host.now();
                host.sleep_until(before.mono + Nanos::from_secs(120)).await;
                let gained = host.now().unix_us - before.unix_us - 120_000_000;
                assert!((5_999_000..=6_000_000).contains(&gained), "{gained}");
            })
            .await;
    });
}

/// A run that would never end panics with an explanation.
#[test]
#[should_panic(expected = "time hardly moves")]
fn a_process_that_never_sleeps_panics_the_run() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        probe
            .on_client(async |host| {
                loop {
                    host.sleep_until(host.now().mono + Nanos::from_micros(1)).await;
                }
            })
            .await;
    });
}
