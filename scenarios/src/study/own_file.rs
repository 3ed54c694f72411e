//! A study of any scenario file: parameters by their place in the file (`links.latency`), their values, and measures.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use squall_runner::measures::samples::SampleKind;
use squall_runner::measures::{MEASURES, key_measures, measure_by_name};
use squall_runner::rules::SquallRules;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::measure_table::MeasureRules;
use squall_scenario_format::programs::{Additions, shell_word};
use squall_scenario_format::scenario_error::closest_name;
use squall_scenario_format::variants::chosen_entry;
use squall_sim::{Rate, Size, Span};
use toml::{Table, Value};

use super::distribution::keyword;
use super::{Experiment, Point, StudyOutcome, StudyPlan, Sweep};
use crate::catalog::{LoadedScenario, Source};
use crate::report::ignored_settings::ignored_settings;

/// A parameter and its values: `links.latency=1ms,10ms`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Variation {
    /// The place in the file. `clients.w.work.rate` is the rate of the group `w`, `clients.work.rate` that of all
    /// groups, `fault.1.for` the duration of the first fault.
    pub place: String,
    pub values: Vec<String>,
}

/// Values that span more than this factor are shown on a logarithmic axis.
const LOGARITHMIC_FROM: f64 = 10.0;

impl FromStr for Variation {
    type Err = String;
    fn from_str(text: &str) -> Result<Variation, String> {
        let refuse = || format!("`{text}` is no parameter with its values, such as links.latency=1ms,10ms");
        let (place, values) = text.split_once('=').ok_or_else(refuse)?;
        let values: Vec<String> =
            split_values(values).into_iter().filter(|value| !value.is_empty()).collect();
        if place.trim().is_empty() || values.is_empty() {
            return Err(refuse());
        }
        Ok(Variation { place: place.trim().to_owned(), values })
    }
}

impl Variation {
    /// The option of `squall study`, after a space, as a shell needs it.
    fn option(&self) -> String {
        let needs_quotes = self.values.iter().chain([&self.place]).any(|part| shell_word(part) != *part);
        let text = self.to_string();
        format!(" --vary {}", if needs_quotes { shell_word(&text) } else { text })
    }
}

impl fmt::Display for Variation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.place, self.values.join(","))
    }
}

/// Splits at commas outside of brackets, braces and quotes.
fn split_values(text: &str) -> Vec<String> {
    let (mut values, mut depth, mut is_quoted) = (vec![String::new()], 0, false);
    for letter in text.chars() {
        match letter {
            '"' => is_quoted = !is_quoted,
            '[' | '{' if !is_quoted => depth += 1,
            ']' | '}' if !is_quoted => depth -= 1,
            ',' if !is_quoted && depth == 0 => {
                values.push(String::new());
                continue;
            }
            _ => {}
        }
        values.last_mut().expect("there is one").push(letter);
    }
    values.iter().map(|value| value.trim().to_owned()).collect()
}

