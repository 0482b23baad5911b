import { writeFileSync } from "node:fs";
import type { Writable } from "node:stream";
import { expect, type Page } from "@playwright/test";
import type { Api } from "../src/api/types";
import { button, confirm, connected, go, review, sharedCluster, shows, test } from "./support/browser";
import { eventually } from "./support/cluster";
import { CANCELLED, CLIENT_SECRET, Issuer, PEOPLE, type Person } from "./support/issuer";
import { apply } from "./support/workloads";

const SHOP = "--claim groups=shop-devs -s deployments:write -n shop";
const ANN = PEOPLE.ann.email;
const headers = { "X-Ring-Dashboard": "1" };
const cluster = sharedCluster();
const issuer = new Issuer();
const dashboard = `${cluster.url()}/ui/`;

function trust(name: string, flags: string) {
  const client = [
    "--client-id",
    "dashboard",
    "--client-secret-file",
    `${cluster.directory}/secret`,
    "--dashboard-url",
    dashboard,
  ];
  const args = ["trust", "create", name, "--issuer", issuer.url, ...client, ...flags.split(" ")];
  return cluster.client("admin", args, cluster.token);
}

test.beforeAll(async () => {
  await issuer.start(dashboard);
  writeFileSync(`${cluster.directory}/secret`, `${CLIENT_SECRET}\n`);
  await trust("devs", SHOP);
  await cluster.client("admin", `trust create cli --issuer ${issuer.url} --client-id cli ${SHOP}`.split(" "), cluster.token);
  await apply(cluster, { web: { replicas: 0 }, ledger: { namespace: "bank", replicas: 0 } });
});
test.afterAll(() => issuer.stop());

async function signOn(page: Page, rule: string, choice: Person | "Cancel", hash = "") {
  await page.goto(dashboard + hash);
  await button(page, `Log in with ${rule}`).click();
  await button(page, choice).click();
}

const storedValues = (page: Page) => page.evaluate(() => sessionStorage.length + localStorage.length);

test("a member of the group gets the wanted page and the rights of one namespace", async ({ page }) => {
  const denied: string[] = [];
  page.on("response", (response) => response.status() === 403 && denied.push(response.url()));
  await signOn(page, "devs", "ann", "#/deployments?q=e");
  await shows(page, "shop/web");
  await expect(page).toHaveURL(`${dashboard}#/deployments?q=e`);
  await expect(page.locator("main")).not.toContainText("ledger");
  await expect(page.locator(".account")).toContainText(`devs:${ANN}`);
  expect(issuer.idTokens.at(-1)).not.toHaveProperty("groups");
  expect(await storedValues(page)).toBe(0);
  const { entries } = await (await page.context().newCDPSession(page)).send("Page.getNavigationHistory");
  expect(entries.filter(({ url }) => /[?&]code=/.test(url))).toEqual([]);

  await cluster.api("PUT", "/namespaces/shop/security", { level: "privileged" });
  const release = (namespace: string) => {
    const api = { name: "api", namespace, runtime: "process", command: ["true"], replicas: 0 };
    return page.request.post(`${cluster.url()}/deployments`, { headers, data: { release: "store", deployments: { api } } });
  };
  expect((await release("bank")).status()).toBe(403);
  await expect(await release("shop")).toBeOK();
  await go(page, "deployments/shop/web");
  await confirm(page, "Scale", "shop/web", "0");
  for (const [path, text] of Object.entries({
    now: "No current problems",
    jobs: "No schedules",
    traffic: "No routes",
    nodes: "This view needs nodes:read",
    access: "This view needs tokens:read",
    "releases/shop/store": `devs:${ANN}`,
  })) {
    await go(page, path);
    await shows(page, text);
  }
  await review(page, "sso-release", false);
  expect(denied).toEqual([]);
});

test("a person outside the group is rejected, and only the audit log names the reason", async ({ page }) => {
  await signOn(page, "devs", "bob");
  await shows(page, "The login failed");
  await expect(page.locator("main")).not.toContainText("shop-devs");
  expect(await page.context().cookies(dashboard)).toEqual([]);
  await eventually(async () =>
    expect(await cluster.api("GET", "/cluster/audit?outcome=refused")).toContainEqual(
      expect.objectContaining({ action: "trust.login", message: expect.stringContaining("groups") }),
    ),
  );
});

test("a cancelled login shows the error of the issuer as text, and a wrong state does not", async ({ page }) => {
  await signOn(page, "devs", "Cancel", "#/jobs");
  await shows(page, `access_denied: ${CANCELLED}`);
  await expect(page).toHaveURL(`${dashboard}#/jobs`);
  expect(await storedValues(page)).toBe(0);
  await expect(page.getByRole("button", { name: "Log in with" })).toHaveText(["Log in with devs"]);
  await review(page, "sso-login", false);

  await button(page, "Log in with devs").click();
  await expect(button(page, "ann")).toBeVisible();
  const posts: string[] = [];
  page.on("request", (request) => request.method() === "POST" && posts.push(request.url()));
  for (const query of ["code=abc&state=wrong", "error=foreign"]) {
    await page.goto(`${dashboard}?${query}`);
    await shows(page, "This tab did not start this login");
    await expect(page).toHaveURL(dashboard);
  }
  expect(posts).toEqual([]);
});

