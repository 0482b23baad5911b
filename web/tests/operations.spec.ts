import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { expect, type Locator, type Page } from "@playwright/test";
import type { Api } from "../src/api/types";
import { button, confirm, connected, go, open, review, sharedCluster, shows, test } from "./support/browser";
import { eventually } from "./support/cluster";
import { addExamples, apply, CHECKED, runSchedule, SCHEDULED, script, settled } from "./support/workloads";

const cluster = sharedCluster();
test.beforeAll(() => addExamples(cluster));

test("one click leads from a problem to its cause", async ({ page }) => {
  await open(page, cluster);
  await page.getByRole("link", { name: "shop/migrate failed with" }).click();
  await expect(page.getByRole("log")).toContainText("column total already exists");
  await review(page, "failed-job", false);
  await page.goBack();
  await page.locator(".problem", { hasText: "shop/search has 0 of 1" }).click();
  await expect(page.locator(".notice")).toContainText(/Why this deployment is pending.*disk/);
  await review(page, "pending", false);
});

test("the page follows a worker through scale, update, rollback and restart", async ({ page }) => {
  await open(page, cluster, "deployments/shop/cart");
  const first = await apply(cluster, { cart: { ...CHECKED, labels: { release: "one" } } });
  await confirm(page, "Scale", "shop/cart", "2");
  await shows(page, "2 of 2 ready");
  await button(page, "Restart shop/cart").click();
  await button(page, "Cancel").click();
  await settled(cluster, "cart", { id: first });
  await apply(cluster, { cart: { labels: { release: "two" } } });
  await shows(page, "release=two");
  await settled(cluster, "cart", { ready_replicas: 1, rollout: "completed" });
  await button(page, "Roll back shop/cart").click();
  await expect(page.locator("dialog")).toContainText(/From.*current version.*To.*previous version.*labels\.release.*two.*one/);
  await review(page, "rollback");
  await button(page, "Roll back").click();
  await shows(page, "release=one");
  await settled(cluster, "cart", { rollout: "completed" });
  await confirm(page, "Restart", "shop/cart");
  await shows(page, "Restart requested");
  const events = page.getByRole("region", { name: "Events" });
  await expect(events).toContainText("the place of the previous version");
  await expect(events).not.toContainText(/[\da-f]{8}-[\da-f]{4}/);
});

test("a failed update is a problem until a later one replaces it", async ({ page }) => {
  await apply(cluster, { mail: CHECKED });
  await open(page, cluster, "deployments/shop/mail");
  await shows(page, "1 of 1 ready");
  await apply(cluster, { mail: { ...CHECKED, ...script("echo wrong setting; exit 1"), restart: { max: 0 } } });
  await shows(page, "The last update failed");
  await review(page, "failed-update", false);
  await button(page, "Roll back shop/mail").click();
  await expect(page.locator("dialog")).toContainText(/Nothing needs undoing.*sleep 900/);
  await expect(button(page, "Roll back")).toHaveCount(0);
  await review(page, "nothing-to-undo", false);
  await go(page, "deployments?q=mail");
  await expect(page.locator("tbody tr")).toHaveText([/Running.*Update failed.*1\/1/]);
  await review(page, "failed-update-row", false);
  await go(page, "now");
  const problem = page.locator(".problem", { hasText: "shop/mail" });
  await problem.click();
  await expect(page.getByRole("log")).toContainText("wrong setting");
  await page.goBack();
  await expect(problem).toHaveCount(1);
  await apply(cluster, { mail: {} });
  await expect(problem).toHaveCount(0);
});

test("a running update is one row, and its rollback names both versions", async ({ page }) => {
  const first = await apply(cluster, { feed: CHECKED });
  await settled(cluster, "feed", { ready_replicas: 1 });
  await apply(cluster, {
    feed: { command: ["sleep", "901"], health_checks: [{ ...CHECKED.health_checks[0], min_healthy_time: "5m" }] },
  });
  await open(page, cluster, "deployments?q=feed");
  await expect(page.locator("tbody tr")).toHaveText([/Updating.*1\/1/]);
  await go(page, "deployments/shop/feed");
  await button(page, "Roll back shop/feed").click();
  await expect(page.locator("dialog")).toContainText(/From.*running update: sleep 901.*To.*before it: sleep 900/);
  await review(page, "cancel-update");
  await button(page, "Roll back").click();
  await settled(cluster, "feed", { id: first });
});

