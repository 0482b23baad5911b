import type { Session } from "../api/types";
import { Store } from "./store";

/** Undefined until the first reply, and null without a login. */
export const session = new Store<Session | null | undefined>(undefined);

type Resource = "deployments" | "namespaces" | "secrets" | "tokens" | "webhooks" | "nodes" | "cluster" | "volumes";
export type Permission = `${Resource}:${"read" | "write"}`;

/** Selects the visible controls. The REST API makes the real decision. */
export function can(permission: Permission): boolean {
  if (!session.value) return false;
  const { role, scopes, namespaces } = session.value;
  const [resource, verb] = permission.split(":");
  const namespaced = resource === "deployments" || resource === "secrets" || resource === "volumes";
  const byRole = verb === "read" || role === "admin" || (role === "operator" && (namespaced || resource === "webhooks"));
  const byScope = !scopes?.length || scopes.some((scope) => ["admin", permission, `${resource}:write`].includes(scope));
  return byRole && byScope && (!namespaces?.length || namespaced || (verb === "read" && resource !== "webhooks"));
}
