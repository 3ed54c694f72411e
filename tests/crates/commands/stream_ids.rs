//! The forms of stream ids.

use squall_dataset::arguments::stream_ids::{
    INVALID, RequestedId, parse, parse_end, parse_requested, parse_start,
};
use squall_store::stream::StreamId;

fn id(ms: u64, seq: u64) -> StreamId {
    StreamId { ms, seq }
}

#[test]
fn all_forms_of_stream_ids_are_parsed() {
    assert_eq!(parse(b"5-7", 0), Ok(id(5, 7)));
    assert_eq!(parse(b"5", 9), Ok(id(5, 9)));
    assert_eq!(parse(b"18446744073709551615-18446744073709551615", 0), Ok(StreamId::MAX));
    assert_eq!(parse_requested(b"5-*", 0), Ok(RequestedId::AutoSequence { ms: 5 }));
    assert_eq!(parse_requested(b"*", 0), Ok(RequestedId::Auto));
    assert_eq!(parse_start(b"(5-18446744073709551615"), Ok(id(6, 0)));
    assert_eq!(parse_end(b"(5-0"), Ok(id(4, u64::MAX)));
    assert_eq!((parse_start(b"-"), parse_end(b"+")), (Ok(StreamId::MIN), Ok(StreamId::MAX)));
    // There is no id after the last one, and `(-` and `(+` are invalid.
    assert!(
        parse_start(b"(18446744073709551615-18446744073709551615").is_err() && parse_end(b"(0-0").is_err()
    );
    for open_end in [b"(-", b"(+"] {
        assert_eq!((parse_start(open_end), parse_end(open_end)), (Err(INVALID), Err(INVALID)));
    }
    for wrong in ["", "-", "+", "$", "x", "5-", "-5", "5-x", "5-5-5", "*-5", "18446744073709551616", "5 "] {
        assert_eq!(parse(wrong.as_bytes(), 0), Err(INVALID), "{wrong}");
    }
}
