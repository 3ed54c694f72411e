//! The directed paths between machines: whether a path is cut, its link settings, and the arrival time of a segment.
//! Cuts are counted, so several faults may cut one path and each heals only its own cut. Time is an argument, so the
//! proxies between real processes can use this model as well.

use rand_chacha::ChaCha8Rng;
use squall_clock::{Mono, Nanos};

use crate::clock::round_up;
use crate::link::{LinkChange, LinkSettings};
use crate::machine::MachineId;
use crate::random::{below, chance, seeded_rng};

/// Latency from a machine to itself.
const LOOPBACK_LATENCY: Nanos = Nanos::from_micros(10);
/// A limited bandwidth does not shrink a connection's window below this.
const NARROW_WINDOW_BYTES: u64 = 256 << 10;

/// The paths between all pairs of machines.
pub struct NetworkPaths {
    seed: u64,
    default_settings: LinkSettings,
    /// By sender, then by receiver.
    rows: Vec<Vec<PathState>>,
}

struct PathState {
    /// The settings without any change.
    base_settings: LinkSettings,
    /// The active changes, in the order in which they were made.
    changes: Vec<(u64, LinkChange)>,
    /// The result of both.
    settings: LinkSettings,
    cuts: u32,
    /// Counts the proxies at the path's end that hide the sender's address.
    source_nats: u32,
    /// When the sender's interface will have sent all queued data.
    busy_until: Mono,
    rng: ChaCha8Rng,
}

impl NetworkPaths {
    /// Creates an empty network. `usual` holds the settings of all paths between future machines.
    pub fn new(seed: u64, usual: LinkSettings) -> NetworkPaths {
        NetworkPaths { seed, default_settings: usual, rows: Vec::new() }
    }

    /// Adds the paths from and to another machine.
    pub fn add_machine(&mut self) {
        let count = self.rows.len() + 1;
        self.rows.push(Vec::new());
        for from in 0..count {
            for to in self.rows[from].len()..count {
                let path = PathState {
                    base_settings: self.default_settings.clone(),
                    changes: Vec::new(),
                    settings: self.default_settings.clone(),
                    cuts: 0,
                    source_nats: 0,
                    busy_until: Mono(0),
                    rng: seeded_rng(self.seed, "path", ((from as u64) << 32) | to as u64),
                };
                self.rows[from].push(path);
            }
        }
    }

    /// Adds a cut.
    pub fn cut(&mut self, from: MachineId, to: MachineId) {
        self.path(from, to).cuts += 1;
    }

    /// Removes one cut.
    pub fn heal(&mut self, from: MachineId, to: MachineId) {
        let path = self.path(from, to);
        path.cuts = path.cuts.checked_sub(1).expect("a path is healed that was not cut");
    }

    /// Adds a proxy at the path's end.
    pub fn add_source_nat(&mut self, from: MachineId, to: MachineId) {
        self.path(from, to).source_nats += 1;
    }

    /// Removes one proxy.
    pub fn remove_source_nat(&mut self, from: MachineId, to: MachineId) {
        let path = self.path(from, to);
        path.source_nats =
            path.source_nats.checked_sub(1).expect("a proxy is taken away that was not put there");
    }

    /// Whether new connections seem to come from the path's end.
    pub fn has_source_nat(&self, from: MachineId, to: MachineId) -> bool {
        self.rows[from.index()][to.index()].source_nats > 0
    }

    /// Changes the path until `undo_change` is called with the same number. The latest active change of a setting
    /// wins.
    pub fn change(&mut self, from: MachineId, to: MachineId, number: u64, change: &LinkChange) {
        let path = self.path(from, to);
        path.changes.push((number, change.clone()));
        path.settings.change(change);
    }

    /// The current settings.
    pub fn settings(&self, from: MachineId, to: MachineId) -> &LinkSettings {
        &self.rows[from.index()][to.index()].settings
    }

    /// Undoes a change.
    pub fn undo_change(&mut self, from: MachineId, to: MachineId, number: u64) {
        let path = self.path(from, to);
        path.changes.retain(|(other, _)| *other != number);
        path.settings = path.base_settings.clone();
        path.changes.iter().for_each(|(_, change)| path.settings.change(change));
    }

    /// Whether the path has no cut.
    pub fn is_open(&self, from: MachineId, to: MachineId) -> bool {
        self.rows[from.index()][to.index()].cuts == 0
    }

    /// The window of a connection. Linux grows a send buffer only as far as the path can use it, to about twice the
    /// product of bandwidth and round-trip time. A larger one would queue seconds of data at a narrow link, and delay all
    /// other connections by as much.
    pub fn window(&self, now: Mono, from: MachineId, to: MachineId) -> usize {
        let settings = self.settings(from, to);
        let Some(rate) = settings.bandwidth else { return settings.window.0 as usize };
        let round_trip = settings.latency.typical(now) + self.settings(to, from).latency.typical(now);
        let usable = (2.0 * rate.bytes_per_second as f64 * round_trip.0 as f64 / 1e9) as u64;
        settings.window.0.min(usable.max(NARROW_WINDOW_BYTES)) as usize
    }

