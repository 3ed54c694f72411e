//! The geo family: sorted sets whose scores are positions.
//!
//! - `coordinates.rs`: positions; `area.rs`: search areas;
//! - `add.rs`: GEOADD; `lookup.rs`: commands on single members; `command_table.rs`: the commands as data;
//! - `query.rs`: parses the arguments of a search; `search.rs`: executes it.

mod add;
#[doc(hidden)]
pub mod area;
mod command_table;
#[doc(hidden)]
pub mod coordinates;
mod lookup;
mod query;
mod search;
mod visit_order;

pub use command_table::COMMANDS;

use squall_dataset::CommandError;
use squall_dataset::arguments::float::float_argument;
use squall_resp::Args;

use coordinates::Coordinates;

/// A unit of length, in metres.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Unit(f64);

impl Unit {
    fn parse(arg: &[u8]) -> Result<Unit, CommandError> {
        match arg.to_ascii_lowercase().as_slice() {
            b"m" => Ok(Unit(1.0)),
            b"km" => Ok(Unit(1_000.0)),
            b"ft" => Ok(Unit(0.3048)),
            b"mi" => Ok(Unit(1_609.34)),
            _ => Err(CommandError::line("ERR unsupported unit provided. please use M, KM, FT, MI")),
        }
    }
}

/// Parses a longitude and a latitude.
fn parse_coordinates(args: Args<'_>, index: usize) -> Result<Coordinates, CommandError> {
    let (longitude, latitude) = (float_argument(args.at(index))?, float_argument(args.at(index + 1))?);
    Coordinates::checked(longitude, latitude).ok_or_else(|| {
        let line = format!("ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}");
        CommandError::line(line)
    })
}
