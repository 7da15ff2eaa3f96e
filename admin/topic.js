// The admin page's view of one topic, in tabs, and its form for a new topic. Values become text nodes only.

import { topicRules } from "./access.js";
import { partitionColumns } from "./cluster.js";
import { topicConfigs } from "./configs.js";
import { describeLoss } from "./deletion.js";
import { input, recordsTab } from "./records.js";
import { tierSection } from "./tier.js";
import { compressionAtRest, explainer, fromUnits, inWords, numberAmbiguity, unitExample } from "./units.js";

/**
 * @typedef {import("./cluster.js").Partition} Partition
 * @typedef {{disk_bytes: number, preallocated_bytes: number, pending_bytes?: number, store_bytes: number, replicas: number, ratio: number,
 *   replicas_missing?: number, daily: boolean, intake_bytes_per_day: number, outlook: string, trend: string, level_bytes?: number}} Space
 * @typedef {{id: string, created: number, partitions: number, rows: Partition[], denied?: string[], space?: Space}} Topic
 * @typedef {{elements: HTMLElement[], update: (topic: Topic) => Promise<void>, start?: () => void,
 *   page?: () => {from: number, limit: number}}} Tab page names the partitions that update needs
 * @typedef {import("./overview.js").Kit & {
 *   refresh: () => void, session: () => import("./session.js").Session, withCode: (text: string) => (Node | string)[],
 *   changeForm: (button: string, fields: HTMLElement[], make: (pressed: ?HTMLElement) => [string, object] | Promise<[string, object]>,
 *     done?: () => void, after?: HTMLElement[]) => HTMLFormElement,
 *   changesOf: (...pairs: [string, HTMLElement][]) => {element: HTMLElement, show: (denied?: string[]) => void},
 *   named: (what: string, name: string) => [HTMLElement, () => void]}} Kit
 */

const pageSize = 200; // Partitions.

/** @type {(kit: Kit, space: Space) => string} */
const spaceInWords = ({ bytes, whole }, s) =>
  `${s.replicas === 1 ? "Its replica takes" : `Its ${whole(s.replicas)} replicas take`} ${bytes(s.disk_bytes + s.preallocated_bytes)}` +
  (s.preallocated_bytes ? `, of which ${bytes(s.preallocated_bytes)} are preallocated` : "") +
  (s.replicas_missing ? `, without ${whole(s.replicas_missing)} more that no node reports. ` : ". ") +
  (compressionAtRest(s.ratio) ? `Compression at rest is ${compressionAtRest(s.ratio)}. ` : "") +
  (s.pending_bytes ? `${bytes(s.pending_bytes)} have yet to be compressed at rest. ` : "") +
  (s.store_bytes ? `The object store has ${bytes(s.store_bytes)}. ` : "") +
  (s.daily && s.intake_bytes_per_day ? `New records take ${bytes(s.intake_bytes_per_day)} a day. ` : "") + `Forecast: ${s.outlook}.`;

/** @type {(kit: Kit) => import("./cluster.js").Column<Topic>[]} for the list of topics */
export function spaceColumns({ bytes }) {
  /** @param {Topic} topic */
  function level({ space }) {
    if (space?.trend === "levels") return (space.replicas_missing ? "≥ " : "") + bytes(space.level_bytes ?? 0);
    return space?.trend === "grows" ? "never" : "–";
  }
  return [
    { title: "Ratio at rest", number: true, text: (t) => compressionAtRest(t.space?.ratio ?? 1) || "–", sort: "ratio" },
    { title: "Replicas level off at", number: true, text: level, sort: "level" },
  ];
}

// Two responses give a rate if they are this far apart. Nearer ones are mostly noise, and after a pause a rate is not current.
const rateSecondsMin = 1, rateSecondsMax = 30;

