/** @import { Locator, Page } from "@playwright/test" */
import { readFileSync } from "node:fs";
import { expect } from "@playwright/test";
import { exploring, highwater, test } from "./site.js";

/** @type {(within: Page | Locator, name: string) => Promise<void>} */
const click = (within, name) => within.getByRole("button", { name, exact: true }).click();

/** @type {(page: Page, at: number, of: number) => Promise<void>} */
const isAt = (page, at, of) => expect(page.locator(".position")).toHaveText(`Step ${at} of ${of}`);

/** @type {(page: Page, name: string) => Promise<string>} */
async function save(page, name) {
  const [download] = await Promise.all([page.waitForEvent("download"), click(page, name)]);
  const path = test.info().outputPath(download.suggestedFilename());
  await download.saveAs(path);
  return path;
}

const FIND = "Find the shortest way to a violation";

test("Figure 8 is played to the lost record, saved, and replayed by the command", async ({ page }) => {
  await page.goto("./");
  await page.getByRole("link", { name: "a committed record is lost" }).click();
  const flawed = page.getByRole("article", { name: "With A01" });
  const correct = page.getByRole("article", { name: "Correct rules" });
  for (let step = 1; step <= 32; step++) {
    await page.locator(".choices .next").click();
    await isAt(page, step, 32);
    expect(await page.locator(".verdict").allTextContents()).toEqual([
      step < 24 ? "✓ No violation" : "✗ Violation",
      "✓ No violation",
    ]);
    if (step !== 20) continue;
    await expect(flawed.locator(".committed")).toContainText(["x@1"]);
    await expect(correct.locator(".committed")).toHaveCount(0);
  }
  await expect(flawed.locator("span.record", { hasText: "x@1" })).toHaveCount(0);
  await expect(flawed.locator("del")).toContainText(["x@1"]);
  await expect(page.getByLabel("Explanation")).toContainText("kraft/commit/1");

  const scenario = await save(page, "Save scenario");
  expect(highwater("replay", scenario, "--target", "model", "--flaw", "A01")).toMatchObject({
    status: 1,
    stdout: expect.stringContaining("kraft/"),
  });
  expect(highwater("replay", scenario, "--target", "reference")).toMatchObject({ status: 0 });
  expect(readFileSync(await save(page, "Save diagram"), "utf8")).toContain("leader-completeness is violated");

  const trace = await save(page, "Save trace");
  await click(page, "Start over");
  await isAt(page, 0, 32);
  await page.getByLabel("Open a trace").setInputFiles(trace);
  await isAt(page, 32, 32);
  await expect(flawed).toContainText("leader-completeness is violated");
});

test("a run is played by hand, undone, scrubbed and shared", async ({ page }) => {
  await page.goto("./#model=kraft");
  const actions = page.locator(".choices").getByLabel("n1");
  const n1 = page.getByRole("article").getByLabel("n1");
  /** @param {string} hasText */
  const message = (hasText) => page.locator(".message", { hasText });
  await click(actions, "Time out");
  await click(message("n1 → n3"), "Lose");
  await expect(page.locator(".envelope")).toHaveCount(1);
  await page.locator(".envelope").click();
  await click(message("n2 → n1"), "Deliver");
  await click(actions, "Write");
  await expect(n1).toContainText(/leader.*x@1/);
  await click(actions, "Crash and restart");
  await expect(n1).toContainText("resigned");
  await click(page, "Undo");
  await isAt(page, 4, 4);
  await expect(page.locator(".verdict")).toHaveText("✓ No violation");
  await page.getByRole("slider").fill("1");
  await expect(n1).toContainText("candidate");

  await click(page, "Copy link");
  await expect(page.locator("#notice")).toContainText("Copied");
  const link = await page.evaluate(() => navigator.clipboard.readText());
  await page.goto("about:blank");
  await page.goto(link);
  await isAt(page, 1, 4);
  await expect(message("n1 → n3")).toContainText("lost");
});

test("a search can be cancelled, and finds a violation only with a rule off", async ({ page }) => {
  const result = page.getByLabel("Search", { exact: true }).getByRole("status");
  await page.goto("./#model=kraft&nodes=4");
  await click(page, FIND);
  await click(page, "Cancel the search");
  await expect(result).toContainText("proves nothing");

  await page.goto("./#model=zk-election&candidates=2&offers=2&storms=0");
  await click(page.locator(".choices").getByLabel("n1"), "Pause");
  await isAt(page, 1, 1);
  await click(page, FIND);
  await expect(result).toContainText("checked everything");
  await page.getByText("Switch a rule off").click();
  await page.getByRole("checkbox", { name: /^fence/ }).click();
  await expect(page.getByRole("article")).toHaveCount(2);
  await click(page, FIND);
  await click(page, "Jump to the violation");
  await expect(page.getByLabel("Without fence")).toContainText("mutual-exclusion is violated");
  await expect(page.getByLabel("Correct rules")).toContainText(/No violation.*Not possible here/);
});

test("bad links and traces give a message, and their text stays text", async ({ page }) => {
  const markup = "<img src=icon.svg id=markup>";
  const links = {
    "%%%": "names no model",
    [`model=${markup}`]: `no model ${markup}`,
    "model=kraft&steps=0123": "step 1 is not possible",
    "model=kraft&at=-1": "whole number",
    "model=kraft&nodes=99": "the nearest is",
    [`model=kraft&steps=${"0.".repeat(20_000)}`]: "longer than",
  };
  for (const [link, message] of Object.entries(links)) {
    await page.goto(`./#${link}`);
    await expect(page.getByRole("alert")).toContainText(message);
    await expect(page.getByText("Follow a story")).toBeVisible();
  }
  const input = page.getByLabel("Open a trace");
  await input.setInputFiles({ name: "large", mimeType: "", buffer: Buffer.alloc(4 * 2 ** 20 + 1) });
  await expect(page.getByRole("alert")).toContainText("larger than 4 MiB");
  await input.setInputFiles({ name: markup, mimeType: "", buffer: Buffer.from('{"states": [') });
  await expect(page.getByRole("alert")).toContainText(`${markup} cannot be opened`);
  await expect(page.locator("#markup")).toHaveCount(0);
});

test("a story is played by keyboard, in dark mode, at a phone's width", async ({ page }) => {
  await page.setViewportSize({ width: 340, height: 700 });
  await page.emulateMedia({ colorScheme: "dark" });
  await page.goto("./#story=unclean-election");
  await isAt(page, 0, 11);
  while ((await page.evaluate(() => document.activeElement?.textContent)) !== "Next step")
    await page.keyboard.press("Tab");
  for (let step = 1; step <= 11; step++) {
    await page.keyboard.press("Enter");
    await isAt(page, step, 11);
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(340);
  }
  await page.keyboard.press("ArrowLeft");
  await isAt(page, 10, 11);
  await expect(page.locator("body")).toHaveCSS("background-color", "rgb(15, 19, 24)");
});

test("the command's flags choose the page @served", async ({ page }) => {
  await exploring(["kraft", "--without", "log-check", "--nodes", "2"], async (url) => {
    await page.goto(url);
    await expect(page.getByLabel("Without log-check").locator(".node")).toHaveCount(2);
  });
  await exploring(["kraft", "--stateright"], async (url) => {
    await page.goto(`${url}#/steps/0/0`);
    await expect(page.locator("body")).toContainText("n2 receives from n1");
    await page.goto("about:blank");
  });
});
