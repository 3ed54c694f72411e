//! Encodes requests: for other servers, for the append-only file, and in tests.

use bytes::{BufMut, BytesMut};

/// Appends a request as an array of bulk strings.
pub fn encode_command<'a>(out: &mut BytesMut, args: impl ExactSizeIterator<Item = &'a [u8]>) {
    encode_command_with(out, args, |out, arg| {
        out.reserve(arg.len() + 32);
        out.put_slice(arg);
    });
}

/// The same, where `put` appends the bytes of each argument, or notes where they belong.
#[inline]
pub fn encode_command_with<'a>(
    out: &mut BytesMut,
    args: impl ExactSizeIterator<Item = &'a [u8]>,
    mut put: impl FnMut(&mut BytesMut, &[u8]),
) {
    header(out, b'*', args.len());
    for arg in args {
        header(out, b'$', arg.len());
        put(out, arg);
        out.put_slice(b"\r\n");
    }
}

#[inline]
fn header(out: &mut BytesMut, kind: u8, count: usize) {
    match count {
        0..=9 => out.extend_from_slice(&[kind, b'0' + count as u8, b'\r', b'\n']),
        10..=99 => {
            out.extend_from_slice(&[kind, b'0' + count as u8 / 10, b'0' + count as u8 % 10, b'\r', b'\n'])
        }
        _ => {
            out.put_u8(kind);
            out.put_slice(itoa::Buffer::new().format(count).as_bytes());
            out.put_slice(b"\r\n");
        }
    }
}
