import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Api, Row } from "../../api/types";
import { clock, count, number, shortId } from "../../format";
import { useParameter } from "../../state/route";
import { Search, Select } from "../../ui/filters";
import { Card, Empty, Loading, Notice } from "../../ui/layout";
import { NoMatch } from "../../ui/table";
import { Status } from "../../ui/values";
import { type Line, MAX_LINES, useOutput } from "./log-stream";

/** The height of `.line` in pixels. */
const LINE_HEIGHT = 22;
const SPARE_LINES = 20;
const TONES = { Connecting: "busy", Streaming: "good", Interrupted: "warn", Ended: "idle" } as const;

export function InstanceSelect({ instances, all }: { instances: Api["Instance"][]; all: string }) {
  const nodes = new Map(instances.map(({ id, node }) => [id, node]));
  return (
    <Select
      name="instance"
      label="Instance"
      all={all}
      options={[...nodes.keys()]}
      text={(id) => `${shortId(id)} ${nodes.get(id) ?? ""}`}
    />
  );
}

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

function download(name: string, lines: Line[]) {
  const href = URL.createObjectURL(
    new Blob(lines.map((line) => `${line.timestamp ?? ""} ${shortId(line.instance)} ${line.line}\n`)),
  );
  Object.assign(document.createElement("a"), { href, download: `${name}.log` }).click();
  URL.revokeObjectURL(href);
}

/** Renders only the lines near the visible part. */
function Lines({
  lines,
  query,
  following,
  onLeaveEnd,
}: {
  lines: Line[];
  query: string;
  following: boolean;
  onLeaveEnd(): void;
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
    if (following && view.scrollTop < top && view.scrollHeight - view.scrollTop - view.clientHeight > LINE_HEIGHT) onLeaveEnd();
    setTop(view.scrollTop);
  };
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users need the focus to scroll
    <div ref={box} class="console output" role="log" aria-label="Output" aria-live="off" tabIndex={0} onScroll={onScroll}>
      <div style={{ height: `${lines.length * LINE_HEIGHT}px`, paddingTop: `${first * LINE_HEIGHT}px` }}>
        {lines.slice(first, first + size).map((line) => (
          <div key={line.number} class="line">
            <span class="muted minor">{line.timestamp && clock(line.timestamp)} </span>
            <span class="origin">
              <span class="minor">{line.node} </span>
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

function Output({ path, name }: { path: string; name: string }) {
  const { lines, state, warning } = useOutput(path);
  const [paused, setPaused] = useState<Line[] | null>(null);
  const query = useParameter("q").toLowerCase();
  const stream = useParameter("stream");
  const source = paused ?? lines;
  const found = useMemo(
    () => source.filter((line) => (!stream || line.stream === stream) && (!query || line.line.toLowerCase().includes(query))),
    [source, query, stream],
  );
  return (
    <>
      {warning && <Notice tone="warn" title="The output is incomplete" text={warning} />}
      {found.length ? (
        <Lines lines={found} query={query} following={!paused} onLeaveEnd={() => setPaused(lines)} />
      ) : source.length ? (
        <NoMatch />
      ) : state === "Connecting" ? (
        <Loading />
      ) : (
        <Empty icon="logs" title="No output">
          {state === "Ended" ? "The instances have ended without output." : "New lines appear here as the instances write them."}
        </Empty>
      )}
      <div class="card-foot">
        <span class="inline">
          <Status tone={paused ? "idle" : TONES[state]} label={paused ? "Paused" : state} />
          {found.length < source.length && `${number(found.length)} of `}
          {count(source.length, "recent line")}
        </span>
        <button type="button" onClick={() => setPaused(paused ? null : lines)}>
          {paused ? "Follow" : "Pause"}
        </button>
        <button type="button" disabled={!found.length} onClick={() => download(name, found)}>
          Download
        </button>
      </div>
    </>
  );
}

export function Logs({ row, instances }: { row: Row; instances: Api["Instance"][] }) {
  const container = useParameter("instance");
  // The tail applies to each instance. Scaling must not restart the stream.
  const [share] = useState(Math.max(20, Math.ceil(MAX_LINES / Math.max(1, row.desired))));
  const query = new URLSearchParams({
    follow: "true",
    tail: String(container ? MAX_LINES : share),
    ...(container && { container }),
  });
  const path = `/deployments/${row.id}/logs?${query}`;
  return (
    <Card
      tools={
        <>
          <Search label="Search output" />
          <InstanceSelect instances={instances} all="All instances" />
          <Select name="stream" label="Stream" all="Both streams" options={["stdout", "stderr"]} />
        </>
      }
    >
      <Output key={path} path={path} name={row.name} />
    </Card>
  );
}
