// The admin page's view of quotas, which adds, changes and removes them. Values become text nodes only.

import { filterForm, limit, list } from "./access.js";
import { input, selectFirstField } from "./records.js";
import { explainer, fromUnits, numberAmbiguity } from "./units.js";

/**
 * @typedef {Record<string, ?string>} Entity names by type, where null is the default
 * @typedef {{entity: Entity, quotas: Record<string, number>}} Quota
 * @typedef {import("./cluster.js").Column<Quota>} Column
 * @typedef {import("./topic.js").Kit} Kit
 */

const parts = [{ type: "user", title: "User" }, { type: "client-id", title: "Client id" }, { type: "ip", title: "Address" }];

const kinds = [
  { key: "producer_byte_rate", title: "Produce", unit: "bytes/s", example: "10 MB" },
  { key: "consumer_byte_rate", title: "Fetch", unit: "bytes/s", example: "10 MB" },
  { key: "request_percentage", title: "Request time", unit: "%", example: "25" },
  { key: "controller_mutation_rate", title: "Partition changes", unit: "per second", example: "10" },
  { key: "connection_creation_rate", title: "New connections", unit: "per second", example: "10" },
];

// A lower byte rate all but stops a client, so its unit was probably forgotten.
const plausibleRateMin = 1000;

/** @type {(kit: Kit, n: number, unit: string) => string} */
function limitText(kit, n, unit) {
  if (unit === "%") return n + "%";
  return (unit === "bytes/s" ? kit.bytes(n) : n) + "/s";
}

/** @type {(kit: Kit, n: number, unit: string) => string} spells out what a short form such as 50 B/s lets a reader overlook */
function limitInWords(kit, n, unit) {
  if (unit === "%") return `${n}% of one thread's time`;
  if (unit !== "bytes/s") return `${n} per second`;
  return (n < plausibleRateMin ? `${n} ${n === 1 ? "byte" : "bytes"}` : kit.bytes(n)) + " per second";
}

/** @type {(name: ?string) => string} spells the default as it is typed, and quotes a name that looks like it */
const nameText = (name) => name === "*" ? '"*"' : name ?? "*";

/** @type {(kit: Kit, entity: Entity) => string} */
const entityText = (kit, entity) => kit.visible(parts.filter(({ type }) => type in entity)
  .map(({ type, title }) => `${title.toLowerCase()} ${nameText(entity[type])}`).join(", "));

/** @type {(kit: Kit, kind: typeof kinds[0], text: string) => Promise<number>} */
async function parseLimit(kit, { key, title, example }, text) {
  const refusal = numberAmbiguity(text);
  if (refusal) throw new kit.Refused(`${title}: ${refusal}`);

  const plain = await fromUnits(kit, key, text).catch((e) => { throw new kit.Refused(`${title}: ${e.message}`); });
  const n = Number(plain.replace(key === "request_percentage" ? /%$/ : /\/s$/, ""));
  if (!Number.isFinite(n) || n <= 0) throw new kit.Refused(`${title}: "${text}" is not a number above 0, such as ${example}.`);
  return n;
}

/** @type {(kit: Kit, name: ?string) => Promise<boolean>} false if the users cannot be listed */
async function isUnknownUser(kit, name) {
  if (!name || name === "ANONYMOUS" || name.includes("=")) return false; // = marks a certificate's subject.
  /** @type {?{rows: {name: string}[], matches: number}} */
  const users = await kit.ask("users", { filter: name, limit }).catch(() => null);
  return users !== null && users.rows.length === users.matches && !users.rows.some((u) => u.name === name);
}

/**
 * Refuses patterns, and limits that do not suit the entity. Returns warnings if the quota replaces a limit or names an unknown user.
 * @type {(kit: Kit, entity: Entity, set: Record<string, number>) => Promise<string[]>}
 */
async function checkNewQuota(kit, entity, set) {
  for (const [type, name] of Object.entries(entity)) {
    const isSubject = type === "user" && name?.includes("="); // A certificate's subject can have a *, as in CN=*.example.org.
    if (name?.includes("*") && !isSubject) {
      throw new kit.Refused(`A quota matches a whole name, not a pattern such as "${name}". Give one name, or * alone for the default.`);
    }
  }
  if ("connection_creation_rate" in set && !("ip" in entity)) throw new kit.Refused("New connections applies only to an address.");
  if ("ip" in entity && Object.keys(set).some((key) => key !== "connection_creation_rate")) {
    throw new kit.Refused("Only New connections applies to an address.");
  }

  /** @type {{rows: Quota[]}} */
  const { rows } = await kit.ask("quotas", { filter: Object.values(entity).find(Boolean), limit });
  const existing = rows.find((q) => parts.every(({ type }) => q.entity[type] === entity[type]))?.quotas ?? {};
  const warnings = kinds.filter(({ key }) => key in set && key in existing)
    .map(({ key, title, unit }) => `${title} is already limited to ${limitText(kit, existing[key], unit)}.`);
  if (await isUnknownUser(kit, entity.user)) {
    warnings.push("The user is unknown: check the name, unless it logs in by certificate or token.");
  }
  return warnings;
}

/** @type {(kit: Kit, entity: Entity, set: Record<string, number>) => string[]} */
function lowRateWarnings(kit, entity, set) {
  const whom = Object.values(entity).includes(null) ? " for all that have no quota of their own" : "";
  return kinds.filter(({ key, unit }) => unit === "bytes/s" && set[key] < plausibleRateMin)
    .map(({ key, title, unit }) => `${title} would be only ${limitInWords(kit, set[key], unit)}${whom}.`);
}

/**
 * The form for a new quota or, if one is given, for changing it.
 * @type {(kit: Kit, old: ?Quota, close: () => void) => HTMLFormElement}
 */