/** @type {(kit: Kit, name: string, chosen: ?string, given: URLSearchParams) => object} */
export function topicView(kit, name, chosen, given) {
  const { h, go } = kit;
  /** @type {(title: string, href: string, make: () => Tab) => {link: HTMLElement, make: () => Tab}} */
  const entry = (title, href, make) => ({ link: h("a", { href }, title), make });
  const tabs = {
    records: entry("Records", go("records", { topic: name }), () => recordsTab(kit, name, given)),
    partitions: entry("Partitions", go("topic", { name }), () => partitionsTab(kit, name)),
    configs: entry("Configs", go("topic", { name, tab: "configs" }), () => topicConfigs(kit, name)),
    groups: entry("Groups", go("topic", { name, tab: "groups" }), () => groupsTab(kit, name)),
    acls: entry("ACLs", go("topic", { name, tab: "acls" }), () => topicRules(kit, name)),
  };
  const current = Object.entries(tabs).find(([key]) => key === chosen)?.[1] ?? tabs.partitions;
  const tab = current.make();
  current.link.setAttribute("aria-current", "page");
  tabs.acls.link.hidden = true;

  return {
    title: "Topic " + kit.visible(name),
    elements: [h("nav", { class: "tabs", "aria-label": "Topic" }, ...Object.values(tabs).map((t) => t.link)), ...tab.elements],
    start: tab.start,
    async update() {
      tabs.acls.link.hidden = !(kit.session().user && kit.seesCluster());
      /** @type {Topic} */
      const topic = await kit.ask("topic", { name, limit: 1, ...tab.page?.() });
      const denied = topic.denied ?? [];
      tabs.records.link.hidden = denied.includes("READ");
      tabs.configs.link.hidden = denied.includes("DESCRIBE_CONFIGS");
      await tab.update(topic);
    },
  };
}

/** Derives the rates of partitions from consecutive responses, so that the broker keeps no history for each partition. */
function partitionRates() {
  /** @type {Map<number, Partition>} */
  let before = new Map();
  let beforeMs = -Infinity;
  /** @type {Map<number, {records: number, bytes: number}>} */
  const rates = new Map();
  return {
    /** @param {Partition} p */
    of: (p) => rates.get(p.partition),
    /** @param {Partition[]} partitions */
    update(partitions) {
      const nowMs = performance.now();
      const seconds = (nowMs - beforeMs) / 1000;
      if (seconds < rateSecondsMin) return;

      rates.clear();
      for (const p of partitions) {
        const old = before.get(p.partition);
        // Replicas differ in size, so only the figures of one node are compared.
        if (seconds > rateSecondsMax || p.source < 0 || old?.source !== p.source) continue;
        rates.set(p.partition, {
          records: Math.max(p.high_watermark - old.high_watermark, 0) / seconds,
          bytes: Math.max(p.bytes - old.bytes, 0) / seconds,
        });
      }
      before = new Map(partitions.map((p) => [p.partition, p]));
      beforeMs = nowMs;
    },
  };
}

/** @type {(kit: Kit, name: string) => Tab} */
function partitionsTab(kit, name) {
  const { h } = kit;
  const rates = partitionRates();
  /** @type {(n: number | undefined, format: (n: number) => string) => string} */
  const perSecond = (n, format) => n === undefined ? "–" : format(n) + "/s";
  const partitions = kit.table("Partitions", [
    ...partitionColumns(kit, name),
    { title: "Records in", number: true, text: (p) => perSecond(rates.of(p)?.records, kit.count) },
    { title: "Growth", number: true, text: (p) => perSecond(rates.of(p)?.bytes, kit.bytes) },
  ], (p) => p.partition);
  const created = h("p", { class: "soft" });
  const totals = kit.table("Totals", kit.topicColumns.slice(1).filter((c) => c.sort !== "disk"), () => 1);
  const age = h("p", { class: "soft" }, "These totals can be a few seconds older than the partitions below.");
  const space = h("p");
  const tier = tierSection(kit);
  const changes = topicChanges(kit, name);

  let from = 0;
  /** @type {(title: string, by: number) => HTMLElement} */
  const turn = (title, by) => h("button", { type: "button", onclick() { from = Math.max(from + by, 0); kit.refresh(); } }, title);
  const previous = turn("Previous", -pageSize), next = turn("Next", pageSize);
  const pages = h("form", { hidden: true }, previous, next);

  return {
    elements: [created, totals.element, age, space, h("h2", {}, "Partitions"), pages, partitions.element,
      tier.element, changes.element],
    page: () => ({ from, limit: pageSize }),
    async update(topic) {
      kit.setText(created, `Created ${kit.time(topic.created)}, id ${topic.id}`);
      totals.update([topic]);
      kit.setText(space, topic.space ? spaceInWords(kit, topic.space) : "");
      rates.update(topic.rows);
      partitions.update(topic.rows);
      tier.update(topic.rows);
      changes.show(topic);

      pages.hidden = topic.partitions <= pageSize;
      previous.toggleAttribute("disabled", from === 0);
      next.toggleAttribute("disabled", from + pageSize >= topic.partitions);
    },
  };
}

