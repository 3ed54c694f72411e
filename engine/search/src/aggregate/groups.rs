//! GROUPBY: the rows with equal values in some columns.

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serde::{Deserialize, Serialize};

use super::Value;
use super::reducers::{Reducer, State};
use super::rows::Row;
use crate::meter::Meter;

/// The work of beginning, merging or finishing a group.
const GROUP_STEPS: usize = 40;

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
}

impl<'g> Groups<'g> {
    pub fn new(by: &'g [usize], reducers: &'g [Reducer], meter: &'g Meter<'g>) -> Groups<'g> {
        Groups { by, reducers, meter, all: Vec::new(), places: HashMap::default(), key: Vec::new() }
    }

    #[inline]
    pub fn add(&mut self, row: &Row) {
        self.meter.spend(2);
        let place = self.place_of(self.by.iter().map(|column| row.value(*column)));
        for (reducer, state) in self.reducers.iter().zip(&mut self.all[place].states) {
            reducer.add(state, row, self.meter);
        }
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
        let values =
            values.map(|value| if value.is_missing() { Value::Null } else { value.clone() }).collect();
        self.places.insert(self.key.clone(), self.all.len());
        self.all.push(Group { values, states: self.reducers.iter().map(Reducer::start).collect() });
        self.all.len() - 1
    }
}