test("another origin links to the login, logout revokes the token, and a redirect works once", async ({ page }) => {
  await page.goto(`${cluster.url(2)}/ui/#/jobs`);
  await page.getByRole("link", { name: `Log in with devs at ${cluster.url()}` }).click();
  await button(page, "Log in with devs").click();
  const redirect = page.waitForRequest(/[?&]code=/);
  const login = page.waitForRequest(`${cluster.url()}/session`);
  await button(page, "ann").click();
  await connected(page);
  await expect(page).toHaveURL(`${dashboard}#/jobs`);
  const bearer = { Authorization: `Bearer ${(await login).postDataJSON().token}` };
  const status = async () => (await fetch(`${cluster.url()}/deployments`, { headers: bearer })).status;
  expect(await status()).toBe(200);
  await button(page, "Log out").click();
  await shows(page, "Log in with devs");
  await expect(page.locator(".notice")).toHaveCount(0);
  expect(await status()).toBe(401);
  await page.goto((await redirect).url());
  await shows(page, "has already used it");
});

test("the scope admin cannot change tokens, and deleting the rule ends the session", async ({ page }) => {
  await trust("admins", "--claim groups=staff -s admin");
  await cluster.api("POST", "/tokens", { name: "wall", scopes: ["deployments:read"] });
  await signOn(page, "admins", "ann", "#/access");
  await expect(page.getByRole("region", { name: "Trust rules" })).toContainText(/devs.*groups=shop-devs.*deployments:write/);
  await shows(page, "Read-only: changes need a local administrator");
  await review(page, "sso-rules", false);
  await expect(page.getByRole("button", { name: "Revoke" })).toHaveCount(0);
  await go(page, "access/audit");
  await shows(page, `admins:${ANN}`);
  await review(page, "sso-audit", false);
  await cluster.api("DELETE", "/trust-rules/admins");
  await shows(page, /Your session has ended.*Log in with devs/);
  await expect(button(page, "Log in with admins")).toHaveCount(0);
  await expect(page).toHaveURL(`${dashboard}#/access/audit`);
});

/** Runs `ring login`, lets `complete` use the printed URL, and checks the rights of the stored token. */
async function commandLogin(user: string, complete: (url: string, stdin: Writable | null) => Promise<void>) {
  const login = cluster.client(user, "login --trust cli --no-browser --callback http://127.0.0.1:0/callback".split(" "));
  const printed = new Promise<string>((resolve) => {
    let output = "";
    login.child.stderr?.on("data", (chunk) => {
      output += chunk;
      const url = output.match(/http\S+\/auth\?\S+(?=\s)/);
      if (url) resolve(url[0]);
    });
  });
  await Promise.all([login, printed.then((url) => complete(url, login.child.stdin))]);
  const { stdout } = await cluster.client(user, ["deployment", "list"]);
  expect(stdout).toContain("web");
  expect(stdout).not.toContain("ledger");
}

test("the browser completes ring login", ({ page }) =>
  commandLogin("laptop", async (url) => {
    await page.goto(url);
    await button(page, "ann").click();
    await expect(page.locator("body")).toContainText(/close/i);
  }));

test("a pasted URL completes ring login", ({ request }) =>
  commandLogin("remote", async (url, stdin) => {
    // A browser on another host cannot reach the callback, so the test does not follow the last redirect.
    const chosen = await request.post((await request.get(url)).url(), { form: { person: "ann" }, maxRedirects: 0 });
    const resumed = await request.get(chosen.headers().location ?? "", { maxRedirects: 0 });
    stdin?.write(`${resumed.headers().location}\n`);
  }));

test("ring dashboard names the commands for a new login after its token has ended", async ({ page }) => {
  const { id, token } = await cluster.api<Api["Token"]>("POST", "/tokens", { name: "proxy", scopes: ["deployments:read"] });
  await page.goto(await cluster.proxy(token ?? ""));
  await connected(page);
  await cluster.api("DELETE", `/tokens/${id}`);
  await shows(page, "Run ring login, then ring dashboard again");
  await expect(page.getByRole("button")).toHaveCount(0);
});

// This test is the last one, because it stops the issuer.
test("the local administrator logs in without the issuer, and without the list of login methods", async ({ page }) => {
  const logIn = async () => {
    await page.getByLabel("User name").fill("admin");
    await page.getByLabel("Password").fill(cluster.password);
    await expect(page.locator(".notice")).toHaveCount(0);
    await button(page, "Log in").click();
    await connected(page);
  };
  await issuer.stop();
  await page.goto(dashboard);
  await shows(page, "Log in with devs");
  await logIn();
  await page.route("**/login/oidc", (route) => route.fulfill({ status: 500 }));
  await Promise.all([page.waitForResponse("**/login/oidc"), button(page, "Log out").click()]);
  await expect(button(page, "Log in with devs")).toHaveCount(0);
  await logIn();
});
