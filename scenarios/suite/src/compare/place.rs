//! What varies at one place of a value, such as the field `token` of each element of a list.
//!
//! Two runs without faults are the evidence. A word is masked only where those two have different words of its kind. So a
//! large counter is not taken for a time, and a token hides nothing that stands beside it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::document::Node;
use crate::mask::{family, is_binary, is_generated, masked, words};

/// What stands for a masked word or name.
pub(super) const VARIES: &[u8] = b"<varies>";
/// These say that a value is missing or a call has failed, also at a place that otherwise has a token.
const CONSTANTS: [&str; 6] = ["none", "null", "nil", "undefined", "true", "false"];
/// Tokens are at most as long as 256 bits in hexadecimal digits. A longer random text may be encrypted data.
const TOKEN_BYTES_MAX: usize = 64;
/// The same for raw bytes, of which a UUID has this many.
const BINARY_TOKEN_BYTES_MAX: usize = 16;

#[derive(Clone, Debug, Default)]
pub(super) struct Place {
    /// A kind is missing if no word of it has been seen here.
    words: BTreeMap<Kind, Words>,
    /// The texts here consist of different numbers of words, so each is masked as a whole.
    has_random_form: bool,
    /// The place of all elements of a list. Their positions mean nothing, since two clients may finish in either order.
    elements: Option<Box<Place>>,
    /// The fields of a map that both runs have.
    fields: BTreeMap<Bytes, Place>,
    /// The place of the fields that only one run has, whose names are therefore random.
    other_fields: Option<Box<Place>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Kind {
    /// It has the form of a random identifier or of a time.
    Generated,
    Number,
    Other,
}

#[derive(Clone, Debug, Default)]
struct Words {
    varies: bool,
    /// The words that both runs have. They are not masked, even if others are.
    stable: BTreeSet<Bytes>,
}

/// The most that the masked parts of a value could conceal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) enum Concealed {
    #[default]
    Nothing,
    /// Identifiers and times, which stand beside other data.
    Identifier,
    /// A short random word, or an identifier or time that is the whole value.
    Token,
    /// A number, which may be an amount, or a long text, which may be encrypted data.
    Content,
}

impl Kind {
    fn of(word: &[u8]) -> Kind {
        if is_generated(word) {
            Kind::Generated
        } else if word.iter().any(u8::is_ascii_digit)
            && word.iter().all(|byte| b"0123456789-.".contains(byte))
        {
            Kind::Number
        } else {
            Kind::Other
        }
    }
}

impl Place {
    /// Takes the values that two runs have at this place, at the same moment of their test.
    pub(super) fn learn(&mut self, ones: &[&Node], others: &[&Node]) {
        self.learn_texts(&texts_of(ones), &texts_of(others));

        let one_elements = elements_of(ones);
        let other_elements = elements_of(others);
        // A list that only one run has shows nothing about what varies in its elements.
        if !one_elements.is_empty() && !other_elements.is_empty() {
            self.elements.get_or_insert_default().learn(&one_elements, &other_elements);
        }

        let mut other_fields = fields_of(others);
        let mut unmatched = Vec::new();
        for (name, values) in fields_of(ones) {
            match other_fields.remove(name) {
                Some(other_values) => {
                    self.fields.entry(name.clone()).or_default().learn(&values, &other_values)
                }
                None => unmatched.extend(values),
            }
        }
        let other_unmatched: Vec<&Node> = other_fields.into_values().flatten().collect();
        // A random name leaves an unmatched field in both runs. One in a single run is a real difference.
        if !unmatched.is_empty() && !other_unmatched.is_empty() {
            self.other_fields.get_or_insert_default().learn(&unmatched, &other_unmatched);
        }
    }

    fn learn_texts(&mut self, ones: &[&Bytes], others: &[&Bytes]) {
        // Different numbers of texts mean that one run has done more work. Learning that as noise would mask lost
        // or doubled writes.
        if ones.len() != others.len() {
            return;
        }
        // One run counts up and the other down, so whatever both have equally often ends at zero.
        let mut word_counts: BTreeMap<usize, isize> = BTreeMap::new();
        let mut balances: BTreeMap<Bytes, isize> = BTreeMap::new();
        for (texts, sign) in [(ones, 1), (others, -1)] {
            for text in texts {
                let own = words(text);
                *word_counts.entry(own.len()).or_default() += sign;
                for word in own {
                    *balances.entry(text.slice_ref(word)).or_default() += sign;
                }
            }
        }
        self.has_random_form |= word_counts.values().any(|balance| *balance != 0);
        for (word, balance) in balances {
            let of_kind = self.words.entry(Kind::of(&word)).or_default();
            if balance == 0 {
                of_kind.stable.insert(word);
            } else {
                of_kind.varies = true;
            }
        }
    }

