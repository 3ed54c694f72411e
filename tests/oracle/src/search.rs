//! Sequences for the query engine: an index, documents of few words, and queries that are drawn as trees.
//!
//! Every query has one right order: documents are sorted by a number that is theirs alone, groups by their key.

use squall_testkit::Request;

use crate::expressions::expression;
use crate::random::Random;

pub const HASHES: &str = "search";
pub const JSON: &str = "search-json";
pub const AGGREGATE: &str = "aggregate";
pub const EXPRESSIONS: &str = "expressions";
pub const FAMILIES: [&str; 4] = [HASHES, JSON, AGGREGATE, EXPRESSIONS];

/// docs/differences.md: RediSearch 2.10 knows the case of ASCII letters only, so no other is in upper case.
const WORDS: &[&str] = &[
    "red",
    "Green",
    "shoe",
    "shoes",
    "running",
    "runs",
    "hello",
    "HELP",
    "world",
    "words",
    "москва",
    "grün",
    "école",
];
const TAGS: &[&str] = &["new", "old", "Sale", "sold", "évry", "東京"];
const DOCUMENTS: usize = 12;

/// Arguments are separated by `;`, since queries have blanks.
fn request(line: &str) -> Request {
    line.split(';').filter(|word| !word.is_empty()).map(|word| word.as_bytes().to_vec()).collect()
}

fn shuffled(random: &mut Random, options: &[&str]) -> String {
    let mut options = options.to_vec();
    random.shuffle(&mut options);
    options.join(";")
}

pub fn requests(family: &str, random: &mut Random) -> Vec<Request> {
    if family == EXPRESSIONS {
        let applied =
            (0..30).map(|_| request(&format!("FT.AGGREGATE;i;*;APPLY;{};AS;x", expression(random))));
        return ["FT.CREATE;i;SKIPINITIALSCAN;SCHEMA;n;NUMERIC", "HSET;d;n;1"]
            .map(request)
            .into_iter()
            .chain(applied)
            .collect();
    }
    let is_json = family == JSON || family == AGGREGATE && random.one_in(2);
    let mut lines = vec![create(is_json, random)];
    lines.extend((0..DOCUMENTS).map(|_| write(is_json, random)));
    for _ in 0..30 {
        lines.push(match random.below(3) {
            0 => write(is_json, random),
            _ if family == AGGREGATE => aggregation(is_json, random),
            _ => search(is_json, random),
        });
    }
    lines.iter().map(|line| request(line)).collect()
}

fn create(is_json: bool, random: &mut Random) -> String {
    let fields = [
        ("title", "TEXT".to_owned()),
        ("body", format!("TEXT;{}", shuffled(random, &["INDEXMISSING", "WEIGHT;2", "INDEXEMPTY"]))),
        ("tag", format!("TAG;{}", shuffled(random, &["INDEXMISSING", "INDEXEMPTY", "WITHSUFFIXTRIE"]))),
        ("price", format!("NUMERIC;INDEXMISSING;{}", random.pick(&["", "SORTABLE"]))),
        ("id", "NUMERIC;SORTABLE".to_owned()),
    ];
    let (kind, path, sizes) =
        if is_json { ("ON;JSON", "$.", "$.sizes[*]") } else { ("ON;HASH", "", "sizes") };
    let schema = fields.map(|(name, kind)| format!("{path}{name};AS;{name};{kind}")).join(";");
    let options = shuffled(random, &[kind, "PREFIX;1;d:", "SKIPINITIALSCAN"]);
    format!("FT.CREATE;i;{options};SCHEMA;{schema};{sizes};AS;sizes;NUMERIC")
}

fn several(random: &mut Random, most: usize, mut draw: impl FnMut(&mut Random) -> String) -> Vec<String> {
    (0..1 + random.below(most)).map(|_| draw(random)).collect()
}

fn text(random: &mut Random) -> String {
    several(random, 3, |random| random.pick(WORDS).to_owned()).join(" ")
}