/// The study of a scenario: the first variation is the horizontal axis, the values of all others are series.
/// Without any, the study has one point, which is the file as it is.
pub fn plan_of_file(
    found: &LoadedScenario,
    variations: &[Variation],
    measures: &[String],
    additions: &Additions,
) -> Result<StudyPlan, String> {
    let first = variations.first();
    let others = variations.get(1..).unwrap_or_default();
    let mut file: Table = toml::from_str(&found.text).map_err(|error| error.to_string())?;
    // A study moves the parameters beyond the values for which the file's demands were written. `reaches` is the old
    // name of `covers`.
    for demand in ["expect", "covers", "reaches"] {
        file.remove(demand);
    }
    let values = first.map_or(std::slice::from_ref(&found.name), |first| &first.values);
    let axis = Axis::of(values);
    let (mut points, mut other_values, mut scenarios) = (Vec::new(), Vec::new(), Vec::new());
    for series in combinations(others) {
        for (number, value) in values.iter().enumerate() {
            let own = first.map(|first| (first.place.as_str(), value.as_str()));
            let mut text = file.clone();
            for (place, value) in series.iter().copied().chain(own) {
                set(&mut text, place, value)?;
            }
            let in_words = |(place, value): &(&str, &str)| format!("{place} {value}");
            let label: Vec<String> = series.iter().map(in_words).collect();
            let varied = read(&found.name, &text, &Vec::from_iter(own.iter().chain(&series).map(in_words)))?;
            other_values.push(series.iter().map(|(_, value)| (*value).to_owned()).collect());
            let mut scenario = varied.scenario.clone();
            scenario.add(additions);
            scenarios.push(scenario);
            let source =
                Source::File(Box::new(varied)).with(additions.clone()).map_err(|error| error.to_string())?;
            points.push(Point {
                series: Cow::Owned(label.join(", ")),
                x: axis.numbers.as_ref().map_or(number as f64, |numbers| numbers[number]),
                experiment: Experiment::File(Box::new(source)),
            });
        }
    }
    let place = first.map_or("scenario", |first| &first.place);
    let sweep = Sweep {
        name: Cow::Owned(place.replace('.', "-")),
        axis: Cow::Owned(format!("{place}{}", axis.unit)),
        is_logarithmic: axis.is_logarithmic(),
        categories: if axis.numbers.is_none() { values.to_vec() } else { Vec::new() },
        points,
    };
    let vary: String = variations.iter().map(Variation::option).collect();
    let measure =
        if measures.is_empty() { String::new() } else { format!(" --measure {}", measures.join(",")) };
    let is_wanted =
        |kind: &SampleKind| measures.is_empty() || measures.iter().any(|name| name.contains(keyword(*kind)));
    let title = &found.scenario.title;
    Ok(StudyPlan {
        name: found.name.clone(),
        title: if title.is_empty() { found.name.clone() } else { title.clone() },
        method: format!("{}\nThe expectations of the file are not judged.", found.scenario.about.trim()),
        command: format!("squall study {}{vary}{measure}{}", shell_word(&found.name), additions.options()),
        sweeps: vec![sweep],
        file_text: found.text.clone(),
        first_place: first.map(|first| first.place.clone()),
        others: (others.iter().map(|other| other.place.clone()).collect(), other_values),
        outcomes: outcomes(measures, &scenarios)?,
        samples: SampleKind::ALL.into_iter().filter(is_wanted).collect(),
        ignored_settings: scenarios.iter().flat_map(ignored_settings).collect(),
        min_judged: scenarios[0].min_judged_percent(),
    })
}

/// `changes` are the values that the study has set, each after its place.
fn read(name: &str, text: &Table, changes: &[String]) -> Result<LoadedScenario, String> {
    let text = toml::to_string(text).map_err(|error| error.to_string())?;
    let scenario = Scenario::read(name, &text, &SquallRules).map_err(|error| {
        let with =
            if changes.is_empty() { String::new() } else { format!("with {}: ", changes.join(" and ")) };
        // The line is one of a text that the user has never seen.
        let suggestion = error.suggestion.map(|word| format!("; did you mean `{word}`?")).unwrap_or_default();
        format!("{with}{}{suggestion}", error.message)
    })?;
    Ok(LoadedScenario { name: name.to_owned(), text, scenario, recording: None })
}

/// Every choice of one value for each variation.
fn combinations(variations: &[Variation]) -> Vec<Vec<(&str, &str)>> {
    let mut chosen = vec![Vec::new()];
    for Variation { place, values } in variations {
        let with = |series: Vec<(_, _)>| {
            values.iter().map(move |value| [&series[..], &[(place.as_str(), value.as_str())]].concat())
        };
        chosen = chosen.into_iter().flat_map(with).collect();
    }
    chosen
}

