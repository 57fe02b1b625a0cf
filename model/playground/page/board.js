// The state of the nodes: under the rules that are played, and beside that under the correct ones.

/** @import { Session } from "./session.js" */
/** @import { Board, Log, NodeView, View } from "./types.js" */
import { classes, details, h } from "./dom.js";
import { hue, network } from "./network.js";

/** @param {Session} session */
export function boards(session) {
  const { view, flaw } = session;
  if (!view.correct) return [board(session, view.board, "Correct rules")];
  const { without, control } = view.run.setup;
  const title =
    without.length > 0 ? `Without ${without.join(", ")}` : `With ${flaw ? `${flaw.id} ${flaw.name}` : control}`;
  return [board(session, view.board, title), board(session, view.correct, "Correct rules, same steps")];
}

/**
 * @param {Session} session
 * @param {Board} shown
 * @param {string} title
 */
function board(session, shown, title) {
  const { view, position } = session;
  const other = shown === view.board ? view.correct : view.board;
  const isViolated = shown.violated.length > 0;
  const nodes = shown.nodes.map((state, index) => {
    const differs = other !== null && JSON.stringify(state.now) !== JSON.stringify(other.nodes[index]?.now);
    return node(view.lanes[index]?.name ?? "", state, differs);
  });
  const violations = shown.violated.map(({ name, summary, loopTo }) => {
    const loop =
      loopTo === position.at - shown.skipped.length
        ? " The run can stay here for ever."
        : ` The steps after step ${loopTo} can repeat for ever.`;
    return h(
      "li",
      { class: "violation" },
      h("strong", {}, `${name} is violated.`),
      ` Expected: ${summary}.`,
      loopTo !== null && loop,
    );
  });
  return h(
    "article",
    { class: classes({ "panel board": true, violated: isViolated }), "aria-label": title },
    h(
      "header",
      {},
      h("h2", {}, title, view.run.setup.from !== null && ", from a given state"),
      h("span", { class: "verdict" }, isViolated ? "✗ Violation" : "✓ No violation"),
    ),
    network(session, shown),
    h("ul", { class: "nodes" }, nodes),
    h(
      "ul",
      { class: "happened" },
      position.at === 0 && h("li", {}, "Nothing has happened yet."),
      shown.sentences.map((sentence, index) => h("li", { class: shown.events[index]?.event }, sentence)),
      shown.skipped.length > 0 &&
        h(
          "li",
          { class: "skipped" },
          `Not possible here, and skipped: ${shown.skipped.length > 1 ? "steps" : "step"} ${shown.skipped.join(", ")}.`,
        ),
      violations[0],
      violations.length > 1 &&
        h(
          "li",
          {},
          details(`more ${title}`, `${violations.length - 1} more violated`, h("ul", {}, violations.slice(1))),
        ),
    ),
  );
}

/**
 * @param {string} name
 * @param {NodeView} state
 * @param {boolean} differs
 */
function node(name, { now, before, role, leads, epoch }, differs) {
  const earlier = new Map(before.fields);
  const fields = now.fields.map(([key, value]) =>
    h("span", { class: classes({ changed: earlier.get(key) !== value }) }, `${key} `, h("b", {}, value)),
  );
  return h(
    "li",
    { class: classes({ node: true, down: !now.up }), "aria-label": name },
    h(
      "div",
      { class: "fields" },
      h("strong", {}, name),
      role && h("span", { class: classes({ role: true, leads, [hue(epoch)]: leads }) }, role),
      fields,
      differs && h("span", { class: "differs" }, "differs"),
    ),
    now.log && log(now.log, before.log),
  );
}

/**
 * @param {Log} now
 * @param {Log | null} before
 */
function log({ records, high_watermark, flushed }, before) {
  const earlier = before?.records ?? [];
  const watermark = high_watermark ?? 0;
  /** @param {number} offset */
  const isKept = (offset) => JSON.stringify(records[offset]) === JSON.stringify(earlier[offset]);
  const cells = records.map(({ epoch, value }, offset) => {
    const flags = {
      record: true,
      [hue(epoch)]: true,
      fresh: !isKept(offset),
      committed: offset < watermark,
      unflushed: flushed !== null && offset >= flushed,
    };
    return h(
      "span",
      { class: classes(flags), title: `Offset ${offset}, written in epoch ${epoch}` },
      value,
      h("small", {}, `@${epoch}`),
    );
  });
  const cut = earlier
    .filter((_, offset) => !isKept(offset))
    .map(({ epoch, value }) =>
      h("del", { class: "record", title: "Removed in this step" }, value, h("small", {}, `@${epoch}`)),
    );
  return h(
    "div",
    { class: "log" },
    cells,
    cut,
    cells.length + cut.length === 0 && h("span", { class: "empty" }, "empty log"),
    h("span", { class: classes({ watermark: true, raised: watermark > 0 }) }, `high watermark ${watermark}`),
  );
}

/** @param {View} view */
export function legend(view) {
  const entries = [
    ["colours", "each epoch has its own"],
    ["★", "a node that believes that it leads"],
    ["green line", "records below the high watermark, which this node counts as committed"],
    ["dashes", "a record that is not on disk yet, or a node that is not running"],
    ...view.legend,
    ["timeline", "amber: the first step that the correct rules forbid; red: a property is violated"],
    ["keys", "← and → move along the timeline, U undoes, and Escape stops playing or searching"],
  ];
  return details(
    "legend",
    "Legend and keys",
    h(
      "dl",
      {},
      entries.flatMap(([symbol, meaning]) => [h("dt", {}, symbol), h("dd", {}, meaning)]),
    ),
  );
}
