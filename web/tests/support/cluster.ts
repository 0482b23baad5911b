import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { randomInt, randomUUID } from "node:crypto";
import { once } from "node:events";
import { closeSync, mkdirSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { promisify } from "node:util";
import { expect } from "@playwright/test";
import type { Api } from "../../src/api/types";

export const ROOT = resolve(import.meta.dirname, "../../..");
export const OUTPUT = `${ROOT}/target/dashboard`;
const PROGRAM = resolve(ROOT, process.env.RING_BIN ?? `${process.env.CARGO_TARGET_DIR ?? "target"}/debug/ring`);
const NODES = [1, 2, 3];

export const eventually = (check: () => Promise<unknown>, timeout = 60_000) =>
  expect(check).toPass({ timeout, intervals: [100, 200] });

/** Three control nodes with agents. Each has its own loopback address, so they share no cookies. */
export class Cluster {
  readonly password = randomUUID();
  directory = "";
  token = "";
  /** Additional configuration by node name, for its next start. */
  readonly settings = new Map<string, string>();
  private readonly network = `127.${randomInt(20, 250)}.${randomInt(250)}`;
  private readonly processes = new Map<string, ChildProcess>();

  url(node = 1) {
    return `http://${this.network}.${node}:23030`;
  }

  async api<T>(method: string, path: string, body?: object): Promise<T> {
    const node = NODES.find((number) => this.processes.has(`node-${number}`));
    const headers = { Authorization: `Bearer ${this.token}`, "Content-Type": "application/json" };
    const response = await fetch(this.url(node) + path, {
      method,
      headers,
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(60_000),
    });
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`);
    return response.json();
  }

  /** Runs a command of the program, and fails unless its exit code is 0. */
  command(args: string[]): string {
    const env = { HOME: this.directory, RING_CONFIG_DIR: this.directory, RING_HOST: this.url(), RING_TOKEN: this.token };
    return execFileSync(PROGRAM, args, { env, encoding: "utf8", stdio: "pipe" });
  }

  /** Runs a command with the configuration folder of `user`. It does not block, so servers of the test can answer it. */
  client(user: string, args: string[], token?: string) {
    const home = `${this.directory}/${user}`;
    mkdirSync(home, { recursive: true });
    const env = { HOME: home, RING_CONFIG_DIR: home, RING_HOST: this.url(), RING_TOKEN: token, TEST_CLUSTER: this.directory };
    return promisify(execFile)(PROGRAM, args, { env });
  }

  private run(name: string, args: string[], variables: object = {}) {
    const home = `${this.directory}/${name}`;
    mkdirSync(home, { recursive: true });
    const runtimes = ["docker", "podman", "cloud_hypervisor"].map((kind) => `[server.runtime.${kind}]\nenabled = false\n`);
    writeFileSync(
      `${home}/config.toml`,
      `${runtimes.join("")}[server.webhooks]\nallow_local = true\n${this.settings.get(name) ?? ""}`,
    );
    const log = openSync(this.logOf(name), "w", 0o600);
    const env = {
      PATH: process.env.PATH,
      HOME: home,
      RING_CONFIG_DIR: home,
      RING_DATA_DIR: `${home}/data`,
      RING_NETWORK: "false",
      RING_INGRESS_ADDRESS: `${this.network}.1`,
      RING_INGRESS_HTTP_PORT: "23080",
      RING_INGRESS_HTTPS_PORT: "23443",
      ...variables,
    };
    this.processes.set(name, spawn(PROGRAM, args, { env, stdio: ["ignore", log, log] }));
    closeSync(log);
  }

  /** The clusters of two files run at the same time. */
  private logOf(name: string) {
    return `${OUTPUT}/${this.network}-${name}.log`;
  }

  async start() {
    mkdirSync(OUTPUT, { recursive: true });
    this.directory = mkdtempSync(`${tmpdir()}/ring-dashboard-`);
    process.once("exit", this.remove);
    const flags = (node: number) =>
      `--name node-${node} --label zone=z${node} --advertise ${this.network}.${node}:23031 --api-listen ${this.network}.${node}:23030`.split(
        " ",
      );
    this.run("node-1", ["cluster", "init", ...flags(1)], { RING_ADMIN_PASSWORD: this.password });
    await eventually(async () => {
      this.token = (await this.api<{ token: string }>("POST", "/login", { username: "admin", password: this.password })).token;
    });
    const { token } = await this.api<Api["JoinToken"]>("POST", "/cluster/tokens", { role: "control" });
    for (const node of [2, 3])
      this.run(`node-${node}`, ["cluster", "join", `${this.network}.1:23031`, "--role", "control", ...flags(node)], {
        RING_JOIN_TOKEN: token,
      });
    await this.recover();
  }

  /** Starts killed nodes, and waits for three ready voters. */
  async recover() {
    for (const node of NODES) if (!this.processes.has(`node-${node}`)) this.run(`node-${node}`, ["server", "start"]);
    await eventually(async () => {
      for (const node of NODES) expect((await fetch(`${this.url(node)}/readyz`)).ok).toBe(true);
      expect(await this.api("GET", "/cluster/members")).toMatchObject(NODES.map(() => ({ role: "voter" })));
      expect(await this.api("GET", "/nodes")).toMatchObject(NODES.map(() => ({ status: "ready" })));
    });
  }

  async kill(name: string) {
    const child = this.processes.get(name);
    this.processes.delete(name);
    if (child?.kill("SIGKILL")) await once(child, "exit");
  }

  /** Starts `ring dashboard` and returns its URL. */
  async proxy(token = this.token): Promise<string> {
    this.run("proxy", ["dashboard", "--no-open"], {
      RING_HOST: NODES.map((node) => this.url(node)).join(),
      RING_TOKEN: token,
    });
    const url = () => readFileSync(this.logOf("proxy"), "utf8").match(/^http\S+/m)?.[0] ?? "";
    await expect.poll(url).not.toBe("");
    return url();
  }

  /** Deletes the workloads first, so that the agents remove their control groups. */
  async stop() {
    try {
      if (!this.token) return;
      await this.recover();
      await eventually(async () => {
        const left = await this.api<Api["Deployment"][]>("GET", "/deployments?namespace[]=shop");
        for (const { id } of left) await this.api("DELETE", `/deployments/${id}`);
        expect(left).toEqual([]);
      });
    } finally {
      await Promise.all([...this.processes.keys()].map((name) => this.kill(name)));
      this.remove();
    }
  }

  /** Instances and their shims outlive the agents. A shim writes a file when its instance ends, so it must end first. */
  private readonly remove = () => {
    process.off("exit", this.remove);
    if (!this.directory) return;
    const deadline = Date.now() + 30_000;
    while (this.killRemaining() > 0) if (Date.now() > deadline) throw new Error(`processes still use ${this.directory}`);
    rmSync(this.directory, { recursive: true, force: true });
  };

  /** All processes of this cluster have its unique directory in environment or arguments. Returns their number. */
  private killRemaining(): number {
    const markers = { environ: ["RING_DATA_DIR=", "TEST_CLUSTER="], cmdline: ["__ingress\0", "__shim\0"] };
    let count = 0;
    for (const pid of readdirSync("/proc").filter(Number)) {
      try {
        const has = ([file, prefixes]: [string, string[]]) => {
          const content = readFileSync(`/proc/${pid}/${file}`);
          return prefixes.some((prefix) => content.includes(prefix + this.directory));
        };
        if (Object.entries(markers).some(has) && process.kill(Number(pid), "SIGKILL")) count += 1;
      } catch {
        // The process has ended, or belongs to another user.
      }
    }
    return count;
  }
}
