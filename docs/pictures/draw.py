#!/usr/bin/env python3
"""Draws the pictures in this folder, from runs of the testbed, a guide's tested output and the results in bench."""

import argparse
import csv
import hashlib
import inspect
import io
import json
import re
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from html import escape
from pathlib import Path
from typing import Any

import matplotlib
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.layout_engine import ConstrainedLayoutEngine

FOLDER = Path(__file__).resolve().parent
RESULTS = FOLDER.parent.parent / "bench" / "results.md"
SIZING_RESULTS = RESULTS.with_name("sizing.csv")
SUITES_GUIDE = FOLDER.parent / "testing" / "suites.md"
WIDTH = 860
# A diagram stays legible in a narrow column.
DIAGRAM_WIDTH = 480
MARGIN = 16

# The data of a report, as `scenarios/src/report/html_report` writes it. Times are in microseconds.
Run = dict[str, Any]
# For each name in the report's style sheet, its colour in the light and in the dark theme.
Palette = dict[str, tuple[str, str]]


class Picture:
    """An SVG with a background of its own, so that it is legible where the page's theme is not the system's."""

    def __init__(self, title: str, width: int = WIDTH) -> None:
        self.title = title
        self.width = width
        self.elements: list[str] = []
        self.colours = {"card"}

    def add(self, tag: str, colour: str, attributes: str, content: str = "") -> None:
        self.colours.add(colour)
        self.elements.append(f'<{tag} class="{colour}" {attributes}>{escape(content)}</{tag}>')

    def box(self, x: float, y: float, width: float, height: float, colour: str) -> None:
        self.add("rect", colour, f'x="{x:.1f}" y="{y:g}" width="{width:.1f}" height="{height:g}"')

    def text(self, x: float, y: float, text: str, colour: str = "ink", style: str = "") -> None:
        self.add("text", colour, f'x="{x:.0f}" y="{y:g}" {style}'.strip(), text)

    def heading(self) -> None:
        self.text(MARGIN, 28, self.title, style='font-size="15" font-weight="600"')

    def legend(self, y: float, entries: list[tuple[str, str]]) -> None:
        x: float = MARGIN
        for colour, label in entries:
            self.box(x, y - 10, 11, 11, colour)
            self.text(x + 16, y, label)
            x += 40 + 7 * len(label)

    def svg(self, height: float, palette: Palette) -> str:
        light, dark = (
            "".join(f".{name}{{fill:{palette[name][theme]}}}" for name in sorted(self.colours)) for theme in (0, 1)
        )
        lines = [
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{self.width}" height="{height:g}"',
            f' viewBox="0 0 {self.width} {height:g}"'
            ' font-family="Helvetica,Arial,sans-serif" font-size="13" role="img">',
            f"<title>{escape(self.title)}</title>",
            f"<style>{light}@media(prefers-color-scheme:dark){{{dark}}}</style>",
            '<rect class="card" width="100%" height="100%" rx="8"/>',
            *self.elements,
            "</svg>\n",
        ]
        return "\n".join(lines)


