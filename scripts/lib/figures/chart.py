"""Draws the comparisons as bars that start at 1. The axis is logarithmic, so half and twice the speed have the same length."""

import math
from html import escape

from results import Comparison

WIDTH = 900
ROW = 18
TOP = 78
COMPETITOR_X = 300
CENTRE_X = 665
# Pixels for a factor of two. Bars end at the factor LIMIT, so that one large ratio does not hide the small ones.
DOUBLING = 80
LIMIT = 4
# The chart has its own background, because the theme of a page can differ from that of the browser.
STYLE = """
text { font: 12px system-ui, sans-serif; fill: #1f2328 } .heading { font-weight: 600 }
.page { fill: #fff } .stripe { fill: #888; opacity: .09 } .grid { stroke: #888; opacity: .35 } .one { stroke: #1f2328 }
.ahead { fill: #2f81d6 } .behind { fill: #d9690f }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .page { fill: #0d1117 } .one { stroke: #e6edf3 } }
"""


def position(ratio: float) -> int:
    return CENTRE_X + round(DOUBLING * math.log2(min(max(ratio, 1 / LIMIT), LIMIT)))


def text(x: int, y: int, content: str, anchor: str = "start", style: str = "label") -> str:
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}" class="{style}">{escape(content)}</text>'


def bar(y: int, comparison: Comparison) -> list[str]:
    ratio = comparison.advantage
    style, direction, anchor = ("ahead", 1, "start") if ratio >= 1 else ("behind", -1, "end")
    end = position(ratio)
    tip = end if 1 / LIMIT <= ratio <= LIMIT else end + 10 * direction
    return [
        text(28, y, comparison.subject),
        text(COMPETITOR_X, y, comparison.competitor),
        f'<path class="{style}" d="M{CENTRE_X} {y - 10}H{end}L{tip} {y - 4}L{end} {y + 2}H{CENTRE_X}Z"/>',
        text(tip + 5 * direction, y, f"{ratio:.2f}", anchor),
    ]


def draw(groups: list[tuple[str, list[Comparison]]], caption: str) -> str:
    rows = []
    y = TOP
    for heading, comparisons in groups:
        rows.append(text(16, y, heading, style="heading"))
        for index, comparison in enumerate(comparisons):
            y += ROW
            if index % 2 == 0:
                rows.append(f'<rect class="stripe" x="16" y="{y - 13}" width="{WIDTH - 32}" height="{ROW}"/>')
            rows += bar(y, comparison)
        y += ROW + 8
    axis = []
    for ratio in (1 / LIMIT, 0.5, 1, 2, LIMIT):
        x = position(ratio)
        axis.append(f'<path class="{"one" if ratio == 1 else "grid"}" d="M{x} {TOP - 20}V{y - ROW}"/>')
        axis += [text(x, label_y, f"{ratio:g}", "middle") for label_y in (TOP - 26, y - 2)]
    title = "Speed of ring, divided by that of the other system"
    height = y + 52
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img">',
        f"<title>{title}</title><style>{STYLE}</style>",
        '<rect class="page" width="100%" height="100%" rx="6"/>',
        text(16, 28, title, style="heading"),
        text(CENTRE_X - 12, 28, "← ring is behind", "end"),
        text(CENTRE_X + 12, 28, "ring is ahead →"),
        *axis,
        *rows,
        text(16, y + 20, "The axis is logarithmic. A pointed bar exceeds it."),
        text(16, y + 38, caption),
        "</svg>\n",
    ])
