//! Queries take documents in batches, and GROUPBY reads columns. Both give what the slow way gives.

use squall_search::SearchArgs;
use squall_search::aggregate::{Bounds, Pipeline};
use squall_search::execute::{Limits, Order, Request, Scorer};
use squall_search::query::{Parameters, Query, ReadOptions};
use squall_search::text::Language;
use squall_search::{IndexView, JsonForm, Value};

use crate::store::Store;

/// Documents of different lengths, with several numbers, one or none. Some were changed or deleted.
fn store() -> Store {
    let mut store = Store::new();
    store.create("FT.CREATE i ON JSON SCHEMA $.t AS t TEXT $.g AS g TAG SORTABLE $.n AS n NUMERIC SORTABLE");
    for round in 0..3000_usize {
        let words =
            [("run ", 2), ("runs ", 3), ("red red ", 5), ("fox ", 7), ("red fox ", 11), ("rare ", 400)];
        let text: String =
            words.iter().filter(|(_, each)| round % each == 0).map(|(word, _)| *word).collect();
        let numbers =
            ["null".to_owned(), format!("[{round},{}]", round % 50), format!("{}.5", round * 37 % 101)];
        let tag =
            if round % 13 == 0 { "null".to_owned() } else { format!("\"g{}\"", round / 300 + round % 3) };
        let (key, number) = (format!("d{}", round * 7 % 2000), &numbers[(round % 6).min(2)]);
        store
            .set_json(&key, &format!(r#"{{"t":"{text}{}","g":{tag},"n":{number}}}"#, "x ".repeat(round % 9)));
        if round % 17 == 0 {
            store.delete(&key);
        }
        store.catch_up();
    }
    store
}

fn read(view: &IndexView<'_>, text: &str) -> (Query, Request) {
    let query = Query::parse(view.index, text.as_bytes(), &Parameters::new(), 2, ReadOptions::default());
    (query.expect("the query is valid"), Request::new(Language::ENGLISH, Scorer::Bm25Std, Limits::default()))
}

#[test]
fn scores_of_a_batch_are_those_of_single_documents() {
    store().with_view("i", |view| {
        for text in ["fox", "runs", "@t:red", "ru*", "\"red fox\"", "fox red", "rare run", "fox @n:[10 60]"] {
            let scores = |text: &str| {
                let (query, request) = read(&view, text);
                let matches = view.matches(&query, &request).expect("the query is valid");
                matches.map(|found| (found.document, found.score)).collect::<Vec<_>>()
            };
            // Alternatives are visited one by one.
            let expected = scores(&format!("({text})|absent"));
            assert!(expected.len() > 2 && expected.iter().all(|(_, score)| *score > 0.0), "{text}");
            assert!(scores(text) == expected, "{text}");
        }
    });
}

#[test]
fn the_best_few_are_the_first_of_all() {
    store().with_view("i", |view| {
        let (query, request) = read(&view, "run");
        for order in [Order::Score, Order::Field(2, false), Order::Field(2, true), Order::Field(1, true)] {
            let best = |count| -> Vec<(u32, Value)> {
                let found =
                    view.best(view.matches(&query, &request).expect("the query is valid"), &order, count);
                found.hits.into_iter().map(|hit| (hit.found.document, hit.key)).collect()
            };
            let all = best(10_000);
            for count in [1, 10, 100, all.len() - 5] {
                assert!(best(count) == all[..count], "the first {count}");
            }
        }
    });
}

fn rows(view: &IndexView<'_>, query: &str, steps: &str) -> Vec<Vec<(Vec<u8>, Value)>> {
    let args: Vec<&[u8]> = steps.split(' ').map(str::as_bytes).collect();
    let bounds = Bounds { rows_max: usize::MAX, groups_max: usize::MAX };
    let (mut args, mut pipeline) = (SearchArgs::new(&args), Pipeline::new(view.index, Vec::new(), bounds));
    while let Some(arg) = args.next_arg() {
        assert_eq!(pipeline.read(arg, &mut args), Ok(true));
    }
    let (query, request) = read(view, query);
    let steps = pipeline
        .finish(JsonForm::First, || squall_search::SoughtWords::of(view.index, &query, request.language));
    let part = view.matches(&query, &request).and_then(|matches| steps.part(view, matches, None));
    let rows = part.and_then(|part| steps.join(vec![part], None, view.meter)).expect("the steps are valid");
    rows.rows.map(|row| row.shown(&rows.columns)).collect()
}

#[test]
fn groups_of_columns_are_those_of_rows() {
    let reducers =
        ["COUNT 0", "SUM 1 @n", "AVG 1 @n", "MAX 1 @n", "STDDEV 1 @n", "QUANTILE 2 @n 0.3", "TOLIST 1 @n"];
    store().with_view("i", |view| {
        for (query, by) in [("*", "1 @g"), ("fox", "1 @n"), ("*", "2 @g @n"), ("red", "0")] {
            let steps = format!("GROUPBY {by} REDUCE {}", reducers.join(" REDUCE "));
            // A step before GROUPBY needs rows.
            let expected = rows(&view, query, &format!("FILTER 1 {steps}"));
            assert!(!expected.is_empty() && rows(&view, query, &steps) == expected, "{query} by {by}");
        }
    });
}
