//! What a Memcached client sends: no bytes may make the decoder panic, and each call is one that its handler can read
//! and answer. The first byte of the input chooses the limits and the size of the pieces.
#![no_main]

use libfuzzer_sys::fuzz_target;
use squall_memcached::{Decoder, Item, Limits, Operation, Outcome, Request};
use squall_resp::{Output, OwnedArgs};

fuzz_target!(|data: &[u8]| {
    let Some((&choice, bytes)) = data.split_first() else { return };
    let limits = Limits {
        value_bytes_max: 64,
        keys_bytes_max: 4096,
        keys_per_call: 2,
        is_authenticated: choice & 1 == 0,
    };
    let (mut decoder, mut command, mut output) = (Decoder::default(), OwnedArgs::default(), Output::new());
    let (mut start, mut end) = (0, 0);
    while end < bytes.len() {
        end = bytes.len().min(end + 1 + usize::from(choice >> 1));
        while let Some(decoded) = decoder.decode(&bytes[start..end], &limits) {
            assert!(decoded.consumed > 0);
            start += decoded.consumed;
            if let Request::Call(call) = decoded.request {
                call.write(&mut command);
                let operation = Operation::parse(command.as_args().at(1)).expect("a head");
                assert_eq!(operation.command(), call.command);
                operation.reply(b"key", Outcome::Done(&Item::default()), &mut output);
                operation.reply(b"key", Outcome::Missing, &mut output);
            }
            if decoded.closes {
                return;
            }
        }
    }
    // Any client can send any head as an argument.
    let _ = Operation::parse(bytes);
});
