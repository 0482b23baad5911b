import { defineConfig } from "@playwright/test";

export default defineConfig({
  testDir: "tests",
  outputDir: "../target/dashboard/results",
  // Each file has its own cluster, and its tests mostly wait.
  workers: 2,
  forbidOnly: true,
  reporter: "list",
  timeout: 180_000,
  expect: { timeout: 45_000 },
  use: {
    launchOptions: {
      executablePath: process.env.RING_CHROMIUM ?? "/usr/bin/chromium",
      args: ["--disable-gpu", "--disable-lcd-text", "--font-render-hinting=none"],
    },
    viewport: { width: 1440, height: 900 },
    actionTimeout: 45_000,
    timezoneId: "UTC",
    locale: "en-GB",
    screenshot: "only-on-failure",
  },
  projects: [
    { name: "acceptance", testMatch: "*.spec.ts" },
    { name: "figures", testMatch: "figures.ts" },
  ],
});
