import type { Row } from "../api/types";
import { type Health, isFailedUpdate, isProblem, rowHealth } from "./health";

/** The current version of a name. During an update, `ready` and `desired` cover both versions. */
export interface Application extends Row {
  health: Health;
  /** The old version of a running update. */
  replaces?: Row;
  /** The update that failed and left this version in place. */
  failedUpdate?: Row;
}

export const needsAttention = ({ health, failedUpdate }: Application) => isProblem(health) || !!failedUpdate;

export function applications(rows: Row[], current: Iterable<Row>): Application[] {
  const existing = new Map(rows.filter((row) => row.status !== "deleted").map((row) => [row.id, row]));
  const failed = new Map(rows.filter(isFailedUpdate).map((row) => [row.parent_id, row]));
  return Array.from(current, (row) => {
    const health = rowHealth(row);
    const replaces = row.kind === "job" ? undefined : existing.get(row.parent_id ?? "");
    if (!replaces) return { ...row, health, failedUpdate: failed.get(row.id) };
    const desired = Math.max(row.desired, replaces.desired);
    const ready = Math.min(desired, row.ready + replaces.ready);
    if (!isProblem(health)) return { ...row, replaces, desired, ready, health: { tone: "busy", label: "Updating" } };
    return { ...row, replaces, desired, ready, health: replaces.ready ? { tone: "warn", label: "Update delayed" } : health };
  });
}