/** @type {(kit: Kit, name: string) => Tab} */
function groupsTab(kit, name) {
  const [group, state, , members, lag] = kit.groupColumns;
  const groups = kit.table("Groups", [
    group, state, members, { title: "Partitions", number: true, text: (g) => kit.whole(g.offsets + (g.uncommitted ?? 0)) }, lag,
  ], (g) => g.id);
  const more = kit.h("p", { class: "soft" });
  return {
    elements: [groups.element, more],
    async update() {
      const { rows, total, unranked } = await kit.ask("topic/groups", { name });
      const which = (unranked ? "recently used group" : "group") + (kit.session().restricted ? " that you are allowed to see" : "");
      groups.update(rows, `No ${which} reads this topic.`);
      kit.setText(more, total > rows.length ? kit.whole(total - rows.length) + " more with less lag are not shown." : "");
    },
  };
}

/** @type {(kit: Kit, field: HTMLInputElement) => number | undefined} JSON leaves out the undefined of an empty field. */
function numberIn(kit, field) {
  const refusal = numberAmbiguity(field.value);
  if (refusal) throw new kit.Refused(refusal);
  return field.value ? Number(field.value) : undefined;
}

const deletionWarnings = new Map([
  ["__share_group_state", "Share groups keep their acknowledgements in this topic. Without it they get finished records again."],
  ["mqtt.sessions", "MQTT keeps its sessions in this topic. Without it they all end."],
  ["mqtt.retained", "MQTT keeps its retained messages in this topic. Without it they are lost."],
]);

/** @type {(kit: Kit, name: string) => {element: HTMLElement, show: (topic: Topic) => void}} */
function topicChanges(kit, name) {
  const { field } = kit;
  let shownID = "";
  /** @type {Kit["changeForm"]} names the topic that was shown when the button was pressed, so that a recreated one is refused */
  const changeForm = (button, fields, make, done) => kit.changeForm(button, fields, async (pressed) => {
    const topic_id = shownID;
    const [path, body] = await make(pressed);
    return [path, { ...body, topic_id }];
  }, done);
  /** @param {string} question */
  function confirmDeletion(question) {
    if (!confirm(question)) throw new kit.Refused("Nothing was deleted.");
  }

  const count = input(kit, { type: "number", min: "2", max: 2 ** 31 - 1, required: true });
  const addPartitions = changeForm("Add partitions", [field("New partition count", count)], () => {
    const body = { name, count: numberIn(kit, count) };
    const question = `Give the topic ${body.count} partitions? Most keys then move to another partition, so their new records can ` +
      "overtake their old ones. Partitions cannot be removed again.";
    if (!confirm(question)) throw new kit.Refused("Nothing was changed.");
    return ["topic/partitions", body];
  });

  const partition = input(kit, { type: "number", min: "0", max: 2 ** 31 - 1, placeholder: "all" });
  const before = input(kit, { type: "number", min: "0", max: Number.MAX_SAFE_INTEGER, placeholder: "the end" });
  const deleteRecords = changeForm("Delete records", [field("Partition", partition), field("Before offset", before)], async () => {
    const body = { name, partition: numberIn(kit, partition), before: numberIn(kit, before) ?? -1 };
    const where = partition.value ? "partition " + partition.value : "all partitions";
    /** @type {Record<string, number>} */
    const scope = body.partition === undefined ? {} : { partition: body.partition };
    const loss = await describeLoss(kit, { name, before: body.before, ...scope });
    confirmDeletion(`Delete the records of ${where} before ${before.value ? "offset " + before.value : "the end"}?${loss.words}`);
    if (body.before !== -1 || !loss.offsets) return ["records/delete", body];

    // The end moves on while the question is open, and no more must be deleted than was shown.
    if (!Object.keys(loss.offsets).length) throw new kit.Refused("There were no records to delete.");
    return ["records/delete", { name, offsets: loss.offsets }];
  });

  const [again, checkName] = kit.named("topic", name);
  const deleteTopic = changeForm("Delete topic", [again], () => {
    checkName();
    if (deletionWarnings.has(name)) confirmDeletion(deletionWarnings.get(name) + " Delete it?");
    return ["topic/delete", { name }];
  }, () => { location.hash = "#/topics"; });

  const changes = kit.changesOf(["ALTER", addPartitions], ["DELETE", deleteRecords], ["DELETE", deleteTopic]);
  return {
    element: changes.element,
    show({ id, denied }) {
      if (id !== shownID) deleteTopic.reset(); // The typed name confirms the deletion of the earlier topic only.
      shownID = id;
      changes.show(denied);
    },
  };
}