    /// When `bytes` sent at `now` arrive; `None` if the path is cut or the segment is lost.
    pub fn arrival_time(&mut self, now: Mono, from: MachineId, to: MachineId, bytes: usize) -> Option<Mono> {
        if from == to {
            return Some(now + LOOPBACK_LATENCY);
        }
        let path = self.path(from, to);
        if path.cuts > 0 || chance(&mut path.rng, path.settings.loss) {
            return None;
        }
        let mut departs = now;
        if let Some(rate) = path.settings.bandwidth {
            let sending = Nanos(bytes as u64 * 1_000_000_000 / rate.bytes_per_second);
            departs = path.busy_until.max(now) + sending;
            path.busy_until = departs;
        }
        let latency = path.settings.latency.draw(&mut path.rng, now);
        Some(round_up(departs + latency.max(Nanos::from_micros(1))))
    }

    /// When an acknowledgement sent at `now` arrives. It uses no bandwidth and no random number.
    pub fn ack_arrival_time(&mut self, now: Mono, from: MachineId, to: MachineId) -> Option<Mono> {
        if from == to {
            return Some(now + LOOPBACK_LATENCY);
        }
        let path = self.path(from, to);
        let latency = path.settings.latency.typical(now);
        (path.cuts == 0).then(|| round_up(now + latency.max(Nanos::from_micros(1))))
    }

    /// How many of `len` bytes a read or write transfers; fewer than `len` if the settings ask for short ones.
    pub fn transfer_len(&mut self, from: MachineId, to: MachineId, len: usize) -> usize {
        let path = self.path(from, to);
        if len > 1 && chance(&mut path.rng, path.settings.short) {
            1 + below(&mut path.rng, len as u64 - 1) as usize
        } else {
            len
        }
    }

    fn path(&mut self, from: MachineId, to: MachineId) -> &mut PathState {
        &mut self.rows[from.index()][to.index()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::Latency;
    use crate::quantity::{Rate, Span};

    fn two_machines(change: LinkChange) -> NetworkPaths {
        let mut settings = LinkSettings::default();
        settings.change(&change);
        let mut paths = NetworkPaths::new(1, settings);
        paths.add_machine();
        paths.add_machine();
        paths
    }

    const A: MachineId = MachineId(0);
    const B: MachineId = MachineId(1);

    #[test]
    fn all_connections_of_a_path_share_its_bandwidth() {
        let mut paths = two_machines(LinkChange {
            latency: Some(Latency::Fixed(Span::from_micros(100))),
            bandwidth: Some(Rate { bytes_per_second: 1_000_000 }),
            ..Default::default()
        });
        assert_eq!(paths.arrival_time(Mono(0), A, B, 1_000), Some(Mono(1_100_000)));
        assert_eq!(paths.arrival_time(Mono(0), A, B, 1_000), Some(Mono(2_100_000)));
        assert_eq!(paths.arrival_time(Mono(0), B, A, 1_000), Some(Mono(1_100_000)), "the other way is free");
        let later = Mono(5_000_000_000);
        assert_eq!(paths.arrival_time(later, A, B, 0), Some(later + Nanos::from_micros(100)));
    }

    #[test]
    fn a_window_grows_only_as_far_as_its_path_can_use_it() {
        let window = |bytes_per_second: Option<u64>| {
            let latency = Some(Latency::Fixed(Span::from_millis(50)));
            let bandwidth = bytes_per_second.map(|bytes_per_second| Rate { bytes_per_second });
            two_machines(LinkChange { latency, bandwidth, ..Default::default() }).window(Mono(0), A, B)
        };
        let rates = [Some(50_000), Some(10_000_000), Some(1_000_000_000), None];
        assert_eq!(rates.map(window), [256 << 10, 2_000_000, 4 << 20, 4 << 20]);
    }

    /// Both changes end completely, whichever ends first.
    #[test]
    fn changes_that_overlap_are_undone_one_by_one() {
        let mut paths = two_machines(LinkChange::default());
        let latency = |millis| LinkChange {
            latency: Some(Latency::Fixed(Span::from_millis(millis))),
            ..Default::default()
        };
        let latency_now = |paths: &NetworkPaths| paths.settings(A, B).latency.typical(Mono(0)).as_micros();
        paths.change(A, B, 1, &latency(50));
        paths.change(A, B, 2, &latency(90));
        paths.undo_change(A, B, 1);
        assert_eq!(latency_now(&paths), 90_000);
        paths.undo_change(A, B, 2);
        assert_eq!(latency_now(&paths), 250);
    }

    #[test]
    fn cuts_are_one_way_and_counted() {
        let mut paths = two_machines(LinkChange::default());
        paths.cut(A, B);
        paths.cut(A, B);
        assert!(!paths.is_open(A, B) && paths.is_open(B, A));
        assert_eq!(paths.arrival_time(Mono(0), A, B, 1), None);
        paths.heal(A, B);
        assert!(!paths.is_open(A, B));
        paths.heal(A, B);
        assert!(paths.is_open(A, B));
    }

    #[test]
    fn loss_and_short_transfers_occur_at_the_configured_rates() {
        let mut paths = two_machines(LinkChange { loss: Some(0.25), short: Some(0.5), ..Default::default() });
        let lost = (0..4_000).filter(|_| paths.arrival_time(Mono(0), A, B, 1).is_none()).count();
        assert!((900..1_100).contains(&lost), "{lost}");
        let short = (0..4_000).filter(|_| paths.transfer_len(A, B, 100) < 100).count();
        assert!((1_850..2_150).contains(&short), "{short}");
        assert_eq!(paths.transfer_len(A, B, 1), 1);
    }
}
