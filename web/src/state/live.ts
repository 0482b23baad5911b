import { ApiError } from "../api/client";
import { failOver } from "../api/login";
import { reloadResources } from "../api/resource";
import { follow } from "../api/stream";
import type { Api, Node, Row, Update } from "../api/types";
import { type Application, applications } from "./applications";
import { isFailedUpdate } from "./health";
import { Store } from "./store";

const SILENCE_MS = 10_000;
/** Time in which a control node can finish an election before the page selects another one. */
const ELECTION_MS = 20_000;

export interface Live {
  loaded: boolean;
  /** Sorted by namespace and name. */
  rows: Row[];
  /** The current version of each name. */
  latest: Map<string, Row>;
  /** One entry for each name, in the order of `rows`. */
  applications: Application[];
  nodes: Node[];
}

const EMPTY: Live = { loaded: false, rows: [], latest: new Map(), applications: [], nodes: [] };
export const live = new Store(EMPTY);
/** Null while the stream works. */
export const outage = new Store<{ since: number; message: string; forbidden: boolean } | null>(null);

export const fullName = (row: { namespace: string; name: string }) => `${row.namespace}/${row.name}`;
export const compare = (a: string, b: string) => (a < b ? -1 : a > b ? 1 : 0);
const rank = (row: Row) => (row.status === "deleted" ? 0 : isFailedUpdate(row) ? 1 : Date.parse(row.created_at));

function merge(old: Live, update: Update): Live {
  const problems = new Map(Object.entries(update.node_problems ?? {}));
  const nodes =
    update.nodes?.map((node) => ({ ...node, problems: problems.get(node.name) ?? [] })).sort((a, b) => compare(a.name, b.name)) ??
    old.nodes;
  if (!update.complete && !update.deployments.length && !update.removed.length) return { ...old, nodes };
  const outdated = new Set([...update.removed, ...update.deployments.map((row) => row.id)]);
  const judged = update.deployments.map((row) => ({ ...row, verdict: update.verdicts?.[row.id] as Api["Verdict"] }));
  const rows = (update.complete ? [] : old.rows.filter((row) => !outdated.has(row.id))).concat(judged);
  rows.sort((a, b) => compare(a.namespace, b.namespace) || compare(a.name, b.name) || rank(a) - rank(b));
  const latest = new Map(rows.map((row) => [fullName(row), row]));
  return { loaded: true, rows, nodes, latest, applications: applications(rows, latest.values()) };
}

/** Follows the overview stream until the returned function is called. */
export function startLive(): () => void {
  let failingSince = 0;
  let lastFailover = 0;
  const stop = follow("/overview", {
    silenceMs: SILENCE_MS,
    onEvent(name, data) {
      if (name !== "update") return;
      live.set(merge(live.value, JSON.parse(data)));
      if (outage.value) reloadResources();
      outage.set(null);
      failingSince = 0;
    },
    onInterrupt(error) {
      const now = Date.now();
      const known = error instanceof ApiError ? error : undefined;
      outage.set({ since: outage.value?.since ?? now, message: known?.message ?? "", forbidden: known?.status === 403 });
      if (!known) return;
      failingSince ||= now;
      // Without a quorum, all nodes reject the stream. A page that has never loaded stays, so it does not move in a circle.
      const isolated = (known.status === 0 || known.status >= 500) && live.value.loaded && now - failingSince > ELECTION_MS;
      if ((known.status === 0 || isolated) && now - lastFailover > SILENCE_MS) {
        lastFailover = now;
        void failOver(isolated, () => outage.value !== null);
      }
    },
  });
  return () => {
    stop();
    live.set(EMPTY);
    outage.set(null);
  };
}

/** A link without an id follows the name through restarts and updates. */
export function linkTo(row: { namespace: string; name: string; id?: string }, tab = "", instance = ""): string {
  const query = new URLSearchParams(instance ? { instance } : {});
  if (row.id && live.value.latest.get(fullName(row))?.id !== row.id) query.set("id", row.id);
  return `#/deployments/${fullName(row)}${tab && `/${tab}`}${query.size ? `?${query}` : ""}`;
}
