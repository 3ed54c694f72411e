//! Draws the figures of a study as SVG. This file has what they share: colours, the heading with the legend, and axes.

pub(super) mod distribution;
pub(super) mod freshness;
pub(super) mod means;

use std::io;
use std::ops::Range;

use plotters::coord::Shift;
use plotters::coord::ranged1d::{DefaultFormatting, KeyPointHint, Ranged};
use plotters::prelude::*;

use super::units::plain;

/// The first six colours remain distinct for colour-blind people.
const COLOURS: &[RGBColor] = &[
    RGBColor(0, 90, 181),
    RGBColor(213, 94, 0),
    RGBColor(0, 140, 105),
    RGBColor(160, 60, 130),
    RGBColor(120, 120, 120),
    RGBColor(200, 150, 0),
    RGBColor(86, 180, 233),
    RGBColor(30, 30, 30),
    RGBColor(230, 120, 170),
    RGBColor(120, 70, 30),
    RGBColor(130, 180, 50),
    RGBColor(110, 90, 220),
];
const INK: RGBColor = RGBColor(60, 66, 74);
const GRID: RGBColor = RGBColor(228, 231, 227);
const WIDTH: u32 = 640;
const MARGIN: u32 = 14;
const TEXT_ROW: u32 = 19;
const LABEL_LETTER: f64 = 7.5;
/// The letters of running text are narrower than digits.
const TEXT_LETTER: f64 = 5.6;
/// The room for the labels and the title of each axis.
const X_AREA: u32 = 46;
const Y_AREA: u32 = 64;
/// An axis is logarithmic if its end is more than so many times the typical value of a curve.
const LOGARITHMIC_FROM: f64 = 30.0;

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Chart<'a, 'b> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<Scale, Scale>>;
type DrawError = DrawingAreaErrorKind<io::Error>;
type Drawn = Result<(), DrawError>;

/// What stands above the plot: what it shows, and the names of its curves.
struct Heading {
    lines: Vec<String>,
    /// Each name with its place, as the distance from the left and a row.
    legend: Vec<(String, u32, u32)>,
    /// Whether the curves have marks besides their colours.
    has_marks: bool,
}

impl Heading {
    fn new(sentences: &[String], names: Vec<String>, has_marks: bool) -> Heading {
        let fits = |letters: usize| letters as f64 * TEXT_LETTER <= f64::from(WIDTH - 2 * MARGIN);
        let mut lines: Vec<String> = Vec::new();
        for word in sentences.iter().flat_map(|sentence| sentence.split(' ')) {
            match lines.last_mut() {
                Some(line) if fits(line.len() + 1 + word.len()) => *line = format!("{line} {word}"),
                _ => lines.push(word.to_owned()),
            }
        }
        let mut legend = Vec::new();
        let (mut x, mut row) = (MARGIN, lines.len() as u32);
        for name in names {
            let width = 44 + (name.chars().count() as f64 * TEXT_LETTER) as u32;
            if x + width > WIDTH && x > MARGIN {
                (x, row) = (MARGIN, row + 1);
            }
            legend.push((name, x, row));
            x += width;
        }
        Heading { lines, legend, has_marks }
    }

    fn height(&self) -> u32 {
        let rows = self.legend.last().map_or(self.lines.len() as u32, |(_, _, row)| row + 1);
        if rows == 0 { 0 } else { MARGIN + rows * TEXT_ROW }
    }

    fn draw(&self, area: &Area<'_>) -> Drawn {
        let top_of = |row: u32| (MARGIN + row * TEXT_ROW) as i32;
        for (row, line) in (0..).zip(&self.lines) {
            area.draw(&Text::new(line.clone(), (MARGIN as i32, top_of(row)), font(14)))?;
        }
        for (number, (name, x, row)) in self.legend.iter().enumerate() {
            let (x, y) = (*x as i32, top_of(*row) + 5);
            area.draw(&PathElement::new([(x, y), (x + 20, y)], colour_of(number).stroke_width(2)))?;
            if self.has_marks {
                draw_mark(area, (x + 10, y), number)?;
            }
            area.draw(&Text::new(name.clone(), (x + 26, y - 5), font(14)))?;
        }
        Ok(())
    }
}

/// Makes the file of a figure. `draw` gets the area of this size below the heading.
fn render(
    heading: &Heading,
    (width, height): (u32, u32),
    draw: impl FnOnce(&Area<'_>) -> Drawn,
) -> io::Result<String> {
    let mut svg = String::new();
    let attempt = |svg: &mut String| {
        let whole = SVGBackend::with_string(svg, (width, heading.height() + height)).into_drawing_area();
        whole.fill(&WHITE)?;
        heading.draw(&whole)?;
        draw(&whole.split_vertically(heading.height()).1)?;
        whole.present()
    };
    attempt(&mut svg).map_err(io::Error::other)?;
    Ok(svg)
}

fn colour_of(curve: usize) -> RGBColor {
    COLOURS[curve % COLOURS.len()]
}

fn font(size: u32) -> TextStyle<'static> {
    ("sans-serif", size).into_font().color(&INK)
}

