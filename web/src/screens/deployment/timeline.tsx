import type { Api, Row } from "../../api/types";
import { clock, duration, shortId } from "../../format";
import { isFailedUpdate, rowHealth, statusHealth } from "../../state/health";
import { linkTo } from "../../state/live";
import { useStore } from "../../state/store";
import { Card } from "../../ui/layout";
import { Paged } from "../../ui/table";
import { Status, tick } from "../../ui/values";

const MAX_AXIS_RATIO = 50;

interface Props {
  details: Api["Deployment"];
  events: Api["DeploymentEvent"][];
  versions: Row[];
}

/** The times of placement, start, and readiness or exit. Old events can be missing. */
function phases(instance: Api["Instance"], { details, events }: Props) {
  const time = (text?: string | null) => (text ? Date.parse(text) : undefined);
  const placed = Date.parse(instance.created_at ?? details.created_at);
  const ended =
    instance.exit_status || instance.status === "lost" ? (time(instance.exit_status?.finished_at) ?? placed) : undefined;
  const started = Math.max(placed, time(instance.started_at) ?? ended ?? Date.now());
  const ready = time(events.find((event) => event.instance === instance.id && event.kind === "instance_ready")?.timestamp);
  const done = details.kind === "job" ? ended : (ready ?? (instance.ready || ended ? started : undefined));
  return { instance, placed, started, done: Math.max(started, done ?? Date.now()) };
}

function versionName(row: Row, { id, created_at }: Api["Deployment"]): string {
  if (row.id === id) return "This version";
  if (isFailedUpdate(row)) return "Failed update";
  return Date.parse(row.created_at) < Date.parse(created_at) ? "Earlier version" : "Newer version";
}

/** Shows where the instances spend their time, on a common axis. */
export function Timeline(props: Props) {
  useStore(tick);
  const { details, versions } = props;
  const lanes = (details.instances ?? []).map((instance) => phases(instance, props)).sort((a, b) => a.placed - b.placed);
  if (!lanes.length && versions.length < 2) return null;
  const from = Date.parse(details.created_at);
  const total = Math.max(1, ...lanes.map((lane) => lane.done - from));
  const longest = Math.max(1, ...lanes.map((lane) => lane.done - lane.placed));
  // A much later instance would make all bars invisible. Each bar then starts at its own placement.
  const aligned = total > MAX_AXIS_RATIO * longest;
  const span = aligned ? longest : total;
  const width = (ms: number) => ({ width: `${(100 * ms) / span}%` });
  const last = details.kind === "job" ? "run" : "checks";
  return (
    <Card
      title={details.kind === "job" ? "Timeline" : "Rollout timeline"}
      tools={
        <>
          <small class="legend">
            <i class="wait" />
            before placement
            <i class="start" />
            start
            <i class="check" />
            {last}
          </small>
          {details.rollout && <Status {...statusHealth(details.rollout)} />}
        </>
      }
    >
      {versions.length > 1 &&
        versions.map((row) => (
          <a key={row.id} class="entry" href={linkTo(row)}>
            <strong>
              {versionName(row, details)} <code>{row.image || shortId(row.id)}</code>
            </strong>
            <small>
              {row.ready} of {row.desired} ready
            </small>
            <Status {...rowHealth(row)} />
          </a>
        ))}
      <Paged items={lanes} size={10}>
        {(page) => (
          <div class="timeline">
            {page.map(({ instance, placed, started, done }) => (
              <div key={instance.id} class="lane">
                <code>{shortId(instance.id)}</code>
                <div>
                  <i class="wait" style={width(aligned ? 0 : placed - from)} />
                  <i class="start" style={width(started - placed)} />
                  {done > started && <i class="check" style={width(done - started)} />}
                </div>
                <small>
                  start {duration(started - placed)}
                  {done > started && ` · ${last} ${duration(done - started)}`}
                </small>
              </div>
            ))}
            <div class="lane">
              <small class="axis">
                <span>{aligned ? "Placement of each instance" : `Created ${clock(from)}`}</span>+{duration(span)}
              </small>
            </div>
          </div>
        )}
      </Paged>
    </Card>
  );
}
