//! How near to each other the words of a query are in a document.

use crate::meter::Meter;

/// Whether every list has a place so that at most `slop` other words lie between them. With `in_order`, the places rise.
pub fn are_near(places: &[Vec<u32>], slop: usize, in_order: bool, meter: &Meter<'_>) -> bool {
    if places.iter().any(Vec::is_empty) {
        return false;
    }
    let fits = |first: u32, last: u32| ((last - first) as usize) < places.len().saturating_add(slop);
    if in_order {
        return meter.each(places.len(), &places[0]).take_while(|_| !meter.has_timed_out()).any(|first| {
            let mut last = *first;
            for list in &places[1..] {
                let next = list.partition_point(|place| *place <= last);
                match list.get(next) {
                    Some(place) => last = *place,
                    None => return false,
                }
            }
            fits(*first, last)
        });
    }
    // The window moves on at its first place until one list has no more.
    let mut at = vec![0; places.len()];
    loop {
        meter.spend(places.len());
        let current = || places.iter().zip(&at).map(|(list, at)| list[*at]);
        let (first, last) = (current().min().unwrap_or(0), current().max().unwrap_or(0));
        if fits(first, last) {
            return true;
        }
        let moved = (0..places.len()).find(|list| places[*list][at[*list]] == first).unwrap_or(0);
        at[moved] += 1;
        if at[moved] == places[moved].len() || meter.has_timed_out() {
            return false;
        }
    }
}

/// The distance of the words, from each to the next: the root of the sum of squares, without its fraction.
pub fn distance(places: &[Vec<u32>]) -> usize {
    let mut sum = 0.0;
    for pair in places.windows(2) {
        let (mut one, mut other, mut least) = (0, 0, u32::MAX);
        while one < pair[0].len() && other < pair[1].len() {
            let (a, b) = (pair[0][one], pair[1][other]);
            least = least.min(a.abs_diff(b));
            if a < b { one += 1 } else { other += 1 }
        }
        if least != u32::MAX {
            sum += f64::from(least) * f64::from(least);
        }
    }
    (sum.sqrt() as usize).max(1)
}
