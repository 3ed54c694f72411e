//! Draws a curve as SVG: the mean of each point with its confidence interval, and one line per series. The axis has a
//! mark at each value that was tried, and the legend stands above the plot.

use std::ops::Range;

use plotters::coord::Shift;
use plotters::coord::ranged1d::{DefaultFormatting, KeyPointHint, Ranged};
use plotters::prelude::*;
use squall_runner::measures::statistics::Estimate;

use super::{StudyResults, Sweep};

/// Colours that remain distinct for colour-blind people.
const SERIES: &[RGBColor] = &[
    RGBColor(0, 90, 181),
    RGBColor(213, 94, 0),
    RGBColor(0, 140, 105),
    RGBColor(160, 60, 130),
    RGBColor(120, 120, 120),
    RGBColor(200, 150, 0),
];
const SIZE: (u32, u32) = (640, 400);
const INK: RGBColor = RGBColor(60, 66, 74);
const LEGEND_ROW: u32 = 20;
const LABEL_LETTER: f64 = 7.5;
/// The width of the plot itself, for the room that labels have.
const PLOT_WIDTH: f64 = 540.0;
/// The least room for the labels and the title of the vertical axis, and what the title and the ticks take of it.
const Y_AREA_MIN: f64 = 64.0;
const Y_TITLE: f64 = 26.0;
/// Series of categories stand beside each other, so that equal values do not hide one another.
const SERIES_STEP: f64 = 0.09;

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type DrawError<'a> = DrawingAreaErrorKind<<SVGBackend<'a> as DrawingBackend>::ErrorType>;

struct Curve<'a> {
    series: &'a str,
    points: Vec<(f64, Estimate)>,
}

pub(super) fn draw(results: &StudyResults, sweep: usize, outcome: usize) -> Result<String, String> {
    let (parameter, measured) = (&results.plan.sweeps[sweep], &results.plan.outcomes[outcome]);
    let curves = curves_of(results, sweep, outcome);
    let mut svg = String::new();
    {
        let whole = SVGBackend::with_string(&mut svg, (width_of(parameter), SIZE.1)).into_drawing_area();
        whole.fill(&WHITE).map_err(|error| error.to_string())?;
        let area = draw_legend(&whole, &curves).map_err(|error| error.to_string())?;
        let tried: Vec<f64> = curves.iter().flat_map(|curve| &curve.points).map(|(x, _)| *x).collect();
        let left = tried.iter().copied().fold(f64::INFINITY, f64::min);
        let right = tried.iter().copied().fold(f64::NEG_INFINITY, f64::max);
        let marks = marks_with_room(parameter, &tried, left, right);
        let axes = Axes { parameter, y_label: &measured.axis, top: top_of(&curves) };
        let range = match (parameter.is_logarithmic, parameter.categories.is_empty()) {
            (true, _) => left * 0.85..right * 1.15,
            (false, true) => left - (right - left).max(1.0) * 0.05..right + (right - left).max(1.0) * 0.05,
            (false, false) => left - 0.5..right + 0.5,
        };
        let x = Scale { range, is_logarithmic: parameter.is_logarithmic, marks };
        let drawn = if left.is_finite() { plot(&area, x, &axes, &curves) } else { Ok(()) };
        drawn.map_err(|error| error.to_string())?;
        whole.present().map_err(|error| error.to_string())?;
    }
    Ok(svg)
}

fn curves_of(results: &StudyResults, sweep: usize, outcome: usize) -> Vec<Curve<'_>> {
    let mut curves: Vec<Curve<'_>> = Vec::new();
    for (number, point) in results.plan.sweeps[sweep].points.iter().enumerate() {
        let Some(estimate) = results.estimate(sweep, number, outcome) else { continue };
        match curves.iter_mut().find(|curve| curve.series == point.series) {
            Some(curve) => curve.points.push((point.x, estimate)),
            None => curves.push(Curve { series: &point.series, points: vec![(point.x, estimate)] }),
        }
    }
    curves
}

/// Draws the names of the series, if there are several, and returns the area below them.
fn draw_legend<'a>(whole: &Area<'a>, curves: &[Curve<'_>]) -> Result<Area<'a>, DrawError<'a>> {
    if curves.len() < 2 {
        return Ok(whole.clone());
    }
    let (mut x, mut y) = (70, 14);
    for (number, curve) in curves.iter().enumerate() {
        let width = 40 + (curve.series.chars().count() as f64 * LABEL_LETTER) as i32;
        if x + width > SIZE.0 as i32 && x > 70 {
            (x, y) = (70, y + LEGEND_ROW as i32);
        }
        let colour = SERIES[number % SERIES.len()];
        whole.draw(&PathElement::new([(x, y), (x + 20, y)], colour.stroke_width(2)))?;
        draw_mark(whole, (x + 10, y), number)?;
        let style = ("sans-serif", 13).into_font().color(&INK);
        whole.draw(&Text::new(curve.series.to_owned(), (x + 26, y - 6), style))?;
        x += width;
    }
    Ok(whole.split_vertically(y as u32 + 8).1)
}

fn draw_mark<'a>(area: &Area<'a>, at: (i32, i32), number: usize) -> Result<(), DrawError<'a>> {
    let colour = SERIES[number % SERIES.len()];
    match number % 3 {
        0 => area.draw(&Circle::new(at, 3, colour.filled())),
        1 => area.draw(&TriangleMarker::new(at, 5, colour.filled())),
        _ => area.draw(&Cross::new(at, 4, colour.stroke_width(2))),
    }
}

