//! What a server tells another about its data, in `REPLCONF lineage` and in the reply to it.
//!
//! A report is one line of words `name=value`. Unknown names are skipped, so that later releases can add some.

use std::fmt;

use squall_base::Address;
use squall_replication::{Position, ReplId, ReplOffset};

use crate::lineage::Lineage;

/// The most servers in `chain`. A longer circle of replicas is not recognised.
pub(crate) const CHAIN_SERVERS_MAX: usize = 8;

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Report {
    /// `None` if the server has no data yet.
    pub lineage: Option<Lineage>,
    pub standing: Standing,
    /// The name under which the sender is recorded as a peer.
    pub name: Option<String>,
    /// The address under which the sender knows the receiver.
    pub receiver: Option<Address>,
    pub is_loading: bool,

    /// In a question: the host that the sender announces, if any, and its port.
    pub host: Option<String>,
    pub port: u16,
    /// Whether the sender has started as a primary against its configuration, and may still yield to the receiver.
    pub leads_by_record: bool,
    /// Whether the sender is a replica whose data the receiver may fetch.
    pub gives: bool,
    /// Whether the sender has been told to follow the receiver, and has not synced since.
    pub is_ordered: bool,
    /// The dataset that the sender has last got from the receiver's address, if it has had no order or refusal since.
    pub brings: Option<ReplId>,
    /// Whether the sender refuses the receiver's data.
    pub refuses: bool,

    /// In an answer: the end of the lineage that the sender has discarded in its own last sync.
    pub given_up: Option<Lineage>,
    /// The run ids of the sender, of its primary, and of that one's primaries, as far as they are known.
    pub chain: Vec<String>,
    pub is_catching_up: bool,
    /// Whether the sender is a replica that has started with the files of a restore, and has not synced since.
    pub is_restored: bool,
    /// The number of an attempt, if the sender wants the receiver's writes after `position`.
    pub fetch: Option<u64>,
    pub position: Option<Position>,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Standing {
    Leads,
    /// The server is a replica, and receives its primary's stream.
    Streams,
    /// The server can give no sync: it is a replica without a stream, loads its files, or catches up.
    #[default]
    Waits,
}

const STANDINGS: [(Standing, &str); 3] =
    [(Standing::Leads, "leads"), (Standing::Streams, "streams"), (Standing::Waits, "waits")];

impl Report {
    /// Returns `None` if a known field is malformed.
    pub fn parse(text: &str) -> Option<Report> {
        // Addresses go into INFO and the log, where other characters could forge fields and lines.
        if !text.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()) {
            return None;
        }
        let mut report = Report::default();
        for word in text.split(' ') {
            let (name, value) = word.split_once('=')?;
            match name {
                "lineage" => report.lineage = Some(Lineage::parse(value)?),
                "standing" => report.standing = STANDINGS.iter().find(|(_, word)| *word == value)?.0,
                "name" => report.name = Some(ReplId::parse(value.as_bytes())?.to_string()),
                "receiver" => report.receiver = value.parse().ok(),
                "loading" => report.is_loading = value == "yes",
                "host" => report.host = Some(value.to_owned()),
                "port" => report.port = value.parse().ok()?,
                "by-record" => report.leads_by_record = value == "yes",
                "gives" => report.gives = value == "yes",
                "ordered" => report.is_ordered = value == "yes",
                "brings" => report.brings = Some(ReplId::parse(value.as_bytes())?),
                "refuses" => report.refuses = value == "yes",
                "given-up" => report.given_up = Some(Lineage::parse(value)?),
                "catching-up" => report.is_catching_up = value == "yes",
                "restored" => report.is_restored = value == "yes",
                "fetch" => report.fetch = Some(value.parse().ok()?),
                "position" => report.position = Some(parse_position(value)?),
                "chain" => {
                    report.chain = value.split(',').take(CHAIN_SERVERS_MAX).map(str::to_owned).collect();
                }
                _ => {}
            }
        }
        Some(report)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let standing = STANDINGS.iter().find(|(standing, _)| *standing == self.standing);
        write!(f, "standing={}", standing.expect("the table has all values").1)?;
        put(f, "lineage", self.lineage.as_ref())?;
        put(f, "name", self.name.as_ref())?;
        put(f, "receiver", self.receiver.as_ref())?;
        put(f, "loading", self.is_loading.then_some("yes"))?;
        put(f, "host", self.host.as_ref())?;
        put(f, "port", (self.port != 0).then_some(self.port))?;
        put(f, "by-record", self.leads_by_record.then_some("yes"))?;
        put(f, "gives", self.gives.then_some("yes"))?;
        put(f, "ordered", self.is_ordered.then_some("yes"))?;
        put(f, "brings", self.brings)?;
        put(f, "refuses", self.refuses.then_some("yes"))?;
        put(f, "given-up", self.given_up.as_ref())?;
        put(f, "catching-up", self.is_catching_up.then_some("yes"))?;
        put(f, "restored", self.is_restored.then_some("yes"))?;
        put(f, "fetch", self.fetch)?;
        put(f, "position", self.position)?;
        put(f, "chain", (!self.chain.is_empty()).then(|| self.chain.join(",")))
    }
}

/// Writes a field if it has a value. A host name can hold anything that an operator has typed, and is left out if
/// it would make the whole report unreadable.
fn put(f: &mut fmt::Formatter<'_>, name: &str, value: Option<impl fmt::Display>) -> fmt::Result {
    let text = value.map(|value| value.to_string());
    let word = text.filter(|text| text.bytes().all(|byte| byte.is_ascii_graphic()));
    word.map_or(Ok(()), |word| write!(f, " {name}={word}"))
}

fn parse_position(text: &str) -> Option<Position> {
    let (id, offset) = text.split_once(':')?;
    Some(Position { id: ReplId::parse(id.as_bytes())?, offset: ReplOffset(offset.parse().ok()?) })
}

#[cfg(test)]
mod tests {
    use squall_clock::UnixMs;

    use super::*;

    #[test]
    fn a_report_is_read_as_it_was_written() {
        let id = ReplId::from_random([7; 20]);
        let lineage = Some(Lineage::new(id, UnixMs(5)));
        let position = Some(Position { id, offset: ReplOffset(9) });
        let full = Report {
            lineage: lineage.clone(),
            standing: Standing::Streams,
            name: Some(id.to_string()),
            receiver: Some(Address::new("::1", 6379)),
            is_loading: true,
            host: Some("replica".to_owned()),
            port: 6380,
            leads_by_record: true,
            gives: true,
            is_ordered: true,
            brings: Some(id),
            refuses: true,
            given_up: lineage,
            is_catching_up: true,
            is_restored: true,
            fetch: Some(3),
            position,
            chain: vec!["one".to_owned(), "two".to_owned()],
        };
        for report in [Report::default(), full] {
            assert_eq!(Report::parse(&format!("{report} later=field")), Some(report));
        }
        assert_eq!(Report::parse("lineage=nonsense"), None);
        assert_eq!(Report::parse("host=a\r\nrole:master"), None);
    }
}
