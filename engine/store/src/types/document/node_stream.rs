//! Documents as RedisJSON 1 has them in RDB files: a tree of nodes, each with the number of its type.
//!
//! ```text
//! node := 1 | 2 text | 4 double | 8 int | 16 ("0" | "1") | 32 len:int (128 key:text node)* | 64 len:int node*
//! ```

use super::print::{print_number, print_string};
use super::rdb::{DocumentReader, MALFORMED};
use super::{DEPTH_MAX, Number};
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::rdb::{ElementReader, ReadError, Reader};

const NULL: u64 = 1;
const STRING: u64 = 2;
const DOUBLE: u64 = 4;
const INTEGER: u64 = 8;
const BOOLEAN: u64 = 16;
const OBJECT: u64 = 32;
const ARRAY: u64 = 64;
const MEMBER: u64 = 128;

/// Turns the nodes into JSON text. Its parser then refuses nodes in the wrong place.
#[derive(Default)]
pub(super) struct NodeReader {
    text: Vec<u8>,
    /// The closing bracket of each open container, and how many children it still lacks.
    open: Vec<(u8, u64)>,
    parser: Option<DocumentReader>,
}

impl ElementReader for NodeReader {
    fn read_next(
        &mut self,
        reader: &mut Reader<'_>,
        limits: &EncodingLimits,
    ) -> Result<Option<Value>, ReadError> {
        if let Some(parser) = &mut self.parser {
            return parser.read_next(reader, limits);
        }
        if self.read_node(reader)? {
            while let Some((bracket, _)) = self.open.pop_if(|(_, left)| *left == 1) {
                self.text.push(bracket);
            }
            match self.open.last_mut() {
                Some((_, left)) => {
                    *left -= 1;
                    self.text.push(b',');
                }
                None => self.parser = Some(DocumentReader::new(std::mem::take(&mut self.text).into())?),
            }
        }
        Ok(None)
    }
}

impl NodeReader {
    /// Whether the node is a whole value. Nothing changes before all of its bytes are there.
    fn read_node(&mut self, reader: &mut Reader<'_>) -> Result<bool, ReadError> {
        let text = &mut self.text;
        match reader.module_integer(MALFORMED)? {
            NULL => text.extend(b"null"),
            STRING => print_string(&reader.module_string(MALFORMED)?, text),
            DOUBLE => text.extend(format!("{:?}", reader.module_double(MALFORMED)?).bytes()),
            INTEGER => print_number(Number::Int(reader.module_integer(MALFORMED)? as i64), text),
            BOOLEAN => text.extend(reader.module_string(MALFORMED)?.starts_with(b"1").to_string().bytes()),
            MEMBER if !self.open.is_empty() => {
                print_string(&reader.module_string(MALFORMED)?, text);
                text.push(b':');
                return Ok(false);
            }
            kind @ (OBJECT | ARRAY) if self.open.len() < DEPTH_MAX => {
                let len = reader.module_integer(MALFORMED)?;
                let [first, last] = if kind == OBJECT { *b"{}" } else { *b"[]" };
                text.push(first);
                if len > 0 {
                    self.open.push((last, len));
                    return Ok(false);
                }
                text.push(last);
            }
            _ => return Err(MALFORMED.into()),
        }
        Ok(true)
    }
}