def report(squall: Path, scenario: str) -> tuple[Run, Palette]:
    """Runs a scenario, and returns the data and the colours of its HTML report."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "report.html"
        subprocess.run(
            [squall, "run", scenario, "--seed", "7", "--report", file], check=True, stdout=subprocess.DEVNULL
        )
        page = file.read_text(encoding="utf-8")
    data = page.split('<script type="application/json" id="data">')[1].split("</script>")[0]
    colour = r"(#\w+|rgba\([^)]*\))"
    colours = re.findall(rf"--([a-z-]+): light-dark\({colour}, {colour}\)", page)
    return json.loads(data), {name: (light, dark) for name, light, dark in colours}


# Later ones are drawn over earlier ones.
OUTCOMES = {
    "acknowledged": "acknowledged",
    "refused": "refused",
    "unknown": "unknown",
    "stale": "stale read",
    "lost": "acknowledged, then lost",
}


def outcomes(operations: Run) -> list[str]:
    """What became of each operation, classified as in `sim/src/page/script/run.js`."""
    kinds = [("acknowledged", "refused", "unknown", "unknown")[outcome] for outcome in operations["outcome"]]
    for kind in ("stale", "lost"):
        for number in operations[kind]:
            kinds[number - 1] = kind
    return kinds


def space_time(run: Run, palette: Palette) -> str:
    """The lanes of the report's diagram: the role of each node, and the operations of each client."""
    picture = Picture(", ".join(run["harms"]) or "No write lost, no stale read", DIAGRAM_WIDTH)
    left, top, node_pitch, client_pitch = 112, 76, 26, 15
    clients_top = top + node_pitch * len(run["nodes"]) + 8
    bottom = clients_top + client_pitch * len(run["clients"])

    def x(time: int) -> float:
        return left + (DIAGRAM_WIDTH - MARGIN - left) * min(max(time / int(run["stopped"]), 0), 1)

    picture.heading()
    for second in range(0, run["stopped"] // 10**6 + 1, 5):
        picture.box(x(second * 10**6), top - 6, 1, bottom - top + 10, "line")
        picture.text(x(second * 10**6), bottom + 18, f"{second} s", "soft", 'text-anchor="middle"')
    for fault in run["faults"]:
        begin, end = x(fault["from"]), x(fault["until"])
        picture.box(begin, top - 14, end - begin, bottom - top + 18, "shade")
        picture.box(begin, top - 16, end - begin, 2, "fault")
        picture.text(begin, top - 22, f"{fault['kind']}: {fault['text']}", "fault")

    for row, node in enumerate(run["nodes"]):
        y = top + node_pitch * row
        picture.text(MARGIN, y + 14, f"server {node['name']}")
        for begin, end, state, label in node["states"]:
            width = x(end) - x(begin)
            if width >= 1:
                picture.box(x(begin), y, max(width - 1, 1), 20, state)
            if width > 7 * len(label):
                picture.text(x(begin) + 6, y + 14, label, "card")

    operations = run["operations"]
    kinds = outcomes(operations)
    rows = {client["name"]: row for row, client in enumerate(run["clients"])}
    for name, row in rows.items():
        picture.text(MARGIN, clients_top + client_pitch * row + 10, f"client {name}", "soft")
    for kind in OUTCOMES:
        columns: dict[int, set[int]] = {}
        for client, begin, took, its_kind in zip(
            operations["client"], operations["from"], operations["took"], kinds, strict=True
        ):
            if its_kind == kind:
                end = run["stopped"] if took < 0 else begin + took
                row = rows[operations["words"][client]]
                columns.setdefault(row, set()).update(range(int(x(begin)), int(x(end)) + 2))
        path = "".join(
            f"M{first} {clients_top + client_pitch * row}h{length}v11h-{length}z"
            for row, filled in sorted(columns.items())
            for first, length in stretches(filled)
        )
        if path:
            picture.add("path", kind, f'd="{path}"')

    counts = Counter(kinds)
    entries = [(kind, f"{label} ({counts[kind]})") for kind, label in OUTCOMES.items()]
    picture.legend(bottom + 46, entries[:3])
    picture.legend(bottom + 66, entries[3:])
    return picture.svg(bottom + 82, palette)


def stretches(numbers: set[int]) -> list[tuple[int, int]]:
    """The start and length of each run of consecutive numbers. One shape for each run keeps the file small."""
    starts = sorted(number for number in numbers if number - 1 not in numbers)
    ends = sorted(number for number in numbers if number + 1 not in numbers)
    return [(start, end - start + 1) for start, end in zip(starts, ends, strict=True)]


def race(palette: Palette) -> str:
    """The race that `squall test` reports in its guide, as two lanes. The checks of the docs keep that output true."""
    guide = SUITES_GUIDE.read_text(encoding="utf-8")
    finding = guide[guide.index("\nrace in ") :].strip().splitlines()
    title, read, intrusion, write, verdict = (line.strip() for line in finding[:5])
    picture = Picture(title)
    picture.heading()
    own_lane = 62
    other_lane = 108
    for label, y in [("your test", own_lane), ("added by Squall", other_lane)]:
        picture.text(MARGIN, y + 19, label)
        picture.box(128, y + 14, WIDTH - MARGIN - 128, 2, "line")

    x = 144
    for step, y, colour in [(read, own_lane, "primary"), (intrusion, other_lane, "fault"), (write, own_lane, "lost")]:
        place, _, action = step.rpartition("  ")
        width = 24 + 7 * len(action)
        picture.box(x, y, width, 30, colour)
        picture.text(x + width / 2, y + 19, action, "card", 'text-anchor="middle"')
        if place:
            picture.text(x, y - 6, place, "soft")
        x += width + 16
    picture.text(MARGIN, 170, verdict, "lost", 'font-weight="600"')
    return picture.svg(188, palette)


# The columns of the results that are drawn, with their labels and colours.
SERVERS = {
    "squall": ("Squall", "primary"),
    "redis-server-8.10": ("Redis 8.10", "apart"),
    "redis-8.2": ("Redis 8.2", "apart"),
    "valkey-server": ("Valkey 9.1", "acknowledged"),
    "redis-stack-7.4": ("Redis Stack 7.4", "apart"),
    "squall adaptive": ("Squall, allkeys-adaptive", "primary"),
    "redis lru": ("Redis 8.10, allkeys-lru", "apart"),
    "redis lfu": ("Redis 8.10, allkeys-lfu", "syncing"),
    "memcached": ("Memcached 1.6.18", "acknowledged"),
}


@dataclass
class Panel:
    """Groups of bars on one scale. `rows` maps a group's label to the first cells of its row in the table."""

    title: str
    rows: dict[str, str]


def table(part: str) -> list[dict[str, str]]:
    """The rows of a part's first table."""
    section = RESULTS.read_text(encoding="utf-8").split(f"<!-- {part} -->")[1]
    lines = section[section.index("\n|") :].strip().split("\n\n")[0].splitlines()
    header, _, *rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in lines if line[0] == "|")
    return [dict(zip(header, row, strict=True)) for row in rows]


