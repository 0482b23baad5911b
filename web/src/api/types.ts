import type { components } from "./schema";

export type Api = components["schemas"];
export type Row = Api["OverviewRow"] & { verdict: Api["Verdict"] };
export type Session = Api["Session"];
export type Disk = Api["NodeDisk"];
export type NodeUsage = Api["NodeUsage"];
export type Update = Omit<Api["OverviewUpdate"], "nodes"> & { nodes?: Omit<Node, "problems">[] };

/** The schema marks these fields as optional, but a control node always sends them. */
export type Node = Api["NodeDetails"] & Required<Pick<Api["NodeDetails"], "reserved" | "runtimes" | "problems">>;
