"""Writes the results in a folder to the page of figures, its chart and the README. scripts/figures runs it in the checkout.

The text between `<!-- figures: NAME -->` and `<!-- end -->` becomes the result NAME, the `summary` or the `headlines`.
"""

import re
import sys
from pathlib import Path

import chart
from results import Comparison, FiguresError, Result, load

PAGE = Path("docs/reference/figures.md")
CHART = PAGE.with_suffix(".svg")
README = Path("README.md")
# A block contains no other marker, so a lost end cannot remove the prose before the next block.
BLOCK = re.compile(r"<!-- figures: (\S+) -->\n(?:(?!<!-- figures).)*?<!-- end -->", re.DOTALL)
# The README has the range of all comparisons of these results.
RANGES = {"commits writes": ["commits"], "starts containers": ["swarm-current", "batch"]}


def replace_blocks(path: Path, blocks: dict[str, str]) -> str:
    text = path.read_text("utf-8")
    names = BLOCK.findall(text)
    for name in names:
        if name not in blocks:
            raise FiguresError(f"the block '{name}' of {path} has no result: measure it in scripts/figures, or remove the block")
    for name in blocks:
        if names.count(name) != 1:
            raise FiguresError(f"{path} needs exactly one block from '<!-- figures: {name} -->' to '<!-- end -->'")
    return BLOCK.sub(lambda match: f"<!-- figures: {match[1]} -->\n\n{blocks[match[1]]}\n\n<!-- end -->", text)


def versions(result: Result) -> str:
    return f" ({', '.join(result.values('version'))})" if result.values("version") else ""


def section(result: Result) -> str:
    gaps = [f"**Not measured:** {reason}." for reason in result.values("not measured")]
    return "\n\n".join([*result.tables(), *gaps, f"Command: `{result.value('command')}`{versions(result)}"])


def summary(results: dict[str, Result]) -> str:
    build = results["build"]
    dates = sorted(result.value("date") for result in results.values())
    disks = [disk.partition(", ")[2] for result in results.values() for disk in result.values("disk")]
    facts = {
        "Build": f"commit `{build.value('commit')[:8]}` with `--profile dist`; its SHA-256 starts with `{build.value('program')[:16]}`",
        "Machine": build.value("hardware"),
        "Disk": disks[0] if disks else "",
        "Date": dates[0] if dates[0] == dates[-1] else f"{dates[0]} to {dates[-1]}",
        "Not measured, or only in part": ", ".join(f"`{name}`" for name, one in results.items() if one.values("not measured")),
    }
    lines = [f"- {name}: {fact}" for name, fact in facts.items() if fact]
    return "\n".join([*lines, "", f"![The speed of ring relative to other systems; the tables below have the values]({CHART.name})"])


def rounded(sentence: str) -> str:
    """Keeps two significant digits of each number, because the others differ between runs."""

    def shorten(number: re.Match[str]) -> str:
        return f"{float(f'{float(number[0]):.2g}'):,.10g}"

    return re.sub(r"\d+(\.\d+)?", shorten, sentence)


def headlines(results: dict[str, Result]) -> str:
    sentences = [rounded(sentence) for result in results.values() for sentence in result.values("headline")]
    for activity, names in RANGES.items():
        ratios: dict[str, list[float]] = {}
        for comparison in (one for name in names for one in results[name].comparisons()):
            ratios.setdefault(comparison.competitor, []).append(comparison.advantage)
        ranges = [f"{min(values):.1f} to {max(values):.1f} times as fast as {other}" for other, values in ratios.items()]
        if ranges:
            sentence = f"ring {activity} {', and '.join(ranges)}{versions(results[names[0]])}."
            # "etcd (etcd 3.5)" becomes "etcd 3.5".
            sentences.append(re.sub(r"\b(\w+) \(\1 ([\d.]+)\)", r"\1 \2", sentence))
    return "\n".join([f"On one machine with {results['build'].value('hardware')}:", "", *(f"- {one}" for one in sentences)])


def chart_groups(page: str, results: dict[str, Result]) -> list[tuple[str, list[Comparison]]]:
    """The chart has the order and the headings of the page."""
    groups = []
    for block in BLOCK.finditer(page):
        result = results.get(block[1])
        if result and result.comparisons():
            heading = re.findall(r"^#+ (.+)", page[: block.start()], re.MULTILINE)[-1]
            groups.append((heading + versions(result), result.comparisons()))
    return groups


def write(folder: Path) -> None:
    results = load(folder)
    if "build" not in results:
        raise FiguresError(f"{folder} has no build.txt: run scripts/figures")
    page = replace_blocks(PAGE, {"summary": summary(results)} | {name: section(one) for name, one in results.items()})
    caption = f"Commit {results['build'].value('commit')[:8]} on {results['build'].value('hardware')}"
    # All texts exist before the first write, so an invalid result changes no file.
    files = {
        CHART: chart.draw(chart_groups(page, results), caption),
        PAGE: page,
        README: replace_blocks(README, {"headlines": headlines(results)}),
    }
    for path, content in files.items():
        path.write_text(content, "utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: pages.py FOLDER")
    try:
        write(Path(sys.argv[1]))
    except (FiguresError, OSError) as error:
        sys.exit(f"figures: error: {error}")
