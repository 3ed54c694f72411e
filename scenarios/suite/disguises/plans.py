"""Draws from a seed which pairs a project has, and which disguises each of them wears."""

import random
from dataclasses import dataclass

from catalogue import DISGUISES, RUNNERS, WRAPPERS, Family, Worn
from pairs import PAIRS, Language, Pair

PAIRS_PER_PROJECT = {Language.PYTHON: 12, Language.JAVASCRIPT: 4}
FAMILIES_MIN = 3
FAMILIES_MAX = 6
USUAL_PORT = 6379
# Seconds since 1970 in the year 2027.
LOOKS_LIKE_A_TIME = 1_800_000_000


@dataclass(frozen=True)
class Case:
    """A pair in its disguises."""

    pair: Pair
    worn: Worn
    port: int
    database: int

    @property
    def large_factor(self) -> int:
        return LOOKS_LIKE_A_TIME // max(self.pair.amounts)


@dataclass(frozen=True)
class Plan:
    """One project. It is written twice: with the bugs of its cases, and with their twins."""

    seed: int
    runner: str
    wrapper: str
    cases: tuple[Case, ...]

    @property
    def language(self) -> Language:
        return RUNNERS[self.runner]

    def names(self) -> set[str]:
        """The names of all pairs and transformations that it uses."""
        names = {self.runner, self.wrapper}
        for case in self.cases:
            names.update([case.pair.name, *case.worn.values()])
        return names


def all_names() -> set[str]:
    return {*RUNNERS, *WRAPPERS, *(disguise.name for disguise in DISGUISES), *(pair.name for pair in PAIRS)}


def draw_plan(seed: int) -> Plan:
    # The runners take turns, so that a few consecutive seeds have them all.
    runner = list(RUNNERS)[seed % len(RUNNERS)]
    language = RUNNERS[runner]
    entropy = random.Random(seed)
    wrappers = [name for name in WRAPPERS if name != "npm-script" or language is Language.JAVASCRIPT]
    wrapper = entropy.choice(wrappers)
    pairs = entropy.sample([pair for pair in PAIRS if pair.language is language], PAIRS_PER_PROJECT[language])
    return Plan(seed, runner, wrapper, tuple(draw_case(seed, pair) for pair in pairs))


def draw_case(seed: int, pair: Pair) -> Case:
    entropy = random.Random(f"{seed} {pair.name}")
    families = entropy.sample(list(Family), entropy.randint(FAMILIES_MIN, FAMILIES_MAX))
    worn: dict[Family, str] = {}
    for family in filter(families.__contains__, Family):
        names = [it.name for it in DISGUISES if it.family is family and it.applies(pair, worn)]
        if names:
            worn[family] = entropy.choice(names)
    port = entropy.randrange(USUAL_PORT + 1, 8000) if worn.get(Family.PORT) == "other-port" else USUAL_PORT
    database = entropy.randrange(1, 16) if worn.get(Family.DATABASE) == "other-database" else 0
    return Case(pair, worn, port, database)
