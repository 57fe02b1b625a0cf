// Starts the page, and opens what the link or a file names.

/** @import { Position, Site } from "./types.js" */
import { attempt, byId, fill } from "./dom.js";
import { Engine } from "./engine.js";
import { home } from "./home.js";
import { read, startOf } from "./link.js";
import { handleKey, mount } from "./play.js";
import { Session } from "./session.js";

const TRACE_MIB_MAX = 4;

await attempt("The playground cannot start", async () => {
  /** @type {Site} */
  const site = await (await fetch("site.json")).json();
  const engine = new Engine(site.engine);
  const catalogue = await engine.ask("catalogue", {});
  /** @type {Session | undefined} */
  let session;
  let opening = new AbortController();

  /** @param {Position | null} position */
  async function open(position) {
    session?.stop();
    opening.abort();
    opening = new AbortController();
    if (position) {
      const view = await engine.ask("view", { run: position.run, at: position.at }, opening.signal);
      session?.stop();
      session = new Session(engine, catalogue, position, view);
      mount(byId("main"), session);
    } else {
      session = undefined;
      fill(byId("main"), home(catalogue));
    }
    scrollTo(0, 0);
  }

  function linked() {
    if (location.hash === "") return site.setup && startOf({ setup: site.setup, start: 0, steps: [] });
    return location.hash === "#home" ? null : read(location.hash, catalogue.guides);
  }

  async function route() {
    if (!(await attempt("This link cannot be opened", () => open(linked())))) await open(null);
  }

  const input = /** @type {HTMLInputElement} */ (byId("trace"));
  input.addEventListener("change", () => {
    const file = input.files?.[0];
    if (!file) return;
    input.value = "";
    attempt(`${file.name} cannot be opened`, async () => {
      if (file.size > TRACE_MIB_MAX * 2 ** 20) throw new Error(`it is larger than ${TRACE_MIB_MAX} MiB`);
      const run = await engine.ask("import", { text: await file.text() });
      history.pushState(null, "");
      await open({ ...startOf(run), at: run.steps.length });
    });
  });
  addEventListener("hashchange", route);
  addEventListener("keydown", (event) => session && handleKey(session, event));
  await route();
});