test("the specification is complete, also as YAML", async ({ page }) => {
  await apply(cluster, {
    wiki: {
      replicas: 0,
      environment: { MODE: "$fast", KEY: { secretRef: "shop-tls" }, DB_PASSWORD: "a", DB: "pg://ann:b@db" },
      volumes: [{ type: "volume", source: "pages", destination: "/pages" }],
      depends_on: [{ deployment: "storefront", condition: "running" }],
      routes: [{ host: "wiki.example.com", port: 8082, tls: false }],
      update: { deadline: "7m" },
    },
  });
  await open(page, cluster, "deployments/shop/wiki");
  const card = page.getByRole("region", { name: "Specification" });
  for (const text of [
    "http://wiki.example.com",
    "MODE=$fast",
    "DB_PASSWORD=(not shown)",
    "DB=pg://ann:(not shown)@db",
    "from the secret shop-tls",
    "volume pages",
    "storefront must be running",
    "deadline: 7m",
  ])
    await expect(card).toContainText(text);
  await card.scrollIntoViewIfNeeded();
  await review(page, "specification");
  await button(page, "Show YAML").click();
  await review(page, "yaml");
  const [file] = await Promise.all([page.waitForEvent("download"), button(page, "Download").click()]);
  const path = await file.path();
  const yaml = readFileSync(path, "utf8");
  // The file lacks the private values, and must not replace them with its placeholders.
  expect(() => cluster.command(["apply", path])).toThrow("--reveal");
  writeFileSync(path, yaml.replace("ann:(not shown)", "ann:b").replace("(not shown)", "a"));
  expect(cluster.command(["apply", path])).toContain("unchanged");
  expect(yaml).toMatch(/^deployments:\n {2}wiki:\n.*MODE: "\$\$fast"/s);
});

test("real use appears beside the reservations", async ({ page }) => {
  await open(page, cluster);
  await expect(page.locator(".stats")).toContainText(/CPU in use\d+%.* reserved.*Memory in use\d+%.* reserved/);
  await review(page, "use", false);
  await go(page, "nodes");
  await expect(page.getByRole("region", { name: "node-1" })).toContainText(/CPU \d+% in use.* reserved/);
  await review(page, "node-use", false);
});

test("a search finds the output of earlier versions, and says when its result is incomplete", async ({ page }) => {
  for (const version of [1, 2]) {
    await apply(cluster, { orders: script(`echo "Order (${version}) paid"; echo other; exec sleep 900`) });
    await settled(cluster, "orders", { ready_replicas: 1 });
  }
  await open(page, cluster, "deployments/shop/orders/logs");
  await shows(page, "Order (2)");
  await page.getByRole("link", { name: "Search old output" }).click();
  const search = async (text: string) => {
    await page.getByRole("searchbox").fill(text);
    await button(page, "Search").click();
  };
  await search("order (");
  await expect(page.locator(".line")).toHaveText([/orders.*Order \(1\) paid/, /orders.*Order \(2\) paid/]);
  await expect(page.locator(".card-foot")).toContainText("Complete");
  await review(page, "search");
  await page.reload();
  await expect(page.locator("mark")).toHaveCount(2);
  await page.getByLabel("Regular expression").check();
  await search("order (");
  await expect(page.getByRole("alert")).toContainText("grep");
  await search("^absent$");
  await shows(page, "No line matches");
  await apply(cluster, { noisy: { kind: "job", ...script("seq 20001") } });
  await settled(cluster, "noisy", { status: "completed" });
  await page.getByLabel("Deployments", { exact: true }).fill("noisy");
  await page.getByLabel("Period").selectOption("1 hour");
  await search("");
  await shows(page, /stopped after the oldest 20,000 lines.*Incomplete/);
  await expect(page.getByLabel("Period")).toHaveValue("1");
  await page.route("**/logs?*", (route) => route.fulfill({ body: "" }));
  await search("1");
  await shows(page, /The search was interrupted.*Incomplete/);
});

