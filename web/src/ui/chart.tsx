import { useLayoutEffect, useRef, useState } from "preact/hooks";
import Plot from "uplot";
import "uplot/dist/uPlot.min.css";
import { clock, day } from "../format";
import { useStore } from "../state/store";
import { theme } from "../state/theme";

const HEIGHT = 180;
const MIN_SECONDS = 300;

interface Props {
  label: string;
  times: number[];
  /** Null is a gap. */
  values: (number | null)[];
  max: number;
  /** A second line in the colour of errors. */
  second?: { label: string; values: (number | null)[] };
  marks?: { time: number; isBad: boolean }[];
  period?: string;
  format(value: number): string;
}

export default function Chart({ label, times, values, max, format, second, marks, period = "the last hour" }: Props) {
  const box = useRef<HTMLDivElement>(null);
  const [cursor, setCursor] = useState<number | null>();
  const [plot, setPlot] = useState<Plot>();
  const colours = useStore(theme);
  const currentMarks = useRef(marks);
  currentMarks.current = marks;
  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    const { color, caretColor, borderColor, fontFamily } = getComputedStyle(element);
    const bad = getComputedStyle(element).textDecorationColor;
    const drawMarks = (self: Plot) => {
      const { ctx, bbox } = self;
      for (const mark of currentMarks.current ?? []) {
        const x = self.valToPos(mark.time, "x", true);
        ctx.fillStyle = mark.isBad ? bad : color;
        if (x >= bbox.left && x <= bbox.left + bbox.width) ctx.fillRect(x, bbox.top, devicePixelRatio, bbox.height);
      }
    };
    const isLong = (ticks: number[]) => (ticks[1] ?? 0) - (ticks[0] ?? 0) >= 86_400;
    const axis = { stroke: color, font: `12px ${fontFamily}`, ticks: { show: false }, grid: { stroke: borderColor, width: 1 } };
    const created = new Plot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        legend: { show: false },
        cursor: { y: false, drag: { x: false } },
        scales: { x: { range: (_, from, to) => [Math.min(from, to - MIN_SECONDS), to] }, y: { range: [0, max] } },
        series: [{}, { stroke: caretColor, fill: caretColor.replace(")", ", 0.12)"), width: 2 }, { stroke: bad, width: 2 }],
        axes: [
          {
            ...axis,
            size: 28,
            grid: { show: false },
            incrs: [60, 120, 300, 600, 1800, 3600, 10_800, 21_600, 43_200, 86_400, 172_800],
            values: (_, ticks) => ticks.map((time) => (isLong(ticks) ? day(time * 1000) : clock(time * 1000).slice(0, 5))),
          },
          { ...axis, size: 68, splits: [0, max / 2, max], values: (_, ticks) => ticks.map(format) },
        ],
        hooks: { setCursor: [(self) => setCursor(self.cursor.idx)], draw: [drawMarks] },
      },
      [[], [], []],
      element,
    );
    setPlot(created);
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [max, format, colours]);
  useLayoutEffect(
    () => plot?.setData([times, values, second?.values ?? times.map(() => null)]),
    [plot, times, values, second, marks],
  );
  const index =
    cursor ??
    Math.max(
      0,
      values.findLastIndex((value) => value !== null),
    );
  const text = (value?: number | null) => (typeof value === "number" ? format(value) : "–");
  return (
    <figure>
      <figcaption class="inline">
        {label}
        <strong>{text(values[index])}</strong>
        {second && <span class="second">{`${second.label} ${text(second.values[index])}`}</span>}
        <small>at {clock((times[index] ?? 0) * 1000)}</small>
      </figcaption>
      <div
        ref={box}
        class="chart"
        role="img"
        aria-label={`${label} in ${period}, with a peak of ${format(Math.max(...values.map((value) => value ?? 0)))}`}
      />
    </figure>
  );
}
