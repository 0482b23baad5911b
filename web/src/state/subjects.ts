import type { Api, Row } from "../api/types";
import { isFailedJob, isFailedUpdate, type Tone } from "./health";
import { compare, linkTo } from "./live";
import { releaseLink } from "./releases";
import { volumeLink } from "./volumes";

export type Problem = Api["OpenProblem"];

export const toneOf = (problem: Problem): Tone => (problem.critical ? "bad" : "warn");

/** The page of the subject of a problem or an event, and the text of its link. */
export function pageOf({ kind, namespace, name }: Api["Subject"]): [link: string, action: string] {
  const object = { namespace: namespace ?? "", name };
  const query = `?q=${encodeURIComponent(name)}`;
  const pages: Record<string, [string, string]> = {
    deployment: [linkTo(object), "View cause"],
    release: [releaseLink(object), "View release"],
    route: [`#/traffic${query}`, "View route"],
    certificate: [`#/traffic/certificates${query}`, "View certificate"],
    volume: [volumeLink(object), "View volume"],
    "backup-target": ["#/volumes", "View target"],
    secret: ["#/access/secrets", "View secrets"],
    webhook: ["#/access/webhooks", "View webhook"],
    node: [`#/nodes/${name}`, "View node"],
  };
  return pages[kind] ?? (namespace ? ["#/deployments", "View deployments"] : ["#/nodes", "View nodes"]);
}

/** The output of a failed job or update belongs to a version that the name does not select. */
export function pageOfProblem({ kind, subject }: Problem, rows: Row[]): [link: string, action: string] {
  if (!["job_failed", "run_failed", "update_failed"].includes(kind)) return pageOf(subject);
  const own = rows.filter((row) => row.namespace === subject.namespace && row.name === subject.name);
  const runs = rows.filter((row) => row.schedule_id && own.some(({ id }) => id === row.schedule_id));
  const failed = [...own, ...runs].filter(
    (row) => (isFailedJob(row) && row.reason !== "dependency_failed") || isFailedUpdate(row),
  );
  const newest = failed.toSorted((a, b) => compare(b.created_at, a.created_at))[0];
  return newest ? [linkTo(newest, "logs"), "View output"] : pageOf(subject);
}
