// The text of a guided story, and its next step.

/** @import { Session } from "./session.js" */
import { button, h } from "./dom.js";
import { startOf, write } from "./link.js";

/** @param {Session} session */
export function guide(session) {
  const { guide, position, view } = session;
  if (!guide) return [];
  // The text is true only of the story's own steps, rules and bounds.
  if (write(startOf(position.run)) !== write(startOf(guide.run))) {
    const fork = session.past.steps.findIndex((id, index) => id !== guide.run.steps[index]);
    const back = { ...startOf(guide.run), story: guide.id, at: fork < 0 ? position.at : fork };
    return [
      h("h2", {}, "You have left the story"),
      h("p", {}, "See where your own choices lead. Every step is still checked."),
      h(
        "div",
        { class: "row" },
        button("Back to the story", () => session.go(back), { "data-key": "next" }),
      ),
    ];
  }
  const next = view.board.choices.find(({ id }) => id === guide.run.steps[position.at]);
  let end = 0;
  for (const [index, { title, text, steps }] of guide.chapters.entries()) {
    end += steps.length;
    if (!next || end <= position.at) continue;
    return [
      h("h2", {}, h("small", {}, `Part ${index + 1} of ${guide.chapters.length}`), title),
      h("p", {}, text),
      h(
        "div",
        { class: "row" },
        button("Next step", () => session.take(next), { class: "primary", "data-key": "next" }),
        button("Play this part", () => session.play(end)),
        h("span", { class: "muted" }, next.sentences[0]),
      ),
    ];
  }
  return [
    h("h2", {}, "The end"),
    h("p", {}, guide.conclusion),
    h(
      "div",
      { class: "row" },
      h("a", { class: "button", href: "#home" }, "More stories"),
      h("span", { class: "muted" }, "Or go back on the timeline, and choose differently."),
    ),
  ];
}
