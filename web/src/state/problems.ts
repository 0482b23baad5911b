import type { Api, Node, Row } from "../api/types";
import { count, duration } from "../format";
import { isFailedJob, isFailedUpdate, isProblem, rowHealth, type Tone } from "./health";
import { fullName, type Live, linkTo } from "./live";
import { newestReleases, type Release, releaseLink } from "./releases";
import { volumeLink } from "./volumes";

const DAY_MS = 86_400_000;
const EXPIRY_WARNING_MS = 14 * DAY_MS;

/** `subject` and `text` form one sentence. `group` completes "12 …" for similar problems. */
export interface Problem {
  tone: Tone;
  group: string;
  subject: string;
  text: string;
  detail?: string | null;
  link: string;
  action: string;
  since?: string | null;
}

function summary(row: Row): [text: string, group: string] {
  if (isFailedJob(row)) return [row.exit_code ? `failed with exit code ${row.exit_code}` : "failed", "jobs failed"];
  if (row.status === "crash_loop_back_off") return ["stopped after repeated crashes", "workers stopped after repeated crashes"];
  if (row.status === "image_pull_back_off") return ["cannot pull its image", "deployments cannot pull their image"];
  if (isFailedUpdate(row)) return ["could not be updated", "updates failed"];
  if (row.status === "failed") return ["did not become ready", "workers did not become ready"];
  if (row.unhealthy) return [`fails health checks on ${count(row.unhealthy, "instance")}`, "deployments fail health checks"];
  if (row.reason === "not_placed" || row.status === "insufficient_resources")
    return ["waits for a suitable node", "deployments wait for a suitable node"];
  if (row.reason === "unproven") return ["has not passed a check or a route", "workers have not passed a check or a route"];
  if (rowHealth(row).label === "Degraded")
    return [`has ${row.ready} of ${count(row.desired, "instance")} ready`, "workers lack instances"];
  return ["cannot start", "deployments cannot start"];
}

/** A failed run counts until a later run ends. Other failed jobs count for one day, or until they are replaced. */
export function deploymentProblems({ rows, latest }: Live, now: number): Problem[] {
  const lastEnded = new Map<string, number>();
  const schedule = (row: Row) => row.schedule_id ?? "";
  for (const row of rows) {
    if (row.schedule_id && ["completed", "failed"].includes(row.status))
      lastEnded.set(schedule(row), Math.max(lastEnded.get(schedule(row)) ?? 0, Date.parse(row.created_at)));
  }
  const isCurrent = (row: Row) =>
    row.schedule_id ? lastEnded.get(schedule(row)) === Date.parse(row.created_at) : now - Date.parse(row.updated_at) < DAY_MS;
  const isSuperseded = (row: Row) =>
    isFailedUpdate(row) && Date.parse(latest.get(fullName(row))?.created_at ?? "") > Date.parse(row.created_at);
  return rows
    .filter((row) => (isFailedJob(row) ? isCurrent(row) : isProblem(rowHealth(row)) && !isSuperseded(row)))
    .map((row) => {
      const [text, group] = summary(row);
      const output = isFailedJob(row) || [row.status, row.reason].includes("crash_loop_back_off");
      const current = latest.get(fullName(row));
      // The old version still answers, so this is no outage.
      const isServed = isFailedUpdate(row) && current !== row && !!current?.ready;
      return {
        tone: isServed ? "warn" : rowHealth(row).tone,
        group,
        subject: fullName(row),
        text: isServed ? "could not be updated, and runs its previous version" : text,
        detail: row.message === `exited with code ${row.exit_code}` ? null : row.message,
        link: linkTo(row, output ? "logs" : ""),
        action: output ? "View output" : "View cause",
        since: row.updated_at,
      };
    });
}

/** A failed release counts for one day, or until a user creates a newer one. Its automatic rollback must not hide it. */
export function releaseProblems(releases: Release[], now: number): Problem[] {
  const byUsers = releases.filter(({ author, rollback_to }) => author || !rollback_to);
  const newest = new Map(newestReleases(releases).map((release) => [fullName(release), release]));
  return newestReleases(byUsers)
    .filter(({ status, ended_at, created_at }) => status === "failed" && now - Date.parse(ended_at ?? created_at) < DAY_MS)
    .map((release) => {
      const last = newest.get(fullName(release));
      const restored = last !== release && last?.status === "succeeded" && last.rollback_to;
      return {
        tone: restored ? "warn" : "bad",
        group: "releases failed",
        subject: `Release ${release.number} of ${fullName(release)}`,
        text: restored ? `failed, and ring has restored release ${restored}` : "failed",
        detail: release.message,
        link: `${releaseLink(release)}?to=${release.number}`,
        action: "View release",
        since: release.ended_at,
      };
    });
}

