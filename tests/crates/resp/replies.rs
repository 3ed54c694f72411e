//! Replies are decoded to the values that were written, in both protocols, however they were queued and sent.

use std::io::IoSlice;

use bytes::Bytes;
use proptest::prelude::*;
use squall_resp::{Output, OutputBatch, Protocol, Reply, Value, decode};

fn sent(output: &Output) -> Vec<u8> {
    let mut slices = [IoSlice::new(&[]); 1_024];
    let count = output.slices(&mut slices);
    slices[..count].iter().flat_map(|slice| slice.iter().copied()).collect()
}

/// Writes `value`; `deferred`: with the lengths of aggregates written last.
fn write(reply: &mut Reply<'_>, value: &Value, deferred: bool) {
    match value {
        Value::Simple(text) => reply.simple(text),
        Value::Error(text) => reply.error(text),
        Value::Integer(number) => reply.integer(*number),
        Value::Bulk(bytes) => reply.bulk_bytes(bytes.clone()),
        Value::Null => reply.null(),
        Value::Double(number) => reply.double(*number),
        Value::Boolean(value) => reply.boolean(*value),
        Value::BigNumber(digits) => reply.big_number(digits.as_bytes()),
        Value::Verbatim { format, text } => reply.verbatim(format, text),
        Value::Push(elements) => {
            reply.push(elements.len());
            elements.iter().for_each(|element| write(reply, element, deferred));
        }
        Value::Array(elements) | Value::Set(elements) => {
            let set = matches!(value, Value::Set(_));
            let open = match (set, deferred) {
                (false, false) => {
                    reply.array(elements.len());
                    None
                }
                (true, false) => {
                    reply.set(elements.len());
                    None
                }
                (false, true) => Some(reply.deferred_array()),
                (true, true) => Some(reply.deferred_set()),
            };
            elements.iter().for_each(|element| write(reply, element, deferred));
            open.into_iter().for_each(|open| reply.set_length(open, elements.len()));
        }
        Value::Map(pairs) => {
            let open = match deferred {
                false => {
                    reply.map(pairs.len());
                    None
                }
                true => Some(reply.deferred_map()),
            };
            for (key, value) in pairs {
                write(reply, key, deferred);
                write(reply, value, deferred);
            }
            open.into_iter().for_each(|open| reply.set_length(open, pairs.len()));
        }
    }
}

/// The value that a RESP2 client gets.
fn in_resp2(value: &Value) -> Value {
    let all = |elements: &[Value]| Value::Array(elements.iter().map(in_resp2).collect());
    match value {
        Value::Array(elements) | Value::Set(elements) | Value::Push(elements) => all(elements),
        Value::Map(pairs) => {
            Value::Array(pairs.iter().flat_map(|(key, value)| [in_resp2(key), in_resp2(value)]).collect())
        }
        Value::Double(number) => Value::Bulk(squall_resp::DoubleText::of(*number).as_str().to_owned().into()),
        Value::Boolean(value) => Value::Integer(i64::from(*value)),
        Value::BigNumber(text) | Value::Verbatim { text, .. } => Value::Bulk(text.clone().into()),
        plain => plain.clone(),
    }
}

fn value() -> impl Strategy<Value = Value> {
    let line = "[ -~]{0,20}";
    let large =
        (any::<u8>(), 15_000..40_000usize).prop_map(|(byte, len)| Value::Bulk(vec![byte; len].into()));
    let leaf = prop_oneof![
        line.prop_map(Value::Simple),
        line.prop_map(Value::Error),
        any::<i64>().prop_map(Value::Integer),
        (-20..20i64).prop_map(Value::Integer),
        prop::collection::vec(any::<u8>(), 0..200).prop_map(|bytes| Value::Bulk(bytes.into())),
        large,
        Just(Value::Null),
        any::<f64>()
            .prop_filter("NaN differs from itself", |number| !number.is_nan())
            .prop_map(Value::Double),
        any::<bool>().prop_map(Value::Boolean),
        "-?[1-9][0-9]{0,40}".prop_map(Value::BigNumber),
        ("[a-z]{3}", "\\PC{0,20}").prop_map(|(format, text)| Value::Verbatim { format, text }),
    ];
    leaf.prop_recursive(4, 40, 12, |inner| {
        let many = prop::collection::vec(inner.clone(), 0..12);
        prop_oneof![
            many.clone().prop_map(Value::Array),
            many.clone().prop_map(Value::Set),
            many.prop_map(Value::Push),
            prop::collection::vec((inner.clone(), inner), 0..6).prop_map(Value::Map),
        ]
    })
}

