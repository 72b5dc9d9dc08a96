#!/usr/bin/env python3
"""Fills the manual's marked passages with the results of `make compare`. tools/comparison/tables.txt has their templates and syntax."""

import argparse
import json
import re
from collections import defaultdict
from pathlib import Path
from statistics import median
from typing import Any

PAGES = ("README.md", "docs/benchmarks.md", "docs/more-shards.md", "docs/sizing.md")
TEMPLATES = "tools/comparison/tables.txt"
RESULTS = "docs/benchmarks.jsonl"
# The packages' build against the release build. Its rows have the names of those against JetStream, so they get a prefix.
PGO_RESULTS = "docs/benchmarks-pgo.jsonl"
PGO_PREFIX = "pgo-"
PASSAGE = re.compile(r"<!-- (awaiting|generated) figures: (\S+) -->\n.*?<!-- end of figures -->\n", re.DOTALL)
OURS = "Roomkeeper"
# Each of these may come from another build and machine than the rest, because its passage names them.
REAL_USERS = ("real-users", "capacity", "kill", "rollout")


class Missing(Exception):
    """The results lack a measurement or a figure."""


def format_number(number: float) -> str:
    size = abs(number)
    if size < 0.00005:
        return "0"
    decimals = 0 if size >= 100 or number.is_integer() else 1 if size >= 10 else 2 if size >= 0.1 else 4
    return f"{number:,.{decimals}f}"


def format_rounded(number: float) -> str:
    """Keeps two significant digits, because runs seldom agree on more."""
    rounded = float(f"{number:.2g}")
    return f"{rounded:,.0f}" if abs(rounded) >= 10 else f"{rounded:#.2g}"


def format_range(values: list[float]) -> str:
    low = format_rounded(min(values))
    high = format_rounded(max(values))
    if low == high:
        return f"{low} ({'one' if len(values) == 1 else 'every'} run)"
    return f"{format_rounded(median(values))} ({low}\N{EN DASH}{high})"


def group_names(results: dict[str, Any], label: str) -> dict[str, str]:
    """Fills `label` with each result's setup, and lists the names of the results that share it."""
    groups: dict[str, list[str]] = defaultdict(list)
    for name, result in results.items():
        groups[label.format_map(result["setup"])].append(f"`{name}`")
    return {setup: ", ".join(names) for setup, names in groups.items()}


def read_results(root: Path) -> dict[str, Any]:
    def read(path: Path, prefix: str = "") -> dict[str, Any]:
        return {prefix + result["name"]: result for result in map(json.loads, path.read_text().splitlines())}

    pgo = root / PGO_RESULTS
    return read(root / RESULTS) | (read(pgo, PGO_PREFIX) if pgo.exists() else {})


def select_rows_and_trials(results: dict[str, Any]) -> dict[str, Any]:
    """Returns the results that must share one build and machine."""
    return {name: result for name, result in results.items() if name not in REAL_USERS and not name.startswith(PGO_PREFIX)}


def tabulate_setups(results: dict[str, Any]) -> str:
    groups = group_names(results, "`{load}` | {text}")
    return "\n".join(f"| {setup} | {names} |" for setup, names in sorted(groups.items()))


