"""The pairs of bug and twin in `examples/suites`, and what a disguise has to know about each."""

import enum
from dataclasses import dataclass
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parents[3] / "examples" / "suites"


class Language(enum.Enum):
    """The value is the folder of its examples."""

    PYTHON = "python"
    JAVASCRIPT = "jest"


class Stored(enum.Enum):
    """What the server does with the values of a pair. This decides how a client may encode them."""

    KEPT = enum.auto()
    COMPARED = enum.auto()
    COMPUTED = enum.auto()


@dataclass(frozen=True)
class Pair:
    rule: str
    # The function that a finding has to name, with its class.
    function: str
    module: str
    test: str
    stored: Stored
    # The words of the test's data, which any others could replace.
    words: tuple[str, ...] = ()
    # The numbers of the test that may all be multiplied by one factor.
    amounts: tuple[int, ...] = ()
    # The function in which `FIXED` selects the twin, if that is another one.
    switch: str | None = None
    is_async: bool = False
    has_retry_loop: bool = False

    @property
    def name(self) -> str:
        return self.function.rpartition(".")[2]

    @property
    def language(self) -> Language:
        return Language.PYTHON if self.module.endswith(".py") else Language.JAVASCRIPT

    @property
    def is_view(self) -> bool:
        return self.module.startswith("web_")

    @property
    def is_listener(self) -> bool:
        return self.rule == "stall"

    def source(self) -> str:
        return (EXAMPLES / self.language.value / self.module).read_text()

    def test_source(self) -> str:
        """The whole file that has its test."""
        files = (EXAMPLES / self.language.value).glob("*test*.*")
        (source,) = (text for text in map(Path.read_text, files) if self.test in text)
        return source


PAIRS = (
    Pair(
        "doubled-write",
        "add_fine",
        "library.py",
        "test_fines_add_up",
        Stored.COMPUTED,
        ("ada",),
        (50, 20, 70),
        has_retry_loop=True,
    ),
    Pair("silent-failure", "reserve", "library.py", "test_reservation", Stored.COMPARED, ("ada", "dune")),
    Pair("partial-operation", "lend", "library.py", "test_a_book_is_lent_once", Stored.COMPARED, ("ada", "dune")),
    Pair("missing-ttl", "start_password_reset", "library.py", "test_password_reset", Stored.KEPT, ("ada",)),
    Pair("race", "book_seat", "library.py", "test_seats_run_out", Stored.COMPUTED),
    Pair("foreign-unlock", "unlock_catalogue", "library.py", "test_catalogue_lock", Stored.COMPARED),
    Pair("stall", "watch_returns", "library.py", "test_returns_are_announced", Stored.KEPT, ("dune",)),
    Pair(
        "race",
        "Depot.add_weight",
        "parcels.py",
        "test_weights_add_up",
        Stored.KEPT,
        ("t1",),
        (300, 450, 750),
        is_async=True,
    ),
    Pair("stall", "Depot.follow_scans", "parcels.py", "test_scans_are_followed", Stored.KEPT, ("p1",), is_async=True),
    Pair("race", "book_room", "web_django.py", "test_a_room_is_booked_once", Stored.KEPT, ("ada", "bob")),
    Pair("silent-failure", "unsubscribe", "web_fastapi.py", "test_unsubscribing", Stored.COMPARED, ("ada", "bob")),
    Pair("partial-operation", "vote", "web_flask.py", "test_one_vote_each", Stored.COMPUTED, ("ada", "tea")),
    Pair(
        "doubled-write",
        "Game.award",
        "game.js",
        "points add up",
        Stored.COMPARED,
        ("ada",),
        (5, 7, 12),
        switch="constructor",
        is_async=True,
    ),
    Pair("race", "claimNickname", "chat.js", "a nickname is given once", Stored.KEPT, ("ada", "owl"), is_async=True),
    Pair(
        "partial-operation",
        "Game.gift",
        "game.js",
        "a gift changes hands",
        Stored.KEPT,
        ("ada", "sword"),
        is_async=True,
    ),
    Pair("missing-ttl", "markOnline", "chat.js", "a user is online", Stored.KEPT, ("ada", "lobby"), is_async=True),
    Pair("race", "Game.configure", "game.js", "settings are stored", Stored.KEPT, ("ada", "off"), is_async=True),
    Pair("silent-failure", "post", "chat.js", "messages are kept", Stored.KEPT, ("hello", "lobby"), is_async=True),
    Pair(
        "foreign-unlock",
        "Game.closeSeason",
        "game.js",
        "one is closed after the other",
        Stored.COMPARED,
        (),
        (1, 2),
        is_async=True,
    ),
    Pair("stall", "onCall", "chat.js", "a call rings", Stored.KEPT, ("ada",), is_async=True),
)
