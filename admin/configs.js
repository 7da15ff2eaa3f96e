// The admin page's tables of a topic's configs, which are edited in place, and of a broker's settings. Values become text nodes only.

import { describeLoss } from "./deletion.js";
import { input, selectFirstField } from "./records.js";
import { explainer, fromUnits, inUnits, inWords, unitExample } from "./units.js";

/**
 * @typedef {{name: string, value: ?string, source: string, setting: string, sensitive: boolean, read_only: boolean,
 *   documentation: ?string, fallback?: string, origin?: string}} Config
 * @typedef {import("./cluster.js").Column<Config>} Column
 * @typedef {import("./topic.js").Kit} Kit
 */

/** @type {Record<string, string>} */
const sources = {
  DYNAMIC_TOPIC_CONFIG: "this topic", DYNAMIC_BROKER_CONFIG: "this broker", DYNAMIC_DEFAULT_BROKER_CONFIG: "all brokers",
  STATIC_BROKER_CONFIG: "the broker's settings", DEFAULT_CONFIG: "default",
};

// These topic configs are changed so often that they are listed even while they have their defaults.
const everyday = [
  "cleanup.policy", "compression.type", "max.message.bytes", "min.insync.replicas", "retention.bytes", "retention.ms",
];

/** @type {(c: Config) => boolean} */
const isDefault = (c) => c.source === "DEFAULT_CONFIG";

/** @type {(c: Config) => boolean} */
const isOwn = (c) => c.source === "DYNAMIC_TOPIC_CONFIG";

/** @type {(c: Config) => string} */
const sourceText = (c) => c.setting !== c.name && c.origin ? c.origin :
  (sources[c.source] ?? c.source) + (isDefault(c) || c.setting === c.name ? "" : ": " + c.setting);

/** @type {(kit: Kit, c: Config) => string} */
function valueText(kit, c) {
  if (c.sensitive && !isDefault(c)) return "(hidden)";
  const words = inUnits(c.name, c.value, kit.bytes);
  return words ? `${words} (${c.value})` : c.value || "–";
}

/**
 * A table that leaves out most defaults until they are asked for. Its filter searches all configs.
 * @param {Kit} kit
 * @param {string} title
 * @param {Column[]} columns
 * @param {(c: Config) => boolean} pinned whether to list a config although it has its default
 */
function configTable(kit, title, columns, pinned) {
  /** @type {Config[]} */
  let configs = [];
  let all = false;
  const table = kit.table(title, columns, (c) => c.name);
  const filter = input(kit, { type: "search", oninput: draw });
  const more = kit.h("button", { type: "button", id: "more", hidden: true, onclick() { all = !all; draw(); } });

  function draw() {
    const part = filter.value.trim().toLowerCase();
    const rows = configs.filter((c) => part ? c.name.includes(part) : all || !isDefault(c) || pinned(c));
    table.update(rows, part ? "None matches the filter." : "");
    more.hidden = part !== "" || configs.length === 0;
    kit.setText(more, all ? "Show fewer defaults" : `Show ${configs.length - rows.length} more defaults`);
  }

  return {
    elements: [kit.h("form", { onsubmit: (/** @type {Event} */ e) => e.preventDefault() }, kit.field("Filter", filter)), table.element, more],
    /** @param {Config[]} rows */
    update(rows) {
      configs = rows;
      draw();
    },
  };
}

// A lower value of one of these makes compaction remove records sooner.
const compactionPaces = ["min.compaction.lag.ms", "max.compaction.lag.ms", "min.cleanable.dirty.ratio", "segment.ms", "segment.bytes"];

/**
 * Whether a change lets a topic with some cleanup.policy drop records that it keeps now.
 * @type {(name: string, from: string, to: string, cleanup: string) => boolean}
 */
function dropsRecords(name, from, to, cleanup) {
  if (name === "cleanup.policy") return ["delete", "compact"].some((policy) => to.includes(policy) && !from.includes(policy));
  if (name === "remote.storage.enable") return from === "true" && to.trim().toLowerCase() !== "true";
  const hastensCompaction = compactionPaces.includes(name) && cleanup.includes("compact");
  if (!hastensCompaction && !["retention.ms", "retention.bytes", "delete.retention.ms"].includes(name)) return false;
  /** @param {string} text */
  const limit = (text) => text && Number(text) >= 0 ? Number(text) : Infinity;
  return limit(to) < limit(from);
}

