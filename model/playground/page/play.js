// The page of a run: its layout, its toolbar, the search and the keys.

/** @import { Session } from "./session.js" */
import { boards, legend } from "./board.js";
import { choices } from "./choices.js";
import { attempt, button, byId, capitalised, count, fill, h, redraw, select, tell } from "./dom.js";
import { guide } from "./guide.js";
import { startOf, write } from "./link.js";
import { settings } from "./settings.js";
import { stepList, timeline } from "./timeline.js";

/**
 * @param {HTMLElement} root
 * @param {Session} session
 */
export function mount(root, session) {
  const scrubber = timeline(session);
  const updates = [scrubber.update];
  /** @type {(label: string, name: string, contents: (session: Session) => import("./dom.js").Child[]) => HTMLElement} */
  const region = (label, name, contents) => {
    const element = h("section", { class: name, "aria-label": label, tabindex: -1 });
    updates.push(() => fill(element, contents(session)));
    return element;
  };
  fill(
    root,
    region("Run", "heading", heading),
    h(
      "div",
      { class: "play" },
      h(
        "div",
        { class: "stack" },
        region("Story", "panel guide", guide),
        scrubber.element,
        region("Nodes", "boards", boards),
        region("Reference", "panel reference", () => [stepList(session), legend(session.view)]),
      ),
      h(
        "div",
        { class: "stack" },
        region("Explanation", "panel explanation", explanation),
        region("What happens next", "panel stack choices", choices),
        region("Search", "panel stack", search),
        region("Settings", "panel", settings),
      ),
    ),
  );
  session.draw = () => {
    redraw(() => {
      for (const update of updates) update();
    });
    const { sentences, violated } = session.view.board;
    fill(byId("narration"), [...sentences, ...violated.map(({ name }) => `${name} is violated`)].join(". "));
    history.replaceState(null, "", write(session.position));
  };
  session.draw();
}

/**
 * @param {Session} session
 * @param {KeyboardEvent} event
 */
export function handleKey(session, event) {
  const isTyping = event.target instanceof Element && event.target.matches("select, [type=number]");
  if (isTyping || event.altKey || event.shiftKey) return;
  const hasModifier = event.ctrlKey || event.metaKey;
  if (hasModifier ? event.key === "z" : event.key === "u") session.undo();
  else if (hasModifier) return;
  else if (event.key === "ArrowLeft") session.seek(session.position.at - 1);
  else if (event.key === "ArrowRight") session.seek(session.position.at + 1);
  else if (event.key === "Escape") session.cancel();
  else return;
  event.preventDefault();
}

/** @param {Session} session */
function heading(session) {
  const { model, flaw, guide, position } = session;
  const isEmpty = position.run.steps.length === 0;
  const share = () =>
    attempt("Copy the link from the address bar", async () => {
      await navigator.clipboard.writeText(location.href);
      tell("notice", "Copied. The link opens this run at this step.");
    });
  const beginning = { ...startOf(guide?.run ?? { ...position.run, steps: [] }), story: position.story };
  const about =
    flaw && !guide
      ? `${flaw.summary}. ${flaw.legal ? "This is a setting, not a bug. " : ""}Source: ${flaw.source}`
      : model.summary;
  return [
    h(
      "div",
      {},
      h("h1", {}, guide?.title ?? (flaw ? `${model.name} with ${flaw.name}` : model.name)),
      h("p", { class: "muted" }, capitalised(about)),
    ),
    h(
      "div",
      { class: "row" },
      button("Start over", () => session.go(beginning)),
      button("Copy link", share),
      button("Save scenario", () => session.save("scenario"), {
        disabled: isEmpty,
        title: "To replay on a real system",
      }),
      button("Save trace", () => session.save("itf"), {
        disabled: isEmpty,
        title: "ITF, the format of Quint and Apalache",
      }),
      button("Save diagram", () => session.save("svg"), { disabled: isEmpty, title: "A space-time diagram, as SVG" }),
    ),
  ];
}

/** @param {Session} session */
function explanation({ view }) {
  const isViolated = view.board.violated.length > 0;
  if (!isViolated && !view.explanation.forbidden) return [];
  return [
    h("h2", {}, isViolated ? "What went wrong" : "A rule was broken, but every property holds here"),
    ...view.explanation.summary.map((sentence) => h("p", {}, sentence)),
  ];
}

/** @param {Session} session */
function search(session) {
  const { search: found, view, position } = session;
  /** @type {[string, string][]} */
  const properties = view.properties.map((name) => [name, name]);
  const hasWay = typeof found === "object" && found?.verdict === "violated" && position.at < view.timeline.length;
  return [
    h("h2", {}, "Can it go wrong from here?"),
    select("Property", [["", "any"], ...properties], session.property, (name) => {
      session.property = name;
      session.search = null;
      session.cancel();
    }),
    found === "running"
      ? button("Cancel the search", () => session.cancel(), { "data-key": "search" })
      : button("Find the shortest way to a violation", () => session.findViolation(), {
          "data-key": "search",
          class: !session.guide && !hasWay && "primary",
        }),
    found === "running"
      ? h("progress", { "aria-label": "Searching" })
      : found && h("p", { role: "status" }, outcome(found, position.at)),
    hasWay &&
      h(
        "div",
        { class: "row" },
        button("Play it", () => session.play(view.timeline.length), { class: "primary" }),
        button("Jump to the violation", () => session.seek(view.timeline.length)),
      ),
  ];
}

/**
 * @param {import("./types.js").Searched | "cancelled"} found
 * @param {number} at
 */
function outcome(found, at) {
  if (found === "cancelled") return "The search was stopped, and proves nothing.";
  const states = count(found.states, "state");
  if (found.verdict === "violated") {
    const more = found.run.steps.length - at;
    return more === 0
      ? `${found.property} is already violated here.`
      : `${found.property} is violated after ${count(more, "more step")}, now on the timeline.`;
  }
  return found.verdict === "holds"
    ? `No. The search checked everything that can follow within the bounds: ${states}.`
    : `Unknown. The search reached its limit of time or memory after ${states}. Take more steps, lower the bounds, or use highwater check.`;
}