fn outcomes(measures: &[String], scenarios: &[Scenario]) -> Result<Vec<StudyOutcome>, String> {
    let default: Vec<String> = key_measures(&scenarios[0]).map(|measure| measure.name.to_owned()).collect();
    let names = if measures.is_empty() { &default[..] } else { measures };
    let outcome = |name: &String| {
        let measure = measure_by_name(name).ok_or_else(|| {
            let close = closest_name(name, MEASURES.iter().map(|measure| measure.name));
            let close = close.map(|close| format!("; did you mean `{close}`?")).unwrap_or_default();
            format!("there is no measure called `{name}`{close}")
        })?;
        // A varied parameter may give the measure its subject at only some of the points, and that is enough.
        if !scenarios.iter().any(|scenario| measure.is_in(scenario)) {
            measure.check_subject(&scenarios[0], None)?;
        }
        Ok(StudyOutcome::of_measure(measure, measures.is_empty()))
    };
    names.iter().map(outcome).collect()
}

/// Sets the value at a place such as `server.repl-timeout`. In a list of tables, a step is the number of an entry, its
/// name, or left out for all entries.
pub fn set(table: &mut Table, place: &str, value: &str) -> Result<(), String> {
    let (step, rest) = place.split_once('.').unwrap_or((place, ""));
    if rest.is_empty() {
        table.insert(step.to_owned(), parse(value));
        return Ok(());
    }
    match table.entry(step.to_owned()).or_insert_with(|| Value::Table(Table::new())) {
        Value::Table(inner) => set(inner, rest, value),
        Value::Array(entries) => set_in_list(entries, step, rest, value),
        // `links.latency.median` where the file has `latency = "5ms"`.
        other => {
            *other = Value::Table(Table::new());
            set(other.as_table_mut().expect("it was made above"), rest, value)
        }
    }
}

fn set_in_list(entries: &mut [Value], list: &str, place: &str, value: &str) -> Result<(), String> {
    let (chosen, rest) = place.split_once('.').unwrap_or((place, ""));
    let (entries, place) = match chosen_entry(entries, list, chosen)? {
        Some(position) => (&mut entries[position..=position], rest),
        None => (entries, place),
    };
    entries.iter_mut().filter_map(Value::as_table_mut).try_for_each(|entry| set(entry, place, value))
}

/// A number, true, false, a list or a table; everything else is a text.
fn parse(value: &str) -> Value {
    let parsed = toml::from_str::<Table>(&format!("value = {value}")).ok();
    parsed.and_then(|mut table| table.remove("value")).unwrap_or_else(|| Value::String(value.to_owned()))
}

/// Reads a value as a number of one unit.
type Reader<'a> = &'a dyn Fn(&str) -> Option<f64>;

/// The values as numbers of one unit, if they are.
pub struct Axis {
    pub numbers: Option<Vec<f64>>,
    pub unit: &'static str,
}

impl Axis {
    pub fn of(values: &[String]) -> Axis {
        let all = |number: Reader<'_>| values.iter().map(|value| number(value)).collect::<Option<Vec<f64>>>();
        let kinds: [(&'static str, Reader<'_>); 4] = [
            ("", &|value| value.parse().ok()),
            (" (ms)", &|value| value.parse::<Span>().ok().map(|span| span.0.0 as f64 / 1e6)),
            (" (kb)", &|value| value.parse::<Size>().ok().map(|size| size.0 as f64 / 1024.0)),
            (" (kbit/s)", &|value| {
                value.parse::<Rate>().ok().map(|rate| rate.bytes_per_second as f64 / 125.0)
            }),
        ];
        let found = kinds.iter().find_map(|(unit, number)| Some((*unit, all(number)?)));
        let (unit, numbers) = found.map_or(("", None), |(unit, numbers)| (unit, Some(numbers)));
        Axis { numbers, unit }
    }

    pub fn is_logarithmic(&self) -> bool {
        let numbers = self.numbers.as_deref().unwrap_or_default();
        let least = numbers.iter().copied().fold(f64::INFINITY, f64::min);
        least > 0.0 && numbers.iter().any(|number| number / least >= LOGARITHMIC_FROM)
    }
}
