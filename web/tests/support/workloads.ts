import { execFileSync } from "node:child_process";
import { expect } from "@playwright/test";
import type { Api } from "../../src/api/types";
import { type Cluster, eventually } from "./cluster";

export const script = (text: string) => ({ command: ["sh", "-c", text] });
export const CHECKED = {
  health_checks: [{ type: "command", command: "true", interval: "1s", readiness: true, min_healthy_time: "1s" }],
};
export const BLOCKED = { placement: { constraints: ["disk==nvme"] } };
/** The next time is months away, so only the tests start runs. */
export const SCHEDULED = { kind: "job", schedule: `30 2 1 ${((new Date().getMonth() + 3) % 12) + 1} *` };

/** Applies process deployments, and returns the id of the first. `manifest` has further fields of the manifest. */
export async function apply(cluster: Cluster, specs: Record<string, object>, manifest: object = {}, query = ""): Promise<string> {
  const defaults = {
    namespace: "shop",
    runtime: "process",
    command: ["sleep", "900"],
    stop_grace: "1s",
    environment: { TEST_CLUSTER: cluster.directory },
  };
  const deployments = Object.fromEntries(Object.entries(specs).map(([name, spec]) => [name, { name, ...defaults, ...spec }]));
  return (
    (await cluster.api<Api["ApplyReply"]>("POST", `/deployments?${query}`, { ...manifest, deployments })).deployments[0]?.id ?? ""
  );
}

/** Waits until the name has one version, with these fields. */
export function settled(cluster: Cluster, name: string, fields: Partial<Api["Deployment"]>) {
  return eventually(async () => expect(await cluster.api("GET", `/deployments?name=${name}`)).toMatchObject([fields]));
}

export async function runSchedule(cluster: Cluster, id: string, code: number) {
  const reply = await cluster.api<Api["ApplyReply"]>("POST", `/schedules/${id}/run`, { environment: { CODE: String(code) } });
  await settled(cluster, reply.deployments[0]?.name ?? "", { status: code ? "failed" : "completed" });
}

/** Five deployments: a worker with a route, a blocked worker, a failed job, a schedule and its run. */
export async function addExamples(cluster: Cluster) {
  const backup = await apply(cluster, { backup: { ...SCHEDULED, ...script("echo saved 42 tables") } });
  const request =
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 60 -keyout - -subj /CN=Example -addext subjectAltName=DNS:shop.example.com";
  await cluster.api("POST", "/secrets", {
    namespace: "shop",
    name: "shop-tls",
    value: execFileSync("openssl", request.split(" "), { encoding: "utf8", stdio: "pipe" }),
  });
  await cluster.api("POST", "/tokens", { name: "ci-deploy", scopes: ["deployments:write"], expires_in: "30d" });
  await cluster.api("POST", "/webhooks", { url: `${cluster.url()}/hook`, events: ["deployment.scaled"] });
  await apply(cluster, {
    storefront: {
      ...CHECKED,
      ...script(
        'echo "listening on :8080"; echo "cache is empty" >&2; for n in $(seq 900); do echo "GET /products/$n 200"; sleep 2; done',
      ),
      replicas: 3,
      labels: { team: "checkout" },
      resources: { requests: { cpu: "250m", memory: "512Mi" } },
      routes: [{ host: "shop.example.com", port: 8080, certificate: "shop-tls" }],
    },
    search: { ...BLOCKED, volumes: [{ type: "volume", source: "index", destination: "/index" }] },
    migrate: { kind: "job", ...script('echo "applying 0042_orders"; echo "column total already exists" >&2; exit 3') },
  });
  await runSchedule(cluster, backup, 0);
  await settled(cluster, "storefront", { ready_replicas: 3 });
  await settled(cluster, "migrate", { status: "failed" });
}

/** Adds deployments without processes: schedules, blocked workers, and workers without replicas. */
export async function addIdle(cluster: Cluster, from: number, to: number) {
  for (let start = from; start < to; start += 500) {
    const numbers = Array.from({ length: Math.min(500, to - start) }, (_, index) => start + index);
    await apply(
      cluster,
      Object.fromEntries(
        numbers.map((n) => [
          `service-${n}`,
          { namespace: `team-${n % 7}`, ...([BLOCKED, SCHEDULED][n % 50] ?? { replicas: 0 }) },
        ]),
      ),
    );
  }
}
