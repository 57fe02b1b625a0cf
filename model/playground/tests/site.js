// Serves the page for the tests: with the command, or from the files of the static site.

/** @import { TestType, PlaywrightTestArgs, PlaywrightTestOptions, PlaywrightWorkerArgs } from "@playwright/test" */
import { spawn, spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { test as base, expect } from "@playwright/test";

const HIGHWATER = process.env.HIGHWATER ?? "highwater";

/** @param {string[]} words */
export const highwater = (...words) => spawnSync(HIGHWATER, words, { encoding: "utf8" });

/**
 * Runs a server that prints its address, for as long as `use` takes.
 * @param {string} program
 * @param {string[]} words
 * @param {(url: string) => Promise<void>} use
 */
async function serving(program, words, use) {
  const server = spawn(program, words);
  try {
    let output = "";
    const url = await new Promise((resolve, reject) => {
      for (const stream of [server.stdout, server.stderr]) {
        stream.on("data", (text) => {
          output += text;
          const found = /http:\/\/127\.0\.0\.1:\d+(?=\D)/.exec(output);
          if (found) resolve(`${found[0]}/`);
        });
      }
      server.on("error", reject).on("close", () => reject(new Error(output)));
    });
    await use(url);
  } finally {
    server.kill();
  }
}

/** @type {(words: string[], use: (url: string) => Promise<void>) => Promise<void>} */
export const exploring = (words, use) => serving(HIGHWATER, ["explore", ...words, "--address", "127.0.0.1:0"], use);

/** @type {TestType<PlaywrightTestArgs & PlaywrightTestOptions, PlaywrightWorkerArgs>} */
export const test = base.extend({
  baseURL: async ({ browser: _ }, use, { project }) => {
    if (project.name === "served") return exploring([], use);
    // Below the root, as on GitHub Pages.
    const parent = fileURLToPath(new URL("../../../target", import.meta.url));
    await serving("python3", ["-um", "http.server", "0", "-b", "127.0.0.1", "-d", parent], (url) => use(`${url}site/`));
  },
  page: async ({ page }, use) => {
    await use(page);
    expect(await page.pageErrors()).toEqual([]);
  },
});
