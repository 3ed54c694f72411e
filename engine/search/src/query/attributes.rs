//! What stands behind a part: `=>{$weight: 2; $slop: 1}`.

use super::lexer::Kind;
use super::parser::Parser;
use super::{Node, Tree};
use crate::arguments::parse_float;
use crate::error::{Result, SearchError};

impl Parser<'_> {
    /// The pairs between braces, with their names in small letters.
    pub fn attributes(&mut self) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        self.expect(b'{')?;
        let mut pairs = Vec::new();
        while !self.take(b'}') {
            if self.kind() != Kind::Parameter {
                return Err(self.syntax_error());
            }
            let name = self.next().text.to_ascii_lowercase();
            self.expect(b':')?;
            let value = match self.kind() {
                Kind::Parameter => {
                    let name = self.next().text;
                    self.parameter(&name)?
                }
                Kind::Word | Kind::Number => self.next().text,
                Kind::Quoted => crate::text::unescape(&self.next().text),
                _ => return Err(self.syntax_error()),
            };
            pairs.push((name, value));
            while self.take(b';') {}
        }
        Ok(pairs)
    }

    pub fn read_attributes(&mut self, tree: &mut Tree) -> Result<()> {
        for (name, value) in self.attributes()? {
            if let Node::VectorRange(range) = &mut tree.node
                && range.set_attribute(&name, &value)?
            {
                continue;
            }
            let attributes = &mut tree.attributes;
            let is_known = match name.as_slice() {
                b"weight" => match parse_float(&value).filter(|weight| *weight >= 0.0) {
                    Some(weight) => {
                        attributes.weight = weight;
                        true
                    }
                    None => false,
                },
                b"slop" => {
                    attributes.slop =
                        squall_store::parse_i64(&value).and_then(|slop| usize::try_from(slop).ok());
                    // A negative one means any distance.
                    attributes.slop.is_some() || value == b"-1"
                }
                b"inorder" => {
                    attributes.in_order = boolean(&value);
                    attributes.in_order.is_some()
                }
                b"phonetic" => {
                    attributes.phonetic = boolean(&value);
                    attributes.phonetic.is_some()
                }
                _ => return Err(SearchError::about("Invalid attribute ", &name, "")),
            };
            if !is_known {
                return Err(invalid_value(&name, &value));
            }
        }
        Ok(())
    }
}

fn boolean(text: &[u8]) -> Option<bool> {
    match text.to_ascii_lowercase().as_slice() {
        b"true" | b"1" => Some(true),
        b"false" | b"0" => Some(false),
        _ => None,
    }
}

fn invalid_value(name: &[u8], value: &[u8]) -> SearchError {
    SearchError([b"Invalid value (", value, b") for `", name, b"`"].concat())
}
