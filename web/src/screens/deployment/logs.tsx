import { useMemo, useState } from "preact/hooks";
import type { Api, Row } from "../../api/types";
import { count, number, shortId } from "../../format";
import { useParameter } from "../../state/route";
import { Search, Select } from "../../ui/filters";
import { Card, Empty, Loading, Notice } from "../../ui/layout";
import { NoMatch } from "../../ui/table";
import { Status } from "../../ui/values";
import { downloadLines, Lines } from "./lines";
import { type Line, MAX_LINES, useOutput } from "./log-stream";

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
        <button type="button" disabled={!found.length} onClick={() => downloadLines(name, found)}>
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
          <a href={`#/logs/search?namespace=${row.namespace}&deployment=${row.name}`}>Search old output</a>
        </>
      }
    >
      <Output key={path} path={path} name={row.name} />
    </Card>
  );
}
