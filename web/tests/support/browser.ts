import { existsSync, readFileSync } from "node:fs";
import { AxeBuilder } from "@axe-core/playwright";
import { test as base, expect, type Page } from "@playwright/test";
import { Cluster, OUTPUT, ROOT } from "./cluster";

/** Serves the current build with the headers of the server, so a change of the page needs no new program. */
async function serveLocalFiles(page: Page) {
  const dist = `${ROOT}/crates/ring/dashboard`;
  await page.context().grantPermissions(["local-network-access"]);
  await page.route("**/ui/assets/*", (route) => {
    const path = dist + route.request().url().split("/ui")[1];
    // Playwright does not intercept the target of a redirect, so that page uses the embedded files.
    return existsSync(path) ? route.fulfill({ path }) : route.continue();
  });
  await page.route("**/ui/", async (route) => {
    const response = await route.fetch();
    const nonce = response.headers()["content-security-policy"]?.match(/'nonce-(.+?)'/)?.[1] ?? "";
    await route.fulfill({ response, body: readFileSync(`${dist}/index.html`, "utf8").replaceAll("__NONCE__", nonce) });
  });
}

/** Each test fails after a script error, a violation of the Content-Security-Policy, or a foreign request. */
export const test = base.extend({
  page: async ({ page }, use) => {
    const violations: string[] = [];
    page.on("pageerror", (error) => violations.push(String(error.stack)));
    page.on("request", (request) => /^(blob:)?http:\/\/127\.[\d.]+:/.test(request.url()) || violations.push(request.url()));
    await page.addInitScript(() =>
      addEventListener("securitypolicyviolation", (event) =>
        reportError(new Error(`${event.violatedDirective}: ${event.blockedURI}`)),
      ),
    );
    if (process.env.RING_LOCAL_DASHBOARD) await serveLocalFiles(page);
    await use(page);
    expect(violations).toEqual([]);
  },
});

/** A cluster for the tests of one file. */
export function sharedCluster(): Cluster {
  const cluster = new Cluster();
  test.beforeAll(() => cluster.start());
  test.afterAll(() => cluster.stop());
  return cluster;
}

export const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
export const shows = (page: Page, text: string | RegExp) => expect(page.locator("main")).toContainText(text);
export const connected = (page: Page) => expect(page.locator(".brand")).toContainText("Live");
export const go = (page: Page, path: string) => page.evaluate((hash) => location.assign(hash), `#/${path}`);

export async function open(page: Page, cluster: Cluster, path = "", data: object = { token: cluster.token }) {
  await expect(await page.request.post(`${cluster.url()}/session`, { data, headers: { "X-Ring-Dashboard": "1" } })).toBeOK();
  await page.goto(`${cluster.url()}/ui/#/${path}`);
  await connected(page);
}

export async function confirm(page: Page, action: string, subject: string, value?: string) {
  await button(page, `${action} ${subject}`).click();
  if (value) await page.locator("dialog input").fill(value);
  await button(page, action).click();
  await expect(page.locator("dialog")).toHaveCount(0);
}

/** Checks the layout and takes screenshots: light at 1440 pixels and dark at 390. `axe` also checks the accessibility of both. */
export async function review(page: Page, name: string, axe = true) {
  await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
  for (const [width, colorScheme] of [
    [390, "dark"],
    [1440, "light"],
  ] as const) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme });
    await expect(page.locator("html")).toHaveCSS("color-scheme", colorScheme);
    await page.screenshot({ path: `${OUTPUT}/${name}-${width}.png`, caret: "initial" });
    const wide = await page.evaluate(
      () => [...document.querySelectorAll("html, .card")].filter((box) => box.scrollWidth > box.clientWidth).length,
    );
    expect.soft(wide, `horizontal overflow of ${name} at ${width}`).toBe(0);
    if (!axe) continue;
    const { violations } = await new AxeBuilder({ page })
      .setLegacyMode()
      .options({ preload: false, resultTypes: ["violations"] })
      .analyze();
    expect
      .soft(
        violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html} ${nodes[0]?.failureSummary}`),
        `${name}, ${colorScheme}`,
      )
      .toEqual([]);
  }
}