# For each panel of a chart and each series in it, the value at each label. Values are shown as they are written here.
Values = dict[str, dict[str, dict[str, str]]]
CHART_MARK = re.compile(r"<!-- chart \w+ -->")


@dataclass
class Chart:
    """Panels side by side. `colours` has a name of the palette for each series."""

    title: str
    panels: Values
    colours: dict[str, str]
    height: int
    axis: str = ""
    has_one_scale: bool = False


def draw_bars(axes: Axes, series: dict[str, dict[str, str]], colours: dict[str, str]) -> None:
    pitch = 1 / (len(series) + 0.8)
    for number, (name, values) in enumerate(series.items()):
        places = [group + pitch * (number - (len(series) - 1) / 2) for group in range(len(values))]
        lengths = [float(value) for value in values.values()]
        bars = axes.barh(places, lengths, 0.85 * pitch, color=colours[name], label=name)
        axes.bar_label(bars, list(values.values()), padding=4, fontsize=11, color=colours["soft"])
    labels = list(next(iter(series.values())))
    axes.set_yticks(range(len(labels)), labels, color=colours["ink"])
    axes.set_ylim(len(labels) - 0.5, -0.5)
    axes.set_xticks([])
    axes.margins(x=0.15)


def draw_lines(axes: Axes, series: dict[str, dict[str, str]], colours: dict[str, str]) -> None:
    """The values that were tried stand at equal distances."""
    for number, (name, values) in enumerate(series.items()):
        heights = [float(value) for value in values.values()]
        # Later curves have smaller dots, so that equal values do not hide each other.
        axes.plot(list(values), heights, "o-", markersize=11 - 3 * number, color=colours[name], label=name)
    axes.locator_params(axis="y", nbins=5, steps=[1, 2, 5, 10])
    axes.update_datalim([(0, 0)])
    axes.grid(axis="y", color=colours["line"])


Draw = Callable[[Axes, dict[str, dict[str, str]], dict[str, str]], None]