class Figures:
    """Fills templates from the results."""

    def __init__(self, results: dict[str, Any]) -> None:
        self.results = results

    def fill(self, template: str) -> str:
        return re.sub(r"\{(.+?)\}", lambda match: self.field(match[1]), template)

    def field(self, text: str) -> str:
        shared = select_rows_and_trials(self.results).values()
        if text in ("commit", "build", "machine"):
            return str(next(iter(shared))["setup"][text])
        if text == "peers":
            return " and ".join(sorted({f"`{result['peer']}`" for result in shared if result["peer"]}))
        if text == "setups":
            return tabulate_setups(self.results)
        if text.startswith("source "):
            return "the {build} build of commit {commit}, on {machine}".format_map(self.result(text.removeprefix("source "))["setup"])
        if text.startswith("peer "):
            return f"`{self.result(text.removeprefix('peer '))['peer']}`"
        if text.startswith("range "):
            return format_range(self.read_runs(text.removeprefix("range ")))
        if text.startswith("beside "):
            return self.beside_peer(*text.removeprefix("beside ").split(":"))
        try:
            return format_number(self.calculate(text.removesuffix("?")))
        except Missing:
            if text.endswith("?"):
                return "not measured"
            raise

    def calculate(self, text: str) -> float:
        first, *rest = re.split(r" ([*/]) ", text)
        value = self.term(first)
        for operator, term in zip(rest[::2], rest[1::2], strict=True):
            value = value * self.term(term) if operator == "*" else value / self.term(term)
        return value

    def term(self, text: str) -> float:
        return float(median(self.read_runs(text))) if ":" in text else float(text)

    def read_runs(self, text: str) -> list[float]:
        system, _, figure = text.partition(":")
        name = system.removesuffix(".peer")
        of_peer = system.endswith(".peer")
        runs = self.result(name)["runs"].get(self.peer(name) if of_peer else OURS, [])
        values = [run[figure] for run in runs if run.get(figure) is not None]
        if not values:
            raise Missing(f"{name}:{figure}")
        return values

    def result(self, name: str) -> Any:
        if name not in self.results:
            raise Missing(name)
        return self.results[name]

    def peer(self, name: str) -> str:
        return next((str(system) for system in self.results[name]["runs"] if system != OURS), "")

    def beside_peer(self, name: str, figure: str) -> str:
        ours = self.term(f"{name}:{figure}")
        theirs = self.term(f"{name}.peer:{figure}")
        ratio = f"{ours / theirs:.2f}" if theirs else ""
        return f"{format_number(ours)} | {self.peer(name)} {format_number(theirs)} | {ratio}"


def fill_page(page: str, templates: dict[str, str], results: dict[str, Any]) -> str:
    def replace(match: re.Match[str]) -> str:
        state, name = match.groups()
        if name not in templates:
            raise SystemExit(f'figures.py: {TEMPLATES} has no template "{name}"')
        try:
            filled = Figures(results).fill(templates[name]).strip()
        except Missing as missing:
            if state == "generated":
                raise SystemExit(f'figures.py: "{name}" needs {missing}, which the results lack; measure it again') from None
            return match[0]
        return f"<!-- generated figures: {name} -->\n\n{filled}\n\n<!-- end of figures -->\n"

    filled, count = PASSAGE.subn(replace, page)
    if not count == len(re.findall(r"<!--.* figures:", page)) == page.count("<!-- end of figures"):
        raise SystemExit("figures.py: a marker is misspelt, or a passage lacks its start or its end")
    return filled


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="change nothing, and fail if a page differs from the results")
    parser.add_argument("--root", type=Path, default=Path(__file__).parent.parent, help="the repository")
    args = parser.parse_args()
    _, *parts = re.split(r"^== (\S+)\n", (args.root / TEMPLATES).read_text(), flags=re.MULTILINE)
    templates = dict(zip(parts[::2], parts[1::2], strict=True))
    results = read_results(args.root)
    builds = group_names(select_rows_and_trials(results), "{commit} ({build}) on {machine}")
    if len(builds) > 1:
        print(f"The pages stay as they are until the rows and trials of {RESULTS} are from one build and machine. It has:")
        for build, names in builds.items():
            print(f"  {build}: {names}")
        print(f"Measure the rest with `--resume`, or drop the new lines with `git restore {RESULTS}`.")
        raise SystemExit(1 if args.check else 0)
    for name in PAGES:
        page = (args.root / name).read_text()
        filled = fill_page(page, templates, results)
        if args.check and filled != page:
            raise SystemExit(f"figures.py: {name} does not match {RESULTS} and {TEMPLATES}; run tools/figures.py")
        if filled != page:
            (args.root / name).write_text(filled)
        if not args.check and (waiting := re.findall(r"<!-- awaiting figures: (\S+)", filled)):
            print(f"{name} still awaits figures for: {', '.join(waiting)}")


if __name__ == "__main__":
    main()
