// The run that is being played, and everything that changes it.

/** @import { Engine } from "./engine.js" */
/** @import { Catalogue, Choice, Format, InFlight, Position, Searched, Setup, View } from "./types.js" */
import { attempt, count, h, tell } from "./dom.js";
import { startOf } from "./link.js";
import { keyOf, messageOf } from "./messages.js";

const STEP_MS = 1000;

export class Session {
  /** @type {Position[]} */
  history = [];
  /** @type {Searched | "running" | "cancelled" | null} */
  search = null;
  /** The property to search for; empty for any. */
  property = "";
  /** @type {number | null} The step at which playing stops. */
  playsUntil = null;
  /** Called after each change. */
  draw = () => {};
  #engine;
  #work = new AbortController();

  /**
   * @param {Engine} engine
   * @param {Catalogue} catalogue
   * @param {Position} position
   * @param {View} view
   */
  constructor(engine, catalogue, position, view) {
    const model = catalogue.models.find(({ name }) => name === view.run.setup.model);
    if (!model) throw new Error(`there is no model ${view.run.setup.model}`);
    this.#engine = engine;
    this.model = model;
    this.guide = catalogue.guides.find(({ id, run }) => id === position.story && run.setup.model === model.name);
    this.position = { ...position, run: view.run };
    this.view = view;
    this.property = view.properties.find((name) => name === this.flaw?.property) ?? "";
  }

  get flaw() {
    return this.model.flaws.find(({ id }) => id === this.position.run.setup.flaw);
  }

  /** The run up to the step that is shown. */
  get past() {
    const { run, at } = this.position;
    return { ...run, steps: run.steps.slice(0, at) };
  }

  /** Ends playing, searching, and any change that has not been drawn yet. */
  stop() {
    this.#work.abort();
    this.#work = new AbortController();
    this.playsUntil = null;
    if (this.search === "running") this.search = "cancelled";
  }

  cancel() {
    this.stop();
    this.draw();
  }

  /**
   * Runs `work` in place of whatever is under way.
   * @param {string} failure
   * @param {(signal: AbortSignal) => Promise<unknown>} work
   */
  async #begin(failure, work) {
    this.stop();
    const { signal } = this.#work;
    await attempt(failure, () => work(signal));
    if (!signal.aborted) this.cancel();
  }

  /**
   * @param {Position} position
   * @param {AbortSignal} signal
   * @param {Position[]} history
   */
  async #load(position, signal, history = [...this.history, this.position]) {
    this.view = await this.#engine.ask("view", { run: position.run, at: position.at }, signal);
    this.position = { ...position, run: this.view.run };
    this.history = history;
    this.search = null;
    if (!this.view.properties.includes(this.property)) this.property = "";
  }

  /**
   * @param {Position} position
   * @param {Position[]} [history]
   */
  go(position, history) {
    return this.#begin("That cannot be shown", (signal) => this.#load(position, signal, history));
  }

  /** @param {number} at */
  seek(at) {
    if (at >= 0 && at <= this.position.run.steps.length) this.go({ ...this.position, at }, this.history);
  }

  undo() {
    const previous = this.history.at(-1);
    if (previous) this.go(previous, this.history.slice(0, -1));
  }

  /**
   * Takes a step. Unless it is the next one of the timeline, it replaces the rest.
   * @param {Choice} choice
   */
  take(choice) {
    const { run, at, story } = this.position;
    const steps = run.steps[at] === choice.id ? run.steps : [...this.past.steps, choice.id];
    const message = messageOf(choice);
    const lost = this.position.lost.filter(
      (loss) => (steps === run.steps || loss.at <= at) && loss.key !== (message && keyOf(message)),
    );
    this.go({ run: { ...run, steps }, at: at + 1, story, lost });
  }

  /** @param {InFlight} message */
  markLost(message) {
    const { lost, at } = this.position;
    this.go({ ...this.position, lost: [...lost, { at, key: message.key }] });
  }

  /** @param {number} until */
  play(until) {
    this.#begin("That cannot be shown", async (signal) => {
      this.playsUntil = until;
      while (this.position.at < until) {
        await this.#load({ ...this.position, at: this.position.at + 1 }, signal, this.history);
        if (this.position.at === until) break;
        this.draw();
        await new Promise((resolve) => setTimeout(resolve, STEP_MS));
        signal.throwIfAborted();
      }
    });
  }

  /**
   * Changes rules or bounds, and keeps the steps that are still possible.
   * @param {Partial<Setup>} change
   */
  configure(change) {
    const { run, at, story } = this.position;
    this.#begin("That setting is not possible", async (signal) => {
      const other = await this.#engine.ask("follow", { run, setup: { ...run.setup, ...change } }, signal);
      await this.#load(
        { ...startOf(other.run), story, at: at - other.skipped.filter((step) => step <= at).length },
        signal,
      );
      if (other.skipped.length > 0)
        tell(
          "notice",
          `Dropped ${count(other.skipped.length, "step")} that cannot happen with this setting. Undo restores the run.`,
        );
    });
  }

  /** Searches from the step that is shown. What it finds becomes the rest of the timeline. */
  findViolation() {
    this.#begin("The search failed", async (signal) => {
      this.search = "running";
      this.draw();
      const found = await this.#engine.ask("search", { run: this.past, property: this.property || null }, signal);
      if (found.verdict === "violated") await this.#load({ ...this.position, run: found.run, lost: [] }, signal);
      this.search = found;
    });
  }

  /**
   * Downloads the whole timeline.
   * @param {Format} format
   */
  save(format) {
    attempt("This run cannot be saved", async () => {
      const { run } = this.position;
      const text = await this.#engine.ask("export", { run, format });
      const name = `${this.guide?.id ?? run.setup.model}.${format === "itf" ? "itf.json" : format}`;
      const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
      h("a", { href, download: name }).click();
      URL.revokeObjectURL(href);
      // The reference has no candidates for the election recipe.
      const target = run.setup.model === "zk-election" ? "model" : "reference";
      if (format === "scenario") tell("notice", `Replay it with: highwater replay ${name} --target ${target}`);
    });
  }
}
