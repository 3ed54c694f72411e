//! Draws the mean of each point with its confidence interval, and one line for each series. The horizontal axis has a
//! mark at each value that was tried.

use std::io;

use plotters::prelude::*;

use super::{
    Area, Axis, Drawn, Heading, Scale, WIDTH, X_AREA, Y_AREA, colour_of, draw_axes, draw_marks, label_width,
    render, round_step,
};
use crate::study::units::plain;
use crate::study::{StudyResults, Sweep};

const HEIGHT: u32 = 380;
/// The width of the plot itself, for the room that labels have.
const PLOT_WIDTH: f64 = 520.0;
/// What the title and the ticks take of the room for the vertical axis.
const Y_TITLE: f64 = 26.0;
/// Series of categories stand beside each other, so that equal values do not hide one another.
const SERIES_STEP: f64 = 0.09;

struct Curve<'a> {
    series: &'a str,
    means: Vec<Mean>,
}

/// The mean at one point, in the unit of the figure.
struct Mean {
    x: f64,
    y: f64,
    /// A single run tells nothing of the interval.
    half_width: Option<f64>,
}

/// `None` if no point has a value.
pub(in crate::study) fn draw(
    results: &StudyResults,
    sweep: usize,
    outcome: usize,
) -> Option<io::Result<String>> {
    let parameter = &results.plan.sweeps[sweep];
    let measured = &results.plan.outcomes[outcome];
    let curves = curves_of(results, sweep, outcome);
    let tried: Vec<f64> = curves.iter().flat_map(|curve| &curve.means).map(|mean| mean.x).collect();
    let left = tried.iter().copied().reduce(f64::min)?;
    let right = tried.iter().copied().reduce(f64::max)?;
    let range = match (parameter.is_logarithmic, parameter.categories.is_empty()) {
        (true, _) => left * 0.85..right * 1.15,
        (false, true) => left - (right - left).max(1.0) * 0.05..right + (right - left).max(1.0) * 0.05,
        (false, false) => left - 0.5..right + 0.5,
    };
    let marks = marks_with_room(parameter, &tried, left, right);
    let x = Axis {
        scale: Scale { range, is_logarithmic: parameter.is_logarithmic, marks },
        title: &parameter.axis,
        label: &|x| parameter.value_at(x),
        room: X_AREA,
    };
    let scale = vertical_scale(&curves, results.unit_of(outcome).is_whole);
    let widest = scale.marks.iter().map(|mark| label_width(&plain(*mark))).fold(0.0, f64::max);
    let y = Axis { scale, title: &measured.axis, label: &plain, room: Y_AREA.max((Y_TITLE + widest) as u32) };
    let meaning = measured.measure().map(|measure| format!("{} is {}.", measure.name, measure.meaning));
    let names = curves.iter().filter(|_| curves.len() > 1).map(|curve| curve.series.to_owned());
    let heading = Heading::new(meaning.as_slice(), names.collect(), true);
    let has_categories = !parameter.categories.is_empty();
    Some(render(&heading, (width_of(parameter), HEIGHT), |area| plot(area, &x, &y, &curves, has_categories)))
}

fn curves_of(results: &StudyResults, sweep: usize, outcome: usize) -> Vec<Curve<'_>> {
    let scale = results.unit_of(outcome).scale;
    let mut curves: Vec<Curve<'_>> = Vec::new();
    for (number, point) in results.plan.sweeps[sweep].points.iter().enumerate() {
        let Some(estimate) = results.estimate(sweep, number, outcome) else { continue };
        let half_width = (estimate.runs > 1).then_some(estimate.half_width * scale);
        let mean = Mean { x: point.x, y: estimate.mean * scale, half_width };
        match curves.iter_mut().find(|curve| curve.series == point.series) {
            Some(curve) => curve.means.push(mean),
            None => curves.push(Curve { series: &point.series, means: vec![mean] }),
        }
    }
    curves
}

/// A reader cannot infer the name of a category from its neighbours, so the figure grows until all names have room.
fn width_of(parameter: &Sweep) -> u32 {
    let widest = parameter.categories.iter().map(|name| label_width(name)).fold(0.0, f64::max);
    let lacking = widest * parameter.categories.len() as f64 - PLOT_WIDTH;
    WIDTH + lacking.max(0.0) as u32
}

/// The values that were tried, without the numbers whose labels would overlap.
fn marks_with_room(parameter: &Sweep, tried: &[f64], left: f64, right: f64) -> Vec<f64> {
    let mut values = tried.to_vec();
    values.sort_by(f64::total_cmp);
    values.dedup();
    if !parameter.categories.is_empty() {
        return values;
    }
    let place = |value: f64| match parameter.is_logarithmic {
        true => (value.ln() - left.ln()) / (right.ln() - left.ln()).max(1e-9) * PLOT_WIDTH,
        false => (value - left) / (right - left).max(1e-9) * PLOT_WIDTH,
    };
    let width = |value: f64| label_width(&parameter.value_at(value));
    let mut marks: Vec<f64> = Vec::new();
    for value in values {
        let is_free = |last: &f64| place(value) - place(*last) >= (width(value) + width(*last)) / 2.0;
        if marks.last().is_none_or(is_free) {
            marks.push(value);
        }
    }
    marks
}

fn vertical_scale(curves: &[Curve<'_>], is_whole: bool) -> Scale {
    let means = curves.iter().flat_map(|curve| &curve.means);
    let most = means.map(|mean| mean.y + mean.half_width.unwrap_or(0.0)).fold(0.0, f64::max);
    let step = round_step(if most > 0.0 { most / 5.0 } else { 0.2 }).max(if is_whole { 1.0 } else { 0.0 });
    Scale::linear(0.0..(most / step).ceil().max(1.0) * step * 1.04, step)
}

fn plot(area: &Area<'_>, x: &Axis<'_>, y: &Axis<'_>, curves: &[Curve<'_>], has_categories: bool) -> Drawn {
    let mut chart = draw_axes(area, x, y)?;
    for (number, curve) in curves.iter().enumerate() {
        let colour = colour_of(number);
        let beside = (number as f64 - (curves.len() - 1) as f64 / 2.0) * SERIES_STEP;
        let shift = if has_categories { beside } else { 0.0 };
        let points: Vec<(f64, f64)> = curve.means.iter().map(|mean| (mean.x + shift, mean.y)).collect();
        // There is nothing between two categories.
        if !has_categories {
            chart.draw_series(LineSeries::new(points.clone(), colour.stroke_width(2)))?;
        }
        chart.draw_series(curve.means.iter().filter_map(|&Mean { x, y, half_width }| {
            let (low, high) = ((y - half_width?).max(0.0), y + half_width?);
            Some(ErrorBar::new_vertical(x + shift, low, y, high, colour.stroke_width(1), 8))
        }))?;
        draw_marks(&chart, area, &points, number)?;
    }
    Ok(())
}
