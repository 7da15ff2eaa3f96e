// The admin page's field for a place in a log: an offset, or a time in the browser's zone.

import { localTime, zone } from "./units.js";

const minuteMs = 60000, dayMs = 86400000;

/**
 * Returns the instants at which the browser's clock shows a time, the earlier first. There are two in the hour that is repeated when
 * clocks go back, and none in the hour that is skipped when they go forward.
 * @param {string} shown as an input of the type datetime-local has it
 * @returns {number[]}
 */
function instantsOf(shown) {
  const first = new Date(shown), minutes = "hh:mm".length;
  if (localTime(first).split(" ")[1].slice(0, minutes) !== shown.split("T")[1].slice(0, minutes)) return [];
  const backMs = (new Date(first.getTime() + dayMs).getTimezoneOffset() - first.getTimezoneOffset()) * minuteMs;
  const second = new Date(first.getTime() + backMs);
  return backMs > 0 && localTime(second) === localTime(first) ? [first.getTime(), second.getTime()] : [first.getTime()];
}

/**
 * @typedef {object} Place
 * @property {HTMLElement[]} fields
 * @property {(kind: string) => void} fit adapts the fields to a kind of place: "time", "" for none, or any other for a number
 * @property {(value: string) => void} set takes a number, or a time in Unix milliseconds
 * @property {() => string} value is the reverse of set
 */

/** @type {(kit: import("./records.js").Kit, title: string, attributes: {id: string, min?: string}) => Place} */
export function placeField({ h, field }, title, attributes) {
  const at = /** @type {HTMLInputElement} */ (h("input", { ...attributes, oninput: check }));
  const which = /** @type {HTMLSelectElement} */ (h("select", { id: attributes.id + "-which" }, h("option"), h("option")));
  const atField = field(title, at), whichField = field("This time occurs twice", which);
  let kind = "";
  /** @type {number[]} */
  let instants = [];

  function check() {
    const hasTime = kind === "time" && at.value !== "";
    instants = hasTime ? instantsOf(at.value) : [];
    at.setCustomValidity(hasTime && instants.length === 0 ? "This time does not exist: the clocks skip it." : "");
    whichField.hidden = instants.length < 2;
    instants.forEach((instant, i) => { which.options[i].text = `${["first", "second"][i]}, ${zone(new Date(instant))}`; });
    if (whichField.hidden) which.selectedIndex = 0;
  }

  return {
    fields: [atField, whichField],
    fit(next) {
      kind = next;
      const isTime = kind === "time", type = isTime ? "datetime-local" : "number";
      if (at.type !== type) Object.assign(at, { value: "", type });
      Object.assign(at, { step: isTime ? "0.001" : "1", required: kind !== "" });
      atField.hidden = kind === "";
      /** @type {Text} */ (atField.firstChild).data =
        isTime ? `${title}, in the zone ${Intl.DateTimeFormat().resolvedOptions().timeZone}` : title;
      check();
    },
    set(value) {
      at.value = kind === "time" ? localTime(new Date(Number(value))).replace(" ", "T") : value;
      check();
      which.selectedIndex = Math.max(instants.indexOf(Number(value)), 0);
    },
    value() {
      check();
      return kind === "" ? "" : kind === "time" ? String(instants[which.selectedIndex] ?? NaN) : at.value;
    },
  };
}
