import { useMemo, useState } from "preact/hooks";
import { useResource } from "../../api/resource";
import type { Api } from "../../api/types";
import { bytes, cores, duration, number } from "../../format";
import { useStore } from "../../state/store";
import { Card, Empty, Loaded, Notice } from "../../ui/layout";
import { lazy } from "../../ui/lazy";
import { tick } from "../../ui/values";

const Chart = lazy(() => import("../../ui/chart"));
const PERIODS: Record<string, number> = { hour: 3600, day: 86_400, week: 604_800 };
const MARKED = ["exit", "memory_kill", "release", "action"];

type Point = Api["UsagePoint"];
type Values = (number | null)[];

const seconds = (time: string) => Date.parse(time) / 1000;
const highest = (least: number, ...lines: Values[]) => Math.max(least, ...lines.flat().map((value) => value ?? 0));

function Charts({ usage, events, period }: { usage: Api["UsageHistory"]; events: Api["TimelineEvent"][]; period: string }) {
  const points = usage.series[0]?.points ?? [];
  const [first, last] = [points[0], points.at(-1)];
  if (!first || !last)
    return (
      <Empty icon="now" title="No samples yet">
        Nodes measure their instances every 10 seconds.
      </Empty>
    );
  // A step without a point is a gap, and the last step reaches until its end.
  const step = usage.step_seconds;
  const times = Array.from(
    { length: (seconds(last.at) - seconds(first.at)) / step + 2 },
    (_, index) => seconds(first.at) + index * step,
  );
  const byTime = new Map(points.map((point) => [seconds(point.at), point]));
  const line = (value: (point: Point) => number | null | undefined, scale = 1): Values =>
    times.map((time) => {
      const point = byTime.get(time);
      const found = point && value(point);
      return typeof found === "number" ? found * scale : null;
    });
  const marks = events
    .filter((event) => MARKED.includes(event.kind))
    .flatMap((event) => [event.at, event.last_at].map((at) => ({ time: seconds(at), isBad: event.level !== "info" })));
  const chart = (label: string, values: Values, least: number, format: (value: number) => string, other?: [string, Values]) => (
    <Chart
      {...{ label, times, values, format, marks }}
      period={`the last ${period}`}
      max={highest(least, values, other?.[1] ?? [])}
      second={other && { label: other[0], values: other[1] }}
    />
  );
  const limits = line((point) => point.memory_limit_bytes);
  return (
    <>
      <div class="columns">
        {points.some((point) => point.requests) && (
          <>
            {chart(
              "Requests each minute",
              line((point) => point.requests, 60 / step),
              2,
              number,
              ["errors", line((point) => point.errors, 60 / step)],
            )}
            {chart(
              "Latency of 99 %",
              line((point) => point.p99_micros, 0.001),
              10,
              duration,
            )}
          </>
        )}
        {chart(
          "CPU peak",
          line((point) => point.cpu_peak_millis, 0.001),
          0.1,
          cores,
        )}
        {chart(
          "Memory peak",
          line((point) => point.memory_peak_bytes),
          2 ** 20,
          bytes,
          highest(0, limits) ? ["limit", limits] : undefined,
        )}
      </div>
      <p class="card-foot">
        Grey marks are releases and actions, and red marks are exits. Memory is that of the largest instance.
      </p>
    </>
  );
}

export function History({ namespace, name }: { namespace: string; name: string }) {
  const [period, setPeriod] = useState("hour");
  // Another start is another resource, so it advances only once an hour.
  const hour = Math.floor(useStore(tick) / 3_600_000);
  const since = useMemo(() => new Date(Date.now() - 1000 * (PERIODS[period] ?? 0)).toISOString(), [period, hour]);
  const query = `namespace=${namespace}&name=${name}&since=${since}`;
  const usage = useResource<Api["UsageHistory"]>(`/usage?${query}&points=true`, { everyMs: period === "hour" ? 10_000 : 60_000 });
  const events = useResource<Api["TimelineEvent"][]>(`/events?${query}`, { everyMs: 10_000 });
  const tools = (
    <select aria-label="Period" value={period} onChange={(event) => setPeriod(event.currentTarget.value)}>
      {Object.keys(PERIODS).map((key) => (
        <option key={key} value={key}>
          Last {key}
        </option>
      ))}
    </select>
  );
  const missing = usage.data?.missing.map((gap) => `Node ${gap.node}: ${gap.reason}`).join("; ");
  return (
    <Card title="Usage" tools={tools}>
      {missing && <Notice tone="warn" title="The charts are incomplete" text={missing} />}
      <Loaded from={usage}>{(data) => <Charts usage={data} events={events.data ?? []} period={period} />}</Loaded>
    </Card>
  );
}
