//! Tests of the network as processes see it: latency, windows, cuts, resets, crashes.

use std::io::ErrorKind;

use squall_clock::Nanos;
use squall_net::{Host, Stream};
use squall_sim::random::{below, seeded_rng};
use squall_sim::{
    Latency, LinkChange, LinkSettings, MachineId, MachineStatus, Rate, SimHost, Size, Span, TcpKeepalive,
    World,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::echo_world::{EchoWorld, elapsed_us, in_world, read_some};

#[test]
fn a_round_trip_takes_the_latency_of_both_directions() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let world = probe.world.clone();
        let (client, server) = (probe.client, probe.server);
        let up = LinkChange { latency: Some(Latency::Fixed(Span::from_micros(100))), ..Default::default() };
        let down = LinkChange { latency: Some(Latency::Fixed(Span::from_micros(700))), ..Default::default() };
        world.change_link(client, server, &up);
        world.change_link(server, client, &down);
        probe
            .on_client(async move |host| {
                let start = host.now();
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                assert_eq!(elapsed_us(&host, start), 800, "the dialler waits for one round trip");
                let start = host.now();
                stream.write_all(b"hello").await.unwrap();
                let mut answer = [0; 5];
                stream.read_exact(&mut answer).await.unwrap();
                assert_eq!(&answer, b"hello");
                assert_eq!(elapsed_us(&host, start), 800);
                assert_eq!(stream.peer(), "10.0.0.1:6379");
            })
            .await;
    });
}

#[test]
fn bandwidth_is_what_a_transfer_gets() {
    let links =
        LinkSettings { bandwidth: Some(Rate { bytes_per_second: 100_000 }), ..LinkSettings::default() };
    in_world(1, links, async |probe: EchoWorld| {
        probe
            .on_client(async |host| {
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                let start = host.now();
                stream.write_all(&[7; 50_000]).await.unwrap();
                let mut answer = vec![0; 50_000];
                stream.read_exact(&mut answer).await.unwrap();
                // Half a second for the request; the echo follows one segment later.
                assert!((500_000..700_000).contains(&elapsed_us(&host, start)));
            })
            .await;
    });
}

#[test]
fn short_reads_and_writes_lose_and_reorder_nothing() {
    let links = LinkSettings { short: 0.9, loss: 0.05, ..LinkSettings::default() };
    in_world(3, links, async |probe: EchoWorld| {
        probe
            .on_client(async |host| {
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                let sent: Vec<u8> = (0..20_000u32).map(|n| (n * n / 7) as u8).collect();
                let mut received = Vec::new();
                let mut shortest = usize::MAX;
                for piece in sent.chunks(500) {
                    stream.write_all(piece).await.unwrap();
                    while received.len() < piece.as_ptr() as usize - sent.as_ptr() as usize {
                        let read = read_some(&mut stream).await.unwrap();
                        shortest = shortest.min(read.len());
                        received.extend(read);
                    }
                }
                while received.len() < sent.len() {
                    received.extend(read_some(&mut stream).await.unwrap());
                }
                assert!(received == sent);
                assert!(shortest < 100);
            })
            .await;
    });
}

/// A slow link still holds data when it becomes fast again and is then cut. The lost data is retransmitted, and must
/// not overtake the data in flight.
#[test]
fn data_arrives_in_order_whatever_happens_to_the_link() {
    for seed in 1..=20 {
        in_world(seed, LinkSettings::default(), async |probe: EchoWorld| {
            let world = probe.world.clone();
            let (client, server) = (probe.client, probe.server);
            probe
                .on_client(async move |host| send_over_a_changing_link(&host, &world, client, server).await)
                .await;
        });
    }
}

async fn send_over_a_changing_link(host: &SimHost, world: &World, client: MachineId, server: MachineId) {
    let mut connection = crate::echo_world::connect(host).await.unwrap();
    let mut chance = seeded_rng(world.seed(), "link", 0);
    let mut sent = Vec::new();
    for piece in 0..100u32 {
        let bandwidth = Some(Rate { bytes_per_second: 1_000 + below(&mut chance, 20_000) });
        let slow = LinkChange { bandwidth, ..Default::default() };
        let trouble = below(&mut chance, 4);
        let slowed = (trouble != 1).then(|| world.change_link(client, server, &slow));
        if trouble == 2 {
            world.cut(client, server);
        }
        let bytes: Vec<u8> = (0..50).flat_map(|step| (piece * 50 + step).to_be_bytes()).collect();
        connection.write_all(&bytes).await.unwrap();
        sent.extend(bytes);
        world.sleep(Nanos::from_millis(1 + below(&mut chance, 60))).await;
        if trouble == 2 {
            world.heal(client, server);
        }
        slowed.into_iter().for_each(|number| world.undo_link_change(client, server, number));
    }
    let mut received = vec![0; sent.len()];
    connection.read_exact(&mut received).await.unwrap();
    assert!(received == sent, "seed {}", world.seed());
}