test("a later run supersedes a failed run", async ({ page }) => {
  await open(page, cluster);
  const id = await apply(cluster, { report: { ...SCHEDULED, ...script("echo result $CODE; exit $CODE") } });
  await runSchedule(cluster, id, 7);
  await shows(page, "failed with exit code 7");
  await go(page, "jobs");
  await confirm(page, "Suspend", "shop/report");
  await shows(page, "Suspended");
  await confirm(page, "Resume", "shop/report");
  await confirm(page, "Run now", "shop/report");
  await expect(page.getByLabel("Completed: report")).toBeVisible();
  await review(page, "runs", false);
  await page.getByLabel("Failed: report").click();
  await expect(page.getByRole("log")).toContainText("result 7");
  await go(page, "now");
  await shows(page, "shop/migrate failed");
  await expect(page.locator(".problem", { hasText: "report" })).toHaveCount(0);
});

test("logs are merged, live, searchable and limited", async ({ page }) => {
  await open(page, cluster, "deployments/shop/storefront/logs?q=LISTENING");
  await expect(page.locator("mark")).toHaveCount(3);
  await page.getByRole("combobox", { name: "Instance" }).selectOption({ index: 1 });
  await expect(page.locator("mark")).toHaveCount(1);
  await page.getByRole("searchbox").fill("");
  const last = page.locator(".line").last();
  await expect(last).toContainText("GET");
  await expect(last).not.toHaveText(await last.innerText());
  await apply(cluster, { verbose: { kind: "job", ...script("seq -f row-%g 30000") } });
  await go(page, "deployments/shop/verbose/logs");
  await expect(page.getByText("row-30000")).toBeInViewport();
  expect(await page.locator(".line").count()).toBeLessThan(200);
  await page.getByRole("log").press("Home");
  await expect(page.getByText("row-10001")).toBeInViewport();
  await button(page, "Follow").click();
  await expect(page.getByText("row-30000")).toBeInViewport();
  await page.getByRole("searchbox").fill("row-23456");
  await shows(page, "1 of 20,000");
  const [file] = await Promise.all([page.waitForEvent("download"), button(page, "Download").click()]);
  expect(readFileSync(await file.path(), "utf8")).toMatch(/^.* row-23456\n$/);
});

async function activate(page: Page, target: Locator) {
  for (let step = 0; step < 40 && !(await target.evaluate((element) => element === document.activeElement)); step++)
    await page.keyboard.press("Tab");
  await expect(target).toBeFocused();
  await page.keyboard.press("Enter");
}

test("the keyboard is sufficient for login, search, dialogs and the shell", async ({ page }) => {
  const { keyboard } = page;
  await page.goto(`${cluster.url()}/ui/`);
  await expect(page.getByLabel("User name")).toBeFocused();
  await keyboard.type("admin");
  await keyboard.press("Tab");
  await keyboard.type(`${cluster.password}\n`);
  await connected(page);
  await activate(page, page.getByText("Skip to content"));
  await expect(page.locator("main")).toBeFocused();
  await keyboard.press("/");
  await expect(page.getByRole("searchbox")).toBeFocused();
  await keyboard.type("shop/store");
  await activate(page, page.getByRole("link", { name: "shop/storefront", exact: true }));
  await expect(page.locator("main")).toBeFocused();
  await activate(page, button(page, "Scale shop/storefront"));
  await expect(page.locator("dialog input")).toBeFocused();
  await review(page, "dialog");
  await keyboard.press("Escape");
  await expect(button(page, "Scale shop/storefront")).toBeFocused();
  await activate(page, page.getByRole("link", { name: "Shell", exact: true }));
  await activate(page, button(page, "Connect"));
  await shows(page, "Connected to");
  await keyboard.insertText("seq 60000; printf '\\033[38;2;255;200;0m%s\\033[0m\\n' sum=$((40+2))");
  await keyboard.press("Enter");
  await expect(page.getByText("sum=42")).toHaveCSS("color", "rgb(255, 200, 0)");
  await review(page, "shell");
  await keyboard.press("Shift+Tab");
  await expect(button(page, "Disconnect")).toBeFocused();
  await activate(page, page.getByLabel("Terminal input"));
  await keyboard.type("exit 5\n");
  await shows(page, "exit code 5");
});

