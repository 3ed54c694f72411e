//! Draws the distributions of the points of a sweep: their cumulative curves in one plot, and below it a histogram for
//! each, all over the same horizontal axis.

use std::io;

use plotters::prelude::*;

use super::{
    Area, Axis, Drawn, Heading, LOGARITHMIC_FROM, MARGIN, Scale, WIDTH, X_AREA, Y_AREA, colour_of, draw_axes,
    font, render, round_step,
};
use crate::study::Sweep;
use crate::study::distribution::{Distribution, QuantityWords};
use crate::study::units::{DisplayUnit, plain, unit_in};

const CUMULATIVE_HEIGHT: u32 = 280;
/// The height of a histogram, and of the line of text above it.
const HISTOGRAM_HEIGHT: u32 = 104;
const TEXT_HEIGHT: u32 = 12;
/// The room for the labels of an axis that has no title.
const LABELS_AREA: u32 = 16;
/// A linear axis has at most so many bins, and a logarithmic one so many for each power of ten.
const LINEAR_BINS_MAX: f64 = 60.0;
const BINS_PER_DECADE: f64 = 10.0;
/// The least height of a bar, as a share of its axis. Rare cases are the ones that a reader looks for.
const BAR_MIN: f64 = 0.04;
/// A cumulative curve leaves out steps that are smaller than this share, and so than a pixel.
const STEP_MIN: f64 = 0.002;

/// The horizontal axis with its bins, in the unit of the figure.
struct Bins {
    scale: Scale,
    edges: Vec<f64>,
    /// A logarithmic axis has no zero, so it shows that value here, to the left of all others.
    zero: f64,
}

/// Draws these points of the sweep, each with its distribution.
pub(in crate::study) fn draw(
    sweep: &Sweep,
    points: &[(usize, Distribution)],
    words: &QuantityWords,
    unit: DisplayUnit,
) -> io::Result<String> {
    let bins = Bins::of(points, unit);
    let title = unit.heading(&words.name);
    let label = |value: f64| plain(if value == bins.zero { 0.0 } else { value });
    let x = |title, room| Axis { scale: bins.scale.clone(), title, label: &label, room };
    let has_one_point = sweep.points.len() == 1;
    let meaning = if words.meaning.is_empty() { String::new() } else { format!(": {}", words.meaning) };
    let mut sentences = vec![format!("The distribution of {title} over all {}{meaning}.", words.cases)];
    sentences.extend((!has_one_point).then(|| format!("Each colour is one value of {}.", sweep.axis)));
    let names = points.iter().filter(|_| !has_one_point).map(|(point, _)| sweep.label_of(*point));
    let heading = Heading::new(&sentences, names.collect(), false);
    let row_height = TEXT_HEIGHT + HISTOGRAM_HEIGHT;
    let height = CUMULATIVE_HEIGHT + row_height * points.len() as u32 + X_AREA - LABELS_AREA;
    render(&heading, (WIDTH, height), |area| {
        let (top, mut rest) = area.split_vertically(CUMULATIVE_HEIGHT);
        let share = format!("{} at or below (%)", words.cases);
        let mut chart = draw_axes(&top, &x(&title, X_AREA), &Axis::percent(&share))?;
        for (number, (_, distribution)) in points.iter().enumerate() {
            let steps = cumulative_steps(distribution, &bins, unit);
            chart.draw_series(LineSeries::new(steps, colour_of(number).stroke_width(2)))?;
        }
        for (number, (point, distribution)) in points.iter().enumerate() {
            let is_last = number + 1 == points.len();
            let room = if is_last { X_AREA } else { LABELS_AREA };
            let (row, below) = rest.split_vertically(row_height + room - LABELS_AREA);
            rest = below;
            let name = if has_one_point { String::new() } else { format!("{}: ", sweep.label_of(*point)) };
            let text = format!("{name}{}", summary(distribution, words, unit));
            row.draw(&Text::new(text, ((MARGIN + Y_AREA) as i32, 8), font(14)))?;
            let x = x(if is_last { &title } else { "" }, room);
            let shares = bins.percentages(distribution, unit);
            draw_histogram(&row.split_vertically(TEXT_HEIGHT).1, &x, &bins, &shares, words, number)?;
        }
        Ok(())
    })
}

/// `200 runs, median 6.10 s, most 66.0 s`. A percentile is named only if a sample lies beyond it.
fn summary(distribution: &Distribution, words: &QuantityWords, unit: DisplayUnit) -> String {
    let symbol = unit_in(&words.name).unwrap_or(unit.symbol);
    let text = |value| format!("{} {symbol}", unit.number(value)).trim_end().to_owned();
    let count = distribution.count();
    let cases = if count == 1 { words.cases.trim_end_matches('s') } else { words.cases };
    let tail =
        if count < 100 { String::new() } else { format!(", p99 {}", text(distribution.quantile(0.99))) };
    format!(
        "{count} {cases}, median {}{tail}, most {}",
        text(distribution.quantile(0.5)),
        text(distribution.most())
    )
}

