//! Lists in RDB files, node by node.
//!
//! ```text
//! type 18 := nodes:length (container:length block:string)*      container: 1 one element, 2 a listpack
//! type 14 := nodes:length ziplist:string*                       type 10 := ziplist:string
//! type 1  := elements:length string*
//! ```

use bytes::BytesMut;

use super::quicklist_node::{Node, NodeSize};
use super::{End, List, ListForm};
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::listpack::{Item, Listpack};
use crate::rdb::{
    Dialect, ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_length, put_listpack, put_string,
    ziplist,
};

const TYPE_PLAIN: u8 = 1;
const TYPE_ZIPLIST: u8 = 10;
const TYPE_QUICKLIST_ZIPLISTS: u8 = 14;
pub(crate) const TYPE_QUICKLIST: u8 = 18;

const CONTAINER_PLAIN: u64 = 1;
const CONTAINER_PACKED: u64 = 2;

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("list");

pub(crate) fn type_byte(_: &List) -> u8 {
    TYPE_QUICKLIST
}

/// Writes one piece; returns false after the last one.
pub(crate) fn put_piece(
    list: &List,
    number: usize,
    out: &mut BytesMut,
    compressed: bool,
    dialect: Dialect,
) -> bool {
    match &list.form {
        ListForm::Listpack(listpack) => {
            put_length(out, 1);
            put_block(out, listpack, compressed, dialect);
            false
        }
        ListForm::Quicklist(nodes) => {
            match number.checked_sub(1) {
                None => put_length(out, nodes.node_count() as u64),
                Some(node) => match nodes.node(node) {
                    Node::Listpack(listpack) => put_block(out, listpack, compressed, dialect),
                    Node::Plain(element) => {
                        put_length(out, CONTAINER_PLAIN);
                        put_string(out, element, compressed);
                    }
                    // These bytes are the cheapest to write, even for a file that is not to be compressed.
                    Node::Compressed(node) => {
                        put_length(
                            out,
                            if node.fill().is_some() { CONTAINER_PACKED } else { CONTAINER_PLAIN },
                        );
                        node.put_string(out);
                    }
                },
            }
            number < nodes.node_count()
        }
    }
}

fn put_block(out: &mut BytesMut, listpack: &Listpack, compressed: bool, dialect: Dialect) {
    put_length(out, CONTAINER_PACKED);
    put_listpack(out, listpack, compressed, dialect);
}

pub(crate) fn begin(
    type_byte: u8,
    reader: &mut Reader<'_>,
    limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let encoding = match type_byte {
        TYPE_PLAIN => Encoding::Elements,
        TYPE_QUICKLIST_ZIPLISTS => Encoding::Ziplists,
        TYPE_QUICKLIST => Encoding::Nodes,
        TYPE_ZIPLIST => {
            let mut list = List::default();
            push_ziplist(&mut list, &reader.string()?.into_bytes(), limits)?;
            return Ok(ValueRead::Complete(Value::List(list)));
        }
        _ => unreachable!("the type byte belongs to a list"),
    };
    Ok(ValueRead::Partial(Box::new(ListReader { encoding, left: reader.length()?, list: List::default() })))
}

/// The parts of a list in the file.
#[derive(Clone, Copy)]
enum Encoding {
    Elements,
    Ziplists,
    Nodes,
}

/// Reads a list part by part.
struct ListReader {
    encoding: Encoding,
    left: u64,
    list: List,
}

impl ElementReader for ListReader {
    fn read_next(
        &mut self,
        reader: &mut Reader<'_>,
        limits: &EncodingLimits,
    ) -> Result<Option<Value>, ReadError> {
        if self.left == 0 {
            self.list.shrink(NodeSize::of(limits.list_node_size));
            return Ok(Some(Value::List(std::mem::take(&mut self.list))));
        }
        match self.encoding {
            Encoding::Elements => {
                let element = reader.string()?;
                self.list.push(End::Tail, element.as_bytes(&mut itoa::Buffer::new()), limits);
            }
            Encoding::Ziplists => push_ziplist(&mut self.list, &reader.string()?.into_bytes(), limits)?,
            Encoding::Nodes => match reader.length()? {
                CONTAINER_PLAIN => self.list.push(End::Tail, &reader.string()?.into_slice(), limits),
                CONTAINER_PACKED => push_block(&mut self.list, reader.listpack(MALFORMED)?, limits),
                _ => return Err(MALFORMED.into()),
            },
        }
        self.left -= 1;
        Ok(None)
    }
}

/// Appends a block as a node, or element by element if it is larger than the limit.
fn push_block(list: &mut List, listpack: Listpack, limits: &EncodingLimits) {
    let size = NodeSize::of(limits.list_node_size);
    if listpack.is_empty() {
        return;
    }
    if !size.holds(&listpack) {
        let mut digits = itoa::Buffer::new();
        listpack.iter().for_each(|item: Item<'_>| list.push(End::Tail, item.as_bytes(&mut digits), limits));
    } else if list.is_empty() {
        list.form = ListForm::Listpack(listpack);
    } else {
        list.quicklist_mut(limits).push_node(Node::listpack(listpack));
    }
}

fn push_ziplist(list: &mut List, bytes: &[u8], limits: &EncodingLimits) -> Result<(), RdbErrorKind> {
    let mut digits = itoa::Buffer::new();
    for item in ziplist::decode(bytes).ok_or(MALFORMED)? {
        list.push(End::Tail, item.as_bytes(&mut digits), limits);
    }
    Ok(())
}