fn write(is_json: bool, random: &mut Random) -> String {
    let id = random.below(DOCUMENTS);
    let (title, bodies) = (text(random), several(random, 3, text));
    let tags = several(random, 3, |random| random.pick(TAGS).to_owned());
    let price = format!("{}{}", random.below(20), random.pick(&["", "", ".50"]));
    let sizes = several(random, 3, |random| random.below(9).to_string());
    let mut strings = |texts: &[String]| match random.one_in(2) {
        true => format!("\"{}\"", texts[0]),
        false => format!("[\"{}\"]", texts.join("\",\"")),
    };
    let mut fields = match is_json {
        true => vec![
            format!(r#","body":{}"#, strings(&bodies)),
            format!(r#","tag":{}"#, strings(&tags)),
            format!(r#","price":{price}"#),
            format!(r#","sizes":[{}]"#, sizes.join(",")),
        ],
        false => vec![
            format!(";body;{}", bodies.join(" ")),
            format!(";tag;{}", tags.join(",")),
            format!(";price;{price}"),
            format!(";sizes;{}", sizes[0]),
        ],
    };
    fields.retain(|_| !random.one_in(5));
    match random.below(12) {
        0 => format!("DEL;d:{id}"),
        1 => format!("RENAME;d:{id};aside:{id}"),
        2 => format!("RENAMENX;aside:{id};d:{id}"),
        _ if is_json => format!(r#"JSON.SET;d:{id};$;{{"id":{id},"title":"{title}"{}}}"#, fields.concat()),
        _ => format!("HSET;d:{id};id;{id};title;{title}{}", fields.concat()),
    }
}

fn query(random: &mut Random, dialect: usize, depth: usize) -> String {
    let (word, other) = (random.pick(WORDS), random.pick(WORDS));
    match random.below(if depth == 0 { 10 } else { 17 }) {
        0 => word.to_owned(),
        1 => format!("@title:{word}"),
        // docs/differences.md: RediSearch finds a word beside itself.
        2 if word != other => format!("@body:\"{word} {other}\""),
        2 | 3 => format!("{}*", word.chars().take(3).collect::<String>()),
        4 => format!("%{word}%"),
        5 => format!("@tag:{{{}|{}}}", random.pick(TAGS), random.pick(TAGS)),
        6 if dialect > 1 => format!("ismissing(@{})", random.pick(&["body", "tag", "price"])),
        7 if dialect > 1 => format!("@sizes{}4", random.pick(&["==", "<", ">="])),
        6..10 => format!(
            "@{}:[{} {}]",
            random.pick(&["price", "sizes"]),
            random.pick(&["-inf", "3", "(3", "8"]),
            random.pick(&["+inf", "9", "(9", "15"])
        ),
        10..13 => format!("({}) ({})", query(random, dialect, depth - 1), query(random, dialect, depth - 1)),
        13 | 14 => format!("({})|({})", query(random, dialect, depth - 1), query(random, dialect, depth - 1)),
        15 => format!("({})=>{{$weight:2}}", query(random, dialect, depth - 1)),
        // docs/differences.md: a negated word of one field.
        _ => format!(
            "-({})",
            query(random, dialect, 0).trim_start_matches("@title:").trim_start_matches("@body:")
        ),
    }
}

fn search(is_json: bool, random: &mut Random) -> String {
    let dialect = 1 + random.below(4);
    let whole = if is_json { "" } else { "RETURN;1;sizes" };
    let options = [
        random.pick(&["NOCONTENT", "RETURN;3;id;tag;price", "RETURN;4;sizes;body;AS;b", whole]),
        random.pick(&["", "", "VERBATIM", "WITHSORTKEYS", "WITHPAYLOADS"]),
        random.pick(&["SORTBY;id;ASC", "SORTBY;id;DESC"]),
        random.pick(&["LIMIT;0;20", "LIMIT;0;3", "LIMIT;2;4", "LIMIT;0;0"]),
        &format!("DIALECT;{dialect}"),
        // Without it, dialect 4 of RediSearch stops counting early.
        "WITHCOUNT",
    ];
    format!("FT.SEARCH;i;{};{}", query(random, dialect, 2), shuffled(random, &options))
}

fn aggregation(is_json: bool, random: &mut Random) -> String {
    let dialect = 1 + random.below(4);
    let order = random.pick(&["ASC", "DESC"]);
    let steps = match random.below(3) {
        0 => {
            let sort = format!("SORTBY;4;@{};{order};@id;ASC", random.pick(&["price", "sizes", "title"]));
            format!("LOAD;5;@id;@title;@tag;@price;@sizes;{}", shuffled(random, &[&sort, "LIMIT;1;5"]))
        }
        1 => {
            let (field, separator) = if is_json { ("title", " ") } else { ("tag", ",") };
            let each = format!("FILTER;exists(@{field});APPLY;split(lower(@{field}), '{separator}');AS;k");
            format!("LOAD;1;@{field};{each};GROUPBY;1;@k;REDUCE;COUNT;0;AS;n;SORTBY;2;@k;{order}")
        }
        _ => {
            let computed = random.pick(&["@price*2+1", "floor(@price/3)", "@id%4", "@price>5"]);
            let filter = random.pick(&["", "", "FILTER;@x>0", "FILTER;@id!=3"]);
            let reducer = random.pick(&[
                "SUM;1;@x",
                "MIN;1;@x",
                "MAX;1;@price",
                "AVG;1;@x",
                "COUNT_DISTINCT;1;@x",
                "SUM;1;@sizes",
            ]);
            format!(
                "LOAD;3;@id;@price;@sizes;FILTER;exists(@price);APPLY;{computed};AS;x;APPLY;@id%3;AS;k;{filter};\
                 GROUPBY;1;@k;REDUCE;{reducer};AS;r;SORTBY;2;@k;{order}"
            )
        }
    };
    let options = shuffled(random, &[&steps, &format!("DIALECT;{dialect}")]);
    // RediSearch 2.10 takes WITHCOUNT only before the first step.
    format!("FT.AGGREGATE;i;{};WITHCOUNT;{options}", query(random, dialect, 1))
}