fn cumulative_steps(distribution: &Distribution, bins: &Bins, unit: DisplayUnit) -> Vec<(f64, f64)> {
    let mut steps = vec![(bins.scale.range.start, 0.0)];
    let mut drawn = 0.0;
    for (value, share) in distribution.cumulative() {
        if share - drawn >= STEP_MIN || share == 1.0 {
            let x = bins.place(value * unit.scale);
            steps.extend([(x, drawn * 100.0), (x, share * 100.0)]);
            drawn = share;
        }
    }
    steps.push((bins.scale.range.end, 100.0));
    steps
}

fn draw_histogram(
    area: &Area<'_>,
    x: &Axis<'_>,
    bins: &Bins,
    percentages: &[f64],
    words: &QuantityWords,
    number: usize,
) -> Drawn {
    let highest = percentages.iter().copied().fold(0.0, f64::max);
    let step = round_step(highest / 5.0);
    let top = (highest / step - 1e-9).ceil() * step;
    let title = format!("{} (%)", words.cases);
    let scale = Scale { range: 0.0..top, is_logarithmic: false, marks: vec![0.0, top] };
    let mut chart = draw_axes(area, x, &Axis { scale, title: &title, label: &plain, room: Y_AREA })?;
    let filled = bins.edges.array_windows().zip(percentages).filter(|(_, share)| **share > 0.0);
    chart.draw_series(filled.map(|([left, right], share)| {
        let corners = [(*left, 0.0), (*right, share.max(top * BAR_MIN))];
        let mut bar = Rectangle::new(corners, colour_of(number).filled());
        bar.set_margin(0, 0, 0, 1);
        bar
    }))?;
    Ok(())
}

impl Bins {
    fn of(points: &[(usize, Distribution)], unit: DisplayUnit) -> Bins {
        let all = || points.iter().map(|(_, distribution)| distribution);
        let least = all().map(Distribution::least).fold(f64::INFINITY, f64::min) * unit.scale;
        let most = all().map(Distribution::most).fold(0.0, f64::max) * unit.scale;
        let positive = Vec::from_iter(all().filter_map(Distribution::without_zeros));
        let typical = positive.iter().map(|it| it.quantile(0.5)).fold(f64::INFINITY, f64::min) * unit.scale;
        if most <= typical * LOGARITHMIC_FROM {
            return Bins::linear(least, most, unit.is_whole);
        }
        let least_positive = positive.iter().map(Distribution::least).fold(f64::INFINITY, f64::min);
        Bins::logarithmic(least_positive * unit.scale, most, least == 0.0)
    }

    fn linear(least: f64, most: f64, is_whole: bool) -> Bins {
        // Values that lie close together would share one bin of an axis that begins at zero.
        let start = if least > most / 2.0 && least < most { least } else { 0.0 };
        let least_step = if is_whole { 1.0 } else { 0.0 };
        let step =
            round_step(if most > 0.0 { (most - start) / LINEAR_BINS_MAX } else { 1.0 }).max(least_step);
        // The bar of a whole number stands on its mark.
        let shift = if step == least_step { 0.5 } else { 0.0 };
        let numbers = (start / step).floor() as u64..=(most / step + 1e-6).floor() as u64 + 1;
        let edges = Vec::from_iter(numbers.map(|number| number as f64 * step - shift));
        // A curve that rises at the first edge must not hide in the vertical axis.
        let range = edges[0] - step / 2.0..edges[edges.len() - 1] + step / 2.0;
        Bins { scale: Scale::linear(range, least_step), edges, zero: 0.0 }
    }

    fn logarithmic(least_positive: f64, most: f64, has_zeros: bool) -> Bins {
        let number_of = |value: f64| (libm::log10(value) * BINS_PER_DECADE + 1e-6).floor();
        let value_at = |number: f64| libm::exp10(number / BINS_PER_DECADE);
        let first_positive = number_of(least_positive);
        let first = first_positive - if has_zeros { BINS_PER_DECADE / 2.0 } else { 0.0 };
        let numbers = first as i32..=number_of(most) as i32 + 1;
        let edges = Vec::from_iter(numbers.map(|number| value_at(number.into())));
        let mut scale = Scale::logarithmic(value_at(first - 1.0)..edges[edges.len() - 1]);
        let zero = if has_zeros { value_at(first + 0.5) } else { 0.0 };
        if has_zeros {
            scale.marks.retain(|mark| *mark >= value_at(first_positive));
            scale.marks.push(zero);
        }
        Bins { scale, edges, zero }
    }

    fn place(&self, value: f64) -> f64 {
        if value == 0.0 { self.zero } else { value }
    }

    /// The percentage of the values in each bin.
    fn percentages(&self, distribution: &Distribution, unit: DisplayUnit) -> Vec<f64> {
        let mut shares = vec![0.0; self.edges.len() - 1];
        let total = distribution.count() as f64;
        for (value, count) in distribution.values() {
            // A round value belongs to the bin that begins with it, whichever way the two were rounded.
            let place = self.place(value * unit.scale) * (1.0 + 1e-12);
            let bin = self.edges.partition_point(|edge| *edge <= place).clamp(1, shares.len()) - 1;
            shares[bin] += count as f64 * 100.0 / total;
        }
        shares
    }
}
