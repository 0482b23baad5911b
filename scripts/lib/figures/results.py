"""Reads the results that scripts/figures stores.

A result is the output of a benchmark below a header. Only its Markdown tables and these lines of the form `KEY: VALUE` count:

  commit, program, hardware   equal in all results; `program` is a SHA-256 checksum
  command, date, version      how, when and beside which other programs it ran
  not measured                the reason why all or some values are missing
  comparison, headline        see benches/src/table.rs
  disk                        see benches/src/machine.rs
"""

import math
import re
from dataclasses import dataclass
from pathlib import Path


class FiguresError(Exception):
    """A problem that the user can correct."""


@dataclass(frozen=True)
class Comparison:
    subject: str
    competitor: str
    # Above 1, ring is ahead.
    advantage: float


@dataclass(frozen=True)
class Result:
    path: Path
    text: str

    def values(self, key: str) -> list[str]:
        return re.findall(rf"^{key}: (.+)$", self.text, re.MULTILINE)

    def value(self, key: str) -> str:
        if values := self.values(key):
            return values[0]
        raise self.invalid(f"has no line '{key}'")

    def tables(self) -> list[str]:
        return re.findall(r"^\|.*(?:\n\|.*)*", self.text, re.MULTILINE)

    def comparisons(self) -> list[Comparison]:
        return [self.parse_comparison(line) for line in self.values("comparison")]

    def parse_comparison(self, line: str) -> Comparison:
        match = re.fullmatch(r"(.+) \| (.+) \| (\d+(?:\.\d+)?)", line)
        if not match or not 0 < float(match[3]) < math.inf:
            raise self.invalid(f"has no positive ratio in the comparison '{line}'")
        return Comparison(match[1], match[2], float(match[3]))

    def invalid(self, problem: str) -> FiguresError:
        return FiguresError(f"{self.path} {problem}: delete it, and run scripts/figures again")


def load(folder: Path) -> dict[str, Result]:
    """Returns the results by name. All belong to the build in this folder."""
    build = Result(folder / "identity", (folder / "identity").read_text("utf-8"))
    results = {path.stem: Result(path, path.read_text("utf-8")) for path in sorted(folder.glob("*.txt"))}
    for result in results.values():
        for key in ("commit", "program", "hardware"):
            if result.value(key) != build.value(key):
                raise result.invalid(f"has the {key} '{result.value(key)}', but the build has '{build.value(key)}'")
    return results
