import type { components } from "./schema";

export type Api = components["schemas"];
export type Row = Api["OverviewRow"];
export type Session = Api["Session"];
export type Disk = Api["NodeDisk"];
export type NodeUsage = Api["NodeUsage"];
export type Update = Omit<Api["OverviewEvent"], "nodes"> & { nodes?: Omit<Node, "problems">[] };

/** The OpenAPI document describes these fields only as objects. */
export type Node = Omit<Api["Node"], "capacity" | "reserved" | "runtimes"> & {
  capacity: { cpu: string; memory: string };
  reserved: { cpu: string; memory: string };
  runtimes: { kind: string; problem: string | null }[];
  problems: Api["NodeProblem"][];
};
