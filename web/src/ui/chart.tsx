import { useLayoutEffect, useRef, useState } from "preact/hooks";
import Plot from "uplot";
import "uplot/dist/uPlot.min.css";
import { clock } from "../format";
import { useStore } from "../state/store";
import { theme } from "../state/theme";

const HEIGHT = 180;
const MIN_SECONDS = 300;

interface Props {
  label: string;
  times: number[];
  values: number[];
  max: number;
  format(value: number): string;
}

export default function Chart({ label, times, values, max, format }: Props) {
  const box = useRef<HTMLDivElement>(null);
  const [cursor, setCursor] = useState<number | null>();
  const [plot, setPlot] = useState<Plot>();
  const colours = useStore(theme);
  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    const { color, caretColor, borderColor, fontFamily } = getComputedStyle(element);
    const axis = { stroke: color, font: `12px ${fontFamily}`, ticks: { show: false }, grid: { stroke: borderColor, width: 1 } };
    const created = new Plot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        legend: { show: false },
        cursor: { y: false, drag: { x: false } },
        scales: { x: { range: (_, from, to) => [Math.min(from, to - MIN_SECONDS), to] }, y: { range: [0, max] } },
        series: [{}, { stroke: caretColor, fill: caretColor.replace(")", ", 0.12)"), width: 2 }],
        axes: [
          {
            ...axis,
            size: 28,
            grid: { show: false },
            incrs: [60, 120, 300, 600, 1800],
            values: (_, ticks) => ticks.map((time) => clock(time * 1000).slice(0, 5)),
          },
          { ...axis, size: 68, splits: [0, max / 2, max], values: (_, ticks) => ticks.map(format) },
        ],
        hooks: { setCursor: [(self) => setCursor(self.cursor.idx)] },
      },
      [[], []],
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
  useLayoutEffect(() => plot?.setData([times, values]), [plot, times, values]);
  const index = cursor ?? values.length - 1;
  return (
    <figure>
      <figcaption class="inline">
        {label}
        <strong>{format(values[index] ?? 0)}</strong>
        <small>at {clock((times[index] ?? 0) * 1000)}</small>
      </figcaption>
      <div
        ref={box}
        class="chart"
        role="img"
        aria-label={`${label} in the last hour, with a peak of ${format(Math.max(...values))}`}
      />
    </figure>
  );
}
