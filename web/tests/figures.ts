import { readdirSync, readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import type { Page } from "@playwright/test";
import { open, sharedCluster, test } from "./support/browser";
import { ROOT } from "./support/cluster";
import { addExamples, addIdle, settled } from "./support/workloads";

const cluster = sharedCluster();

/** Milliseconds until the text is painted: since the change to `path`, or since the page load. */
function timeUntil(page: Page, text: string, path?: string) {
  return page.evaluate(
    async ({ text, path }) => {
      const start = path ? performance.now() : 0;
      if (path) location.hash = `/${path}`;
      while (!document.querySelector("main")?.textContent?.includes(text)) await new Promise(requestAnimationFrame);
      await new Promise(requestAnimationFrame);
      return Math.round(performance.now() - start);
    },
    { text, path },
  );
}

/** Prints Markdown, which scripts/figures copies to the documentation. */
function printTable(headings: string[], rows: string[][]) {
  const lines = [headings, headings.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`);
  console.log(`\n${lines.join("\n")}\n`);
}

test("page sizes and load times", async ({ page, context }) => {
  test.setTimeout(600_000);
  const dist = `${ROOT}/crates/ring/dashboard`;
  const files = ["index.html", ...readdirSync(`${dist}/assets`).map((name) => `assets/${name}`)];
  const sizes = files.map((file) => {
    const content = readFileSync(`${dist}/${file}`);
    return [file, ...[content, gzipSync(content)].map(({ length }) => `${(length / 1000).toFixed(1)} KB`)];
  });
  printTable(["file", "size", "compressed"], sizes);
  await addExamples(cluster);
  await open(page, cluster);
  const browser = await context.newCDPSession(page);
  const results: string[][] = [];
  for (const [from, size] of [
    [5, 5],
    [5, 5000],
    [5000, 10_000],
  ] as const) {
    await addIdle(cluster, from, size);
    await settled(cluster, size > 5 ? `service-${size - 1}` : "storefront", { status: "running" });
    const times: Record<"load" | "list" | "search" | "details", number[]> = { load: [], list: [], search: [], details: [] };
    for (let round = 0; round < 5; round++) {
      await page.goto("about:blank");
      await browser.send("Network.clearBrowserCache");
      await page.goto(`${cluster.url()}/ui/`, { waitUntil: "commit" });
      times.load.push(await timeUntil(page, "shop/migrate failed"));
      times.list.push(await timeUntil(page, "deployments in", "deployments"));
      times.search.push(await timeUntil(page, "No matches", "deployments?q=absent"));
      times.details.push(await timeUntil(page, "Rollout timeline", "deployments/shop/storefront"));
    }
    results.push([`${size}`, ...Object.values(times).map((values) => `${values.sort((a, b) => a - b)[2]} ms`)]);
  }
  printTable(["deployments", "first screen", "list", "search", "one deployment"], results);
});
