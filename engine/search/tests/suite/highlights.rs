//! Which words of a text get marks.

use squall_search::SoughtWords;
use squall_search::query::{Parameters, Query, ReadOptions};
use squall_search::text::Language;

use crate::store::Store;

#[test]
fn all_forms_of_a_word_are_marked_whether_or_not_the_index_has_them() {
    let text = "runs run running runner kinder kind";
    for indexed in ["", "runs runner", text] {
        let mut store = Store::new();
        store.create("FT.CREATE i SCHEMA t TEXT");
        store.set_hash("key", &[("t", indexed.as_bytes())]);
        let mut marked = |language: &str| {
            let language = Language::by_name(language.as_bytes()).expect("the language is known");
            store.with_view("i", |view| {
                let query =
                    Query::parse(view.index, b"run kind", &Parameters::new(), 2, ReadOptions::default());
                let sought = SoughtWords::of(view.index, &query.expect("the query is valid"), language);
                let marks = (b"<".to_vec(), b">".to_vec());
                let marked = sought.highlight(view.index, text.as_bytes(), language, &marks, view.meter);
                String::from_utf8(marked.expect("there is no limit")).expect("it is text")
            })
        };
        assert_eq!(marked("english"), "<runs> <run> <running> runner kinder <kind>");
        assert!(marked("german").ends_with("<kinder> <kind>"), "the index has the stems of English");
    }
}