test("a failed backup is a problem, and an earlier one can be restored", async ({ page }) => {
  const path = `${cluster.directory}/backups`;
  mkdirSync(path);
  await cluster.api("POST", "/cluster/backup-targets", { name: "nas", path });
  const destination = `${cluster.directory}/orders`;
  const volumes = [{ type: "volume", source: "orders", destination, backup: { target: "nas", mode: "live" } }];
  await apply(cluster, { ledger: { volumes, placement: { nodes: ["node-1"] } } });
  await settled(cluster, "ledger", { ready_replicas: 1 });
  const run = (text: string) => cluster.command(["exec", "shop/ledger", "--", "sh", "-c", `cd ${destination} && ${text}`]);
  run("echo saved > state");
  await open(page, cluster, "volumes/shop/orders");
  await confirm(page, "Back up now", "shop/orders");
  await shows(page, "Backup from node-1 to nasSucceeded");
  run("echo damaged > state");
  renameSync(path, `${path}-away`);
  await confirm(page, "Back up now", "shop/orders");
  await shows(page, "The last backup has failed");
  renameSync(`${path}-away`, path);
  await go(page, "now");
  await page.locator(".problem", { hasText: "Volume shop/orders has a backup problem" }).click();
  await button(page, "Show backups").click();
  await page.getByRole("button", { name: "Restore backup" }).click();
  await expect(page.locator("dialog")).toContainText(/backup [\da-f]{8} of shop\/orders.*stops briefly.*another name.*UTC/);
  await button(page, "Restore").click();
  await shows(page, "The former data is in orders.before-");
  await review(page, "restored", false);
  await eventually(async () => expect(run("cat state")).toBe("saved\n"));
});

test("a scale names a new volume that has backups", async ({ page }) => {
  const volumes = [{ type: "volume", source: "part", destination: `${cluster.directory}/part`, per_replica: true }];
  await apply(cluster, { parts: { volumes, replicas: 0, placement: { nodes: ["node-1"] } } });
  cluster.command(["volume", "restore", "shop/orders", "--to", "part-0"]);
  cluster.command(["backup", "create", "shop/part-0", "--target", "nas", "--mode", "live"]);
  cluster.command(["volume", "delete", "shop/part-0", "--delete-data"]);
  await open(page, cluster, "deployments/shop/parts");
  await button(page, "Scale shop/parts").click();
  await page.locator("dialog input").fill("1");
  await button(page, "Scale").click();
  await expect(page.locator("dialog")).toContainText("starts empty, although it has a backup");
  await review(page, "scale-warning");
  await button(page, "Close").click();
  cluster.command(["rm", "shop/parts"]);
  cluster.command(["volume", "delete", "shop/part-0", "--delete-data"]);
});

test("a rollback that hides a volume needs the acceptance of that loss", async ({ page }) => {
  const volumes = [{ type: "volume", source: "notes", destination: `${cluster.directory}/notes` }];
  for (const spec of [{}, { volumes }]) {
    await apply(cluster, { notes: { ...spec, placement: { nodes: ["node-1"] } } });
    cluster.command(["deployment", "wait", "shop/notes"]);
  }
  await open(page, cluster, "deployments/shop/notes");
  await button(page, "Roll back shop/notes").click();
  await button(page, "Roll back").click();
  await expect(page.locator("dialog")).toContainText("the data in volume 'notes' would vanish");
  await review(page, "loss");
  await button(page, "Roll back and accept the loss").click();
  await expect(page.locator("dialog")).toHaveCount(0);
  cluster.command(["rm", "shop/notes"]);
});

test("a drain empties a node, and a rejected action shows its reason", async ({ page }) => {
  await open(page, cluster, "nodes/node-3");
  await button(page, "Drain node-3").click();
  await page.getByLabel("Deadline").fill("soon");
  await button(page, "Drain").click();
  await expect(page.getByRole("alert")).toContainText("soon");
  await button(page, "Cancel").click();
  await confirm(page, "Drain", "node-3", "0s");
  await shows(page, "Drained");
  await confirm(page, "Uncordon", "node-3");
  await expect(page.locator(".page-head")).toContainText("Ready");
});

test("tokens can be revoked and webhooks tested", async ({ page }) => {
  await open(page, cluster, "access");
  await confirm(page, "Revoke", "ci-deploy");
  await shows(page, "No API tokens yet");
  await go(page, "access/webhooks");
  await confirm(page, "Send test", `${cluster.url()}/hook`);
  await page.getByRole("link", { name: "/hook" }).click();
  await shows(page, "webhook.test");
});

test("a job and its failed indexes can run again", async ({ page }) => {
  await apply(cluster, { shards: { kind: "job", completions: 2, ...script("exit $RING_INDEX") } });
  await open(page, cluster, "deployments/shop/shards");
  for (const action of ["Rerun failed indexes", "Run again"]) {
    const id = page.locator(".facts dd").last();
    const before = await id.innerText();
    await confirm(page, action, "shop/shards");
    await expect(id).not.toHaveText(before);
  }
});

