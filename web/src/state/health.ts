import type { Api, Node, Row } from "../api/types";
import { words } from "../format";

export type Tone = "good" | "warn" | "bad" | "busy" | "idle";
export interface Health {
  tone: Tone;
  label: string;
}

const STATUSES: Record<Exclude<Tone, "bad">, string[]> = {
  good: ["running", "completed", "ready", "valid", "allowed", "succeeded"],
  busy: ["pending", "creating", "assigned", "claimed", "preparing", "starting", "joining", "progressing"],
  warn: ["restarting", "refused", "aborted"],
  idle: ["deleted", "exited", "superseded"],
};
const TONES = new Map(Object.entries(STATUSES).flatMap(([tone, names]) => names.map((name) => [name, tone as Tone])));
const LABELS: Record<string, string> = {
  crash_loop_back_off: "Crash loop",
  image_pull_back_off: "Pull failed",
  create_container_error: "Start failed",
  insufficient_resources: "No capacity",
  deleted: "Deleting",
};
/** The causes that end without a user and are no sign of a fault. */
const NORMAL_CAUSES: Api["Cause"][] = [
  "starting",
  "pulling",
  "running",
  "queued",
  "dependency",
  "predecessor",
  "unproven",
  "updating",
  "promotion",
];

export const statusHealth = (status: string): Health => ({
  tone: TONES.get(status) ?? "bad",
  label: LABELS[status] ?? words(status),
});
export const isProblem = ({ tone }: Health) => tone === "bad" || tone === "warn";
export const isFailedUpdate = (row: Row) => !!row.parent_id && row.kind !== "job" && row.status === "failed";
/** A scheduled job or a step of its chain. Only their runs have instances. */
export const isTemplate = (row: Row) => row.is_schedule || !!row.chain;
export const isFailedJob = (row: Row) => row.kind === "job" && row.status === "failed";

export function rowHealth(row: Row): Health {
  const plain = statusHealth(row.status);
  if (plain.tone === "bad" || row.status === "deleted" || row.status === "completed") return plain;
  if (isTemplate(row)) return { tone: "idle", label: row.reason === "suspended" ? "Suspended" : "Scheduled" };
  if (row.reason === "stopped") return { tone: "idle", label: "Stopped" };
  if (row.unhealthy) return { tone: "warn", label: "Unhealthy" };
  return verdictHealth(row, row.verdict, plain);
}

function verdictHealth(row: Row, { phase, cause }: Api["Verdict"], plain: Health): Health {
  if (cause === "scaled_to_zero") return { tone: "idle", label: "Scaled to 0" };
  if (phase === "done") return plain;
  const lacks = cause === "no_node" || cause === "no_capacity" || cause === "too_large";
  if (lacks || cause === "dependency_missing" || cause === "dependency_failed")
    return { tone: "warn", label: row.ready ? "Degraded" : "Blocked" };
  if (row.kind === "job") return { ...plain, tone: "busy" };
  if (cause && !NORMAL_CAUSES.includes(cause))
    return row.ready ? { tone: "warn", label: "Degraded" } : { tone: "bad", label: "Down" };
  if (row.reason === "unproven") return { tone: "warn", label: "Unproven" };
  if (row.ready >= row.desired) return { ...plain, tone: "busy" };
  return { tone: "busy", label: row.parent_id ? "Updating" : row.status === "running" ? "Not ready" : plain.label };
}

export function nodeHealth(node: Node): Health {
  if (node.status !== "ready") return statusHealth(node.status);
  if (node.problems.length) return { tone: "warn", label: "Degraded" };
  if (node.drain)
    return node.drain.workers + node.drain.jobs ? { tone: "busy", label: "Draining" } : { tone: "idle", label: "Drained" };
  return node.schedulable ? statusHealth("ready") : { tone: "idle", label: "Cordoned" };
}
