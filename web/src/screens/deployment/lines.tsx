import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { clock, day, shortId } from "../../format";
import { download } from "../../ui/download";
import type { Line } from "./log-stream";

/** The height of `.line` in pixels. */
const LINE_HEIGHT = 22;
const SPARE_LINES = 20;

function highlight(text: string, query: string) {
  const at = query ? text.toLowerCase().indexOf(query) : -1;
  return at < 0 ? (
    text
  ) : (
    <>
      {text.slice(0, at)}
      <mark>{text.slice(at, at + query.length)}</mark>
      {text.slice(at + query.length)}
    </>
  );
}

export function downloadLines(name: string, lines: Line[]) {
  const text = ({ timestamp, deployment, instance, line }: Line) =>
    `${timestamp ?? ""} ${deployment ? `${deployment} ` : ""}${shortId(instance)} ${line}\n`;
  download(`${name}.log`, lines.map(text));
}

/** Renders only the lines near the visible part. */
export function Lines({
  lines,
  query,
  following,
  onLeaveEnd,
}: {
  lines: Line[];
  query: string;
  following?: boolean;
  onLeaveEnd?(): void;
}) {
  const box = useRef<HTMLDivElement>(null);
  const [top, setTop] = useState(0);
  useLayoutEffect(() => {
    if (!following || !box.current) return;
    box.current.scrollTop = box.current.scrollHeight;
    setTop(box.current.scrollTop);
  }, [lines, following]);
  const size = Math.ceil(innerHeight / LINE_HEIGHT) + 2 * SPARE_LINES;
  const first = Math.max(0, Math.min(lines.length - size, Math.floor(top / LINE_HEIGHT) - SPARE_LINES));
  const onScroll = ({ currentTarget: view }: { currentTarget: HTMLElement }) => {
    if (following && view.scrollTop < top && view.scrollHeight - view.scrollTop - view.clientHeight > LINE_HEIGHT) onLeaveEnd?.();
    setTop(view.scrollTop);
  };
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users need the focus to scroll
    <div ref={box} class="console output" role="log" aria-label="Output" aria-live="off" tabIndex={0} onScroll={onScroll}>
      <div style={{ height: `${lines.length * LINE_HEIGHT}px`, paddingTop: `${first * LINE_HEIGHT}px` }}>
        {lines.slice(first, first + size).map((line) => (
          <div key={line.number} class="line">
            <span class="muted minor">
              {line.timestamp && `${line.deployment ? `${day(line.timestamp)} ` : ""}${clock(line.timestamp)}`}{" "}
            </span>
            <span class="origin">
              <span class="minor">{line.node} </span>
              {line.deployment && `${line.deployment} `}
              {typeof line.index === "number" ? `#${line.index}` : shortId(line.instance)}{" "}
            </span>
            <span class="stream">{line.stream === "stderr" ? "err " : "    "}</span>
            {highlight(line.line, query)}
          </div>
        ))}
      </div>
    </div>
  );
}