fn label_width(label: &str) -> f64 {
    label.chars().count() as f64 * LABEL_LETTER + 6.0
}

/// A reader cannot infer the name of a category from its neighbours, so the figure grows until all names have room.
fn width_of(parameter: &Sweep) -> u32 {
    let widest = parameter.categories.iter().map(|name| label_width(name)).fold(0.0, f64::max);
    let lacking = widest * parameter.categories.len() as f64 - PLOT_WIDTH;
    SIZE.0 + lacking.max(0.0) as u32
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

/// The upper end of the vertical axis, and the distance of its marks.
fn top_of(curves: &[Curve<'_>]) -> (f64, f64) {
    let values = || curves.iter().flat_map(|curve| &curve.points).map(|(_, estimate)| estimate);
    let most = values().map(|estimate| estimate.mean + estimate.half_width).fold(0.0, f64::max);
    let are_counts = values().all(|estimate| estimate.least.fract() == 0.0 && estimate.most.fract() == 0.0);
    let wish = if most > 0.0 { most / 5.0 } else { 0.2 };
    let power = 10_f64.powf(wish.log10().floor());
    let step = [1.0, 2.0, 5.0, 10.0].map(|factor| factor * power).into_iter().find(|step| *step >= wish);
    let step = step.unwrap_or(power * 10.0).max(if are_counts { 1.0 } else { 0.0 });
    ((most / step).ceil().max(1.0) * step * 1.04, step)
}

struct Axes<'a> {
    parameter: &'a Sweep,
    y_label: &'a str,
    top: (f64, f64),
}

/// An axis with marks at given values.
struct Scale {
    range: Range<f64>,
    is_logarithmic: bool,
    marks: Vec<f64>,
}

impl Ranged for Scale {
    type FormatOption = DefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, (first, last): (i32, i32)) -> i32 {
        let place = |value: f64| if self.is_logarithmic { value.ln() } else { value };
        let (start, end) = (place(self.range.start), place(self.range.end));
        first + (f64::from(last - first) * (place(*value) - start) / (end - start)).round() as i32
    }

    fn key_points<Hint: KeyPointHint>(&self, hint: Hint) -> Vec<f64> {
        if hint.weight().allow_light_points() { Vec::new() } else { self.marks.clone() }
    }

    fn range(&self) -> Range<f64> {
        self.range.clone()
    }
}

fn plot<'a>(area: &Area<'a>, x: Scale, axes: &Axes<'_>, curves: &[Curve<'_>]) -> Result<(), DrawError<'a>> {
    let (top, step) = axes.top;
    let marks = (0..).map(|number| f64::from(number) * step).take_while(|mark| *mark <= top).collect();
    let decimals = (-step.log10().floor()).max(0.0) as usize;
    let y_area = (Y_TITLE + label_width(&format!("{top:.decimals$}"))).max(Y_AREA_MIN);
    let mut chart = ChartBuilder::on(area)
        .margin(14)
        .x_label_area_size(46)
        .y_label_area_size(y_area as u32)
        .build_cartesian_2d(x, Scale { range: 0.0..top, is_logarithmic: false, marks })?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .light_line_style(WHITE)
        .bold_line_style(RGBColor(228, 231, 227))
        .axis_style(INK)
        .x_desc(axes.parameter.axis.as_ref())
        .y_desc(axes.y_label)
        .x_label_formatter(&|x| axes.parameter.value_at(*x))
        .y_label_formatter(&|y| format!("{y:.decimals$}"))
        .label_style(("sans-serif", 13).into_font().color(&INK))
        .axis_desc_style(("sans-serif", 14).into_font().color(&INK))
        .draw()?;
    let has_categories = !axes.parameter.categories.is_empty();
    for (number, curve) in curves.iter().enumerate() {
        let colour = SERIES[number % SERIES.len()];
        let beside = (number as f64 - (curves.len() - 1) as f64 / 2.0) * SERIES_STEP;
        let shift = if has_categories { beside } else { 0.0 };
        let points: Vec<(f64, f64)> =
            curve.points.iter().map(|(x, estimate)| (x + shift, estimate.mean)).collect();
        // There is nothing between two categories.
        if !has_categories {
            chart.draw_series(LineSeries::new(points.clone(), colour.stroke_width(2)))?;
        }
        chart.draw_series(curve.points.iter().filter(|(_, estimate)| estimate.runs > 1).map(
            |(x, estimate)| {
                let Estimate { mean, half_width, .. } = estimate;
                let low = (mean - half_width).max(0.0);
                ErrorBar::new_vertical(x + shift, low, *mean, mean + half_width, colour.stroke_width(1), 8)
            },
        ))?;
        match number % 3 {
            0 => drop(chart.draw_series(points.iter().map(|at| Circle::new(*at, 3, colour.filled())))?),
            1 => drop(
                chart.draw_series(points.iter().map(|at| TriangleMarker::new(*at, 5, colour.filled())))?,
            ),
            _ => drop(chart.draw_series(points.iter().map(|at| Cross::new(*at, 4, colour.stroke_width(2))))?),
        }
    }
    Ok(())
}