    /// Forgets each variation that `other` has seen to be stable. Where `other` has seen no word of a kind, it has
    /// no evidence against a variation, and that stays.
    pub(super) fn intersect(&mut self, other: &Place) {
        for (kind, own) in &mut self.words {
            own.varies &= other.words.get(kind).is_none_or(|words| words.varies);
        }
        // Two random texts can have equally many words by chance. So the form counts as stable only if `other` has
        // seen nothing vary here, not even a word.
        self.has_random_form &= other.has_random_form || other.words.values().any(|words| words.varies);
        if let Some((own, other)) = self.elements.as_mut().zip(other.elements.as_ref()) {
            own.intersect(other);
        }
        for (name, own) in &mut self.fields {
            if let Some(other) = other.fields.get(name) {
                own.intersect(other);
            }
        }
    }

    /// The value without what varies, and with its lists sorted. `concealed` is raised to what the masks could conceal.
    pub(super) fn mask(&self, node: &Node, concealed: &mut Concealed) -> Node {
        match node {
            Node::Text(text) => Node::Text(self.mask_text(text, concealed).into()),
            Node::List(elements) => {
                let mut elements: Vec<Node> =
                    elements.iter().map(|it| self.mask_element(it, concealed)).collect();
                elements.sort();
                Node::List(elements)
            }
            Node::Map(fields) => Node::map(
                fields.iter().map(|(name, value)| self.mask_field(name, value, concealed)).collect(),
            ),
        }
    }

    pub(super) fn mask_element(&self, element: &Node, concealed: &mut Concealed) -> Node {
        self.elements.as_deref().unwrap_or(&Place::default()).mask(element, concealed)
    }

    pub(super) fn mask_field(&self, name: &Bytes, value: &Node, concealed: &mut Concealed) -> (Bytes, Node) {
        if let Some(place) = self.fields.get(name) {
            return (name.clone(), place.mask(value, concealed));
        }
        if let Some(place) = &self.other_fields {
            *concealed = (*concealed).max(Concealed::Identifier);
            return (VARIES.into(), place.mask(value, concealed));
        }
        // Only a fault has brought this field about. If it is `item:3`, it varies as `item:2` does.
        let wanted = family(name);
        let sibling = self.fields.iter().find(|(known, _)| family(known) == wanted).map(|(_, place)| place);
        (masked(name).into(), sibling.unwrap_or(&Place::default()).mask(value, concealed))
    }

    fn mask_text(&self, text: &[u8], concealed: &mut Concealed) -> Vec<u8> {
        if self.has_random_form && !is_constant(text) {
            *concealed = (*concealed).max(concealed_by(text, Kind::Other));
            return VARIES.to_vec();
        }
        let mut result = Vec::with_capacity(text.len());
        for word in words(text) {
            let kind = Kind::of(word);
            let is_masked = match self.words.get(&kind) {
                Some(known) => known.varies && !known.stable.contains(word) && !is_constant(word),
                // No run without faults has such a word here, so its form is the only evidence.
                None => kind == Kind::Generated,
            };
            if is_masked {
                *concealed = (*concealed).max(concealed_by(word, kind));
            }
            result.extend(if is_masked { VARIES } else { word });
        }
        result
    }
}

fn concealed_by(word: &[u8], kind: Kind) -> Concealed {
    let token_bytes_max = if is_binary(word) { BINARY_TOKEN_BYTES_MAX } else { TOKEN_BYTES_MAX };
    match kind {
        _ if word.len() > token_bytes_max => Concealed::Content,
        Kind::Number => Concealed::Content,
        Kind::Other => Concealed::Token,
        Kind::Generated => Concealed::Identifier,
    }
}

fn is_constant(word: &[u8]) -> bool {
    CONSTANTS.iter().any(|constant| word.eq_ignore_ascii_case(constant.as_bytes()))
}

fn texts_of<'a>(nodes: &[&'a Node]) -> Vec<&'a Bytes> {
    nodes.iter().filter_map(|node| if let Node::Text(text) = node { Some(text) } else { None }).collect()
}

fn elements_of<'a>(nodes: &[&'a Node]) -> Vec<&'a Node> {
    nodes.iter().flat_map(|node| if let Node::List(elements) = node { &elements[..] } else { &[] }).collect()
}

fn fields_of<'a>(nodes: &[&'a Node]) -> BTreeMap<&'a Bytes, Vec<&'a Node>> {
    let mut by_name: BTreeMap<&Bytes, Vec<&Node>> = BTreeMap::new();
    for node in nodes {
        let Node::Map(fields) = node else { continue };
        for (name, value) in fields {
            by_name.entry(name).or_default().push(value);
        }
    }
    by_name
}
