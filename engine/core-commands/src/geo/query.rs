//! Parses the arguments of a search. GEOSEARCH accepts its options in any order; GEORADIUS begins with a
//! position, a radius and a unit.

use squall_dataset::CommandError;
use squall_dataset::arguments::counts::positive_or;
use squall_dataset::arguments::float::parse_float;
use squall_dataset::table::{FoundKey, KeyFlag, KeyFlags};
use squall_resp::{ArgReader, Args};
use squall_store::{ZSet, parse_i64};

use super::area::{Area, Shape};
use super::coordinates::Coordinates;
use super::{Unit, parse_coordinates};

/// A parsed search.
pub(super) struct Query<'a> {
    /// `None` if the centre is a member of a missing key.
    pub area: Option<Area>,
    pub unit: Unit,
    pub with: ReplyFields,
    pub order: Option<Order>,
    /// Maximum number of results. Zero means all.
    pub count: usize,
    /// Return any matches instead of the nearest.
    pub any: bool,
    /// The key that the result is stored in.
    pub destination: Option<&'a [u8]>,
    pub stores_distance: bool,
}

/// What the reply contains for each member in addition to its name.
#[derive(Clone, Copy, Default)]
pub(super) struct ReplyFields {
    pub position: bool,
    pub distance: bool,
    pub hash: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Order {
    NearestFirst,
    FarthestFirst,
}

/// The variant of the command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SearchCommand {
    /// GEORADIUS or GEORADIUSBYMEMBER, and whether it may store its result.
    Radius {
        by_member: bool,
        may_store: bool,
    },
    Search,
    SearchStore,
}

/// The keys of GEORADIUS and GEORADIUSBYMEMBER, whose options begin at `options_at`. The last destination is the one that
/// [`Query::parse`] takes, so a user's rights have to be checked on that.
pub(super) fn find_radius_keys(args: Args<'_>, options_at: usize) -> Option<Vec<FoundKey>> {
    let source = FoundKey { index: 1, flags: KeyFlags::of(&[KeyFlag::Ro, KeyFlag::Access]) };
    let flags = KeyFlags::of(&[KeyFlag::Ow, KeyFlag::Update]);
    let mut destination = None;
    let mut args = args.reader_at(options_at);
    while !args.is_empty() {
        if args.take_before("STORE", 1) || args.take_before("STOREDIST", 1) {
            destination = Some(FoundKey { index: args.position(), flags });
        }
        args.next_arg();
    }
    Some([source].into_iter().chain(destination).collect())
}

impl<'a> Query<'a> {
    /// Parses `args`, whose first element is the source key; `zset` is its value. `name` is the command's
    /// name for errors, as the client wrote it.
    pub fn parse(
        name: &[u8],
        args: Args<'a>,
        command: SearchCommand,
        zset: Option<&ZSet>,
    ) -> Result<Query<'a>, CommandError> {
        let mut query = Query {
            area: None,
            unit: Unit(1.0),
            with: ReplyFields::default(),
            order: None,
            count: 0,
            any: false,
            destination: None,
            stores_distance: false,
        };
        let mut area_options = AreaOptions::default();
        let mut args = args.reader_at(1);
        if let SearchCommand::Radius { by_member, .. } = command {
            query.take_circle(&mut area_options, &mut args, by_member, zset)?;
        }
        while !args.is_empty() {
            query.take(&mut area_options, &mut args, command, zset)?;
        }
        let stores = query.destination.is_some() || command == SearchCommand::SearchStore;
        query.check(stores, command)?;
        query.area = area_options.area(name)?;
        if query.any && query.count == 0 {
            return Err(CommandError::line("ERR the ANY argument requires COUNT argument"));
        }
        // COUNT returns the nearest members, unless ANY is given.
        if query.count > 0 && !query.any {
            query.order = query.order.or(Some(Order::NearestFirst));
        }
        Ok(query)
    }

    /// Reads the centre, radius and unit of GEORADIUS.
    fn take_circle(
        &mut self,
        area_options: &mut AreaOptions,
        args: &mut ArgReader<'_>,
        by_member: bool,
        zset: Option<&ZSet>,
    ) -> Result<(), CommandError> {
        match by_member {
            true => area_options.from_member = Some(place_of(zset, args.value()?)?),
            false => area_options.from_place = Some(parse_coordinates(args.values(2)?, 0)?),
        }
        let size = args.values(2)?;
        // With a missing key the result is empty, and Redis does not check the radius.
        area_options.circle = match area_options.from_member {
            Some(None) => Some(Shape::Circle { radius_m: 0.0 }),
            _ => Some(self.circle(size)?),
        };
        Ok(())
    }

    /// Reads the next option.
    fn take(
        &mut self,
        area_options: &mut AreaOptions,
        args: &mut ArgReader<'a>,
        command: SearchCommand,
        zset: Option<&ZSet>,
    ) -> Result<(), CommandError> {
        let searches = matches!(command, SearchCommand::Search | SearchCommand::SearchStore);
        let may_store = matches!(command, SearchCommand::Radius { may_store: true, .. });
        match () {
            () if args.take("WITHDIST") => self.with.distance = true,
            () if args.take("WITHHASH") => self.with.hash = true,
            () if args.take("WITHCOORD") => self.with.position = true,
            () if args.take("ANY") => self.any = true,
            () if args.take("ASC") => self.order = Some(Order::NearestFirst),
            () if args.take("DESC") => self.order = Some(Order::FarthestFirst),
            () if args.take("COUNT") => self.count = parse_count(args.value()?)?,
            () if may_store && args.take("STORE") => {
                (self.destination, self.stores_distance) = (Some(args.value()?), false)
            }
            () if may_store && args.take("STOREDIST") => {
                (self.destination, self.stores_distance) = (Some(args.value()?), true)
            }
            () if command == SearchCommand::SearchStore && args.take("STOREDIST") => {
                self.stores_distance = true
            }
            () if !searches || area_options.polygon.is_some() => return Err(CommandError::Syntax),
            () if area_options.is_empty() && args.take("BYPOLYGON") => {
                area_options.polygon = Some(corners(args)?)
            }
            () if area_options.from_place.is_none() && args.take("FROMMEMBER") => {
                area_options.from_member = Some(place_of(zset, args.value()?)?)
            }
            () if area_options.from_member.is_none() && args.take("FROMLONLAT") => {
                area_options.from_place = Some(parse_coordinates(args.values(2)?, 0)?)
            }
            () if area_options.rectangle.is_none() && args.take("BYRADIUS") => {
                area_options.circle = Some(self.circle(args.values(2)?)?)
            }
            () if area_options.circle.is_none() && args.take("BYBOX") => {
                area_options.rectangle = Some(self.rectangle(args.values(3)?)?)
            }
            () => return Err(CommandError::Syntax),
        }
        Ok(())
    }

    fn check(&self, stores: bool, command: SearchCommand) -> Result<(), CommandError> {
        if !stores || !(self.with.position || self.with.distance || self.with.hash) {
            return Ok(());
        }
        let what = match command {
            SearchCommand::SearchStore => "GEOSEARCHSTORE",
            _ => "STORE option in GEORADIUS",
        };
        let line = format!("ERR {what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options");
        Err(CommandError::line(line))
    }

    fn circle(&mut self, args: Args<'_>) -> Result<Shape, CommandError> {
        let radius = length(args.at(0), "radius")?;
        if radius < 0.0 {
            return Err(CommandError::line("ERR radius cannot be negative"));
        }
        self.unit = Unit::parse(args.at(1))?;
        Ok(Shape::Circle { radius_m: radius * self.unit.0 })
    }

    fn rectangle(&mut self, args: Args<'_>) -> Result<Shape, CommandError> {
        let (width, height) = (length(args.at(0), "width")?, length(args.at(1), "height")?);
        if width < 0.0 || height < 0.0 {
            return Err(CommandError::line("ERR height or width cannot be negative"));
        }
        self.unit = Unit::parse(args.at(2))?;
        Ok(Shape::Box { width_m: width * self.unit.0, height_m: height * self.unit.0 })
    }
}

