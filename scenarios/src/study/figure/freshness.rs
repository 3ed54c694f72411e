//! Draws the probability that a read is fresh against the time since the write: one curve for each point of a sweep,
//! and a dashed one where arithmetic predicts it.

use std::io;

use plotters::prelude::*;
use squall_scenario_format::amount::Unit;

use super::{
    Axis, Heading, LOGARITHMIC_FROM, Scale, WIDTH, X_AREA, colour_of, draw_axes, draw_marks, render,
};
use crate::study::StudyResults;
use crate::study::freshness::{Bin, FreshnessCurve};
use crate::study::units::{DisplayUnit, plain};

const HEIGHT: u32 = 380;
/// The axis goes on beyond the last stale read by this factor, to show that the curves stay at the top.
const BEYOND_LAST_STALE: f64 = 1.3;
const PREDICTED_POINTS: u32 = 200;

/// Draws these points of the sweep, each with its curve.
pub(in crate::study) fn draw(
    results: &StudyResults,
    sweep: usize,
    curves: &[(usize, FreshnessCurve)],
) -> io::Result<String> {
    let parameter = &results.plan.sweeps[sweep];
    let (start, end, is_logarithmic) = times_shown(curves);
    let unit = DisplayUnit::fitting(Unit::Time, end / 2.0);
    let range = start * unit.scale..end * unit.scale;
    let scale = if is_logarithmic { Scale::logarithmic(range) } else { Scale::linear(range, 0.0) };
    let title = unit.heading("time since the write was acknowledged");
    let x = Axis { scale, title: &title, label: &plain, room: X_AREA };
    let has_one_point = parameter.points.len() == 1;
    let mut sentences =
        vec!["The probability that a read returns the last acknowledged write, or a newer one.".to_owned()];
    sentences.extend((!has_one_point).then(|| format!("Each colour is one value of {}.", parameter.axis)));
    if curves.iter().any(|(point, _)| results.link_delay(sweep, *point).is_some()) {
        sentences.push("The marks are measured, and the dashed curves are computed.".to_owned());
    }
    let names = curves.iter().filter(|_| !has_one_point).map(|(point, _)| parameter.label_of(*point));
    render(&Heading::new(&sentences, names.collect(), true), (WIDTH, HEIGHT), |area| {
        let mut chart = draw_axes(area, &x, &Axis::percent("fresh reads (%)"))?;
        let place = |seconds: f64, share: f64| (seconds * unit.scale, share * 100.0);
        for (number, (point, curve)) in curves.iter().enumerate() {
            let shown = curve.0.iter().filter(|bin| (start..=end).contains(&bin.time()));
            let points = Vec::from_iter(shown.map(|bin| place(bin.time(), bin.share())));
            if let Some(delay) = results.link_delay(sweep, *point) {
                let steps = (0..=PREDICTED_POINTS).map(|step| f64::from(step) / f64::from(PREDICTED_POINTS));
                let times = steps.map(|step| start + (end - start) * step);
                let line = Vec::from_iter(times.map(|time| place(time, delay.chance_of_fresh_read(time))));
                chart.draw_series(DashedLineSeries::new(line, 6, 4, colour_of(number).stroke_width(1)))?;
            } else {
                chart.draw_series(LineSeries::new(points.clone(), colour_of(number).stroke_width(2)))?;
            }
            draw_marks(&chart, area, &points, number)?;
        }
        Ok(())
    })
}

/// The ends of the axis in seconds, and whether it is logarithmic. It is if some curve rises far sooner than another.
fn times_shown(curves: &[(usize, FreshnessCurve)]) -> (f64, f64, bool) {
    let bins = || curves.iter().flat_map(|(_, curve)| &curve.0);
    // Each curve is shown up to the bin after its last stale read.
    let ends = curves.iter().map(|(_, FreshnessCurve(bins))| {
        let after_stale = bins.iter().rposition(|bin| bin.fresh < bin.reads).map_or(0, |last| last + 1);
        bins[after_stale.min(bins.len() - 1)].time()
    });
    let end = (ends.fold(0.0, f64::max) * BEYOND_LAST_STALE).max(1e-6);
    let halfway = curves
        .iter()
        .filter_map(|(_, curve)| curve.time_to_reach(0.5).at_the_latest())
        .filter(|time| *time > 0.0);
    let first = bins().map(Bin::time).filter(|time| *time > 0.0).fold(end, f64::min);
    match halfway.fold(end, f64::min) * LOGARITHMIC_FROM < end {
        true => (first * 0.8, end, true),
        false => (0.0, end, false),
    }
}
