//! A JSON text behind the line of a path: what is read is printed and read again as the same document, and a path finds
//! the places of its values.
#![no_main]

use libfuzzer_sys::fuzz_target;
use squall_store::document::path::Path;
use squall_store::document::{Document, Layout, print};

fuzz_target!(|data: &[u8]| {
    let Ok(input) = std::str::from_utf8(data) else { return };
    let (path, text) = input.split_once('\n').unwrap_or(("$", input));
    let path = Path::parse(path);
    let Ok(parsed) = Document::parse(text) else { return };
    let document = parsed.document;
    let mut printed = Vec::new();
    print(document.value(), &Layout::default(), 0, &mut printed);
    let printed = String::from_utf8(printed).expect("documents are UTF-8");
    assert!(Document::parse_whole(&printed).expect("it was printed") == document);
    if let Ok(path) = path {
        path.for_each(document.value(), &mut |location, value| {
            assert!(document.value().at(location).expect("the place exists") == value);
            true
        });
    }
});
