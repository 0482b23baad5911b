import type { components } from "./schema";

export type Api = components["schemas"] & New;
type N = string | null;
interface New {
  ListedRoute: {
    route: string;
    port?: number;
    protocol?: N;
    tls?: N;
    redirect?: N;
    namespace: string;
    deployment: string;
    deployment_id: string;
    ready: number;
    problem?: N;
  };
  Certificate: { host: string; source: string; status: string; issuer?: N; not_after?: N; error?: N; next_step?: N };
  Ingress: {
    nodes: { id: string; name: string; answered: boolean; listening: string[]; connections: number; problems: string[] }[];
  };
  NetworkStatus: { enabled: boolean };
  Tunnels: {
    problem?: N;
    peers: {
      node: string;
      name: string;
      endpoint?: N;
      last_handshake?: N;
      round_trip?: N;
      received: number;
      sent: number;
      problem?: N;
    }[];
  };
}
export type Row = {
  id: string;
  namespace: string;
  name: string;
  kind: string;
  runtime: string;
  image: string;
  status: string;
  reason?: N;
  message?: N;
  ready: number;
  desired: number;
  restarts: number;
  exit_code?: number | null;
  parent_id?: N;
  schedule_id?: N;
  is_schedule: boolean;
  unhealthy: number;
  nodes: Record<string, number>;
  created_at: string;
  updated_at: string;
};
export type Update = { complete: boolean; deployments: Row[]; removed: string[]; nodes?: Node[] };
export type Session = {
  username: string;
  role: string;
  scopes?: string[];
  namespaces?: string[];
  node: string;
  version: string;
  proxied: boolean;
  ticket?: N;
  peers: { name: string; url: string }[];
};
export type NodeUsage = {
  cpus: number;
  memory_total_bytes: number;
  samples: { time: number; cpu_percent: number; memory_bytes: number }[];
};

/** The OpenAPI document describes these fields only as objects. */
export type Node = Omit<Api["Node"], "capacity" | "reserved" | "runtimes"> & {
  capacity: { cpu: string; memory: string };
  reserved: { cpu: string; memory: string };
  runtimes: { kind: string; problem: string | null }[];
};
