//! GROUPBY of sortable fields, which makes no rows: it reads the columns of the index for a batch of documents at a time.

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::groups::Groups;
use super::reducers::{Reducer, State};
use super::steps::{Loaded, Step};
use crate::error::Result;
use crate::execute::Matches;
use crate::fields::JsonForm;
use crate::index::{Cell, Column, TextColumn, number_of};
use crate::postings::BLOCK;
use crate::value::Value;
use crate::view::IndexView;

const NO_GROUP: u32 = u32::MAX;

pub(super) struct ColumnGroups<'v> {
    view: IndexView<'v>,
    by: Vec<GroupedField<'v>>,
    reducers: Vec<ColumnReducer<'v>>,
    /// The groups by the number of their text, if one field with texts makes them. Documents without a text come first.
    by_text: Vec<u32>,
    /// Otherwise the groups by the cells of their documents.
    by_cells: HashMap<Vec<u64>, u32, FixedState>,
}

enum GroupedField<'v> {
    Texts(&'v TextColumn),
    Numbers(&'v Column<u64>),
}

struct ColumnReducer<'v> {
    /// `None` for COUNT.
    numbers: Option<&'v Column<u64>>,
    /// Of each group, the count and the sum. `None` if the reducer needs more than these.
    sums: Option<Vec<(u64, f64)>>,
}

impl GroupedField<'_> {
    /// Documents with equal cells have equal values.
    fn cell(&self, document: u32) -> u64 {
        match self {
            GroupedField::Texts(texts) => {
                texts.numbers.get(document).first().map(|number| u64::from(*number))
            }
            GroupedField::Numbers(numbers) => numbers.get(document).first().copied(),
        }
        .unwrap_or(u64::NONE)
    }

    fn value(&self, document: u32) -> Value {
        match self {
            GroupedField::Texts(texts) => texts.get(document).map(Value::text),
            GroupedField::Numbers(numbers) => {
                numbers.get(document).first().map(|key| Value::Number(number_of(*key)))
            }
        }
        .unwrap_or(Value::Missing)
    }
}

impl<'v> ColumnGroups<'v> {
    /// `None` if the steps before GROUPBY compute or load something, or a reducer reads more than one numeric field.
    pub fn new(
        view: IndexView<'v>,
        before: &[Step],
        by: &[usize],
        reducers: &[Reducer],
        form: JsonForm,
    ) -> Option<Self> {
        let is_whole = |field: usize| form == JsonForm::First || view.index.fields[field].lists.is_unused();
        let sorted = |step: &Step| match step {
            Step::Load { loaded: Loaded::Sorted(field), into } if is_whole(*field) => Some((*into, *field)),
            _ => None,
        };
        let loaded: Vec<(usize, usize)> = before.iter().map(sorted).collect::<Option<_>>()?;
        let field_of =
            |column: usize| loaded.iter().find(|(into, _)| *into == column).map(|(_, field)| *field);
        let grouped = |column: &usize| {
            let field = field_of(*column)?;
            let texts = view.index.fields[field].sorted.as_ref().map(GroupedField::Texts);
            texts.or_else(|| view.sorted_numbers(field).map(GroupedField::Numbers))
        };
        let reduced = |reducer: &Reducer| {
            let numbers = match reducer.start() {
                State::Count(_) => None,
                State::First(_) | State::Rows(_) => return None,
                _ => Some(view.sorted_numbers(field_of(reducer.column)?)?),
            };
            let sums = matches!(reducer.start(), State::Count(_) | State::Sum { .. }).then(Vec::new);
            Some(ColumnReducer { numbers, sums })
        };
        let by: Vec<GroupedField<'v>> = by.iter().map(grouped).collect::<Option<_>>()?;
        let reducers = reducers.iter().map(reduced).collect::<Option<_>>()?;
        Some(ColumnGroups { view, by, reducers, by_text: Vec::new(), by_cells: HashMap::default() })
    }

    /// Adds all documents to their groups. Returns how many they are.
    pub fn add_all(mut self, matches: &mut Matches<'_>, groups: &mut Groups<'_>) -> Result<usize> {
        let (mut count, mut places, mut keys) = (0, [0; BLOCK], [0; BLOCK]);
        while let Some(documents) = matches.next_batch().map(|batch| batch.documents()) {
            count += documents.len();
            let places = &mut places[..documents.len()];
            self.find_places(documents, places, groups);
            groups.check_size()?;
            for (number, ColumnReducer { numbers, sums }) in self.reducers.iter_mut().enumerate() {
                self.view.meter.spend(1 + documents.len() / 4);
                if let Some(numbers) = numbers {
                    numbers.gather_first(documents, &mut keys);
                }
                let values = places.iter().zip(&keys).filter(|(_, key)| **key != u64::NONE);
                let Some(sums) = sums else {
                    values
                        .for_each(|(place, key)| groups.add_number(*place as usize, number, number_of(*key)));
                    continue;
                };
                sums.resize(groups.all.len(), (0, 0.0));
                match numbers {
                    None => places.iter().for_each(|place| sums[*place as usize].0 += 1),
                    Some(_) => values.for_each(|(place, key)| {
                        let (count, sum) = &mut sums[*place as usize];
                        (*count, *sum) = (*count + 1, *sum + number_of(*key));
                    }),
                }
            }
        }
        for (number, reducer) in self.reducers.into_iter().enumerate() {
            for (place, (count, sum)) in self.view.meter.each(2, reducer.sums.unwrap_or_default()).enumerate()
            {
                groups.all[place].states[number] = match reducer.numbers {
                    None => State::Count(count),
                    Some(_) => State::Sum { count: count as f64, sum },
                };
            }
        }
        Ok(count)
    }

    /// Writes the group of each document.
    fn find_places(&mut self, documents: &[u32], places: &mut [u32], groups: &mut Groups<'_>) {
        let mut group_of = |document: u32| {
            let values: Vec<Value> = self.by.iter().map(|field| field.value(document)).collect();
            groups.place_of(values.iter()) as u32
        };
        match self.by[..] {
            [] => places.fill(group_of(documents[0])),
            [GroupedField::Texts(texts)] => {
                self.view.meter.spend(documents.len() / 4);
                self.by_text.resize(texts.end() + 1, NO_GROUP);
                texts.numbers.gather(documents, places);
                for (place, document) in places.iter_mut().zip(documents) {
                    let known = &mut self.by_text[place.wrapping_add(1) as usize];
                    if *known == NO_GROUP {
                        *known = group_of(*document);
                    }
                    *place = *known;
                }
            }
            _ => {
                let mut cells = Vec::new();
                for (place, document) in self.view.meter.each(2 * self.by.len(), places).zip(documents) {
                    cells.clear();
                    cells.extend(self.by.iter().map(|field| field.cell(*document)));
                    *place = *self.by_cells.entry_ref(&cells[..]).or_insert_with(|| group_of(*document));
                }
            }
        }
    }
}
