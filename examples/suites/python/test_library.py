import time

import library
from settings import db


def test_fines_add_up():
    library.add_fine("ada", 50)
    library.add_fine("ada", 20)
    assert db.get("fines:ada") == "70"


def test_reservation():
    assert library.reserve("dune", "ada") == "reserved"
    assert db.smembers("reservations:dune") == {"ada"}


def test_a_book_is_lent_once():
    db.sadd("shelf", "dune")
    assert library.lend("dune", "ada")
    assert not library.lend("dune", "bob")


def test_password_reset():
    token = library.start_password_reset("ada")
    assert db.get(f"reset:{token}") == "ada"


def test_seats_run_out():
    db.set("seats", 2)
    assert [library.book_seat() for _ in range(3)] == [True, True, False]


def test_catalogue_lock():
    token = library.lock_catalogue()
    assert library.lock_catalogue() is None
    library.unlock_catalogue(token)
    assert library.lock_catalogue()


def test_returns_are_announced():
    returned = []
    library.watch_returns(returned)
    time.sleep(0.1)
    library.announce_return("dune")
    deadline = time.monotonic() + 1
    while not returned and time.monotonic() < deadline:
        time.sleep(0.01)
    assert returned == ["dune"]