function quotaForm(kit, old, close) {
  const { h, field } = kit;
  const names = parts.map((part) => ({ ...part, box: input(kit, { autocapitalize: "none" }) }));
  const limits = kinds
    .filter(({ key }) => !old || ("ip" in old.entity) === (key === "connection_creation_rate"))
    .map((kind) => ({
      ...kind, box: input(kit, { value: old?.quotas[kind.key] ?? "", placeholder: "not set", size: "14" }),
    }));
  const meaning = h("p", { class: "soft" });
  const explain = explainer(kit, meaning, async () => {
    const readings = limits.map((l) => parseLimit(kit, l, l.box.value.trim())
      .then((n) => `${l.title} is ${limitInWords(kit, n, l.unit)}.`, () => "")); // Submitting the form reports a fault.
    return (await Promise.all(readings)).filter(Boolean).join(" ");
  });
  for (const { box } of limits) box.oninput = explain;
  explain();

  /** @returns {Promise<[string, object]>} */
  async function change() {
    const named = names.map(({ type, box }) => [type, box.value.trim()]).filter(([, name]) => name);
    // Untouched fields are not sent, so that they cannot undo what somebody else has changed meanwhile.
    const touched = limits.map((l) => ({ ...l, text: l.box.value.trim() })).filter((l) => l.text !== l.box.defaultValue);
    if (touched.length === 0) throw new kit.Refused(old ? "No limit was changed." : "Give at least one limit.");
    /** @type {Record<string, number>} */
    const set = {};
    for (const l of touched.filter((l) => l.text)) set[l.key] = await parseLimit(kit, l, l.text);
    const body = {
      entity: old?.entity ?? Object.fromEntries(named.map(([type, name]) => [type, name === "*" ? null : name])),
      set,
      delete: touched.filter((l) => !l.text).map((l) => l.key),
    };

    const warnings = [...lowRateWarnings(kit, body.entity, body.set), ...old ? [] : await checkNewQuota(kit, body.entity, body.set)];
    if (warnings.length && !confirm(`${warnings.join(" ")} Save the quota of ${entityText(kit, body.entity)}?`)) {
      throw new kit.Refused("Nothing was changed.");
    }
    return ["quotas", body];
  }

  const who = old ? [] : [
    ...names.map(({ title, box }) => field(title, box)),
    h("p", { class: "soft" }, "Name a user, a client id or both; for new connections, an address. * is the default for all others."),
  ];
  return kit.changeForm("Save", [
    ...who,
    ...limits.map(({ title, unit, box }) => field(`${title}, ${unit}`, box)),
    meaning,
    h("p", { class: "soft" }, "Bytes count as sent, before decompression, and take units, as in 10 MB." +
      (old ? " Empty a field to remove its limit." : "")),
  ], change, () => { close(); kit.refresh(); }, [h("button", { type: "button", onclick: close }, "Cancel")]);
}

/** @type {(kit: Kit, given: URLSearchParams) => object} */
export function quotasView(kit, given) {
  const { h } = kit;
  const filter = filterForm(kit, "quotas", given, "Filter");
  const why = h("p", { class: "soft" });
  const title = h("summary");
  const panel = h("details", { class: "panel", hidden: true }, title, h("form"));

  /** @param {?Quota} quota the one to edit, or null for the closed form of a new one */
  function offer(quota) {
    kit.setText(title, quota ? "Quota of " + entityText(kit, quota.entity) : "New quota");
    panel.lastChild?.replaceWith(quotaForm(kit, quota, () => { offer(null); title.focus(); }));
    panel.toggleAttribute("open", quota !== null);
    if (quota) selectFirstField(panel);
  }
  offer(null);

  /** @param {Quota} quota */
  async function remove({ entity, quotas }) {
    if (!confirm(`Remove the quota of ${entityText(kit, entity)}?`)) return;
    try {
      await kit.ask("quotas", {}, { entity, delete: Object.keys(quotas) });
      kit.say("");
      kit.refresh();
    } catch (e) { kit.say(/** @type {Error} */ (e).message); }
  }

  /** @param {Quota} quota stays current, because the list makes a new row for a quota that has changed */
  function actionsCell(quota) {
    /** @type {(text: string, onclick: () => void) => HTMLElement} */
    const button = (text, onclick) =>
      h("button", { type: "button", class: "link", "aria-label": `${text} ${entityText(kit, quota.entity)}`, onclick }, text);
    const element = h("div", { class: "actions" }, button("Edit", () => offer(quota)), button("Remove", () => remove(quota)));
    return { element, update() { element.hidden = panel.hidden; } };
  }

  /** @type {(part: typeof parts[0]) => Column} */
  const partColumn = ({ type, title }) => ({ title, text: (q) => type in q.entity ? nameText(q.entity[type]) : "–" });
  /** @type {(kind: typeof kinds[0]) => Column} */
  const kindColumn = ({ key, title, unit }) =>
    ({ title, number: true, text: (q) => key in q.quotas ? limitText(kit, q.quotas[key], unit) : "–" });
  const columns = [...parts.map(partColumn), ...kinds.map(kindColumn), { title: "", cell: actionsCell }];
  const quotas = list(kit, "Quotas", columns, "There are no quotas.");

  return {
    title: "Quotas",
    elements: [h("p", { class: "soft" }, "Each node applies these limits by itself."), why, panel, filter.form, quotas.element],
    async update() {
      kit.setText(why, kit.whyReadOnly(["ALTER_CONFIGS"], kit.session().alter_quotas ? [] : ["ALTER_CONFIGS"]));
      panel.hidden = why.textContent !== "";
      quotas.update(await kit.ask("quotas", { filter: filter.text(), limit }));
    },
  };
}
