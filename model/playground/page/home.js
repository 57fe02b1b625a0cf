// The front page: stories, models and flaws.

/** @import { Catalogue, Guide, Model } from "./types.js" */
import { capitalised, count, details, fill, h } from "./dom.js";

/** @param {Catalogue} catalogue */
export function home({ guides, models }) {
  const elections = [...new Set(guides.map(({ election }) => election))].map((name, index) =>
    h(
      "div",
      { class: `stack hue-${index + 1}` },
      h("h3", {}, name),
      guides.filter(({ election }) => election === name).map(story),
    ),
  );
  const flaws = h("div", { class: "panel" }, flawLists(models, ""));
  const filter = h("input", {
    type: "search",
    "aria-label": "Find a flaw",
    placeholder: "Find a flaw: vote, KAFKA-12619, B38a",
  });
  filter.addEventListener("input", () => fill(flaws, flawLists(models, filter.value.trim().toLowerCase())));
  return h(
    "div",
    { class: "home" },
    h("h1", {}, "Elect a leader. Then try to break it."),
    h(
      "p",
      { class: "lead" },
      "Kafka has elected leaders in three ways. Here you are the network: you choose which message arrives, which timer fires and which node crashes. Every step is checked.",
    ),
    h("h2", {}, "Follow a story"),
    h("div", { class: "elections" }, elections),
    h("h2", {}, "Play freely"),
    h(
      "div",
      { class: "cards" },
      models.map(({ name, summary }) =>
        h("a", { class: "card", href: `#model=${name}` }, h("strong", {}, name), h("span", {}, capitalised(summary))),
      ),
    ),
    h("h2", {}, "Switch on a known flaw"),
    filter,
    flaws,
  );
}

/** @param {Guide} guide */
function story({ id, title, summary, run }) {
  return h(
    "a",
    { class: "card story", href: `#story=${id}` },
    h("strong", {}, title),
    h("span", {}, summary),
    h("small", {}, `${count(run.steps.length, "step")} →`),
  );
}

/**
 * @param {Model[]} models
 * @param {string} wanted
 */
function flawLists(models, wanted) {
  const lists = models.flatMap((model) => {
    const flaws = model.flaws.filter(({ id, name, summary, source }) =>
      `${id} ${name} ${summary} ${source}`.toLowerCase().includes(wanted),
    );
    const items = flaws.map(({ id, name, summary }) =>
      h("li", {}, h("a", { href: `#model=${model.name}&flaw=${id}` }, `${id} ${name}`), `: ${summary}`),
    );
    const list = details(
      `flaws-${model.name}`,
      `${model.name}: ${count(flaws.length, "flaw")}`,
      h("ul", { class: "stack" }, items),
    );
    list.toggleAttribute("open", wanted !== "");
    return flaws.length > 0 ? [list] : [];
  });
  return lists.length > 0 ? lists : "No flaw matches.";
}
