//! An RDB file and a RESTORE payload with any content: the store loads or refuses them, without a panic. The loader
//! gets the file in two pieces; the first byte of the input is the length of the first one.
#![no_main]

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use squall_store::access_clock::AccessClock;
use squall_store::rdb::{LoadOptions, Loader, Loading, restore};
use squall_store::{EncodingLimits, Keyspace, Partitioning};

fuzz_target!(|data: &[u8]| {
    let Some((&cut, bytes)) = data.split_first() else { return };
    let _ = restore(bytes, &EncodingLimits::seeded(1));
    let cut = usize::from(cut).min(bytes.len());
    let mut keyspace = Keyspace::new(2, 1, Partitioning::ByHash);
    let options =
        LoadOptions { drop_expired_at: None, verify_checksum: false, access_clock: AccessClock::Off };
    let mut loader = Loader::new(options);
    let mut input = BytesMut::new();
    for piece in [&bytes[..cut], &bytes[cut..]] {
        input.extend_from_slice(piece);
        match loader.feed(&mut input, &mut keyspace) {
            Ok(Loading::NeedMore) => {}
            Ok(Loading::Done(_)) | Err(_) => return,
        }
    }
});