def chart_svg(chart: Chart, draw: Draw, palette: Palette) -> str:
    used = {name: palette[name] for name in sorted({"card", "ink", "soft", "line", *chart.colours.values()})}
    colours = {name: light for name, (light, _) in used.items()}
    colours |= {series: colours[name] for series, name in chart.colours.items()}
    matplotlib.rcParams["svg.fonttype"] = "none"
    matplotlib.rcParams["svg.hashsalt"] = "squall"
    matplotlib.rcParams["font.sans-serif"] = ["Helvetica", "Arial", "DejaVu Sans"]
    matplotlib.rcParams["font.size"] = 13
    matplotlib.rcParams["text.color"] = colours["ink"]

    layout = ConstrainedLayoutEngine(w_pad=0.12)
    figure = Figure((WIDTH / 72, chart.height / 72), facecolor=colours["card"], layout=layout)
    rows = figure.add_gridspec(2, height_ratios=[56, chart.height - 56])
    header = figure.add_subfigure(rows[0])
    body = figure.add_subfigure(rows[1])
    grid = body.subplots(1, len(chart.panels), squeeze=False, sharex=chart.has_one_scale)
    for axes, (title, series) in zip(grid.flat, chart.panels.items(), strict=True):
        axes.set_frame_on(False)
        axes.tick_params(length=0, pad=8, labelcolor=colours["soft"])
        axes.set_title(title, loc="left", fontsize=13, fontweight="bold")
        axes.set_xlabel(chart.axis, color=colours["soft"])
        draw(axes, series, colours)
    handles, names = grid[0, 0].get_legend_handles_labels()
    heading = {"size": 15, "weight": "bold"}
    header.legend(
        handles,
        names,
        loc="upper left",
        ncols=len(names),
        frameon=False,
        alignment="left",
        columnspacing=1,
        handlelength=1,
        title=chart.title,
        title_fontproperties=heading,
    )
    file = io.StringIO()
    figure.savefig(file, format="svg", metadata=dict.fromkeys(["Creator", "Date", "Format", "Type"]))

    # The colours become variables, which follow the reader's theme.
    svg = file.getvalue().split("<svg", 1)[1]
    for name, (light, _) in used.items():
        svg = svg.replace(light, f"var(--{name})")
    light, dark = (";".join(f"--{name}:{pair[theme]}" for name, pair in used.items()) for theme in (0, 1))
    style = f"<style>svg{{{light}}}@media(prefers-color-scheme:dark){{svg{{{dark}}}}}</style>"
    # The file stays small without unused names, indentation, and the digits of coordinates beyond a hundredth.
    needless = r'(?m) id="\w+_\d+"|^ +|(?<=\.\d\d)\d{3,}(?=[^<]*>)'
    svg = re.sub(needless, "", svg.replace(" \n", " "))
    attributes, content = svg.split(">", 1)
    sources = inspect.getsource(chart_svg) + inspect.getsource(draw)
    digest = hashlib.sha256(f"{chart}{used}{sources}".encode()).hexdigest()[:16]
    head = f"<!-- chart {digest} -->\n<title>{escape(chart.title)}</title>\n{style}"
    return f'<svg {attributes.replace("pt", "")} role="img">\n{head}{content}'


def is_current(saved: str, svg: str) -> bool:
    """Matplotlib's output varies with its version and the fonts, so charts are compared by a digest of their input."""
    mark = CHART_MARK.search(svg)
    return mark[0] in saved if mark else saved == svg


def bar_chart(title: str, part: str, panels: list[Panel], palette: Palette) -> str:
    rows = table(part)
    servers = [column for column in SERVERS if column in rows[0]]

    def figure(start: str, server: str) -> str:
        for row in rows:
            if " | ".join(row.values()).startswith(f"{start} | "):
                return row[server]
        sys.exit(f"{RESULTS}: the part {part} has no row '{start}'")

    values = {
        panel.title: {
            SERVERS[server][0]: {label: figure(start, server) for label, start in panel.rows.items()}
            for server in servers
        }
        for panel in panels
    }
    height = 98 + (13 * len(servers) + 10) * max(len(panel.rows) for panel in panels)
    return chart_svg(Chart(title, values, dict(SERVERS[server] for server in servers), height), draw_bars, palette)


def sizing(palette: Palette) -> str:
    """The sizes that `bench/sizing.py` has found with real processes, each above its prediction."""
    panels = {"backlog": "Smallest backlog, MB", "buffer": "Smallest replica buffer, MB"}
    columns = {"real processes": "real MB", "predicted": "predicted MB"}
    values: Values = {title: {series: {} for series in columns} for title in panels.values()}
    rows = list(csv.DictReader(SIZING_RESULTS.read_text(encoding="utf-8").splitlines()))
    for row in rows:
        for series, column in columns.items():
            values[panels[row["setting"]]][series][f"{SERVERS[row['server']][0]}, {row['load']}"] = row[column]
    title = "What real servers need, and what squall size predicts"
    colours = {"real processes": "apart", "predicted": "primary"}
    height = 98 + 36 * len(rows) // len(panels)
    return chart_svg(Chart(title, values, colours, height, has_one_scale=True), draw_bars, palette)


def study(squall: Path, name: str) -> list[dict[str, str]]:
    """Conducts a built-in study with one seed, and returns the rows of its points.csv."""
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([squall, "study", name, "--seeds", "1", "--out", folder], check=True, stdout=subprocess.DEVNULL)
        return list(csv.DictReader((Path(folder) / "points.csv").read_text(encoding="utf-8").splitlines()))


