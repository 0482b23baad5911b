import { readFileSync, writeFileSync } from "node:fs";
import { expect } from "@playwright/test";
import openapi, { astToString, type OpenAPI3 } from "openapi-typescript";
import type { Api } from "../src/api/types";
import { button, confirm, connected, go, open, review, sharedCluster, shows, test } from "./support/browser";
import { OUTPUT, ROOT } from "./support/cluster";
import { apply, script, settled } from "./support/workloads";

const HTML = "<img src=x onerror=alert(1)><b>bold</b>";
const cluster = sharedCluster();
test.beforeAll(async () => {
  await apply(cluster, { web: { ...script(`echo '${HTML}'; exec sleep 900`), labels: { note: HTML } } });
  await settled(cluster, "web", { ready_replicas: 1 });
});
test.beforeEach(() => cluster.recover());

test("the types match the OpenAPI document", async () => {
  const document = await cluster.api<OpenAPI3>("GET", "/openapi.json");
  const types = await openapi({ ...document, paths: {} }, { emptyObjectsUnknown: true, defaultNonNullable: false });
  const text = `// Generated from /openapi.json by \`npm run types\`.\n${astToString(types, { formatOptions: { removeComments: true } })}`;
  const file = `${ROOT}/web/src/api/schema.d.ts`;
  if (process.env.RING_UPDATE_DOCS) writeFileSync(file, text);
  expect(readFileSync(file, "utf8"), "run `npm run types` in web/").toBe(text);
});

test("login uses a protected cookie, and logout ends it", async ({ page, context }) => {
  const policy = (await page.goto(`${cluster.url()}/ui/`))?.headers()["content-security-policy"];
  expect(policy).toContain("default-src 'none'");
  expect(policy).not.toContain("unsafe");
  await page.getByLabel("User name").fill("admin");
  await page.getByLabel("Password").fill("wrong");
  await button(page, "Log in").click();
  await shows(page, "The login failed");
  await review(page, "login");
  await page.getByLabel("Password").fill(cluster.password);
  await button(page, "Log in").click();
  await connected(page);
  expect(await context.cookies()).toMatchObject([{ httpOnly: true, sameSite: "Strict" }]);
  expect(await page.evaluate(() => [document.cookie, localStorage.length, sessionStorage.length])).toEqual(["", 0, 0]);
  expect((await page.request.get(`${cluster.url()}/nodes`)).status()).toBe(401);
  await button(page, "Use the dark theme").click();
  await page.reload();
  await connected(page);
  await expect(page.locator("html")).toHaveCSS("color-scheme", "dark");
  await page.screenshot({ path: `${OUTPUT}/dark-1440.png`, caret: "initial" });
  await button(page, "Log out").click();
  await shows(page, "Log in");
  expect(await context.cookies()).toEqual([]);
});

test("HTML in a label, a log line and a name appears as text", async ({ page }) => {
  const isText = async (selector: string) => {
    await expect(page.locator(selector)).toContainText(HTML);
    await expect(page.locator("main img, main b")).toHaveCount(0);
  };
  await open(page, cluster, "deployments/shop/web");
  await isText(".tags");
  await go(page, "deployments/shop/web/logs?q=<img");
  await isText(".line");
  // The server rejects such a name, so only a simulated stream can contain it.
  await expect(apply(cluster, { html: { name: HTML } })).rejects.toThrow(": 422");
  const [web] = await cluster.api<Api["Deployment"][]>("GET", "/deployments?name=web");
  const verdicts = { [web?.id ?? ""]: web?.verdict };
  const update = { complete: true, removed: [], deployments: [{ ...web, name: HTML }], verdicts };
  await page.route("**/overview", (route) => route.fulfill({ body: `event: update\ndata: ${JSON.stringify(update)}\n\n` }));
  await go(page, "deployments");
  await page.reload();
  await isText(".name");
});

test("a viewer gets explanations instead of controls", async ({ page }) => {
  const login = { username: "guest", password: cluster.password };
  await cluster.api("POST", "/users", { ...login, role: "viewer" });
  await open(page, cluster, "", login);
  for (const path of ["deployments/shop/web", "nodes/node-1", "volumes/shop/data", "deployments/shop/web/shell"]) {
    await go(page, path);
    await shows(page, `Read-only: changes need ${path.split("/")[0]}:write`);
    await expect(page.getByRole("button", { name: /Scale|Restart|Drain|Connect/ })).toHaveCount(0);
  }
  await shows(page, "No permission");
  const [web] = await cluster.api<Api["Deployment"][]>("GET", "/deployments?name=web");
  const reply = await page.request.post(`${cluster.url()}/deployments/${web?.id}/restart`, {
    headers: { "X-Ring-Dashboard": "1" },
  });
  expect(reply.status()).toBe(403);
});

test("a limited token works until it is revoked", async ({ page }) => {
  const { id, token } = await cluster.api<Api["Token"]>("POST", "/tokens", {
    name: "wall",
    scopes: ["deployments:read"],
    namespaces: ["shop"],
  });
  await page.goto(`${cluster.url()}/ui/`);
  const denied: string[] = [];
  page.on("response", (response) => response.status() === 403 && denied.push(response.url()));
  await button(page, "Use an API token").click();
  await page.getByLabel("API token").fill(token ?? "");
  await button(page, "Log in").click();
  await shows(page, "No current problems");
  await go(page, "nodes");
  await shows(page, "This view needs nodes:read");
  await go(page, "volumes");
  await shows(page, "This view needs volumes:read");
  expect(denied).toEqual([]);
  await cluster.api("DELETE", `/tokens/${id}`);
  await shows(page, "Log in");
});

test("the page moves to another control node when its own is killed", async ({ page }) => {
  await open(page, cluster, "deployments?q=later");
  await cluster.kill("node-1");
  await expect(page).toHaveURL(/\.[23]:23030\/ui\/#\/deployments\?q=later$/);
  await connected(page);
  await settled(cluster, "web", {});
  await apply(cluster, { later: { replicas: 0 } });
  await shows(page, "shop/later");
  await go(page, "now");
  await shows(page, /node-1 (is unreachable|is lost|does not answer)/);
  await review(page, "node-down", false);
  await go(page, "nodes/node-1");
  await shows(page, "The usage is not available");
  await go(page, "logs/search?namespace=shop&q=bold");
  await shows(page, "The result is incomplete: it lacks output of node-1");
  await expect(page.locator(".card-foot")).toContainText("Incomplete");
  await review(page, "search-incomplete");
});

test("ring dashboard hides the token, survives a killed node, and marks stale data", async ({ page, context }) => {
  await page.goto(await cluster.proxy());
  await connected(page);
  await page.reload();
  const { origin } = new URL(page.url());
  expect(JSON.stringify(await context.storageState()) + page.url()).not.toContain(cluster.token);
  await go(page, "deployments/shop/web/shell");
  await button(page, "Connect").click();
  await shows(page, "Connected to");
  await go(page, "deployments/shop/proxied");
  await cluster.kill("node-1");
  await settled(cluster, "web", {});
  await apply(cluster, { proxied: { replicas: 0, placement: { constraints: ["zone==z3"] } } });
  await confirm(page, "Scale", "shop/proxied", "1");
  await shows(page, "1 of 1 ready");
  await cluster.kill("node-2");
  await shows(page, /Reconnecting….*1 of 1 ready/);
  await expect(button(page, "Scale shop/proxied")).toBeDisabled();
  await page.screenshot({ path: `${OUTPUT}/stale-1440.png`, caret: "initial" });
  await cluster.recover();
  await connected(page);
  expect(new URL(page.url()).origin).toBe(origin);
});
