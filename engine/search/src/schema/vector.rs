//! How vectors are compared and found: `VECTOR HNSW 6 TYPE FLOAT32 DIM 768 DISTANCE_METRIC COSINE`.

use crate::arguments::{SearchArgs, unknown};
use crate::error::{Result, SearchError};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Algorithm {
    /// Compares with every vector.
    Flat,
    Hnsw,
    /// The same graph under another name.
    Vamana,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ElementType {
    Float32,
    Float64,
    Float16,
    BFloat16,
    Int8,
    Uint8,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Metric {
    L2,
    InnerProduct,
    Cosine,
}

#[derive(Clone, PartialEq, Debug)]
pub struct VectorOptions {
    pub algorithm: Algorithm,
    pub element: ElementType,
    pub dimension: usize,
    pub metric: Metric,
    /// How many others a vector is linked with.
    pub links: usize,
    /// How many nearest vectors are remembered while one is added, and while a query runs.
    pub candidates: usize,
    pub kept: usize,
    /// How much farther than its radius a range query looks, as a part of it.
    pub epsilon: f64,
    /// Whether COMPRESSION and TRAINING_THRESHOLD were given. Vectors are never compressed here.
    names_compression: bool,
    names_training_threshold: bool,
}

const DIMENSION_MAX: usize = 32_768;
const LINKS_MAX: usize = 512;
const CANDIDATES_MAX: usize = 4096;

impl Algorithm {
    pub fn name(self) -> &'static str {
        match self {
            Algorithm::Flat => "FLAT",
            Algorithm::Hnsw => "HNSW",
            Algorithm::Vamana => "SVS-VAMANA",
        }
    }
}

impl ElementType {
    const ALL: [ElementType; 6] = [
        ElementType::Float32,
        ElementType::Float64,
        ElementType::Float16,
        ElementType::BFloat16,
        ElementType::Int8,
        ElementType::Uint8,
    ];

    pub fn name(self) -> &'static str {
        match self {
            ElementType::Float32 => "FLOAT32",
            ElementType::Float64 => "FLOAT64",
            ElementType::Float16 => "FLOAT16",
            ElementType::BFloat16 => "BFLOAT16",
            ElementType::Int8 => "INT8",
            ElementType::Uint8 => "UINT8",
        }
    }

    pub fn bytes(self) -> usize {
        match self {
            ElementType::Float64 => 8,
            ElementType::Float32 => 4,
            ElementType::Float16 | ElementType::BFloat16 => 2,
            ElementType::Int8 | ElementType::Uint8 => 1,
        }
    }
}

impl Metric {
    const ALL: [Metric; 3] = [Metric::L2, Metric::InnerProduct, Metric::Cosine];

    pub fn name(self) -> &'static str {
        match self {
            Metric::L2 => "L2",
            Metric::InnerProduct => "IP",
            Metric::Cosine => "COSINE",
        }
    }
}

impl VectorOptions {
    /// Reads what follows `VECTOR`.
    pub(super) fn parse(args: &mut SearchArgs<'_>) -> Result<VectorOptions> {
        const ALGORITHM: &str = "vector similarity algorithm";
        let name = args.text(ALGORITHM)?;
        let algorithm = [Algorithm::Flat, Algorithm::Hnsw, Algorithm::Vamana]
            .into_iter()
            .find(|algorithm| name.eq_ignore_ascii_case(algorithm.name().as_bytes()))
            .ok_or_else(|| unknown(ALGORITHM))?;
        let count = args.count("vector similarity number of parameters")?;
        if count % 2 == 1 {
            return Err(SearchError::new(format!(
                "Bad number of arguments for vector similarity index: got {count} but expected even number as \
                 algorithm parameters (should be submitted as named arguments)"
            )));
        }
        let mut options = VectorOptions {
            algorithm,
            element: ElementType::Float32,
            dimension: 0,
            metric: Metric::L2,
            links: 16,
            candidates: 200,
            kept: 10,
            epsilon: 0.01,
            names_compression: false,
            names_training_threshold: false,
        };
        let mut given = Given::default();
        for read in (0..count).step_by(2) {
            let name = args
                .next_arg()
                .ok_or_else(|| SearchError::new(format!("Expected {count} parameters but got {read}")))?;
            options.read(name, args, &mut given)?;
        }
        for (is_given, name) in
            [(given.element, "TYPE"), (given.dimension, "DIM"), (given.metric, "DISTANCE_METRIC")]
        {
            if !is_given {
                let algorithm = algorithm.name();
                return Err(SearchError::new(format!(
                    "Missing mandatory parameter: cannot create {algorithm} index without specifying {name} argument"
                )));
            }
        }
        Ok(options)
    }