/** @type {(kit: Kit, topic: string, topic_id: string, config: Config, close: () => void) => HTMLFormElement} */
function configForm(kit, topic, topic_id, config, close) {
  const { h } = kit, { name, fallback } = config;
  const value = input(kit, { value: config.value ?? "", "aria-label": name, autocapitalize: "none", spellcheck: false });
  const meaning = h("p", { class: "soft", hidden: !unitExample(name) });
  /** @param {string} plain */
  const words = (plain) => inWords(name, plain, kit.bytes);
  /** @param {string} plain */
  const reading = (plain) => (/^-?\d+$/.test(plain) ? `That is ${words(plain)}. ` : "") + `Units work too, as in ${unitExample(name)}.`;
  const explain = explainer(kit, meaning, () => fromUnits(kit, name, value.value).then(reading, (e) => e.message));
  value.oninput = explain;
  explain();

  // The button names the result, because a reset that shortens the retention deletes records.
  const reset = h("button", { hidden: !isOwn(config) }, fallback ? "Reset to " + (inUnits(name, fallback, kit.bytes) || fallback) : "Reset");
  const cancel = h("button", { type: "button", onclick: close }, "Cancel");

  /** @type {(pressed: ?HTMLElement) => Promise<[string, object]>} */
  async function change(pressed) {
    const typed = pressed === reset ? "" : await fromUnits(kit, name, value.value);
    /** @type {{rows: Config[]}} The config may have changed since the form was opened. */
    const { rows } = await kit.ask("topic/configs", { name: topic });
    const current = rows.find((c) => c.name === name) ?? config;
    const from = current.value ?? "";
    const to = pressed === reset ? current.fallback ?? from : typed;

    if (dropsRecords(name, from, to, rows.find((c) => c.name === "cleanup.policy")?.value ?? "")) {
      const question = `Change ${name} from ${words(from)} to ${words(to)}? This can delete records for good.`;
      const loss = await describeLoss(kit, { name: topic, config: name, ...(pressed === reset ? {} : { value: typed }) });
      if (!confirm(question + loss.words)) throw new kit.Refused("Nothing was changed.");
    }
    return ["topic/configs", { name: topic, topic_id, ...(pressed === reset ? { delete: [name] } : { set: { [name]: typed } }) }];
  }

  const form = kit.changeForm("Save", [value], change,
    () => { close(); kit.refresh(); }, [reset, cancel, meaning, h("p", { class: "soft" }, config.documentation ?? "")]);
  form.onkeydown = (e) => { if (e.key === "Escape") close(); };
  return form;
}

/** @type {(kit: Kit, topic: string) => import("./topic.js").Tab} */
export function topicConfigs(kit, topic) {
  const { h } = kit;
  const why = h("p", { class: "soft" });
  const pinned = new Set(everyday);
  let shownID = "";

  /**
   * An update changes only the line that the form hides, so it never touches what is being typed.
   * @param {Config} config
   */
  function valueCell(config) {
    const text = h("span");
    const edit = h("button", { type: "button", class: "link", "aria-label": "Edit " + config.name, onclick: open }, "Edit");
    const line = h("div", { class: "actions" }, text, edit);
    const element = h("div", {}, line);

    function open() {
      const form = configForm(kit, topic, shownID, config, () => {
        form.remove();
        line.hidden = false;
        edit.focus();
      });
      pinned.add(config.name); // A reset, by anybody, must not take the row away.
      line.hidden = true;
      element.append(form);
      selectFirstField(form);
    }

    /** @param {Config} next */
    function update(next) {
      const moves = next.source !== config.source;
      if (moves && element.contains(document.activeElement)) queueMicrotask(() => element.scrollIntoView({ block: "nearest" }));
      config = next;
      kit.setText(text, kit.visible(valueText(kit, config)));
      text.classList.toggle("changed", isOwn(config));
      edit.hidden = why.textContent !== "";
    }
    return { element, update };
  }

  const table = configTable(kit, "Configs", [
    { title: "Config", text: (c) => c.name },
    { title: "Value", cell: valueCell },
    { title: "Source", text: sourceText },
  ], (c) => pinned.has(c.name));
  return {
    elements: [why, ...table.elements],
    async update({ id, denied = [] }) {
      shownID = id;
      kit.setText(why, kit.whyReadOnly(["ALTER_CONFIGS"], denied));
      table.update((await kit.ask("topic/configs", { name: topic })).rows);
    },
  };
}

/** @type {(kit: Kit, given: URLSearchParams) => object} */
export function settingsView(kit, given) {
  const { h } = kit;
  const nodes = h("nav", { class: "tabs", "aria-label": "Nodes" });
  const advice = "Secrets are never shown. `millrace config set brokers NAME=VALUE` changes a dynamic setting without a restart.";
  const table = configTable(kit, "Settings", [
    { title: "Setting", text: (c) => c.name },
    { title: "Value", text: (c) => valueText(kit, c) },
    { title: "Source", text: (c) => c.source === "STATIC_BROKER_CONFIG" ? "set at start" : sourceText(c) },
    { title: "Dynamic", text: (c) => c.read_only ? "no" : "yes" },
    { title: "Description", text: (c) => c.documentation ?? "" },
  ], () => false);

  /** @param {string} current */
  async function listNodes(current) {
    /** @type {{brokers: {node_id: number}[]}} */
    const { brokers } = await kit.ask("overview");
    const ids = brokers.length ? brokers.map((b) => String(b.node_id)) : [current];
    nodes.replaceChildren(...ids.map((node) =>
      h("a", { href: kit.go("settings", { node }), ...(node === current ? { "aria-current": "page" } : {}) }, "Node " + node)));
  }

  return {
    title: "Broker settings",
    elements: [nodes, h("p", { class: "soft" }, ...kit.withCode(advice)), ...table.elements],
    async update() {
      const name = given.get("node") || String(kit.session().node_id);
      if (!nodes.firstChild) await listNodes(name);
      table.update((await kit.ask("broker/configs", { name })).rows);
    },
  };
}