#[derive(Clone, Debug)]
enum Step {
    Extend(Vec<u8>),
    Large(usize),
    Advance(prop::sample::Index),
    Clear,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => prop::collection::vec(any::<u8>(), 0..300).prop_map(Step::Extend),
        1 => (1_000..200_000usize).prop_map(|len| Step::Extend(vec![b'e'; len])),
        2 => (10_000..40_000usize).prop_map(Step::Large),
        4 => any::<prop::sample::Index>().prop_map(Step::Advance),
        1 => Just(Step::Clear),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn a_reply_is_decoded_to_its_value(values in prop::collection::vec(value(), 1..4)) {
        for (protocol, deferred) in [
            (Protocol::Resp2, false), (Protocol::Resp2, true), (Protocol::Resp3, false), (Protocol::Resp3, true),
        ] {
            let mut output = Output::new();
            output.extend(b"before");
            output.advance(6);
            values.iter().for_each(|value| write(&mut Reply::new(&mut output, protocol), value, deferred));
            let bytes = sent(&output);
            prop_assert_eq!(bytes.len(), output.len());
            let mut rest = &bytes[..];
            for value in &values {
                let expected = if protocol == Protocol::Resp2 { in_resp2(value) } else { value.clone() };
                let (read, len) = decode(rest).unwrap().expect("the reply is whole");
                prop_assert_eq!(read, expected);
                rest = &rest[len..];
            }
            prop_assert!(rest.is_empty());
        }
    }

    #[test]
    fn a_truncated_reply_is_incomplete(value in value(), end in any::<prop::sample::Index>()) {
        let mut output = Output::new();
        write(&mut Reply::new(&mut output, Protocol::Resp3), &value, false);
        let bytes = sent(&output);
        prop_assert_eq!(decode(&bytes[..end.index(bytes.len())]), Ok(None));
    }

    #[test]
    fn arbitrary_bytes_cause_no_panic(bytes in prop::collection::vec(prop_oneof![
        Just(b"*3\r\n".to_vec()), Just(b"%1\r\n".to_vec()), Just(b"$2\r\n".to_vec()), Just(b"|1\r\n".to_vec()), Just(b":1\r\n".to_vec()),
        Just(b"*4294967296\r\n".to_vec()), Just(b"=3\r\n".to_vec()), Just(b"\r\n".to_vec()), prop::collection::vec(any::<u8>(), 0..4),
    ], 0..200)) {
        let _ = decode(&bytes.concat());
    }