test("a chain shows the steps of its runs, and continues after a failure", async ({ page }) => {
  const after = (deployment: string) => ({ kind: "job", depends_on: [{ deployment }] });
  await apply(cluster, {
    extract: { kind: "job", schedule: "17 3 29 2 *", ...script("true") },
    load: { ...after("extract"), ...script("exit 3") },
    publish: { ...after("load"), ...script("true") },
  });
  await open(page, cluster, "deployments/shop/extract");
  await confirm(page, "Run now", "shop/extract");
  await expect(page.getByRole("row", { name: /publish-.*Skipped/ })).toBeVisible();
  await review(page, "chain");
  await page.getByRole("link", { name: /^load-/ }).click();
  await page.getByRole("link", { name: "Overview" }).last().click();
  const id = page.locator(".facts dd").last();
  const before = await id.innerText();
  await page.getByRole("button", { name: "Continue run" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Continue run" }).click();
  await expect(id).not.toHaveText(before);
});

test("an ingress node and a failed certificate appear", async ({ page }) => {
  // No service listens at this loopback address, so each order fails.
  await cluster.api("PUT", "/ingress", {
    acme_directory: `https://${new URL(cluster.url()).hostname}:23999/directory`,
    dns_check: false,
  });
  const [node] = await cluster.api<Api["Node"][]>("GET", "/nodes");
  await cluster.api("PUT", `/nodes/${node?.id}/ingress`, { enabled: true });
  await apply(cluster, { blog: { routes: [{ host: "blog.example.com", port: 8081 }] } });
  await expect.poll(() => cluster.api("GET", "/certificates")).toContainEqual(expect.objectContaining({ status: "failed" }));
  await open(page, cluster);
  await page.getByRole("link", { name: "View certificate" }).click();
  await shows(page, "ACME");
  await review(page, "failed-certificate", false);
  await confirm(page, "Renew", "blog.example.com");
  await go(page, "traffic");
  await expect(page.getByRole("region", { name: "Ingress nodes" })).toContainText(":23443");
  await review(page, "ingress", false);
});

// Real tunnels need root and separate hosts.
test("tunnels appear after a failed request, with simulated replies", async ({ page }) => {
  const peer = { port: 51820, inbound: true, outbound: true, received: 2048, sent: 4096 };
  const json: Api["Tunnels"] = {
    peers: [
      {
        ...peer,
        node: "2",
        name: "node-2",
        endpoint: "192.0.2.2:51820",
        round_trip: "2ms",
        last_handshake: new Date().toISOString(),
      },
      { ...peer, node: "3", name: "node-3", problem: "no handshake: open UDP port 51820" },
    ],
  };
  await page.route("**/nodes/*/tunnels", (route) => route.fulfill({ status: 503, json: { detail: "the agent is busy" } }));
  await open(page, cluster, "traffic/tunnels");
  await shows(page, "The agent is busy");
  await page.route("**/nodes/*/tunnels", (route) => route.fulfill({ json }));
  await shows(page, /Connected.*2 KiB.*open UDP port 51820/);
  await review(page, "tunnels", false);
});

test("a node shows its problem, its free space and its data", async ({ page }) => {
  const restart = async (settings: string) => {
    cluster.settings.set("node-3", settings);
    await cluster.kill("node-3");
    await cluster.recover();
  };
  const volumes = [{ type: "volume", source: "data", destination: "/data" }];
  await apply(cluster, { db: { volumes, placement: { nodes: ["node-3"] } } });
  await settled(cluster, "db", { ready_replicas: 1 });
  // No disk has this much free space.
  await restart('[server.agent]\nmin_free_disk = "1000000Ti"\n');
  await open(page, cluster);
  await page.locator(".problem", { hasText: "Node node-3 has a nearly full disk" }).click();
  for (const text of ["ring node prune node-3", " free of ", "Volume shop/data of db"]) await shows(page, text);
  await review(page, "node-problem");
  await go(page, "nodes");
  await expect(page.getByRole("region", { name: "node-3" })).toContainText(/Degraded.* free of .*nearly full disk/);
  await review(page, "nodes-problem");
  await restart("");
  await expect(page.getByRole("region", { name: "node-3" })).toContainText("Ready");
});