#[test]
fn a_paused_peer_takes_a_window_full_and_no_more() {
    let links = LinkSettings { window: Size(10_000), ..LinkSettings::default() };
    in_world(1, links, async |probe: EchoWorld| {
        let world = probe.world.clone();
        let server = probe.server;
        probe
            .on_client(async move |host| {
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                world.pause(server);
                assert_eq!(stream.write(&[1; 25_000]).await.unwrap(), 10_000);
                let blocked = host.now();
                world.schedule(blocked.mono + Nanos::from_secs(30), move |world| world.resume(server));
                stream.write_all(&[1; 1]).await.unwrap();
                assert!((30_000_000..30_010_000).contains(&elapsed_us(&host, blocked)));
            })
            .await;
    });
}

#[test]
fn a_closed_port_refuses_and_a_cut_path_is_silent() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let world = probe.world.clone();
        let (client, server) = (probe.client, probe.server);
        world.crash(server);
        probe
            .on_client(async move |host| {
                let start = host.now();
                assert_eq!(
                    crate::echo_world::connect(&host).await.err().unwrap().kind(),
                    ErrorKind::ConnectionRefused
                );
                assert_eq!(elapsed_us(&host, start), 500);
                world.restart(server);
                world.cut(server, client);
                let start = host.now();
                world.schedule(start.mono + Nanos::from_millis(5_500), move |world| {
                    world.heal(server, client)
                });
                let stream = crate::echo_world::connect(&host).await.unwrap();
                // SYNs at 0, 1, 2, 3, 4, 5 and 7 seconds: the first one after the heal is answered.
                assert_eq!(elapsed_us(&host, start), 7_000_500);
                drop(stream);
                world.cut(client, server);
                let start = host.now();
                assert_eq!(
                    crate::echo_world::connect(&host).await.err().unwrap().kind(),
                    ErrorKind::TimedOut
                );
                assert_eq!(elapsed_us(&host, start), 131_000_000);
                world.heal(client, server);
                world.lose_power(server);
                let start = host.now();
                let error = crate::echo_world::connect(&host).await.err().unwrap();
                assert_eq!(
                    error.kind(),
                    ErrorKind::HostUnreachable,
                    "a machine that is off has no neighbours"
                );
                assert_eq!(elapsed_us(&host, start), 3_000_000);
            })
            .await;
    });
}

#[test]
fn peers_notice_a_crash_but_not_a_power_loss() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let world = probe.world.clone();
        let server = probe.server;
        probe
            .on_client(async move |host| {
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                let start = host.now();
                world.crash(server);
                assert_eq!(read_some(&mut stream).await.unwrap(), b"", "the kernel closes the socket");
                assert_eq!(elapsed_us(&host, start), 250);

                world.restart(server);
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                stream.set_keepalive(Some(Nanos::from_secs(300))).unwrap();
                world.sleep(Nanos::from_secs(1)).await;
                let start = host.now();
                world.lose_power(server);
                assert_eq!(world.status(server), MachineStatus::Off);
                let silence = read_some(&mut stream).await.unwrap_err();
                assert_eq!(silence.kind(), ErrorKind::TimedOut);
                // 300 idle seconds, then three unanswered probes at intervals of a hundred seconds.
                assert_eq!(elapsed_us(&host, start), 599_000_000);
            })
            .await;
    });
}

#[test]
fn a_user_timeout_ends_a_connection_whose_data_or_probes_stay_unacknowledged() {
    let keepalive = TcpKeepalive { idle: Nanos::from_secs(2), interval: Nanos::from_secs(1), probes: 100 };
    for (data, keepalive) in [(&b"lost"[..], None), (b"", Some(keepalive))] {
        in_world(1, LinkSettings::default(), async move |probe: EchoWorld| {
            let (world, server) = (probe.world.clone(), probe.server);
            let client = async move |host: SimHost| {
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                stream.set_tcp_timeouts(keepalive, Some(Nanos::from_secs(5)));
                world.cut(host.machine(), server);
                let start = host.now();
                stream.write_all(data).await.unwrap();
                assert_eq!(read_some(&mut stream).await.unwrap_err().kind(), ErrorKind::TimedOut);
                assert_eq!(elapsed_us(&host, start) / 1_000, 5_000);
            };
            probe.on_client(client).await;
        });
    }
}