/// The options about the area parsed so far.
#[derive(Default)]
struct AreaOptions {
    /// The position of the member. The inner `None` means that the key is missing.
    from_member: Option<Option<Coordinates>>,
    from_place: Option<Coordinates>,
    circle: Option<Shape>,
    rectangle: Option<Shape>,
    /// A polygon needs neither a centre nor a size.
    polygon: Option<Vec<Coordinates>>,
}

impl AreaOptions {
    fn is_empty(&self) -> bool {
        self.from_member.is_none()
            && self.from_place.is_none()
            && self.circle.is_none()
            && self.rectangle.is_none()
            && self.polygon.is_none()
    }

    /// The area. Fails if the options are incomplete.
    fn area(self, name: &[u8]) -> Result<Option<Area>, CommandError> {
        if let Some(corners) = self.polygon {
            return Ok(Some(Area::polygon(corners)));
        }
        let name = String::from_utf8_lossy(name);
        let centre = self.from_member.or(self.from_place.map(Some)).ok_or_else(|| {
            let line = format!("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {name}");
            CommandError::line(line)
        })?;
        let shape = self.circle.or(self.rectangle).ok_or_else(|| {
            CommandError::line(format!("ERR exactly one of BYRADIUS and BYBOX can be specified for {name}"))
        })?;
        Ok(centre.map(|centre| Area { centre, shape }))
    }
}

/// Parses `count longitude latitude [longitude latitude ...]`.
fn corners(args: &mut ArgReader<'_>) -> Result<Vec<Coordinates>, CommandError> {
    const CORNERS_MIN: usize = 3;
    let count = parse_i64(args.value()?).filter(|count| i32::try_from(*count).is_ok());
    let count = count.ok_or(CommandError::line("ERR invalid number of vertices"))?;
    let count = usize::try_from(count).ok().filter(|count| (CORNERS_MIN..=args.len() / 2).contains(count));
    let count = count.ok_or(CommandError::line("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices"))?;
    (0..count).map(|_| parse_coordinates(args.values(2)?, 0)).collect()
}

fn length(text: &[u8], name: &str) -> Result<f64, CommandError> {
    parse_float(text).ok_or_else(|| CommandError::line(format!("ERR need numeric {name}")))
}

fn parse_count(text: &[u8]) -> Result<usize, CommandError> {
    positive_or(text, || CommandError::line("ERR COUNT must be > 0"))
}

/// The position of a member. `None` if the key is missing, which is not an error.
fn place_of(zset: Option<&ZSet>, member: &[u8]) -> Result<Option<Coordinates>, CommandError> {
    let Some(zset) = zset else { return Ok(None) };
    match zset.score(member) {
        Some(score) => Ok(Some(Coordinates::from_score(score))),
        None => Err(CommandError::line("ERR could not decode requested zset member")),
    }
}
