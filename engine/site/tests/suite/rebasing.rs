//! A rebase of the effects that resolve contests. These name versions, which another site may have dropped.

use squall_site::{
    Change, Effect, Kind, Present, Protocol, Rebase, Rebaser, Record, Stamp, VersionVector, Writer,
};

use crate::meaning::{Command, Element, STRING, X};
use crate::one_key::{Data, KEY};

const FRA: Writer = Writer(1);
const NYC: Writer = Writer(2);
const SGP: Writer = Writer(3);

fn empty_dataset() -> Data {
    let mut data = Data::new(1);
    assert!(data.state.settle(&Record::Upgrade(Protocol::Sixth), &data.store));
    data
}

/// A dataset in which fra and nyc have each created the key with this element. It has the versions of both.
fn namesakes(element: Element) -> Data {
    let mut merged = empty_dataset();
    for author in [("fra", FRA), ("nyc", NYC)] {
        let batch = empty_dataset().write(Command::Put(element), author, 1, &mut Vec::new());
        merged.merge(&batch.expect("the key is created"));
    }
    merged
}

/// Whether a change of sgp, which has seen all of `data`, outlasts a rebase onto these stable batches.
fn is_kept(change: Change<'_>, data: &Data, onto: VersionVector) -> bool {
    let batch = data.state.compose((SGP, "sgp"), 2, std::iter::once(Effect { key: KEY, change }));
    let mut rebaser = Rebaser::new(&Rebase { onto, ..Rebase::default() }, &data.state, &data.state.ledger);
    assert!(rebaser.prepare(&data.state, &data.store, usize::MAX));
    rebaser.rebase(&batch, &data.state, &data.store, Present::TIMELESS).effects().count() > 0
}

#[test]
fn a_resolution_is_left_out_if_the_value_that_it_spares_is_stable_at_another_site() {
    let mut of_nyc = VersionVector::default();
    of_nyc.raise(NYC, 1);
    let context = &of_nyc.to_bytes()[..];
    for (element, change) in [
        (X, Change::FieldValuesExpired { element: X.1, context }),
        (X, Change::ValuesRemoved { kind: Kind::Hash, element: X.1, context }),
        (STRING, Change::ValuesRemoved { kind: Kind::String, element: STRING.1, context }),
        (X, Change::GenerationExpired { stamp: Stamp(1), deadline_ms: 1, context }),
    ] {
        let data = namesakes(element);
        assert!(is_kept(change, &data, VersionVector::default()), "{change:?}");
        assert!(!is_kept(change, &data, data.state.ledger.seen.clone()), "{change:?}");
    }
}
