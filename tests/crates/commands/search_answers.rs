//! Answers of queries, as transcripts: values of every kind, text in every language, the forms of the grammar, and permissions.

use squall_resp::{Value, decode};

use crate::search_slices::await_reply;
use crate::world::World;

fn shown(value: &Value) -> String {
    let list = |values: &[Value]| format!("[{}]", values.iter().map(shown).collect::<Vec<_>>().join(" "));
    match value {
        Value::Array(values) | Value::Set(values) => list(values),
        Value::Map(pairs) => {
            let pairs: Vec<String> =
                pairs.iter().map(|(name, value)| format!("{}: {}", shown(name), shown(value))).collect();
            format!("{{{}}}", pairs.join(", "))
        }
        Value::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        Value::Simple(text) => text.to_string(),
        Value::Error(text) => format!("error: {text}"),
        Value::Integer(number) => number.to_string(),
        Value::Double(number) => number.to_string(),
        Value::Null => "nil".to_owned(),
        other => format!("{other:?}"),
    }
}

/// Each line is `request -> reply`, `request ~> a part of the reply`, or a request that succeeds.
pub fn play_in(world: &mut World, transcript: &str) {
    let (client, mut wrong) = (world.connect(), Vec::new());
    for line in transcript.lines().map(str::trim) {
        let (whole, part) = (line.split_once(" -> "), line.split_once(" ~> "));
        let reply = world.ask(client, whole.or(part).map_or(line, |(request, _)| request))
            + &await_reply(world, client);
        let reply = shown(&decode(reply.as_bytes()).expect("the reply is valid").expect("it is complete").0);
        let is_right = match (whole, part) {
            (Some((_, expected)), _) => reply == expected,
            (_, Some((_, expected))) => reply.contains(expected),
            _ => !reply.starts_with("error"),
        };
        wrong.extend((!is_right).then(|| format!("{line}\n   got {reply}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn play(transcript: &str) {
    play_in(&mut World::start(), transcript);
}

#[test]
fn json_values_are_computed_alike_in_every_dialect() {
    play(
        r#"FT.CREATE i ON JSON SCHEMA $.tags AS tags TAG $.n AS n NUMERIC INDEXMISSING $.p[*] AS p NUMERIC $.t AS t TEXT
        JSON.SET a $ '{"tags":["x","y"],"n":100,"p":[4,10],"t":["red apple","green pear"]}'
        JSON.SET b $ '{"tags":"x","p":[5,2],"big":12345678901234567}'
        JSON.SET c $ '{"n":9,"z":null}'
        FT.SEARCH i * RETURN 4 tags p $.z $.big SORTBY p -> [3 a [tags ["x","y"] p 4] b [tags x p 5 $.big 12345678901234567] c [$.z nil]]
        FT.SEARCH i @tags:{y} RETURN 2 tags p DIALECT 3 -> [1 a [tags [["x","y"]] p [4,10]]]
        FT.AGGREGATE i * SORTBY 2 @n ASC -> [3 [n 9] [n 100] []]
        FT.AGGREGATE i * SORTBY 2 @n ASC DIALECT 3 -> [3 [n [9]] [n [100]] []]
        FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 @n AS s REDUCE MAX 1 @p AS m DIALECT 3 -> [1 [s 109 m 5]]
        FT.SEARCH i '"apple green"' NOCONTENT -> [0]
        FT.SEARCH i 'apple green' SLOP 98 NOCONTENT -> [0]
        FT.SEARCH i 'apple green' SLOP 99 NOCONTENT -> [1 a]
        JSON.SET c $.n null
        FT.SEARCH i ismissing(@n) NOCONTENT DIALECT 2 -> [1 b]
        FT.SEARCH i * FORMAT EXPAND -> error: EXPAND format is only supported with RESP3
        HELLO 3
        FT.AGGREGATE i @tags:{y} LOAD 2 tags p APPLY @p/8 AS q FORMAT EXPAND ~> {tags: [[x y]], p: [4 10], q: 0.5}"#,
    );
}

#[test]
fn lists_and_rows_are_values_of_aggregations() {
    play(
        "FT.CREATE i SCHEMA c TAG n NUMERIC SORTABLE t TEXT
        HSET a c red,blue n 1 t 'oak tables'
        HSET b c red n 2.50
        HSET c c red n 3
        FT.AGGREGATE i * LOAD 1 c APPLY split(@c) AS k GROUPBY 1 @k REDUCE COUNT 0 AS n -> [2 [k red n 3] [k blue n 1]]
        FT.AGGREGATE i oak LOAD 1 c APPLY split(@c) AS k APPLY @k AS l GROUPBY 2 @k @l LIMIT 0 0 -> [4]
        FT.AGGREGATE i * LIMIT 0 2 SORTBY 2 @n DESC -> [3 [n 3] [n 2.5]]
        FT.AGGREGATE i * SORTBY 1 @n MAX 1 APPLY 1 AS x LIMIT 1 1 -> [3 [n 2.5 x 1]]
        FT.AGGREGATE i * WITHCOUNT FILTER @n>1 LIMIT 0 1 -> [2 [n 2.5]]
        FT.AGGREGATE i 'table|elm' APPLY matched_terms() AS m -> [1 [m [tables]]]
        FT.AGGREGATE i * GROUPBY 1 @c REDUCE COUNT 0 AS c -> error: Property `c` specified more than once
        FT.AGGREGATE i * GROUPBY 0 REDUCE COLLECT 11 FIELDS 2 @n @t SORTBY 2 @n DESC LIMIT 1 5 AS r -> [1 [r [[n 2.5] [n 1 t oak tables]]]]
        FT.AGGREGATE i * LOAD 1 @c GROUPBY 0 REDUCE COLLECT 3 FIELDS * DISTINCT AS r -> [1 [r [[c red,blue] [c red]]]]
        FT.CONFIG SET MAX_AGGREGATE_GROUPS 2
        FT.AGGREGATE i * GROUPBY 1 @n ~> MAX_AGGREGATE_GROUPS limit of 2
        FT.CONFIG SET MAXAGGREGATERESULTS 1
        FT.AGGREGATE i * SORTBY 1 @n -> [3 [n 1]]
        FT.CONFIG SET MAXAGGREGATERESULTS -1
        FT.CONFIG GET MAXAGGREGATERESULTS -> [[MAXAGGREGATERESULTS unlimited]]",
    );
}

#[test]
fn the_filter_of_an_index_sees_keys_and_missing_fields() {
    play(
        r#"FT.CREATE i FILTER 'startswith(@__key, "u:") && (@gold==1 || @staff=="007")' SCHEMA gold NUMERIC
        HSET u:1 staff 007
        HSET u:2 staff 7
        HSET x:1 gold 1
        FT.SEARCH i * NOCONTENT -> [1 u:1]"#,
    );
}

#[test]
fn case_is_ignored_in_all_scripts() {
    play(
        "FT.CREATE i STOPWORDS 1 ÜBER SCHEMA t TEXT SORTABLE g TAG
        HSET a t 'Яна über Москва' g Évry
        HSET b t анна
        FT.SYNUPDATE i 1 Столица МОСКВА
        FT.SEARCH i 'москва Über МОСК* %МАСКВА% столица @g:{évry} @g:{ÉV*}' NOCONTENT -> [1 a]
        FT.SEARCH i \"w'М?СКВА'\" NOCONTENT DIALECT 2 -> [1 a]
        FT.SEARCH i * SORTBY t NOCONTENT -> [2 b a]
        FT.AGGREGATE i яна LOAD 1 g APPLY upper(@g) AS u APPLY lower(@g) AS l -> [1 [g Évry u ÉVRY l évry]]",
    );
}

#[test]
fn queries_and_documents_have_the_same_words() {
    play(
        "FT.CREATE i PREFIX 1 a SCHEMA t TEXT
        HSET a t 'v1.2 needs libc.so.6, python 3.11.7 and covid-19'
        FT.SEARCH i 'v1.2 libc.so.6 3.11.7 \"3.11.7\" covid-19' NOCONTENT -> [1 a]
        FT.SEARCH i 11.3 NOCONTENT DIALECT 2 -> [0]
        FT.CREATE c PREFIX 1 c LANGUAGE chinese SCHEMA t TEXT
        HSET c t 我们明天去北京，学习Redis数据库。
        FT.SEARCH c '北京 redis 数据库 明天去北京' NOCONTENT -> [1 c]
        FT.SEARCH c 北京 HIGHLIGHT ~> 去<b>北京</b>，
        FT.CREATE d PREFIX 1 d LANGUAGE indonesian SCHEMA t TEXT
        HSET d t perniagaan
        FT.SEARCH d berniaga NOCONTENT -> [1 d]
        CONFIG SET search-min-stem-len 20
        FT.CREATE e PREFIX 1 d LANGUAGE indonesian SCHEMA t TEXT
        FT.SEARCH e berniaga NOCONTENT -> [0]",
    );
}

#[test]
fn each_form_of_the_grammar_is_taken() {
    play(
        r#"FT.CREATE i ASYNC INDEXALL ENABLE SCHEMA g TAG INDEXEMPTY SEPARATOR | t TEXT INDEXEMPTY NOSTEM SORTABLE weight NUMERIC
        HSET a g 'ann@example.com|corp\7|' t oak weight -2
        HSET b t ''
        FT.SEARCH i '@g:{"ann@"*} @g:{*"@example.com"} @g:{"corp\7"} @g:{""}' NOCONTENT DIALECT 2 -> [1 a]
        FT.SEARCH i '@weight:[-$x $x]' NOCONTENT WITHCOUNT PARAMS 2 x 5 DIALECT 2 -> [1 a]
        FT.SEARCH i '(@t:oak)=>{$weight: 2}' NOCONTENT WITHSORTKEYS -> [1 a nil]
        FT.SEARCH i '@t:(elm|"")' NOCONTENT DIALECT 2 -> [1 b]
        FT.SEARCH i '-""' NOCONTENT DIALECT 2 -> [1 a]
        FT.SPELLCHECK i 'oaks @g:{oax}' -> [[TERM oaks [[0.5 oak]]]]
        FT.SPELLCHECK i oaks FULLSCOREINFO -> [2 [TERM oaks [[1 oak]]]]
        FT.ALIASADD live i
        FT.ALIASLIST i -> [live]
        FT.DROPINDEX i EVERYTHING -> error: Unknown argument `EVERYTHING`
        HSET c t oaken
        CONFIG SET search-max-prefix-expansions 1
        HELLO 3
        CONFIG SET search-on-timeout return
        FT.SEARCH i oa* NOCONTENT ~> warning: [Max prefix expansions limit was reached]"#,
    );
}

#[test]
fn ft_add_writes_scores_and_payloads() {
    play(
        r#"FT.CREATE i SCHEMA t TEXT
        FT.ADD i a 0.5 PAYLOAD ab FIELDS t oak u 1 -> OK
        FT.ADD i a 1 FIELDS t elm -> error: Document already exists
        FT.SEARCH i oak WITHSCORES WITHPAYLOADS SCORER DOCSCORE -> [1 a 0.5 ab [t oak u 1]]
        FT.SEARCH i * WITHSCORES NOCONTENT SCORER HAMMING PAYLOAD ac -> [1 a 0.5]
        FT.ADD i a 1 REPLACE IF '@t=="elm"' FIELDS t ash -> NOADD
        FT.ADD i a 1 REPLACE FIELDS t ash -> OK
        HGETALL a -> [t ash]"#,
    );
    let mut world = World::start();
    world.engine.data.propagation.feeds_replicas = true;
    play_in(&mut world, "FT.CREATE i SCHEMA t TEXT \n FT.ADD i a 1 FIELDS t oak");
    let propagated = world.propagated();
    assert!(propagated.contains("HSET a t oak") && !propagated.contains("FT.ADD"), "{propagated}");
}

#[test]
fn each_write_that_is_not_indexed_counts() {
    play(
        "FT.CREATE i SCHEMA n NUMERIC s GEOSHAPE FLAT
        HSET a n one
        HSET a n two
        HSET b s 'POLYGON((0 0, 0 3'
        FT.INFO i ~> hash_indexing_failures 3
        FT.SEARCH i * -> [0]",
    );
}

#[test]
fn hybrid_queries_take_the_forms_of_redis_8_10() {
    play(
        "FT.CREATE i SCHEMA t TEXT n NUMERIC v VECTOR FLAT 6 TYPE UINT8 DIM 1 DISTANCE_METRIC L2
        HSET a t oak n 1 v a
        HSET b t elm n 2 v b
        FT.HYBRID i 2 SEARCH oak VSIM @v $q LIMIT 0 1 COMBINE RRF 2 CONSTANT 1 YIELD_SCORE_AS s PARAMS 2 q a ~> results [[__key a s 1]]
        FT.HYBRID i SEARCH oak VSIM @v $q LOAD 1 @n FILTER @n>1 PARAMS 2 q a ~> total_results 1 results [[n 2]]
        FT.HYBRID i SEARCH oak VSIM @v $q DIALECT 2 PARAMS 2 q a ~> error: DIALECT is not supported
        FT.HYBRID i SEARCH oak VSIM @v $q KNN 2 EF_RUNTIME 5 PARAMS 2 q a ~> Invalid option",
    );
}

#[test]
fn names_with_line_breaks_come_back_intact() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, r#"FT.CREATE "a\r\nb" PREFIX 1 "c\nd" SCHEMA t TEXT"#);
    assert_eq!(world.ask(client, "FT._LIST"), "*1\r\n$4\r\na\r\nb\r\n");
    assert!(world.ask(client, r#"FT.INFO "a\r\nb""#).contains("*1\r\n$3\r\nc\nd\r\n"));
}

#[test]
fn every_command_that_names_an_index_checks_its_keys_and_database() {
    play(
        "FT.CREATE shop PREFIX 1 shop: SCHEMA t TEXT
        FT.ALIASADD live shop
        ACL SETUSER own on >p +@all ~u:*
        ACL SETUSER far on >p +@all ~* db=1
        AUTH own p
        FT.CREATE mine PREFIX 1 u: SCHEMA t TEXT
        FT.ALIASADD other mine
        FT.CREATE wide SCHEMA t TEXT ~> NOPERM
        FT.CREATE live PREFIX 1 u: SCHEMA t TEXT ~> NOPERM
        FT.ALIASUPDATE live mine ~> NOPERM
        FT.ALIASADD third shop ~> NOPERM
        FT.ALIASDEL live ~> NOPERM
        FT.ALIASLIST shop ~> NOPERM
        FT.ALTER live SCHEMA ADD n NUMERIC ~> NOPERM
        FT.SYNUPDATE shop g a b ~> NOPERM
        FT.ADD mine shop:1 1 FIELDS t a ~> NOPERM
        AUTH far p
        SELECT 1
        FT.SEARCH shop * ~> NOPERM
        FT.DROPINDEX shop DD ~> NOPERM",
    );
}

#[test]
fn stored_definitions_may_break_the_rules_for_new_ones() {
    let vector = "VECTOR SVS-VAMANA 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2";
    let refused = [
        (format!("FT.CREATE i SCHEMA v {vector} EPSILON -1"), "epsilon"),
        (
            format!("FT.CREATE j SCHEMA v {vector} TRAINING_THRESHOLD 2048"),
            "TRAINING_THRESHOLD is irrelevant",
        ),
        ("FT.ALTER j SKIPINITIALSCAN SCHEMA ADD".to_owned(), "No fields provided"),
    ];
    let mut stored = squall_search::Indexes::default();
    for (command, error) in refused {
        play_in(&mut World::start(), &format!("{command} ~> {error}"));
        let words: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
        assert!(stored.apply(&words).is_ok(), "{command}");
    }
}

#[test]
fn an_expander_adds_only_its_own_words() {
    play(
        "FT.CREATE i SCHEMA t TEXT
        FT.SYNUPDATE i g run jog
        HSET a t running
        HSET b t jog
        FT.SEARCH i run NOCONTENT LIMIT 0 0 -> [2]
        FT.SEARCH i run NOCONTENT EXPANDER SBSTEM -> [1 a]
        FT.SEARCH i run NOCONTENT EXPANDER SYNONYM -> [1 b]
        FT.SEARCH i run NOCONTENT EXPANDER PHONETIC -> [0]",
    );
}

#[test]
fn a_final_sigma_finds_its_capital() {
    play(
        "FT.CREATE i SCHEMA t TEXT g TAG
        HSET a t ΟΔΟΣ g ΟΔΟΣ u Οδος
        FT.SEARCH i 'οδος @g:{οδος}' NOCONTENT -> [1 a]
        FT.AGGREGATE i * LOAD 1 @u APPLY lower(@u) AS u -> [1 [u οδος]]",
    );
}

#[test]
fn times_have_the_formats_of_the_posix_locale() {
    play(
        r#"FT.CREATE i SCHEMA t TEXT
        HSET a t x
        FT.AGGREGATE i * APPLY 'timefmt(1000000000,"%c|%x|%X|%r|%%c")' AS f -> [1 [f Sun Sep  9 01:46:40 2001|09/09/01|01:46:40|01:46:40 AM|%c]]
        FT.AGGREGATE i * APPLY 'parsetime("Sun Sep  9 01:46:40 2001","%c")' AS p -> [1 [p 1000000000]]"#,
    );
}

#[test]
fn a_list_is_computed_as_its_first_value_that_is_not_null() {
    play(
        r#"FT.CREATE i ON JSON SCHEMA $.n AS n NUMERIC
        JSON.SET a $ '{"n":[null,7]}'
        JSON.SET b $ '{"n":[null]}'
        FT.AGGREGATE i * LOAD 1 @n FILTER exists(@n) APPLY @n+1 AS m DIALECT 3 ~> [n [[null,7]] m 8]]"#,
    );
}

#[test]
fn a_path_in_a_schema_needs_no_dot() {
    play(
        r#"FT.CREATE i ON JSON SCHEMA $kind AS kind TAG
        JSON.SET a $ '{"kind":"lamp"}'
        FT.SEARCH i @kind:{lamp} RETURN 1 kind -> [1 a [kind lamp]]"#,
    );
}

/// The recordings of the differential tester have the patterns that C knows.
#[test]
fn dates_may_have_fractions_and_iso_weeks() {
    play(
        r#"FT.CREATE i SCHEMA n NUMERIC
        HSET d n 1
        FT.AGGREGATE i * APPLY "parsetime('2024-03-05T10:00:00.123+00:00', '%FT%T%.f%:z')" AS x -> [1 [x 1709632800]]
        FT.AGGREGATE i * APPLY "parsetime('2024-03-05 12:00:00+0200', '%F %T%z')" AS x -> [1 [x 1709632800]]
        FT.AGGREGATE i * APPLY "parsetime('2024-03-05 06:30:00 -03:30', '%F %T%z')" AS x -> [1 [x 1709632800]]
        FT.AGGREGATE i * APPLY "parsetime('2024-03-05 10:00:00,5Z', '%F %T,%f%z')" AS x -> [1 [x 1709632800]]
        FT.AGGREGATE i * APPLY "timefmt(parsetime('2020-W53-7', '%G-W%V-%u'), '%F')" AS x -> [1 [x 2021-01-03]]
        FT.AGGREGATE i * APPLY "timefmt(0, '%99999999999999999999999Y')" AS x -> [1 [x nil]]"#,
    );
}

#[test]
fn reducers_make_sketches_and_have_names_in_lower_case() {
    play("FT.CREATE i SCHEMA unitPrice NUMERIC g TAG
        HSET a unitPrice 1 g x
        HSET b unitPrice 2 g x
        HSET c unitPrice 2 g y
        FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 @unitPrice SORTBY 1 @__generated_aliassumunitprice -> [1 [__generated_aliassumunitprice 5]]
        FT.AGGREGATE i * GROUPBY 1 @g REDUCE HLL 1 @unitPrice AS h GROUPBY 0 REDUCE HLL_SUM 1 @h AS n -> [1 [n 2]]");
}

#[test]
fn no_part_of_a_wrong_operator_is_skipped() {
    play(
        "FT.CREATE i SCHEMA n NUMERIC
        HSET a n 2
        FT.SEARCH i '@n >= 2' NOCONTENT DIALECT 2 -> [1 a]
        FT.SEARCH i @n<>1 DIALECT 2 ~> error: Syntax error
        FT.SEARCH i '@n> =2' DIALECT 2 ~> error: Syntax error",
    );
}

#[test]
fn stems_empty_parameters_huge_limits_and_full_fragments() {
    play(
        r#"FT.CREATE i SCHEMA t TEXT g TAG
        HSET a t "ponies and dogs" g x
        HSET b t "dog one two dog three" g ""
        FT.SEARCH i '\+poni' NOCONTENT VERBATIM -> [1 a]
        FT.SEARCH i '\+dog' NOCONTENT -> [1 a]
        FT.SEARCH i @g:{$p|x} NOCONTENT PARAMS 2 p "" DIALECT 2 ~> INDEXEMPTY
        FT.SEARCH i '@g:{""}' DIALECT 2 ~> INDEXEMPTY
        FT.AGGREGATE i * LOAD 1 @__key SORTBY 1 @__key LIMIT 1 9223372036854775807 -> [2 [__key b]]
        FT.SEARCH i * LIMIT 0 9223372036854775807 ~> LIMIT exceeds maximum
        FT.SEARCH i dog VERBATIM RETURN 1 t SUMMARIZE LEN 2 -> [1 b [t dog one two dog... ]]
        FT.SEARCH i dog VERBATIM RETURN 1 t SUMMARIZE LEN 3 -> [1 b [t dog one two dog ... ]]"#,
    );
}
