//! Rebases of single batches: which effects they keep, and which losses they report.

use squall_site::{
    Batch, Change, Effect, Kind, Present, Protocol, Rebase, Rebaser, Record, Stamp, VersionVector, Writer,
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

/// Writes a batch without effects, which only tells what its author has seen.
fn write_nothing(data: &mut Data, author: (Writer, &str)) -> Batch {
    let batch = data.state.compose(author, 1, std::iter::empty());
    data.merge(&batch);
    batch
}

/// Rebases one batch of `own` into `theirs`, and returns whether that reports a loss.
fn rebase_into(theirs: &mut Data, own: &Data, batch: &Batch) -> bool {
    let mut rebaser = Rebaser::new(&Rebase::default(), &theirs.state, &own.state.ledger);
    assert!(rebaser.find_contexts(&own.state.ledger));
    assert!(rebaser.prepare(&theirs.state, &theirs.store, usize::MAX));
    let rebased = rebaser.rebase(batch, &theirs.state, &theirs.store, Present::TIMELESS);
    theirs.merge(&rebased);
    !rebaser.losses.is_empty()
}

#[test]
fn an_overwritten_value_is_reported_if_the_author_saw_it_only_later() {
    for (is_concurrent, drops_first) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut fra = empty_dataset();
        let mut nyc = empty_dataset();
        let of_fra = fra.write(Command::Put(X), ("fra", FRA), 1, &mut Vec::new()).expect("it writes");
        if !is_concurrent {
            nyc.merge(&of_fra);
        }
        let first = write_nothing(&mut nyc, (NYC, "nyc"));
        let delivered = nyc.state.ledger.seen.clone();
        let second = nyc.write(Command::Put(X), ("nyc", NYC), 2, &mut Vec::new()).expect("it writes");
        if is_concurrent {
            nyc.merge(&of_fra);
        }
        nyc.merge(&write_nothing(&mut fra, (FRA, "fra")));
        write_nothing(&mut nyc, (NYC, "nyc"));

        // Where the writes are concurrent, the first batch comes to claim that it has seen fra's value.
        if !is_concurrent {
            fra.merge(&first);
        }
        let forced = Record::ForcedStable(fra.state.ledger.seen.clone());
        assert!(fra.state.settle(&forced, &fra.store));
        if is_concurrent {
            assert!(!rebase_into(&mut fra, &nyc, &first));
        }
        if drops_first {
            assert!(nyc.state.mark_stable(&VersionVector::default(), &delivered));
        }
        assert_eq!(rebase_into(&mut fra, &nyc, &second), is_concurrent, "dropped: {drops_first}");
    }
}
