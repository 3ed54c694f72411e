//! Copying a filter in chunks, as SCANDUMP and LOADCHUNK do: the bytes of all layers one behind the other, and positions
//! in them that count from one.

use super::pages::Pages;

/// The longest chunk.
const CHUNK_BYTES_MAX: usize = 16 << 20;

/// Why a chunk cannot be written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BadChunk {
    /// It ends before its beginning, or begins before the data.
    Malformed,
    /// It begins behind the data.
    NoLayer,
    /// It reaches into another layer.
    TooLong,
}

/// The chunk at a position and the position of the next one; `None` behind the last one.
pub fn read<'a>(layers: impl Iterator<Item = &'a Pages>, position: u64) -> Option<(u64, Vec<u8>)> {
    let mut at = usize::try_from(position.checked_sub(1)?).ok()?;
    for layer in layers {
        if at < layer.len() {
            let end = layer.len().min(at + CHUNK_BYTES_MAX);
            let mut chunk = Vec::with_capacity(end - at);
            layer.read(at..end, &mut chunk);
            return Some((position + chunk.len() as u64, chunk));
        }
        at -= layer.len();
    }
    None
}

/// Writes a chunk that ends before a position.
pub fn write<'a>(
    layers: impl Iterator<Item = &'a mut Pages>,
    position: u64,
    chunk: &[u8],
) -> Result<(), BadChunk> {
    let start = position.checked_sub(1).and_then(|end| end.checked_sub(chunk.len() as u64));
    let mut at = usize::try_from(start.ok_or(BadChunk::Malformed)?).map_err(|_| BadChunk::NoLayer)?;
    for layer in layers {
        if at < layer.len() {
            if chunk.len() > layer.len() - at {
                return Err(BadChunk::TooLong);
            }
            layer.write(at, chunk);
            return Ok(());
        }
        at -= layer.len();
    }
    Err(BadChunk::NoLayer)
}
