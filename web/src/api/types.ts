import type { components } from "./schema";

export type Api = components["schemas"];
/** A cluster below version 6 has no verdicts. */
export type Row = Api["OverviewRow"] & { verdict?: Api["Verdict"] };
export type Session = Api["Session"];
export type Disk = Api["NodeDisk"];
export type NodeUsage = Api["NodeUsage"];
export type Update = Omit<Api["OverviewEvent"], "nodes"> & { nodes?: Omit<Node, "problems">[] };

/** Older control nodes omit these fields. The page comes from the control node that answers, so it always gets them. */
export type Node = Api["NodeDetails"] & Required<Pick<Api["NodeDetails"], "reserved" | "runtimes" | "problems">>;
