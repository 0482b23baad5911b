import { expect, type Page } from "@playwright/test";
import { button, go, open, review, sharedCluster, shows, test } from "./support/browser";
import { addExamples, addIdle } from "./support/workloads";

const cluster = sharedCluster();
let examples: Promise<void> | undefined;

/** The expected text with 0, 5 and 5,000 deployments. The last one also applies to larger clusters. */
const SCREENS: [name: string, path: string, ...texts: string[]][] = [
  ["now", "now", "No current problems", "shop/migrate failed with exit code 3.", "100 problems: worker down."],
  ["deployments", "deployments", "No deployments yet", "5 deployments in 1 namespace", "1–25 of 5,000"],
  ["deployment", "deployments/shop/storefront", "Deployment not found", "Rollout timeline"],
  ["usage", "deployments/shop/storefront", "Deployment not found", "Memory peak"],
  ["releases", "releases", "No releases yet"],
  ["search", "logs/search", "Search current and old output"],
  ["sources", "logs", "No deployments yet", "shop/migrate"],
  ["logs", "deployments/shop/storefront/logs", "Deployment not found", "GET /products/"],
  ["jobs", "jobs", "No schedules yet", "Last runs", "1–8 of 100"],
  ["nodes", "nodes", "3 of 3 nodes ready", "storefront ×"],
  ["node", "nodes/node-2", "No instances", "Usage in the last hourCPU"],
  ["volumes", "volumes", "No volumes yet", "shop/index"],
  ["volume", "volumes/shop/index", "Volume not found", "Used bysearch"],
  ["routes", "traffic", "No routes yet", "shop.example.com"],
  ["certificates", "traffic/certificates", "No certificates yet", "in 60 days"],
  ["services", "traffic/services", "No services yet", "shop/storefront"],
  ["tunnels", "traffic/tunnels", "No tunnels"],
  ["tokens", "access", "No API tokens yet", "ci-deploy"],
  ["audit", "access/audit", "admin"],
  ["webhooks", "access/webhooks", "No webhooks yet", "deployment.scaled"],
  ["secrets", "access/secrets", "No secrets yet", "shop-tls"],
];

async function visitAll(page: Page, size: number) {
  await open(page, cluster);
  for (const [name, path, ...texts] of SCREENS) {
    await go(page, path);
    await shows(page, String(texts[[0, 5, 5000].indexOf(size)] ?? texts.at(-1)));
    await review(page, `${name}-${size}`, size === 5 || name === "now");
    await expect(page.locator("main")).not.toContainText(/Cannot load|undefined|NaN|PRIVATE KEY/);
    expect(await page.locator("*").count(), `elements of ${name}`).toBeLessThan(1500);
  }
}

test("all screens with 0 deployments", ({ page }) => visitAll(page, 0));

test("all screens with 5 deployments", async ({ page }) => {
  examples ??= addExamples(cluster);
  await examples;
  await visitAll(page, 5);
});

test("all screens with 5,000 deployments", async ({ page }) => {
  await (examples ?? addExamples(cluster));
  await addIdle(cluster, 5, 5000);
  const paths: string[] = [];
  page.on("request", (request) => paths.push(new URL(request.url()).pathname));
  await visitAll(page, 5000);
  await go(page, "now");
  await page.locator("summary").click();
  await expect(page.locator("details a:visible")).toHaveCount(10);
  await go(page, "deployments");
  await button(page, "Next").click();
  await shows(page, "26–50 of 5,000");
  await page.getByLabel("Kind").selectOption("schedule");
  await shows(page, "1–25 of 100");
  await page.getByRole("searchbox").fill("service-4951");
  await expect(page.locator("tbody tr")).toHaveCount(1);
  expect(paths.filter((path) => path === "/deployments" || path === "/schedules")).toEqual([]);
});