fn draw_mark(area: &Area<'_>, at: (i32, i32), number: usize) -> Drawn {
    let colour = colour_of(number);
    match number % 3 {
        0 => area.draw(&Circle::new(at, 3, colour.filled())),
        1 => area.draw(&TriangleMarker::new(at, 5, colour.filled())),
        _ => area.draw(&Cross::new(at, 4, colour.stroke_width(2))),
    }
}

fn label_width(label: &str) -> f64 {
    label.chars().count() as f64 * LABEL_LETTER + 6.0
}

/// The least of 1, 2 and 5 times a power of ten that is not below this positive number.
fn round_step(wish: f64) -> f64 {
    let power = libm::exp10(libm::log10(wish).floor());
    [1.0, 2.0, 5.0]
        .map(|factor| factor * power)
        .into_iter()
        .find(|step| *step >= wish)
        .unwrap_or(power * 10.0)
}

/// One axis of a plot, with its words.
struct Axis<'a> {
    scale: Scale,
    title: &'a str,
    label: &'a dyn Fn(f64) -> String,
    /// The room for its labels and its title.
    room: u32,
}

impl Axis<'_> {
    /// The vertical axis for shares.
    fn percent(title: &str) -> Axis<'_> {
        let marks = vec![0.0, 25.0, 50.0, 75.0, 100.0];
        let scale = Scale { range: 0.0..102.0, is_logarithmic: false, marks };
        Axis { scale, title, label: &plain, room: Y_AREA }
    }
}

/// Draws the axes, and returns the plot between them. The title of a logarithmic axis says that it is one.
fn draw_axes<'a, 'b>(area: &'a Area<'b>, x: &Axis<'_>, y: &Axis<'_>) -> Result<Chart<'a, 'b>, DrawError> {
    let remark = if x.scale.is_logarithmic && !x.title.is_empty() { ", logarithmic scale" } else { "" };
    let mut chart = ChartBuilder::on(area)
        .margin(MARGIN)
        .margin_right(2 * MARGIN)
        .x_label_area_size(x.room)
        .y_label_area_size(y.room)
        .build_cartesian_2d(x.scale.clone(), y.scale.clone())?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .light_line_style(WHITE)
        .bold_line_style(GRID)
        .axis_style(INK)
        .x_desc(format!("{}{remark}", x.title))
        .y_desc(y.title)
        .x_label_formatter(&|value| (x.label)(*value))
        .y_label_formatter(&|value| (y.label)(*value))
        .label_style(font(13))
        .axis_desc_style(font(14))
        .draw()?;
    Ok(chart)
}

/// Draws the marks of the curve with this number.
fn draw_marks(chart: &Chart<'_, '_>, whole: &Area<'_>, points: &[(f64, f64)], number: usize) -> Drawn {
    let (left, top) = whole.get_base_pixel();
    let mut places = points.iter().map(|point| chart.backend_coord(point));
    places.try_for_each(|(x, y)| draw_mark(whole, (x - left, y - top), number))
}

/// An axis with marks at given values.
#[derive(Clone)]
struct Scale {
    range: Range<f64>,
    is_logarithmic: bool,
    marks: Vec<f64>,
}

impl Scale {
    /// An axis with marks at round numbers that are at least `least_step` apart.
    fn linear(range: Range<f64>, least_step: f64) -> Scale {
        let step = round_step((range.end - range.start) / 8.0).max(least_step);
        let first = (range.start / step - 1e-9).ceil() as i64;
        let marks = (first..).map(|number| number as f64 * step);
        let marks = marks.take_while(|mark| *mark <= range.end + step * 1e-9).collect();
        Scale { range, is_logarithmic: false, marks }
    }

    /// An axis with marks at the powers of ten, and between them if they are few.
    fn logarithmic(range: Range<f64>) -> Scale {
        let factors: &[f64] = if range.end / range.start > 2_000.0 { &[1.0] } else { &[1.0, 2.0, 5.0] };
        let exponents = libm::log10(range.start).floor() as i32..=libm::log10(range.end).ceil() as i32;
        let marks =
            exponents.flat_map(|it| factors.iter().map(move |factor| factor * libm::exp10(it.into())));
        let marks = marks.filter(|mark| (range.start * 0.999..=range.end * 1.001).contains(mark)).collect();
        Scale { range, is_logarithmic: true, marks }
    }
}

impl Ranged for Scale {
    type FormatOption = DefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, (first, last): (i32, i32)) -> i32 {
        let place = |value: f64| if self.is_logarithmic { libm::log(value) } else { value };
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
