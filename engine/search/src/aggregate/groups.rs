//! GROUPBY: the rows with equal values in some columns.

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serde::{Deserialize, Serialize};

use super::reducers::{Reducer, State};
use super::rows::{FREE_ROW_BYTES, Row};
use crate::error::{Result, SearchError};
use crate::meter::Meter;
use crate::value::Value;

/// The work of beginning, merging or finishing a group.
const GROUP_STEPS: usize = 40;
/// A row with lists joins at most so many groups.
const COMBINATIONS_MAX: usize = 1 << 16;

#[derive(Serialize, Deserialize)]
pub struct Group {
    values: Vec<Value>,
    pub(super) states: Vec<State>,
}

pub struct Groups<'g> {
    by: &'g [usize],
    reducers: &'g [Reducer],
    meter: &'g Meter<'g>,
    /// In the order of their first rows.
    pub all: Vec<Group>,
    places: HashMap<Vec<u8>, usize, FixedState>,
    /// Room for the key of one group.
    key: Vec<u8>,
    groups_max: usize,
    /// What the groups hold and have not paid for yet.
    unpaid_bytes: isize,
}

impl<'g> Groups<'g> {
    pub fn new(
        by: &'g [usize],
        reducers: &'g [Reducer],
        groups_max: usize,
        meter: &'g Meter<'g>,
    ) -> Groups<'g> {
        let (all, places, key) = Default::default();
        Groups { by, reducers, meter, all, places, key, groups_max, unpaid_bytes: 0 }
    }

    #[inline]
    pub fn check_size(&mut self) -> Result<()> {
        if self.all.len() > self.groups_max {
            let limit = self.groups_max;
            return Err(SearchError::new(format!(
                "GROUPBY exceeds the MAX_AGGREGATE_GROUPS limit of {limit} groups"
            )));
        }
        match std::mem::take(&mut self.unpaid_bytes) {
            0 => {}
            bytes @ 1.. => self.meter.budget.spend_bytes(bytes as usize)?,
            bytes => self.meter.budget.add_bytes(bytes.unsigned_abs()),
        }
        Ok(())
    }

    #[inline]
    pub fn add(&mut self, row: &Row) -> Result<()> {
        self.meter.spend(2);
        self.meter.budget.add_bytes(FREE_ROW_BYTES);
        let values = self.by.iter().map(|column| row.value(*column));
        // The key of the group copies them.
        if self.by.len() > 1 {
            self.meter.budget.check_bytes(values.clone().map(Value::size).sum())?;
        }
        if values.clone().any(|value| matches!(value, Value::List(_))) {
            return self.add_to_each(row);
        }
        let place = self.place_of(values);
        self.add_to(place, row)
    }

    /// A row with lists joins a group for each combination of their elements.
    fn add_to_each(&mut self, row: &Row) -> Result<()> {
        let choices = self.by.iter().map(|column| match row.value(*column) {
            Value::List(elements) if elements.is_empty() => std::slice::from_ref(&Value::Null),
            Value::List(elements) => elements,
            value => std::slice::from_ref(value),
        });
        let choices: Vec<&[Value]> = choices.collect();
        let count = choices.iter().map(|choice| choice.len()).fold(1, usize::saturating_mul);
        if count > COMBINATIONS_MAX && choices.iter().all(|choice| choice.len() < count) {
            return Err(SearchError::new(format!(
                "The lists of one row make more than {COMBINATIONS_MAX} groups"
            )));
        }
        for combination in self.meter.each(2 * choices.len(), 0..count) {
            let place = self.place_of(choices.iter().scan(combination, |rest, choice| {
                let value = &choice[*rest % choice.len()];
                *rest /= choice.len();
                Some(value)
            }));
            self.add_to(place, row)?;
        }
        Ok(())
    }

    #[inline]
    fn add_to(&mut self, place: usize, row: &Row) -> Result<()> {
        for number in 0..self.reducers.len() {
            self.unpaid_bytes +=
                self.reducers[number].add(&mut self.all[place].states[number], row, self.meter);
            self.check_size()?;
        }
        self.check_size()
    }

    /// Gives a number to one reducer of a group.
    pub fn add_number(&mut self, place: usize, reducer: usize, number: f64) {
        let state = &mut self.all[place].states[reducer];
        self.meter.spend(if matches!(state, State::Extreme(_) | State::Moments { .. }) { 1 } else { 20 });
        self.reducers[reducer].add_value(state, &Value::Number(number), &Value::Missing);
    }

    /// Adds the groups of a shard.
    pub fn merge(&mut self, groups: Vec<Group>) {
        for group in self.meter.each(GROUP_STEPS, groups) {
            let known = self.all.len();
            let place = self.place_of(group.values.iter());
            if place == known {
                self.all[place] = group;
                continue;
            }
            for ((reducer, state), other) in
                self.reducers.iter().zip(&mut self.all[place].states).zip(group.states)
            {
                reducer.merge(state, other, self.meter);
            }
        }
    }

    pub fn finish(self) -> Vec<Row> {
        let row = |Group { mut values, states }| {
            values.extend(
                self.reducers.iter().zip(states).map(|(reducer, state)| reducer.finish(state, self.meter)),
            );
            Row { values, fields: Vec::new() }
        };
        self.meter.each(GROUP_STEPS, self.all).map(row).collect()
    }

    #[inline]
    pub fn place_of<'v>(&mut self, values: impl Iterator<Item = &'v Value> + Clone) -> usize {
        self.key.clear();
        values.clone().for_each(|value| value.append_hash_key(&mut self.key));
        if let Some(place) = self.places.get(&self.key) {
            return *place;
        }
        self.meter.spend(GROUP_STEPS);
        let bytes = 2 * self.key.len() + self.reducers.len() * size_of::<State>();
        self.unpaid_bytes += bytes.saturating_sub(FREE_ROW_BYTES) as isize;
        // The results of the reducers will follow the values.
        let mut row = Vec::with_capacity(self.by.len() + self.reducers.len());
        row.extend(values.map(|value| if value.is_absent() { Value::Null } else { value.clone() }));
        self.places.insert(self.key.clone(), self.all.len());
        self.all.push(Group { values: row, states: self.reducers.iter().map(Reducer::start).collect() });
        self.all.len() - 1
    }
}
