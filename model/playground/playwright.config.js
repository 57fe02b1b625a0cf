// Run by .ci/playground, which sets CHROMIUM and HIGHWATER.

import { defineConfig } from "@playwright/test";

export default defineConfig({
  testDir: "tests",
  outputDir: "../../target/playground/results",
  workers: 1,
  reporter: "list",
  // These only end a test that hangs. A loaded machine must not reach them.
  timeout: 600_000,
  expect: { timeout: 120_000 },
  projects: [{ name: "served" }, { name: "static", grepInvert: /@served/ }],
  use: {
    launchOptions: { executablePath: process.env.CHROMIUM, args: ["--disable-gpu", "--disable-quic"] },
    contextOptions: { reducedMotion: "reduce" },
    permissions: ["clipboard-read", "clipboard-write"],
  },
});
