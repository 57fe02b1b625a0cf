// The timeline, and the list of steps.

/** @import { Session } from "./session.js" */
import { button, classes, details, fill, h } from "./dom.js";

/**
 * The slider is updated in place, because replacing it would end a drag.
 * @param {Session} session
 */
export function timeline(session) {
  const slider = h("input", { type: "range", min: 0, "aria-label": "Step" });
  slider.addEventListener("input", () => session.seek(slider.valueAsNumber));
  const buttons = h("div", { class: "row" });
  const ticks = h("div", { class: "ticks" });
  const label = h("span", { class: "position" });
  const element = h(
    "section",
    { class: "panel timeline", "aria-label": "Timeline", tabindex: -1 },
    buttons,
    h("div", { class: "track" }, ticks, slider),
    label,
  );
  function update() {
    const { at } = session.position;
    const steps = session.view.timeline;
    const forbidden = session.view.explanation.forbidden?.step;
    slider.max = String(steps.length);
    slider.value = String(at);
    fill(label, `Step ${at} of ${steps.length}`);
    fill(
      ticks,
      steps.map(({ violates }, index) =>
        h("i", { class: classes({ past: index < at, violates, forbidden: index + 1 === forbidden }) }),
      ),
    );
    fill(
      buttons,
      button("Undo", () => session.undo(), { disabled: session.history.length === 0 }),
      button("←", () => session.seek(at - 1), { "aria-label": "Back", disabled: at === 0 }),
      session.playsUntil === null
        ? button("Play", () => session.play(steps.length), { disabled: at === steps.length })
        : button("Stop", () => session.cancel(), { "data-key": "Play" }),
      button("→", () => session.seek(at + 1), { "aria-label": "Forward", disabled: at === steps.length }),
    );
  }
  return { element, update };
}

/** @param {Session} session */
export function stepList(session) {
  const items = session.view.timeline.map(({ kind, sentences, landmark }, index) =>
    h(
      "li",
      { "aria-current": index + 1 === session.position.at && "step" },
      button(sentences[0] ?? kind, () => session.seek(index + 1), { "data-key": index }),
      landmark && h("p", { class: "muted" }, landmark),
    ),
  );
  return details("steps", "All steps", h("ol", {}, items));
}
