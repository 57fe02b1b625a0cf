// A picture of the nodes and the messages between them. Everything in it is also on the page as text and buttons.

/** @import { Session } from "./session.js" */
/** @import { Board, Message, NodeView } from "./types.js" */
import { classes, svg } from "./dom.js";
import { deliveryOf, inFlight } from "./messages.js";

/** @typedef {{ x: number, y: number }} Point */

const WIDTH = 420;
const HEIGHT = 200;
const RADIUS = 24;

/**
 * The class that gives an epoch the colour that it has in diagrams.
 * @param {string | number | null} epoch
 */
export const hue = (epoch) => `hue-${Number(epoch) > 0 ? ((Number(epoch) - 1) % 7) + 1 : 0}`;

/**
 * @param {Session} session
 * @param {Board} board
 */
export function network(session, board) {
  const { lanes } = session.view;
  /** @param {number} lane */
  const place = (lane) => position(lane, lanes.length);
  const links = lanes.flatMap((_, to) =>
    lanes.slice(0, to).map((_, from) => svg("path", { class: "link", d: line(place(from), place(to)) })),
  );
  const arrivals = board.events.map(
    (event) => event.event === "receive" && event.from !== event.to && arrow(place(event.from), place(event.to)),
  );
  const messages = inFlight(board, session.position).filter(({ isLost }) => !isLost);
  const envelopes = messages.map((message) => {
    const sameWay = messages.filter(({ from, to }) => from === message.from && to === message.to);
    const delivery = board === session.view.board && deliveryOf(message);
    const row = sameWay.indexOf(message);
    return envelope(message, place(message.from), place(message.to), row, delivery && (() => session.take(delivery)));
  });
  const nodes = board.nodes.map((state, lane) =>
    node(lanes[lane]?.name ?? "", lanes[lane]?.kind === "node", state, place(lane)),
  );
  return svg(
    "svg",
    { class: "network", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, "aria-hidden": "true" },
    links,
    arrivals,
    nodes,
    envelopes,
  );
}

/**
 * The lanes lie on an ellipse that is stretched to fill the picture.
 * @param {number} lane
 * @param {number} count
 * @returns {Point}
 */
function position(lane, count) {
  if (count < 3) return { x: (WIDTH * (lane + 0.5)) / count, y: HEIGHT / 2 };
  const angles = Array.from({ length: count }, (_, index) => (2 * Math.PI * (count % 2 ? index : index - 0.5)) / count);
  /** @type {(values: number[], size: number, margin: number) => number} */
  const fit = (values, size, margin) => {
    const [low, high] = [Math.min(...values), Math.max(...values)];
    return margin + (((values[lane] ?? 0) - low) / (high - low)) * (size - 2 * margin);
  };
  return {
    x: fit(angles.map(Math.sin), WIDTH, 65),
    y: fit(
      angles.map((angle) => -Math.cos(angle)),
      HEIGHT,
      RADIUS + 8,
    ),
  };
}

/** @type {(from: Point, to: Point) => string} */
const line = (from, to) => `M${from.x} ${from.y}L${to.x} ${to.y}`;

/** @type {(from: Point, to: Point, share: number) => string} */
const along = (from, to, share) =>
  `translate(${from.x + (to.x - from.x) * share} ${from.y + (to.y - from.y) * share}) rotate(${degrees(from, to)})`;

/** @type {(from: Point, to: Point) => number} */
const degrees = (from, to) => (Math.atan2(to.y - from.y, to.x - from.x) * 180) / Math.PI;

/** @type {(from: Point, to: Point) => SVGElement} */
const arrow = (from, to) =>
  svg(
    "g",
    { class: "arrival" },
    svg("path", { d: line(from, to), pathLength: 1 }),
    svg("polygon", { points: "-46,0 -57,-5 -57,5", transform: along(from, to, 1) }),
  );

/**
 * A message travels beside its link, and points at its receiver.
 * @param {Message} message
 * @param {Point} from
 * @param {Point} to
 * @param {number} row Its place among those that go the same way.
 * @param {(() => void) | false | undefined} click
 */
function envelope({ text }, from, to, row, click) {
  // A request begins with its name, and a watch event ends with it.
  const name = /^[A-Z]\w*|\S*$/.exec(text)?.[0] ?? "";
  // The first word of a long name: Begin for BeginQuorumEpoch.
  const label = name.length > 11 ? (/^.[a-z]+|^.{9}/.exec(name)?.[0] ?? name) : name;
  const half = 4 + (label === label.toUpperCase() ? 3.6 : 3) * label.length;
  return svg(
    "g",
    {
      class: classes({ envelope: true, deliverable: click }),
      transform: `${along(from, to, 0.5)} translate(0 ${12 + 19 * row})`,
      click,
    },
    svg("title", {}, text),
    svg("path", { d: `M${-half} -9H${half}l8 9-8 9H${-half}z` }),
    svg("text", { transform: to.x < from.x - 1 && "rotate(180)" }, label),
  );
}

/**
 * @param {string} name
 * @param {boolean} isRound
 * @param {NodeView} state
 * @param {Point} at
 */
function node(name, isRound, { now, leads, epoch }, { x, y }) {
  const half = Math.max(RADIUS, 4.4 * name.length);
  return svg(
    "g",
    { class: classes({ peer: true, [hue(epoch)]: true, leads, down: !now.up }), transform: `translate(${x} ${y})` },
    svg("rect", { x: -half, y: -RADIUS, width: 2 * half, height: 2 * RADIUS, rx: isRound ? RADIUS : 9 }),
    svg("text", {}, name),
    leads && svg("text", { class: "star", x: half - 2, y: 4 - RADIUS }, "★"),
  );
}
