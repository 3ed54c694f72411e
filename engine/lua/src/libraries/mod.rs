//! Libraries for scripts, written in Rust: JSON, MessagePack, C structures and bit operations. Their
//! functions, results and error texts equal those of the Lua modules in Redis.

mod bits;
mod json;
mod json_decode;
mod json_encode;
mod list;
mod msgpack;
mod msgpack_unpack;
mod struct_format;
mod structs;

pub use bits::bits;
pub use json::cjson;
pub use msgpack::cmsgpack;
pub use structs::structs;

/// A small table that refers to another one many times has an encoding without bounds.
fn check_length(encoded: &[u8]) -> mlua::Result<()> {
    match encoded.len() <= crate::MEMORY_BYTES_MAX {
        true => Ok(()),
        false => Err(mlua::Error::MemoryError("not enough memory".to_owned())),
    }
}