    pub(super) fn check_new(&self) -> Result<()> {
        if self.epsilon < 0.0 {
            let label = format!("vector similarity {} index epsilon", self.algorithm.name());
            return Err(crate::arguments::out_of_bounds(&label));
        }
        match self.names_training_threshold && !self.names_compression {
            true => {
                Err(SearchError::new("TRAINING_THRESHOLD is irrelevant when compression was not requested"))
            }
            false => Ok(()),
        }
    }

    fn read(&mut self, name: &[u8], args: &mut SearchArgs<'_>, given: &mut Given) -> Result<()> {
        let algorithm = self.algorithm;
        let label = |what: &str| format!("vector similarity {} index {what}", algorithm.name());
        let limited = |args: &mut SearchArgs<'_>, what: &str, most: usize| {
            let number = args.positive(&label(what))?;
            if number <= most { Ok(number) } else { Err(crate::arguments::out_of_bounds(&label(what))) }
        };
        match (name.to_ascii_uppercase().as_slice(), algorithm) {
            (b"TYPE", _) => {
                let name = args.text(&label("type"))?;
                let found =
                    ElementType::ALL.into_iter().find(|one| name.eq_ignore_ascii_case(one.name().as_bytes()));
                self.element = found.ok_or_else(|| unknown(&label("type")))?;
                given.element = true;
            }
            (b"DIM", _) => {
                self.dimension = limited(args, "dim", DIMENSION_MAX)?;
                given.dimension = true;
            }
            (b"DISTANCE_METRIC", _) => {
                let name = args.text(&label("metric"))?;
                let found =
                    Metric::ALL.into_iter().find(|one| name.eq_ignore_ascii_case(one.name().as_bytes()));
                self.metric = found.ok_or_else(|| unknown(&label("metric")))?;
                given.metric = true;
            }
            (b"INITIAL_CAP", Algorithm::Flat | Algorithm::Hnsw) => {
                args.count(&label("initial cap"))?;
            }
            (b"BLOCK_SIZE", Algorithm::Flat) => {
                args.positive(&label("blocksize"))?;
            }
            (b"M", Algorithm::Hnsw) => self.links = limited(args, "m", LINKS_MAX)?,
            (b"GRAPH_MAX_DEGREE", Algorithm::Vamana) => {
                // A node of the lowest level has twice as many links.
                self.links = limited(args, "graph max degree", 2 * LINKS_MAX)?.div_ceil(2);
            }
            (b"EF_CONSTRUCTION", Algorithm::Hnsw) => {
                self.candidates = limited(args, "efConstruction", CANDIDATES_MAX)?;
            }
            (b"CONSTRUCTION_WINDOW_SIZE", Algorithm::Vamana) => {
                self.candidates = limited(args, "construction window size", CANDIDATES_MAX)?;
            }
            (b"EF_RUNTIME", Algorithm::Hnsw) => self.kept = limited(args, "efRuntime", CANDIDATES_MAX)?,
            (b"SEARCH_WINDOW_SIZE", Algorithm::Vamana) => {
                self.kept = limited(args, "search window size", CANDIDATES_MAX)?;
            }
            (b"EPSILON", Algorithm::Hnsw | Algorithm::Vamana) => {
                self.epsilon = args.float(&label("epsilon"))?;
            }
            (b"RERANK", Algorithm::Hnsw) => {
                return Err(SearchError::new("RERANK is only supported for disk-based vector indexes"));
            }
            // How RediSearch stores vectors.
            (option @ (b"COMPRESSION" | b"TRAINING_THRESHOLD" | b"REDUCE"), Algorithm::Vamana) => {
                self.names_compression |= option == b"COMPRESSION";
                self.names_training_threshold |= option == b"TRAINING_THRESHOLD";
                args.text(&label("compression"))?;
            }
            _ => {
                let before = format!("Bad arguments for algorithm {}: ", algorithm.name());
                return Err(SearchError::about(&before, name, ""));
            }
        }
        Ok(())
    }
}

/// Which of the options without a default were given.
#[derive(Default)]
struct Given {
    element: bool,
    dimension: bool,
    metric: bool,
}