export function canaryProblems({ namespace, name, phase }: Api["Canary"]): Problem[] {
  if (phase !== "awaiting_promotion") return [];
  return [
    {
      tone: "warn",
      group: "canaries wait for promotion",
      subject: fullName({ namespace, name }),
      text: "has a canary that waits for promotion",
      link: linkTo({ namespace, name }),
      action: "View canary",
    },
  ];
}

export function nodeProblems(node: Node): Problem[] {
  const common = { subject: `Node ${node.name}`, link: `#/nodes/${node.name}`, action: "View node" };
  const reported = node.problems.map(
    ({ kind, summary, message, next_step, since }): Problem => ({
      ...common,
      tone: kind === "runtime_down" ? "bad" : "warn",
      group: "faults affect nodes",
      text: summary,
      detail: `${message}; ${next_step}`,
      since,
    }),
  );
  if (node.status === "unreachable" || node.status === "lost") {
    const [group, text] = [`nodes are ${node.status}`, `is ${node.status}`];
    return [{ ...common, tone: "bad", group, text, detail: node.message, since: node.status_since }, ...reported];
  }
  // A runtime that has never worked on the node is not among the reported problems.
  const unusable = node.runtimes
    .filter(({ kind, problem }) => problem && !node.problems.some(({ runtime }) => runtime === kind))
    .map(
      ({ kind, problem }): Problem => ({
        ...common,
        tone: "warn",
        group: "runtimes do not work",
        text: `cannot use ${kind}`,
        detail: problem,
      }),
    );
  return [...reported, ...unusable];
}

export function clusterProblems(members: Api["Member"][]): Problem[] {
  const common = { tone: "bad", group: "control nodes do not answer", link: "#/nodes", action: "View nodes" } as const;
  return members
    .filter((member) => member.reachable === false)
    .map((member) => ({ ...common, subject: `Control node ${member.name}`, text: "does not answer the leader" }));
}

export function certificateProblems(certificate: Api["Certificate"]): Problem[] {
  const { host, status, not_after, error, next_step, source } = certificate;
  const left = not_after ? Date.parse(not_after) - Date.now() : Infinity;
  const broken = status === "failed" || status === "expired";
  if (!broken && !error && (source === "acme" || left > EXPIRY_WARNING_MS)) return [];
  const text =
    left <= 0
      ? "has an expired certificate"
      : not_after
        ? `has a certificate that expires in ${duration(left)}`
        : "has no certificate";
  return [
    {
      tone: broken ? "bad" : "warn",
      group: "certificates need attention",
      subject: host,
      text,
      detail: [error, next_step].filter(Boolean).join("; "),
      link: `#/traffic/certificates?q=${encodeURIComponent(host)}`,
      action: "View certificate",
    },
  ];
}

export function routeProblems({ route, problem }: Api["ListedRoute"]): Problem[] {
  if (!problem) return [];
  return [
    {
      tone: "warn",
      group: "routes have problems",
      subject: `Route ${route}`,
      text: "has a problem",
      detail: problem,
      link: `#/traffic?q=${encodeURIComponent(route)}`,
      action: "View route",
    },
  ];
}

export function ingressProblems({ name, problems }: Api["Ingress"]["nodes"][number]): Problem[] {
  if (!problems.length) return [];
  return [
    {
      tone: "warn",
      group: "ingress nodes report problems",
      subject: `Ingress node ${name}`,
      text: "reports a problem",
      detail: problems.join("; "),
      link: "#/traffic",
      action: "View ingress",
    },
  ];
}

export function webhookProblems({ url, dead }: Api["Webhook"]): Problem[] {
  if (!dead) return [];
  return [
    {
      tone: "warn",
      group: "webhooks have dead letters",
      subject: `Webhook ${url}`,
      text: `has ${count(dead, "dead letter")}`,
      link: "#/access/webhooks",
      action: "View webhook",
    },
  ];
}

export function volumeProblems(volume: Api["VolumeStatus"]): Problem[] {
  const { lost, backup } = volume;
  const common = { subject: `Volume ${fullName(volume)}`, link: volumeLink(volume), action: "View volume" };
  if (lost) return [{ ...common, tone: "bad", group: "volumes are on lost nodes", text: "is on a lost node" }];
  if (!backup?.problem) return [];
  return [
    { ...common, tone: "warn", group: "volumes have backup problems", text: "has a backup problem", detail: backup.problem },
  ];
}

export function snapshotProblems({ name, snapshots }: Api["BackupTarget"]): Problem[] {
  if (!snapshots?.problem) return [];
  return [
    {
      tone: "warn",
      group: "backup targets have problems with cluster snapshots",
      subject: `Backup target ${name}`,
      text: "has a problem with cluster snapshots",
      detail: snapshots.problem,
      link: "#/volumes",
      action: "View target",
    },
  ];
}
