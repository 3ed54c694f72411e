//! A replica of Redis Stack: the indexes in its RDB file, and the commands that it replicates.

use bytes::BytesMut;
use squall_store::access_clock::AccessClock;
use squall_store::rdb::{Attachments, LoadOptions, Loader, Loading};

use crate::search_answers::play_in;
use crate::world::World;

/// Written by Redis Stack 7.4, without compression.
const FILE: &[u8] = include_bytes!("facts/indexes-redis-stack-7.4.rdb");

/// What came with the keys, and what was skipped. The file arrives in small pieces.
fn load(file: &[u8]) -> (Attachments, Vec<String>) {
    let mut keyspace = World::start().engine.data.create_keyspace();
    let options =
        LoadOptions { drop_expired_at: None, verify_checksum: false, access_clock: AccessClock::Off };
    let (mut loader, mut input) = (Loader::new(options), BytesMut::new());
    for piece in file.chunks(50) {
        input.extend_from_slice(piece);
        if let Loading::Done(loaded) = loader.feed(&mut input, &mut keyspace).expect("the file is valid") {
            return (loaded.aux.attachments, loaded.aux.skipped);
        }
    }
    panic!("the file has no end");
}

#[test]
fn an_rdb_file_brings_indexes_aliases_synonyms_and_dictionaries() {
    let (attachments, skipped) = load(FILE);
    assert_eq!(skipped, Vec::<String>::new());
    let commands: Vec<String> = attachments
        .indexes
        .iter()
        .map(|command| String::from_utf8_lossy(&command.join(&b' ')).into_owned())
        .collect();
    for command in [
        "FT.CREATE idx1 ON HASH PREFIX 2 pa: pb: FILTER @n>1 LANGUAGE_FIELD lf SCORE_FIELD sf PAYLOAD_FIELD pf SCORE 0.5 \
         LANGUAGE german STOPWORDS 2 bar foo SCHEMA t AS tt TEXT WEIGHT 2 NOSTEM PHONETIC dm:en WITHSUFFIXTRIE SORTABLE UNF \
         g AS g TAG CASESENSITIVE SEPARATOR ; INDEXEMPTY n AS n NUMERIC INDEXMISSING SORTABLE UNF geo AS geo GEO SORTABLE \
         NOINDEX sh AS sh GEOSHAPE FLAT sp AS sp GEOSHAPE SPHERICAL v AS v VECTOR HNSW 12 TYPE FLOAT64 DIM 3 DISTANCE_METRIC \
         COSINE M 17 EF_CONSTRUCTION 201 EF_RUNTIME 11 w AS w VECTOR FLAT 6 TYPE FLOAT16 DIM 5 DISTANCE_METRIC IP u AS u TAG \
         SEPARATOR , WITHSUFFIXTRIE x AS x TEXT WEIGHT 1 SORTABLE",
        "FT.CREATE idx2 ON JSON PREFIX 1  SCORE 1 NOOFFSETS NOFREQS MAXTEXTFIELDS TEMPORARY 5000 SCHEMA $.a AS a TAG SORTABLE UNF \
         $.t AS $.t TEXT WEIGHT 1 $.v[*] AS v VECTOR FLAT 6 TYPE BFLOAT16 DIM 5 DISTANCE_METRIC L2",
        "FT.CREATE idx3 ON HASH PREFIX 1  SCORE 1 NOHL NOFIELDS SCHEMA t AS t TEXT WEIGHT 1",
        "FT.DICTADD dict1 hello wörld",
    ] {
        assert!(commands.iter().any(|known| known == command), "{command} in {commands:#?}");
    }
    let mut world = World::start();
    world.engine.adopt(&attachments).expect("the definitions are valid");
    assert_eq!(world.engine.data.indexes.len(), 11);
    play_in(
        &mut world,
        "HSET pa:1 t kid n 2 \n HSET pa:2 t kid n 1 \n FT.SEARCH al1 boy NOCONTENT -> [1 pa:1]",
    );
}

#[test]
fn indexes_in_an_unknown_layout_are_skipped_and_named() {
    let mut file = FILE.to_vec();
    let last = file.windows(4).position(|bytes| bytes == b"al1\0").expect("the file has this alias");
    // One more integer behind the alias.
    file.splice(last + 4..last + 4, [2, 7]);
    let (attachments, skipped) = load(&file);
    assert_eq!(skipped, ["data of the module ft_index0"]);
    assert_eq!(attachments.indexes.len(), 1, "the dictionary");
}

#[test]
fn all_commands_that_redisearch_replicates_are_known() {
    let mut world = World::start();
    play_in(
        &mut world,
        "FT._CREATEIFNX r SCHEMA t TEXT -> OK
         HSET a t oak n 1
         FT._ALIASADDIFNX other r -> OK
         FT._ALTERIFNX other SCHEMA ADD n NUMERIC -> OK
         FT._ALTERIFNX r SCHEMA ADD n NUMERIC -> OK",
    );
    let attachments = world.engine.attachments();
    world.engine.adopt(&attachments).expect("the definitions are valid");
    play_in(
        &mut world,
        "FT.SEARCH other '@n:[1 1]' NOCONTENT -> [1 a]
         FT._ALIASDELIFX other -> OK
         FT._DROPINDEXIFX r _FORCEKEEPDOCS -> OK
         FT._DROPIFX r -> OK
         EXISTS a -> 1",
    );
}
