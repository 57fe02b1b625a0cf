// Builds elements. Strings become text nodes, so nothing from a link or a file is ever parsed as markup.

/** @typedef {Node | string | false | null | undefined} Child */
/** @typedef {Record<string, string | number | boolean | undefined | (() => unknown)>} Attributes A function listens for the event of that name. */

/**
 * @template {Element} E
 * @param {E} element
 * @param {Attributes} attributes
 * @param {(Child | Child[])[]} children
 */
function build(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, () => value());
    else if (value !== false && value !== undefined) element.setAttribute(name, value === true ? "" : String(value));
  }
  fill(element, ...children);
  return element;
}

/** @type {<K extends keyof HTMLElementTagNameMap>(tag: K, attributes: Attributes, ...children: (Child | Child[])[]) => HTMLElementTagNameMap[K]} */
export const h = (tag, attributes, ...children) => build(document.createElement(tag), attributes, children);

/** @type {(tag: string, attributes: Attributes, ...children: (Child | Child[])[]) => SVGElement} */
export const svg = (tag, attributes, ...children) =>
  build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/** @type {(element: Element, ...children: (Child | Child[])[]) => void} */
export const fill = (element, ...children) =>
  element.replaceChildren(...children.flat().flatMap((child) => child || []));

/** @type {(label: string, click: () => unknown, attributes?: Attributes) => HTMLButtonElement} */
export const button = (label, click, attributes) =>
  h("button", { type: "button", "data-key": label, click, ...attributes }, label);

/** @type {(key: string, summary: string, ...children: (Child | Child[])[]) => HTMLElement} */
export const details = (key, summary, ...children) =>
  h("details", { id: key }, h("summary", { "data-key": key }, summary), ...children);

/**
 * @param {string} label
 * @param {[value: string, text: string][]} options
 * @param {string} chosen
 * @param {(value: string) => unknown} choose
 */
export function select(label, options, chosen, choose) {
  const menu = h(
    "select",
    { "data-key": label },
    options.map(([value, text]) => h("option", { value, selected: value === chosen }, text)),
  );
  menu.addEventListener("change", () => choose(menu.value));
  return h("label", { class: "field" }, label, menu);
}

/** @param {Record<string, unknown>} flags */
export const classes = (flags) =>
  Object.keys(flags)
    .filter((name) => flags[name])
    .join(" ");

/** @param {string} text */
export const capitalised = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** @type {(number: number, noun: string) => string} */
export const count = (number, noun) => `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;

/** @param {string} id */
export function byId(id) {
  const element = document.getElementById(id);
  if (!element) throw new Error(`the page has no #${id}`);
  return element;
}

/**
 * Runs `draw`, and restores the open sections and the focus. If the focused control is gone, its region gets the focus.
 * @param {() => void} draw
 */
export function redraw(draw) {
  const focused = document.activeElement;
  const region = focused?.closest("[tabindex='-1']");
  const open = [...document.querySelectorAll("details[open][id]")].map((section) => section.id);
  draw();
  for (const id of open) document.getElementById(id)?.setAttribute("open", "");
  if (!focused || focused.isConnected) return;
  const key = CSS.escape(focused.getAttribute("data-key") ?? "");
  const successor = region?.querySelector(`[data-key="${key}"]:not(:disabled)`) ?? region;
  if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
}

/**
 * Shows a message, or clears it.
 * @param {"error" | "notice"} kind
 * @param {string} [text]
 */
export function tell(kind, text) {
  const shown = text && text.length > 600 ? `${text.slice(0, 600)}…` : text;
  fill(byId(kind), shown && [h("p", {}, shown), button("Close", () => tell(kind))]);
}

/**
 * Runs `work`, and shows its failure after the words `what`.
 * @param {string} what
 * @param {() => Promise<unknown>} work
 * @returns {Promise<boolean>} Whether it ran to its end or was cancelled.
 */
export async function attempt(what, work) {
  tell("error");
  tell("notice");
  try {
    await work();
    return true;
  } catch (error) {
    if (error instanceof DOMException && error.name === "AbortError") return true;
    tell("error", `${what}: ${error instanceof Error ? error.message : error}`);
    return false;
  }
}
