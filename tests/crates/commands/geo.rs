//! Geo commands where redis-server is no reference: formats of coordinates, propagation, and searches across
//! the date line.

use crate::world::World;

const SICILY: &str = "GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania";

#[test]
fn coordinates_have_the_digits_of_redis_8() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, SICILY);
    assert_eq!(
        world.ask(client, "GEOPOS g Palermo"),
        "*1\r\n*2\r\n$18\r\n13.361389338970184\r\n$16\r\n38.1155563954963\r\n"
    );
}

#[test]
fn geosearchstore_with_any_propagates_the_result() {
    let mut world = World::start();
    world.engine.data.propagation.feeds_replicas = true;
    let client = world.connect();
    world.ask(client, SICILY);
    world.ask(client, "GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 500 km COUNT 1 ANY");
    assert_eq!(
        world.propagated(),
        "SELECT 0\nZADD g 3479099956230698 Palermo 3479447370796909 Catania\nMULTI\nDEL d\n\
         ZADD d 3479099956230698 Palermo\nEXEC"
    );
}

#[test]
fn searches_cross_the_date_line_and_the_poles() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "GEOADD g 179.999 10 east -179.999 10 west 180 85.05112878 corner 0 85 north");
    assert_eq!(
        world.ask(client, "GEOSEARCH g FROMMEMBER east BYRADIUS 1 km ASC"),
        "*2\r\n$4\r\neast\r\n$4\r\nwest\r\n"
    );
    assert_eq!(
        world.ask(client, "GEOSEARCH g FROMMEMBER corner BYRADIUS 1200 km ASC"),
        "*2\r\n$6\r\ncorner\r\n$5\r\nnorth\r\n"
    );
}