#[test]
fn old_connections_are_reset_after_a_restart() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let world = probe.world.clone();
        let server = probe.server;
        probe
            .on_client(async move |host| {
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                world.lose_power(server);
                world.restart(server);
                stream.write_all(b"are you there?").await.unwrap();
                let start = host.now();
                let reset = read_some(&mut stream).await.unwrap_err();
                assert_eq!(reset.kind(), ErrorKind::ConnectionReset);
                assert_eq!(elapsed_us(&host, start), 500);
                assert!(stream.write(b"?").await.is_err());
            })
            .await;
    });
}

#[test]
fn lost_data_arrives_with_the_next_retransmission_after_a_heal() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let world = probe.world.clone();
        let (client, server) = (probe.client, probe.server);
        probe
            .on_client(async move |host| {
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                let start = host.now();
                world.cut(client, server);
                stream.write_all(b"first ").await.unwrap();
                world.schedule(start.mono + Nanos::from_secs(2), move |world| world.heal(client, server));
                world.sleep(Nanos::from_millis(2_500)).await;
                stream.write_all(b"second").await.unwrap();
                let mut answer = [0; 12];
                stream.read_exact(&mut answer).await.unwrap();
                assert_eq!(&answer, b"first second");
                // Retransmissions at 0.2, 0.6, 1.4 and 3 seconds.
                assert_eq!(elapsed_us(&host, start), 3_000_500);
            })
            .await;
    });
}

#[test]
fn a_cut_in_one_direction_times_out_at_the_sender_only() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let world = probe.world.clone();
        let (client, server) = (probe.client, probe.server);
        probe
            .on_client(async move |host| {
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                world.cut(server, client);
                stream.write_all(b"heard, but not acknowledged").await.unwrap();
                let start = host.now();
                let error = read_some(&mut stream).await.unwrap_err();
                assert_eq!(error.kind(), ErrorKind::TimedOut);
                assert_eq!(elapsed_us(&host, start), 924_600_250);
                assert_eq!(world.connections(client, server).len(), 1, "the server still holds its end");
            })
            .await;
    });
}

#[test]
fn one_connection_can_be_blackholed_or_reset_while_another_works() {
    in_world(1, LinkSettings::default(), async |probe: EchoWorld| {
        let world = probe.world.clone();
        let (client, server) = (probe.client, probe.server);
        probe
            .on_client(async move |host| {
                let mut muted = crate::echo_world::connect(&host).await.unwrap();
                let mut healthy = crate::echo_world::connect(&host).await.unwrap();
                let ids = world.connections(client, server);
                assert_eq!(ids, [muted.id(), healthy.id()]);
                world.blackhole_connection(ids[0], true);
                muted.write_all(b"x").await.unwrap();
                healthy.write_all(b"y").await.unwrap();
                assert_eq!(read_some(&mut healthy).await.unwrap(), b"y");
                world.reset_connection(ids[0]);
                assert_eq!(read_some(&mut muted).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
                healthy.write_all(b"z").await.unwrap();
                assert_eq!(read_some(&mut healthy).await.unwrap(), b"z");
            })
            .await;
    });
}

#[test]
fn a_closed_write_side_is_an_end_of_file_after_all_bytes() {
    in_world(1, LinkSettings { loss: 0.2, ..LinkSettings::default() }, async |probe: EchoWorld| {
        let world = probe.world.clone();
        let (client, server) = (probe.client, probe.server);
        probe
            .on_client(async move |host| {
                let mut stream = crate::echo_world::connect(&host).await.unwrap();
                stream.write_all(&[9; 100_000]).await.unwrap();
                stream.shutdown().await.unwrap();
                let mut answer = Vec::new();
                stream.read_to_end(&mut answer).await.unwrap();
                assert_eq!(answer.len(), 100_000);
                drop(stream);
                world.sleep(Nanos::from_secs(10)).await;
                assert_eq!(
                    world.connections(client, server),
                    [],
                    "a finished connection leaves nothing behind"
                );
            })
            .await;
    });
}
