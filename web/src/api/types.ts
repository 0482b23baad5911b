import type { components } from "./schema";

export type Api = components["schemas"];
export type Row = Api["OverviewRow"];
export type Session = Api["Session"];
export type Disk = Api["NodeDisk"];
export type NodeUsage = Api["NodeUsage"];
export type Update = Api["OverviewEvent"];
export type Node = Api["NodeDetails"];
