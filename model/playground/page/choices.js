// What can happen next: to each message in flight, and at each node.

/** @import { Session } from "./session.js" */
/** @import { Choice, InFlight, Message } from "./types.js" */
import { button, capitalised, classes, count, details, h } from "./dom.js";
import { deliveryOf, inFlight, keyOf, lossOf, messageOf } from "./messages.js";

/** @type {Record<string, string>} Plainer words for some kinds of action. */
const VERBS = {
  append: "Write",
  "client-append": "Write",
  produce: "Write",
  propose: "Write",
  timeout: "Time out",
  "election-timeout": "Time out",
  "fetch-timeout": "Time out",
  "restart-losing-tail": "Lose power",
  "power-loss": "Lose power",
  wipe: "Lose the disk",
  stabilise: "Stop all faults",
  expire: "Expire session",
  "expire-former": "Expire old session",
  race: "Create /controller",
  offer: "Create offer",
  list: "List offers",
  shrink: "Shrink ISR",
  expand: "Expand ISR",
  change: "Change voters",
  duplicate: "Deliver a copy",
};

/** @param {Session} session */
export function choices(session) {
  const { board, lanes } = session.view;
  const messages = inFlight(board, session.position);
  const waiting = board.undelivered.filter((message) => !messages.some(({ key }) => key === keyOf(message)));
  const local = board.choices.filter((choice) => !messageOf(choice));
  const nodes = lanes.map(({ name }, lane) => {
    const own = local.filter((choice) => laneOf(choice) === lane);
    return (
      own.length > 0 &&
      h(
        "li",
        { class: "actor", "aria-label": name },
        h("strong", {}, name),
        h("div", { class: "row" }, actions(session, own)),
      )
    );
  });
  return [
    h("h2", {}, "What happens next?"),
    h("ul", { class: "stack" }, nodes),
    h("h3", {}, "Messages in flight"),
    messages.length > 0
      ? h(
          "ul",
          { class: "stack" },
          messages.map((message) => pending(session, message)),
        )
      : h("p", { class: "muted" }, "None can arrive."),
    waiting.length > 0 &&
      details(
        "waiting",
        `${count(waiting.length, "message")} without effect for now`,
        h(
          "ul",
          { class: "stack" },
          waiting.map((message) => h("li", {}, route(session, message), " ", h("code", {}, message.text))),
        ),
      ),
    h(
      "small",
      {},
      board.choices.length > 0
        ? "Missing a step? The model offers those that change something, within its bounds."
        : "Nothing more can happen within the bounds. Raise them, or go back.",
    ),
  ];
}

/**
 * The lane that acts. A fault may lose messages before it is noted.
 * @param {Choice} choice
 */
function laneOf({ events }) {
  const cause = events.find(({ event }) => event !== "lose") ?? events[0];
  return cause?.event === "note" ? cause.lane : (cause?.from ?? 0);
}

/** @param {Choice} choice */
function verb({ kind, events }) {
  const crashes = events.some((event) => event.event === "note" && event.mark === "crash");
  return kind === "restart" && crashes ? "Crash and restart" : (VERBS[kind] ?? capitalised(kind.replaceAll("-", " ")));
}

/** @type {(session: Session, choice: Choice) => boolean} */
const isNext = ({ position }, { id }) => position.run.steps[position.at] === id;

/** @type {(session: Session, choice: Choice, label: string) => HTMLElement} */
const action = (session, choice, label) =>
  button(label, () => session.take(choice), {
    "data-key": choice.id,
    title: choice.sentences.join("\n"),
    class: classes({ next: isNext(session, choice) }),
  });

/**
 * A button for each step. Steps with the same verb fold into a list that says how they differ.
 * @param {Session} session
 * @param {Choice[]} steps
 */
function actions(session, steps) {
  return [...new Set(steps.map(verb))].flatMap((label) => {
    const alike = steps.filter((choice) => verb(choice) === label);
    if (alike.length === 1) return alike.map((choice) => action(session, choice, label));
    const brief = differences(
      alike.map(({ sentences, events }) => sentences.filter((_, index) => events[index]?.event === "note")),
    );
    const isClear = !brief.includes("") && new Set(brief).size === alike.length;
    const labels = isClear ? brief : differences(alike.map(({ sentences }) => sentences));
    const variants = alike.map((choice, index) => action(session, choice, labels[index] || label));
    const summary = h(
      "summary",
      { class: classes({ button: true, next: alike.some((choice) => isNext(session, choice)) }) },
      `${label}…`,
    );
    return [h("details", { class: "variants" }, summary, h("div", { class: "stack" }, variants))];
  });
}

/**
 * For each list, the sentences that not all lists have.
 * @param {string[][]} lists
 */
const differences = (lists) =>
  lists.map((list) => list.filter((sentence) => !lists.every((other) => other.includes(sentence))).join("; "));

/** @type {(session: Session, message: Message) => HTMLElement} */
const route = ({ view: { lanes } }, { from, to }) => h("strong", {}, `${lanes[from]?.name} → ${lanes[to]?.name}`);

/**
 * @param {Session} session
 * @param {InFlight} message
 */
function pending(session, message) {
  const { isLost } = message;
  const [delivery, loss] = [deliveryOf(message), lossOf(message)];
  const others = message.choices.filter((choice) => choice !== delivery && choice.kind !== "lose");
  return h(
    "li",
    { class: classes({ message: true, lost: isLost }) },
    h(
      "div",
      { class: "row" },
      route(session, message),
      delivery && action(session, delivery, isLost ? "Send again" : "Deliver"),
      loss
        ? action(session, loss, isLost ? "Free its slot" : "Lose")
        : !isLost && button("Lose", () => session.markLost(message), { "data-key": message.key }),
      !isLost && actions(session, others),
    ),
    h("code", {}, isLost ? ["lost: ", h("del", {}, message.text)] : message.text),
  );
}