/** @typedef {{name: string, typed: string, value: string}} NewConfig value is in the config's own unit */

/** @type {(kit: Kit, text: string) => Promise<NewConfig[]>} reads lines of NAME=VALUE */
async function parseConfigs(kit, text) {
  const configs = new Map();
  for (const line of text.split("\n").map((line) => line.trim()).filter(Boolean)) {
    const at = line.indexOf("=");
    if (at < 1) throw new kit.Refused("This config is not NAME=VALUE: " + line);
    const name = line.slice(0, at).trim();
    if (configs.has(name)) throw new kit.Refused("This config is given twice: " + name);

    const typed = line.slice(at + 1).trim();
    const value = await fromUnits(kit, name, typed).catch((e) => { throw new kit.Refused(`${name}: ${e.message}`); });
    configs.set(name, { name, typed, value });
  }
  return [...configs.values()];
}

/** @type {(kit: Kit, configs: NewConfig[]) => string} says how the times and sizes are read */
const readings = (kit, configs) => configs.filter(({ name, value }) => unitExample(name) && /^[-+]?\d+$/.test(value))
  .map(({ name, value }) => `${name} is ${inWords(name, value, kit.bytes)}.`).join(" ");

/** @type {(config: NewConfig) => boolean} whether a retention is below an hour or a MiB, so that its unit was probably forgotten */
function lacksUnit({ name, typed }) {
  if (!/^retention\.(ms|bytes)$/.test(name) || !/^\+?\d+$/.test(typed)) return false;
  return Number(typed) < (name.endsWith(".ms") ? 3600000 : 2 ** 20);
}

/** @type {(kit: Kit) => {element: HTMLElement, update: () => void}} */
export function newTopicForm(kit) {
  const { h, field } = kit;
  const name = input(kit, { id: "new-topic", required: true, maxlength: "249", autocapitalize: "none" });
  const partitions = input(kit, { type: "number", min: "1", max: 2 ** 31 - 1, placeholder: "default" });
  const replicas = input(kit, { type: "number", min: "1", max: 2 ** 15 - 1, placeholder: "default" });
  const configs = input(kit, { rows: "3", placeholder: "retention.ms=3 days\ncleanup.policy=compact", spellcheck: false }, "textarea");
  const fields = [
    field("Name", name), field("Partitions", partitions), field("Replicas", replicas), field("Configs, one NAME=VALUE per line", configs),
  ];
  const meaning = h("p", { class: "soft" });
  // A line may be half typed. Submitting the form reports the fault.
  configs.oninput = explainer(kit, meaning, () => parseConfigs(kit, configs.value).then((given) => readings(kit, given), () => ""));

  /** @returns {Promise<[string, object]>} */
  async function create() {
    const given = await parseConfigs(kit, configs.value);
    const body = {
      name: name.value, partitions: numberIn(kit, partitions), replication_factor: numberIn(kit, replicas),
      configs: Object.fromEntries(given.map((c) => [c.name, c.value])),
    };
    const doubt = readings(kit, given.filter(lacksUnit));
    if (doubt && !confirm(`${doubt} Records beyond that are deleted. Create the topic?`)) throw new kit.Refused("Nothing was changed.");
    return ["topic/create", body];
  }
  const form = kit.changeForm("Create topic", [...fields, meaning], create,
    () => { location.hash = kit.go("topic", { name: name.value }); });

  const panel = h("details", { class: "panel", hidden: true }, h("summary", {}, "New topic"), form);
  const why = h("p", { class: "soft" });
  return {
    element: h("div", {}, panel, why),
    update() {
      kit.setText(why, kit.whyReadOnly(["CREATE"], kit.session().create_topics ? [] : ["CREATE"]));
      panel.hidden = why.textContent !== "";
    },
  };
}