    /// Several peers' output travels in one batch, some of it after a part was sent, and arrives whole.
    #[test]
    fn a_batch_carries_the_output_of_several_peers(
        peers in prop::collection::vec(prop::collection::vec(step(), 0..12), 1..6),
    ) {
        let (mut batch, mut expected) = (OutputBatch::default(), Vec::new());
        for steps in &peers {
            let mut output = Output::new();
            for step in steps {
                match step {
                    Step::Extend(bytes) => output.extend(bytes),
                    Step::Large(len) => output.push_bytes(Bytes::from(vec![b'l'; *len])),
                    Step::Advance(count) => output.advance(count.index(output.len() + 1)),
                    Step::Clear => output.clear(),
                }
            }
            let (bytes, start) = (sent(&output), batch.end());
            let first = bytes.len() / 3;
            let mut slices = [std::io::IoSlice::new(&[]); 256];
            let filled = output.first_slices(first, &mut slices);
            prop_assert!(slices[..filled].iter().flat_map(|slice| slice.iter()).eq(&bytes[..first]));
            output.move_first_to(first, &mut batch);
            prop_assert_eq!(output.move_to(&mut batch), bytes.len() - first);
            prop_assert!(output.is_empty());
            expected.push((start..batch.end(), bytes));
        }
        prop_assert_eq!(batch.total_bytes(), expected.iter().map(|(_, bytes)| bytes.len()).sum::<usize>());
        for (range, bytes) in expected {
            let in_one_piece = batch.slice(&range).map(<[u8]>::to_vec);
            let mut arrived = Output::new();
            arrived.extend(b"earlier");
            batch.move_to(&range, &mut arrived);
            arrived.advance(7);
            prop_assert!(sent(&arrived) == bytes);
            prop_assert!(in_one_piece.is_none_or(|piece| piece == bytes));
        }
    }

    #[test]
    fn an_output_sends_all_bytes_in_order(steps in prop::collection::vec(step(), 0..60)) {
        let (mut output, mut model) = (Output::new(), Vec::new());
        for step in steps {
            match step {
                Step::Extend(bytes) => {
                    output.extend(&bytes);
                    model.extend_from_slice(&bytes);
                }
                Step::Large(len) => {
                    output.push_bytes(Bytes::from(vec![b'l'; len]));
                    model.extend(std::iter::repeat_n(b'l', len));
                }
                Step::Advance(count) => {
                    let count = count.index(model.len() + 1);
                    output.advance(count);
                    model.drain(..count);
                }
                Step::Clear => {
                    output.clear();
                    model.clear();
                }
            }
            prop_assert_eq!(output.len(), model.len());
            prop_assert!(sent(&output) == model);
        }
    }
}

#[test]
fn an_error_is_one_line() {
    let mut output = Output::new();
    Reply::new(&mut output, Protocol::Resp2).error_bytes(b"ERR no \r\n\xff");
    assert_eq!(sent(&output), b"-ERR no   \xff\r\n");
}

#[test]
fn nesting_is_bounded() {
    assert!(decode(&b"*1\r\n".repeat(1_000)).is_err());
}

/// A long value is sent without a copy.
#[test]
fn a_long_value_is_not_copied() {
    let value = Bytes::from(vec![b'v'; 1 << 20]);
    let mut output = Output::new();
    Reply::new(&mut output, Protocol::Resp2).bulk_bytes(value.clone());
    let mut slices = [IoSlice::new(&[]); 8];
    let count = output.slices(&mut slices);
    assert!(slices[..count].iter().any(|slice| slice.as_ptr() == value.as_ptr()));
}

#[test]
fn a_loan_lasts_as_long_as_its_block() {
    const LEN: usize = 100_000;
    let loans = |output: &Output| output.lent_bytes().div_ceil(LEN);
    let (mut output, mut other) = (Output::new(), Output::new());
    for output in [&mut output, &mut other] {
        let mut reply = Reply::new(output, Protocol::Resp2);
        let deferred = reply.deferred_array();
        (0..2).for_each(|_| reply.bulk_lent(Bytes::from(vec![b'v'; LEN]), b"k"));
        reply.set_length(deferred, 2);
    }
    output.append(other);
    assert_eq!(loans(&output), 4);
    output.truncate(output.len() - LEN);
    assert_eq!(loans(&output), 3);
    output.advance("*2\r\n$100000\r\n".len() + LEN - 1);
    assert_eq!(loans(&output), 3);
    output.advance(1);
    assert_eq!(loans(&output), 2);
    output.review_loans(|_| false);
    assert_eq!(loans(&output), 0);
}
