// A position as the fragment of a URL, such as #model=kraft&flaw=A01&epochs=4. The names are those of the command's flags.

/** @import { Guide, Position, Run } from "./types.js" */

const LENGTH_MAX = 32_000;
/** Any other key is a bound. */
const KEYS = ["model", "flaw", "without", "control", "granularity", "from", "story", "start", "at", "lost", "steps"];

/** @type {(run: Run) => Position} */
export const startOf = (run) => ({ run, at: 0, story: null, lost: [] });

/** @param {Position} position */
export function write({ run, at, story, lost }) {
  const { bounds, without, ...names } = run.setup;
  const values = {
    story,
    ...names,
    without: without.join("."),
    ...bounds,
    start: run.start || null,
    at,
    steps: run.steps.join("."),
  };
  const link = new URLSearchParams();
  for (const [key, value] of Object.entries(values)) {
    if (value !== null && value !== "") link.set(key, String(value));
  }
  for (const message of lost) link.append("lost", `${message.at}.${message.key}`);
  return `#${link}`;
}

/**
 * Checks only the form. The engine checks the names, the bounds and the steps.
 * @param {string} fragment
 * @param {Guide[]} guides
 * @returns {Position}
 */
export function read(fragment, guides) {
  if (fragment.length > LENGTH_MAX) throw new Error(`it is longer than ${LENGTH_MAX} characters`);
  const link = new URLSearchParams(fragment.slice(1));
  const [model, story] = [link.get("model"), link.get("story")];
  const guide = guides.find(({ id }) => id === story);
  if (story !== null && !guide) throw new Error(`there is no story ${story}`);
  const at = number("at", link.get("at") ?? "0");
  if (model === null && guide) return { ...startOf(guide.run), story, at };
  if (model === null) throw new Error("it names no model");
  const bounds = [...link].filter(([key]) => !KEYS.includes(key)).map(([key, value]) => [key, number(key, value)]);
  const setup = {
    model,
    flaw: link.get("flaw"),
    without: link.getAll("without").flatMap((rules) => rules.split(".")),
    control: link.get("control"),
    bounds: Object.fromEntries(bounds),
    granularity: link.get("granularity"),
    from: link.get("from"),
  };
  const lost = link.getAll("lost").map((text) => {
    const [when = "", ...key] = text.split(".");
    return { at: number("lost", when), key: key.join(".") };
  });
  const start = number("start", link.get("start") ?? "0");
  return { run: { setup, start, steps: link.get("steps")?.split(".") ?? [] }, at, story, lost };
}

/**
 * @param {string} key
 * @param {string} text
 */
function number(key, text) {
  if (!/^\d{1,6}$/.test(text)) throw new Error(`${key} must be a small whole number, not "${text}"`);
  return Number(text);
}
