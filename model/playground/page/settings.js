// The rules and the bounds.

/** @import { Session } from "./session.js" */
import { details, h, select } from "./dom.js";
import { startOf } from "./link.js";

/** @param {Session} session */
export function settings(session) {
  return [
    details("rules", "Switch a rule off", h("div", { class: "stack" }, rules(session))),
    details("bounds", "Bounds", h("div", { class: "stack" }, bounds(session), starts(session))),
  ];
}

/** @param {Session} session */
function rules(session) {
  const off = session.flaw ? [session.flaw.rule] : session.position.run.setup.without;
  return session.model.rules.map(({ name, clause, summary }) => {
    const checked = !off.includes(name);
    const without = checked ? [...off, name] : off.filter((other) => other !== name);
    const change = () => session.configure({ flaw: null, control: null, without });
    return setting(
      h("input", { type: "checkbox", checked, change, "data-key": `rule ${name}` }),
      name,
      `${summary} (${clause})`,
    );
  });
}

/** @param {Session} session */
function bounds(session) {
  const current = session.position.run.setup.bounds;
  return session.model.bounds.map(({ name, summary, min, max }) => {
    const input = h("input", {
      type: "number",
      required: true,
      min,
      max,
      value: current[name],
      "data-key": `bound ${name}`,
    });
    input.addEventListener("change", () => {
      if (input.reportValidity()) session.configure({ bounds: { ...current, [name]: input.valueAsNumber } });
    });
    return setting(input, name, summary);
  });
}

/** @param {Session} session */
function starts(session) {
  const { run } = session.position;
  /** @type {[string, string][]} */
  const options = Array.from({ length: session.view.starts }, (_, index) => [String(index), String(index + 1)]);
  return (
    options.length > 1 &&
    select("Initial state", options, String(run.start), (start) =>
      session.go(startOf({ ...run, start: Number(start), steps: [] })),
    )
  );
}

/** @type {(input: HTMLElement, name: string, summary: string) => HTMLElement} */
const setting = (input, name, summary) =>
  h("label", { class: "setting" }, input, h("span", {}, h("strong", {}, name), " ", h("small", {}, summary)));
