//! What a vector set knows of an element besides its vector: name, attributes and length.

use crate::Defrag;
use crate::allocation::Buffer;

#[derive(Clone)]
pub(super) struct Element {
    /// The name, followed by the attributes.
    text: Box<[u8]>,
    name_len: u32,
    /// The length of the vector as the client gave it.
    pub length: f32,
}

impl Element {
    pub fn new(name: &[u8], attributes: &[u8], length: f32) -> Element {
        Element {
            text: [name, attributes].concat().into(),
            name_len: u32::try_from(name.len()).expect("no argument is that long"),
            length,
        }
    }

    pub fn name(&self) -> &[u8] {
        &self.text[..self.name_len as usize]
    }

    /// Empty attributes are none.
    pub fn attributes(&self) -> Option<&[u8]> {
        Some(&self.text[self.name_len as usize..]).filter(|attributes| !attributes.is_empty())
    }

    pub fn set_attributes(&mut self, attributes: &[u8]) {
        self.text = [self.name(), attributes].concat().into();
    }

    pub fn heap_bytes(&self) -> usize {
        self.text.buffer_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.boxed_slice(&mut self.text);
    }
}
