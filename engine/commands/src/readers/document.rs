//! A large JSON document as a sequence of commands. A large array or object is created empty and then filled;
//! its small children are sent whole.

use bytes::BytesMut;
use squall_store::document::{Document, JsonValue, Layout, TEXT_DEPTH_MAX, View, print};

use super::large_key::{PART_BYTES, Part, Unfit, put};

/// The most members of an object that is filled one by one. Adding a member takes time in proportion to the
/// others, so filling takes quadratic time.
const MEMBERS_MAX: usize = 200_000;

/// The containers that are being filled, from the root down.
#[derive(Default)]
pub(super) struct DocumentWalk(Vec<Container>);

struct Container {
    path: Vec<u8>,
    /// How many of its children have been begun.
    begun: usize,
}

impl DocumentWalk {
    /// Writes the next commands. Returns false after the last one.
    pub fn put_next(&mut self, key: &[u8], document: &Document, out: &mut BytesMut) -> Result<bool, Unfit> {
        let Some((container, parents)) = self.0.split_last_mut() else {
            put(out, &[b"JSON.SET", key, b"$", &text_of(document.value(), 0)?]);
            if is_filled_later(document.value()) {
                self.0.push(Container { path: b"$".to_vec(), begun: 0 });
            }
            return Ok(!self.0.is_empty());
        };
        // In each parent, the child that was begun last leads to the current container.
        let location: Vec<u32> = parents.iter().map(|parent| parent.begun as u32 - 1).collect();
        let value = document.value().at(&location).expect("the document does not change");
        let is_object = matches!(value.view(), View::Object(_));
        let mut appended = Part::of(&[b"JSON.ARRAPPEND", key, &container.path]);
        let mut children = value.children().behind(container.begun).peekable();
        // A large child ends this part, and is filled before its later siblings.
        let mut inner = None;
        let end = out.len() + PART_BYTES;
        while let Some((name, child)) =
            children.next_if(|_| inner.is_none() && appended.has_room(3) && out.len() < end)
        {
            let text = text_of(child, location.len() + 1)?;
            let mut path = Vec::new();
            if is_object {
                path = member_path(&container.path, name)?;
                put(out, &[b"JSON.SET", key, &path, &text]);
            } else {
                appended.push(&text);
            }
            if is_filled_later(child) {
                if !is_object {
                    path = [&container.path, format!("[{}]", container.begun).as_bytes()].concat();
                }
                inner = Some(Container { path, begun: 0 });
            }
            container.begun += 1;
        }
        appended.put(3, out);
        match inner {
            Some(inner) => self.0.push(inner),
            None if children.peek().is_none() => drop(self.0.pop()),
            None => {}
        }
        Ok(!self.0.is_empty())
    }
}

/// Whether the value is a large array or object, which is created empty.
fn is_filled_later(value: JsonValue<'_>) -> bool {
    value.stored_bytes() > PART_BYTES && matches!(value.view(), View::Array(_) | View::Object(_))
}

/// The JSON text that creates a value within `depth` containers. Fails if the value is too wide, or is nested
/// too deeply.
fn text_of(value: JsonValue<'_>, depth: usize) -> Result<Vec<u8>, Unfit> {
    let levels_left = TEXT_DEPTH_MAX.checked_sub(depth + 1).ok_or(Unfit)?;
    match (is_filled_later(value), value.view()) {
        (true, View::Object(members)) if members.len() <= MEMBERS_MAX => Ok(b"{}".to_vec()),
        (true, View::Array(_)) => Ok(b"[]".to_vec()),
        (false, _) if nests_at_most(value, levels_left) => {
            let mut text = Vec::new();
            print(value, &Layout::default(), 0, &mut text);
            Ok(text)
        }
        _ => Err(Unfit),
    }
}

fn nests_at_most(value: JsonValue<'_>, levels: usize) -> bool {
    value.children().all(|(_, child)| levels > 0 && nests_at_most(child, levels - 1))
}

/// The JSONPath of an object's member. Fails for a name that needs an escape, because servers differ in how
/// they read escapes.
fn member_path(parent: &[u8], name: &[u8]) -> Result<Vec<u8>, Unfit> {
    let needs_escape = name.iter().any(|byte| matches!(byte, b'"' | b'\\' | ..0x20));
    if needs_escape { Err(Unfit) } else { Ok([parent, b"[\"", name, b"\"]"].concat()) }
}