def line_chart(title: str, axis: str, panels: dict[str, str], points: list[dict[str, str]], palette: Palette) -> str:
    """The curves of a study. `panels` maps outcomes to titles."""
    values: Values = {label: {} for label in panels.values()}
    for point in points:
        if point["outcome"] in panels:
            values[panels[point["outcome"]]].setdefault(point["series"], {})[point["value"]] = point["mean"]
    names = dict.fromkeys(point["series"] for point in points)
    colours = dict(zip(names, ["primary", "lost", "acknowledged"], strict=False))
    return chart_svg(Chart(title, values, colours, 302, axis), draw_lines, palette)


# For each study that has a picture: its title, its horizontal axis, and its panels.
STUDIES = {
    "lag-under-load": (
        "A queue grows in front of the slowest node",
        "writes a second, for four seconds",
        {"peak-lag": "Peak lag of the replica, s", "latency-p99": "p99 latency of the client, s"},
    ),
    "sync-buffers": (
        "A buffer that is too small makes a replica sync again and again",
        "limit of the replica's buffer, kB",
        {"full-syncs": "Full syncs", "recovery": "Time until in sync, s", "latency-p99": "p99 latency of writes, s"},
    ),
    "retries": (
        "Retries turn a pause of one second into an overload that lasts",
        "operations a second",
        {"overload": "Overload after the pause, of 20 s", "given-up": "Operations given up"},
    ),
}


def pictures(squall: Path) -> dict[str, str]:
    partition, palette = report(squall, "primary-partition")
    group, _ = report(squall, "group-primary-partition")
    commands = ["get", "set", "hset", "lpush", "zadd", "xadd"]
    cpu = [
        Panel(title, {command.upper(): f"{command} | {depth}" for command in commands})
        for title, depth in [("No pipelining", 1), ("Pipelines of 16", 16)]
    ]
    types = ["list", "set", "hash", "sorted set", "stream"]
    memory = [
        Panel("100,000 keys of 10 entries", {name: f"100000 keys, each a {name} of 10 entries" for name in types}),
        Panel("One key of a million entries", {name: f"one {name} of 1000000 entries" for name in types}),
    ]
    snapshot = [
        Panel("p99 latency, ms", {"before": "p99 without a snapshot, ms", "during": "p99 during a snapshot, ms"}),
        Panel("Memory, MB", {"before": "memory before, MB", "peak": "highest memory during a snapshot, MB"}),
    ]
    queries = ["one word", "two words", "a prefix", "a phrase", "a tag and a range of prices, by price"]
    search = [Panel("200,000 documents", {query: f"{query}, µs" for query in queries})]
    traces = {
        "Steady popularity": ["Zipf 0.7", "Zipf 0.9", "Zipf 1.1", "mixed sizes", "mixed TTLs"],
        "Changing keys": ["scans", "one-hit wonders", "popularity shifts", "newest is hottest"],
    }
    misses = [Panel(title, {name: name for name in names}) for title, names in traces.items()]
    charts = {
        "misses.svg": ("Misses of a cache of 16 MB, %", "misses", misses),
        "cpu.svg": ("Server CPU time per request, µs", "commands", cpu),
        "memory.svg": ("Resident memory, MB", "memory", memory),
        "snapshot.svg": ("A snapshot of a million keys under 50,000 writes a second", "snapshot", snapshot),
        "search.svg": ("Server CPU time per full-text query, µs", "search", search),
    }
    return {
        "race.svg": race(palette),
        "sizing.svg": sizing(palette),
        "primary-partition.svg": space_time(partition, palette),
        "group-primary-partition.svg": space_time(group, palette),
        **{f"{name}.svg": line_chart(*layout, study(squall, name), palette) for name, layout in STUDIES.items()},
    } | {
        name: bar_chart(f"{title} (less is better)", part, panels, palette)
        for name, (title, part, panels) in charts.items()
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", type=Path, help="the testbed's binary")
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if a picture is out of date")
    options = parser.parse_args()
    for name, svg in pictures(options.squall.resolve()).items():
        file = FOLDER / name
        if not options.check:
            file.write_text(svg, encoding="utf-8")
        elif not file.exists() or not is_current(file.read_text(encoding="utf-8"), svg):
            sys.exit(f"{file} is out of date. Draw it again: {sys.argv[0]} {options.squall}")


if __name__ == "__main__":
    main()
