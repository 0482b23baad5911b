import { expect, type Page } from "@playwright/test";
import type { Api } from "../src/api/types";
import { button, confirm, go, open, review, sharedCluster, shows, test } from "./support/browser";
import { eventually } from "./support/cluster";
import { enableIngress, server, visit } from "./support/servers";
import { apply, CHECKED, script, settled } from "./support/workloads";

const cluster = sharedCluster();
test.beforeAll(() => enableIngress(cluster));

const region = (page: Page, name: string) => page.getByRole("region", { name, exact: true });
const ended = (name: string, number: number, status: Api["ReleaseStatus"]) =>
  eventually(async () => expect(await cluster.api("GET", `/releases/shop/${name}/${number}`)).toMatchObject({ status }));

async function releaseStore(number: number) {
  const configs = { settings: { namespace: "shop", data: { "app.conf": `pool=${number}` } } };
  const specs = {
    schema: { kind: "job", ...script(`echo step ${number}`) },
    api: { ...CHECKED, labels: { build: `b${number}` } },
  };
  await apply(cluster, specs, { release: "store", configs }, `note=commit-${number}`);
  await ended("store", number, "succeeded");
}

test("a history shows differences, and a rollback does only what its dialog shows", async ({ page }) => {
  await releaseStore(1);
  await releaseStore(2);
  await open(page, cluster, "deployments/shop/api");
  await page.getByRole("link", { name: "store", exact: true }).click();
  await expect(region(page, "History")).toContainText(/Release 2.*commit-2.*admin.*Release 1.*commit-1/);
  await expect(region(page, "Differences of release 2")).toContainText(/labels\.build.*b1.*b2/);
  await expect(region(page, "Differences of release 2")).toContainText("Config settings");
  await review(page, "release");
  await page.getByRole("link", { name: "Release 1", exact: true }).click();
  await expect(region(page, "Differences of release 1")).toContainText(/Deployment api.*Added/);

  const dialog = page.locator("dialog");
  await button(page, "Roll back shop/store").click();
  await expect(dialog).toContainText(/From.*Release 2.*To.*Release 1.*b2.*b1/);
  await expect(dialog).toContainText(/Deployment schema.*Skipped/);
  await review(page, "release-rollback");
  await releaseStore(3);
  await button(page, "Roll back").click();
  await expect(dialog.getByRole("alert")).toContainText("The action failed");
  await button(page, "Cancel").click();

  await confirm(page, "Roll back to 1", "shop/store");
  await ended("store", 4, "succeeded");
  await settled(cluster, "api", { labels: { build: "b1" } });
  await go(page, "releases");
  await shows(page, /shop\/store.*4.*Succeeded.*Rollback to 1/);
  await review(page, "releases");
});

test("a release that ring has rolled back is a problem", async ({ page }) => {
  const manifest = { release: { name: "mailer", on_failure: "rollback" } };
  await apply(cluster, { sender: CHECKED }, manifest);
  await ended("mailer", 1, "succeeded");
  await apply(cluster, { sender: { ...CHECKED, ...script("exit 1"), restart: { max: 0 } } }, manifest);
  await open(page, cluster);
  await page.locator(".problem", { hasText: "Release shop/mailer number 2 has failed, and ring has restored number 1" }).click();
  await expect(region(page, "History")).toContainText(/Release 3.*Rollback to 1.*automatic.*Release 2.*Failed/);
});

test("a canary shows both error rates, and can be aborted and promoted", async ({ page }) => {
  const host = "pay.example.com";
  // ring itself must not abort the failing canary.
  const update = { canary: { weight: 0, max_error_rate: "100%" } };
  const release = async (status: number) =>
    apply(cluster, { pay: { ...(await server(host, status)), update } }, { release: "pay" });
  const first = await release(200);
  await ended("pay", 1, "succeeded");
  const failing = await release(500);
  await open(page, cluster);
  await page.getByRole("link", { name: "shop/pay has a canary that waits for promotion" }).click();
  await eventually(async () => {
    expect([await visit(cluster, host), await visit(cluster, host, { "Ring-Canary": failing })]).toEqual([200, 500]);
    expect(await region(page, "Canary").textContent()).toMatch(/New version[1-9][\d.]*%errors.*Old version0%errors/);
  });
  await review(page, "canary");
  await confirm(page, "Abort", "shop/pay");
  await settled(cluster, "pay", { id: first });

  await release(201);
  await go(page, "releases/shop/pay");
  await expect(region(page, "Canary of pay")).toContainText("Waits for promotion");
  await review(page, "release-canary");
  await confirm(page, "Abort", "shop/pay");
  await ended("pay", 3, "aborted");
  await settled(cluster, "pay", { id: first });

  const promoted = await release(202);
  await go(page, "deployments/shop/pay");
  await expect(region(page, "Canary")).toContainText("Waits for promotion");
  await confirm(page, "Promote", "shop/pay");
  await settled(cluster, "pay", { id: promoted, rollout: "completed" });
  await expect(region(page, "Canary")).toHaveCount(0);
});

test("a route shows its request rate, errors and latency", async ({ page }) => {
  const host = "broken.example.com";
  await apply(cluster, { broken: await server(host, 500) });
  await open(page, cluster, "traffic?q=broken");
  await eventually(async () => {
    expect(await visit(cluster, host)).toBe(500);
    expect(await region(page, "Routes").textContent()).toMatch(/\/s100%median [\d.]+ m?s/);
  });
  await review(page, "rates");
});
