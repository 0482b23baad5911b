import { once } from "node:events";
import { get } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import type { Api } from "../../src/api/types";
import type { Cluster } from "./cluster";

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

/** Makes node-1 the ingress node. Without the cluster network, it reaches only its own instances. */
export async function enableIngress(cluster: Cluster) {
  const nodes = await cluster.api<Api["Node"][]>("GET", "/nodes");
  await cluster.api("PUT", `/nodes/${nodes.find(({ name }) => name === "node-1")?.id}/ingress`, { enabled: true });
}

/** A worker that answers each request for `host` with this status. Each version has its own port, so two can run together. */
export async function server(host: string, status: number) {
  const port = await freePort();
  const program = `require("http").createServer((_, reply) => reply.writeHead(${status}).end()).listen(${port}, "127.0.0.1")`;
  return {
    command: [process.execPath, "-e", program],
    placement: { nodes: ["node-1"] },
    routes: [{ host, port, tls: false }],
    health_checks: [{ type: "tcp", port, interval: "1s", readiness: true, min_healthy_time: "1s" }],
  };
}

/** Sends one request through the ingress, and returns the status. */
export function visit(cluster: Cluster, host: string, headers: object = {}): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const options = { host: new URL(cluster.url()).hostname, port: 23080, headers: { host, ...headers } };
    get(options, (reply) => resolve(reply.resume().statusCode)).on("error", reject);
  });
}
