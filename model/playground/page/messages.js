// The messages in flight, as the model's possible steps show them.
//
// To a model, a message that never arrives is as good as lost, so most have no step that loses them.
// The page only marks those as lost.

/** @import { Board, Choice, InFlight, Message, Position } from "./types.js" */

/** @param {Message} message */
export const keyOf = ({ from, to, text }) => `${from}-${to}-${text}`;

/**
 * The message that a step delivers or loses, if that is its cause.
 * @param {Choice} choice
 */
export function messageOf({ kind, events: [cause] }) {
  return cause?.event === "receive" || (cause?.event === "lose" && kind === "lose") ? cause : undefined;
}

/**
 * @param {Board} board
 * @param {Position} position
 */
export function inFlight(board, { lost, at }) {
  /** @type {Map<string, InFlight>} */
  const messages = new Map();
  for (const choice of board.choices) {
    const message = messageOf(choice);
    if (!message) continue;
    const key = keyOf(message);
    const isLost = lost.some((loss) => loss.key === key && loss.at <= at);
    if (!messages.has(key)) messages.set(key, { ...message, key, choices: [], isLost });
    messages.get(key)?.choices.push(choice);
  }
  return [...messages.values()];
}

/** @param {InFlight} message */
export const deliveryOf = ({ choices }) => choices.find(({ kind }) => kind !== "lose" && kind !== "duplicate");

/** @param {InFlight} message */
export const lossOf = ({ choices }) => choices.find(({ kind }) => kind === "lose");
