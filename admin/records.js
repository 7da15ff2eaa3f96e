// The admin page's view of a topic's records, and its form for producing one. Values become text nodes only.

import { contentsOf, exportButtons, isCut, sameRecord, searchExport, unreadText } from "./export.js";
import { placeField } from "./place.js";

/**
 * @typedef {{schema_id: number, format?: string, json?: string, cut?: boolean, error?: string}} Decoded
 * @typedef {{format?: string, text?: string, guessed?: boolean, cut?: boolean, error?: string}} Typed
 * @typedef {{bytes: number, text?: string, base64?: string, cut?: boolean, decoded?: Decoded, typed?: Typed}} Content
 * @typedef {{partition: number, offset: number, timestamp: number, key: Content, value: Content, headers: {key: Content, value: Content}[],
 *   headers_left?: number, leader_epoch: number, producer_id: number, control?: boolean, transaction?: string, exported?: string}} Stored
 * @typedef {{records: Stored[], topic_id: string, cursor: string, end: boolean, scanned: number, undecoded: number, remaining: number,
 *   unavailable: {partition: number, reason: string}[], partitions_left: number, held_back?: number[]}} Look
 * @typedef {Omit<import("./cluster.js").Kit, "ask"> & {
 *   ask: (path: string, parameters?: object, body?: object) => Promise<any>, say: (text: string) => void,
 *   time: (when: number | string, precise?: boolean) => string,
 *   here: (view: string, parameters: object) => void, field: (label: string, input: HTMLElement) => HTMLElement,
 *   whyReadOnly: (operations: string[], denied: string[]) => string,
 *   Refused: ErrorConstructor}} Kit
 */

const pageSize = 50, tailSize = 500;
const looksMax = 16; // Requests per search, until the user asks for more.
const rowsMax = 1000; // Rows of a live tail; beyond that, the first to arrive are removed.
const colouredMax = 20000; // Tokens of one JSON text that get syntax colours.

/** @type {Record<string, string>} */
const formats = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

/** @type {Record<string, string>} */
const valueFormats = {
  "": "guess", string: "String", long: "Long", int: "Integer", short: "Short", double: "Double", float: "Float", uuid: "UUID", hex: "hex",
};

/** @type {Record<string, string>} */
const keyFormats = { ...valueFormats, "time-window": "time window", "session-window": "session window", "window-store": "window store" };

/** @type {(t: Typed) => string} */
const formatName = (t) => keyFormats[t.format?.split(":")[0] ?? ""];

/** @type {(kit: Kit, attributes: object, name?: string) => HTMLInputElement} */
export const input = (kit, attributes, name = "input") => /** @type {HTMLInputElement} */ (kit.h(name, attributes));

/** @type {(kit: Kit, id: string, options: Record<string, string>) => HTMLSelectElement} */
export const select = ({ h }, id, options) =>
  /** @type {HTMLSelectElement} */ (h("select", { id }, ...Object.entries(options).map(([value, text]) => h("option", { value }, text))));

/** @param {HTMLElement} form */
export function selectFirstField(form) {
  const first = form.querySelector("input");
  first?.focus();
  first?.select();
}

/**
 * Pretty-prints JSON from its tokens, so that numbers and the order of keys stay as they are.
 * @param {Kit} kit
 * @param {string} text
 * @returns {?(Node | string)[]} null where the text is not JSON
 */
function layOut({ h, visible }, text) {
  try { JSON.parse(text); } catch { return null; }
  const tokens = text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [], out = [];
  let plain = "", depth = 0;
  const line = () => "\n" + "  ".repeat(Math.min(depth, 40));
  for (const [i, token] of tokens.entries()) {
    const opened = tokens[i - 1] === "{" || tokens[i - 1] === "[";
    if (token === "}" || token === "]") { depth--; plain += opened ? token : line() + token; continue; }
    if (opened) plain += line();
    if (token === "{" || token === "[") { depth++; plain += token; }
    else if (token === ",") plain += token + line();
    else if (token === ":") plain += ": ";
    else if (i > colouredMax) plain += visible(token);
    else {
      out.push(plain, h("span", { class: tokens[i + 1] === ":" ? "key" : token[0] === '"' ? "string" : "literal" }, visible(token)));
      plain = "";
    }
  }
  return [...out, plain];
}

/** @type {(kit: Kit, c: Content) => HTMLElement} one line for a key or a value */
function shortContent({ h, visible }, c) {
  if (c.bytes <= 0) return h("span", {}, h("span", { class: "null" }, c.bytes < 0 ? "null" : "empty"));
  const text = c.decoded?.json ?? c.typed?.text ?? c.text;
  const line = h("span", {}, text === undefined ? "base64 " + c.base64?.slice(0, 100) : visible(text.slice(0, 300)));
  if (c.typed?.format) line.prepend(h("b", { class: "mark format" }, formatName(c.typed) + (c.typed.guessed ? "?" : "")));
  else if (c.decoded?.error || c.typed?.error) line.prepend(h("b", { class: "mark aborted" }, "undecoded"));
  else if (c.decoded) line.prepend(h("b", { class: "mark format" }, formats[c.decoded.format ?? ""]));
  return line;
}

/** @type {(kit: Kit, name: string, c: Content) => HTMLElement[]} the expanded view of a key or a value */
function wholeContent(kit, name, c) {
  const { h, visible } = kit, d = c.decoded;
  if (c.bytes < 0) return [h("h3", {}, name + ": null")];
  /** @type {(json: ?(Node | string)[], text: string) => HTMLElement} */
  const block = (json, text) => h("pre", { tabindex: "0" }, ...json ?? [visible(text)]);
  const json = c.text !== undefined && !c.cut ? layOut(kit, c.text) : null, raw = block(json, c.text ?? c.base64 ?? "");
  const encoding = json ? "JSON, " : c.text === undefined ? "base64, " : "";
  const size = `${encoding}${kit.whole(c.bytes)} ${c.bytes === 1 ? "byte" : "bytes"}${c.cut ? ", truncated" : ""}`;
  const stored = h("details", { class: "raw" }, h("summary", {}, `As stored (${size})`), raw);
  if (d?.json) {
    return [h("h3", {}, `${name} (${formats[d.format ?? ""]}, schema ${d.schema_id}${d.cut ? ", truncated" : ""})`),
      block(layOut(kit, d.json), d.json), stored];
  }
  const t = c.typed, reason = d ? `Not decoded by schema ${d.schema_id}: ${d.error}` : t?.error && "Not decoded: " + t.error;
  const failure = reason ? [h("p", { class: t?.format ? "soft" : "bad" }, visible(reason))] : [];
  if (t?.format) {
    const text = t.text ?? "";
    return [h("h3", {}, `${name} (${t.guessed ? "looks like " : ""}${formatName(t)}${t.cut ? ", truncated" : ""})`), ...failure,
      block(t.format.includes(":") ? layOut(kit, text) : null, text), stored];
  }
  return [h("h3", {}, `${name} (${size})`), ...failure, raw];
}

/**
 * Returns the key and the value for a record's row, with a mark if read_committed consumers do not get the record.
 * @type {(kit: Kit, r: Stored) => HTMLElement[]}
 */
function shortRecord(kit, r) {
  if (r.control && r.transaction) {
    return [r.transaction + " marker", "producer " + r.producer_id].map((text) => kit.h("span", { class: "null" }, text));
  }
  const value = shortContent(kit, r.value);
  if (r.transaction === "open" || r.transaction === "aborted") {
    value.prepend(kit.h("b", { class: "mark " + r.transaction }, r.transaction === "open" ? "open transaction" : "aborted"));
  }
  return [shortContent(kit, r.key), value];
}

/** @type {(kit: Kit, r: Stored) => HTMLElement} */
const originOf = ({ h }, r) => h("p", { class: "soft origin" },
  `Leader epoch ${r.leader_epoch}` + (r.producer_id >= 0 ? `, producer ${r.producer_id}` : "") +
  (r.control ? ", control record" : r.transaction ? ", transaction " + r.transaction : "") +
  (r.headers_left ? `, ${r.headers_left} more headers` : ""));

/** @type {(kit: Kit, r: Stored) => HTMLElement} where the line is too short, the zone goes to the next */
function timeOf({ h, time }, r) {
  const text = time(r.timestamp), last = text.lastIndexOf(" ");
  return h("span", { class: "soft when" }, h("span", {}, text.slice(0, last)), " ", h("span", {}, text.slice(last + 1)));
}

/** @type {(kit: Kit, source: {topic: string}, r: Stored) => HTMLElement} source has the topic, its id and its formats */
function recordElement(kit, source, r) {
  const { h } = kit, body = h("div");
  /** @param {Stored} r */
  const fill = (r) => body.replaceChildren(...wholeContent(kit, "Key", r.key), ...wholeContent(kit, "Value", r.value),
    ...r.headers.flatMap((e) => wholeContent(kit,
      "Header " + (e.key.text === undefined ? "base64 " + e.key.base64 : kit.visible(e.key.text)), e.value)),
    originOf(kit, r));
  let complete = contentsOf(r).some(isCut) ? null : r;
  async function load() {
    if (complete) return complete;
    /** @type {{records: Stored[]}} */
    const { records: [found] } = await kit.ask("records", { ...source, partition: r.partition, offset: r.offset, whole: true });
    return complete = sameRecord(kit, r, found);
  }
  const all = () => load().then(fill, (e) => kit.say(e.message));
  function opened() {
    if (body.firstChild) return;
    body.before(exportButtons(kit, source, r, load));
    fill(r);
    if (complete) return;
    if (r.key.bytes + r.value.bytes <= 256 << 10) all(); else body.append(h("button", { type: "button", onclick: all }, "Show all"));
  }
  return h("details", { ontoggle: opened },
    h("summary", {}, h("span", {}, String(r.partition)), h("span", {}, kit.whole(r.offset)),
      timeOf(kit, r), ...shortRecord(kit, r)), body);
}

/**
 * The list of records. A transaction marker that arrives updates the earlier records of its transaction.
 * @param {Kit} kit
 * @param {string} topic
 */
function recordList(kit, topic) {
  const element = kit.h("div", { class: "records" });
  /** @type {{record: Stored, row: HTMLElement}[]} */
  let rows = [];
  /** @type {{topic: string, topic_id?: string, key_format?: string, value_format?: string}} */
  let source = { topic };
  /** @param {Stored} marker */
  function settle(marker) {
    for (const shown of rows) {
      const r = shown.record;
      const sameProducer = r.partition === marker.partition && r.producer_id === marker.producer_id;
      if (r.transaction !== "open" || !sameProducer || r.offset > marker.offset) continue;
      r.transaction = marker.transaction === "abort" ? "aborted" : "committed";
      shown.row.firstChild?.lastChild?.replaceWith(shortRecord(kit, r)[1]);
      shown.row.querySelector(".origin")?.replaceWith(originOf(kit, r));
    }
  }
  return {
    element,
    /** @param {Record<string, string>} query */
    clear({ key_format, value_format }) { source = { topic, key_format, value_format }; rows = []; element.replaceChildren(); },
    topicID: () => source.topic_id,
    /** @type {(look: Look, onTop: boolean) => void} */
    add({ records, topic_id }, onTop) {
      source.topic_id = topic_id;
      for (const record of records) {
        if (record.control && record.transaction) settle(record);
        const row = recordElement(kit, source, record);
        rows.push({ record, row });
        if (onTop) element.prepend(row); else element.append(row);
      }
    },
    trim() { for (const { row } of rows.splice(0, rows.length - rowsMax)) row.remove(); },
  };
}

/**
 * @typedef {{query: Record<string, string>, look?: Look, found: number, scanned: number, undecoded: number, passed: number,
 *   busy: boolean, stopped: boolean}} Walk
 */

/** @type {(query: Record<string, string>) => boolean} whether a query passes over some records */
const isSearch = (query) => Boolean(query.search || query.where || query.tombstones);

/** @type {(kit: Kit, walk: Walk, look: Look) => string} */
function describe(kit, { query, found, scanned, undecoded, busy }, look) {
  const { whole } = kit;
  const left = `${whole(look.remaining)} ${Number(look.remaining) === 1 ? "offset" : "offsets"}`;
  return `${whole(found)} ${found === 1 ? "record" : "records"}` + (isSearch(query) ? ` found, ${whole(scanned)} searched` : "") +
    (query.order === "tail" ? (look.end ? "; waiting for more." : `; ${left} behind.`) :
      look.remaining === 0 ? "; no more records." : busy ? `; ${left} to go…` : `; ${left} left.`) +
    (!found && /^\s*\.\S*\s*[=!<>]/.test(query.search) ? " To compare a field, put this under Where." : "") +
    unreadText(kit, query, undecoded) +
    (look.partitions_left ? ` The last ${whole(look.partitions_left)} partitions are left out: name them under Partitions.` : "");
}

/** @type {(kit: Kit, given: URLSearchParams) => {fields: HTMLElement[], query: () => Record<string, string>}} */
function queryFields(kit, given) {
  const order = select(kit, "order", { newest: "newest first", oldest: "oldest first", tail: "live tail" });
  const from = select(kit, "from", { "": "the first", time: "a time", offset: "an offset" });
  const at = placeField(kit, "At", { id: "at", min: "0" });
  const partitions = input(kit, { id: "partition", placeholder: "all", size: "6",
    title: "Numbers and ranges, such as 0,2-5", value: given.get("partitions") ?? given.get("partition") ?? "" });
  const search = input(kit, { type: "search", id: "search", value: given.get("search") ?? "" });
  const where = input(kit, { type: "search", id: "comparisons", value: given.get("where") ?? "", placeholder: '.city == "Oslo"',
    title: "Compares fields of a JSON value with ==, !=, <, <=, > or >=, joined by and, or", autocapitalize: "none", spellcheck: false });
  const ignoreCase = select(kit, "ignore-case", { true: "ignore", "": "match" });
  ignoreCase.value = (given.has("search") || given.has("where")) && given.get("ignore_case") !== "true" ? "" : "true";
  const tombstones = select(kit, "tombstones", { "": "all", true: "tombstones" });
  tombstones.value = given.get("tombstones") === "true" ? "true" : "";
  const keys = select(kit, "key-format", keyFormats), values = select(kit, "value-format", valueFormats);
  const fields = [kit.field("Order", order), kit.field("From", from), ...at.fields,
    kit.field("Partitions", partitions), kit.field("Search in keys, values, headers", search), kit.field("Where", where),
    kit.field("Letter case", ignoreCase), kit.field("Records", tombstones), kit.field("Key as", keys), kit.field("Value as", values)];
  for (const [e, name] of /** @type {const} */ ([[keys, "key_format"], [values, "value_format"]])) {
    const format = given.get(name) ?? "";
    if (![...e.options].some((o) => o.value === format)) e.append(kit.h("option", {}, format)); // as time-window:long
    e.value = format;
    e.onchange = () => e.form?.requestSubmit();
  }
  from.value = ["offset", "time"].find((kind) => given.has(kind)) ?? "";
  order.value = given.get("order") ?? (from.value ? "oldest" : "newest");
  function fit() {
    if ((fields[1].hidden = order.value === "tail")) from.value = "";
    from.options[0].text = order.value === "newest" ? "the end" : "the start";
    at.fit(from.value);
  }
  order.onchange = from.onchange = fit;
  fit();
  at.set(given.get(from.value) ?? "");
  return {
    fields,
    query: () => ({
      order: order.value, partitions: partitions.value, search: search.value, ...(from.value ? { [from.value]: at.value() } : {}),
      where: where.value, ignore_case: (search.value || where.value) && ignoreCase.value,
      tombstones: tombstones.value, key_format: keys.value, value_format: values.value,
    }),
  };
}

/** @type {(query: Record<string, string>) => ?Record<string, string>} the query for what lies before another's starting point */
function opposite(query) {
  const kind = ["offset", "time"].find((name) => query[name]);
  if (!kind) return null;
  const newest = query.order === "newest", at = Number(query[kind]) + (newest ? 1 : -1);
  return at < 0 ? null : { ...query, order: newest ? "oldest" : "newest", [kind]: String(at) };
}

/**
 * Reads a query page by page, and adds its records to one end of the list.
 * @param {Kit} kit
 * @param {string} topic
 * @param {ReturnType<typeof recordList>} list
 * @param {boolean} backwards whether the pages precede the list
 */
function pager(kit, topic, list, backwards) {
  const { h } = kit, told = h("span", { role: "status" }), faults = h("p", { class: "bad", hidden: true });
  const progress = h("progress", { hidden: true, "aria-label": "Search" });
  const stop = h("button", { type: "button", hidden: true, onclick: () => { if (walk) walk.stopped = true; } }, "Stop");
  const more = h("button", { type: "button", id: backwards ? "previous" : "more", hidden: true, onclick: goOn });
  const status = h("div", { hidden: true }, h("p", { class: "progress soft" }, progress, told, stop), faults);
  /** @type {?Walk} */
  let walk = null;

  function show() {
    const w = walk, look = w?.look;
    status.hidden = !w || (!w.busy && !look);
    more.hidden = !w || w.query.order === "tail" || (look ? look.end && !look.unavailable.length : !backwards);
    if (!w) return;

    const tail = w.query.order === "tail", direction = w.query.order === "newest" ? "Earlier" : "Later";
    progress.hidden = tail || !isSearch(w.query);
    stop.hidden = tail || !w.busy;
    more.ariaDisabled = String(w.busy); // A disabled button would lose the focus.
    kit.setText(more, backwards ? direction + " records" : isSearch(w.query) ? "Continue search" : "More");
    progress.setAttribute("value", String(!look ? 0 : look.end ? 1 : w.passed / (w.passed + look.remaining)));
    kit.setText(told, look ? (backwards ? direction + ": " : "") + describe(kit, w, look) : "Loading…");
    faults.hidden = !look?.unavailable.length;
    const reasons = look?.unavailable.slice(0, 5).map((u) => `Partition ${u.partition} is left out: ${u.reason}.`);
    kit.setText(faults, kit.visible(reasons?.join(" ") ?? "") +
      (look && look.unavailable.length > 5 ? ` So are ${look.unavailable.length - 5} more.` : ""));
  }

  /** @param {Walk} w */
  async function step(w, limit = tailSize) {
    /** @type {Look} */
    const look = await kit.ask("topic/records", { topic, topic_id: list.topicID(), ...w.query, limit, cursor: w.look?.cursor });
    if (w !== walk) return;
    w.passed += w.look ? Math.max(w.look.remaining - look.remaining, 0) : look.scanned;
    w.found += look.records.length;
    w.scanned += look.scanned;
    w.undecoded += look.undecoded;
    w.look = look;
    list.add(look, backwards || w.query.order === "tail");
    show();
  }

  /** Requests records until a page is full, at most looksMax times. */
  async function goOn() {
    const w = walk;
    if (!w || w.busy) return;
    const wanted = w.found + pageSize;
    Object.assign(w, { busy: true, stopped: false });
    show();
    kit.say("");
    try {
      let looks = 0;
      do await step(w, wanted - w.found);
      while (++looks < looksMax && w === walk && !w.stopped && list.element.isConnected && w.found < wanted && !w.look?.end);
    } catch (e) { if (w === walk && list.element.isConnected) kit.say(/** @type {Error} */ (e).message); }
    w.busy = false;
    show();
  }

  return {
    status, more, goOn,
    /** @param {?Record<string, string>} query */
    reset(query) {
      walk = query && { query, found: 0, scanned: 0, undecoded: 0, passed: 0, busy: false, stopped: false };
      show();
    },
    async tail() {
      if (walk?.query.order !== "tail" || walk.busy) return;
      await step(walk);
      list.trim();
    },
  };
}

/** @type {(kit: Kit, topic: string, given: URLSearchParams) => import("./topic.js").Tab} */
export function recordsTab(kit, topic, given) {
  const { h } = kit, list = recordList(kit, topic), { fields, query } = queryFields(kit, given);
  const ahead = pager(kit, topic, list, false), back = pager(kit, topic, list, true);
  const form = /** @type {HTMLFormElement} */ (h("form", { id: "browse" }, ...fields, h("button", {}, "Show")));
  let shown = query();

  /** @param {Record<string, string>} next */
  function begin(next) {
    shown = next;
    kit.here("records", { topic, ...next });
    list.clear(next);
    exporter.reset();
    exporter.element.hidden = next.order === "tail";
    back.reset(opposite(next));
    ahead.reset(next);
    ahead.goOn();
  }
  form.onsubmit = (e) => { e.preventDefault(); begin(query()); };

  let latestID = "";
  const producer = produceForm(kit, topic, () => list.topicID() ?? latestID, () => { if (shown.order === "newest") begin(shown); });
  const exporter = searchExport(kit, topic, () => {
    if (!form.reportValidity()) return null;
    if (JSON.stringify(query()) !== JSON.stringify(shown)) begin(query());
    return shown.order === "tail" ? null : { ...shown, topic_id: list.topicID() ?? "" };
  });
  const replaced = h("p", { class: "bad", hidden: true }, "The topic was deleted and created again. Press Show for its new records.");
  return {
    elements: [producer.element, form, replaced, ahead.status, exporter.element, back.status, back.more,
      h("div", { class: "heads", "aria-hidden": "true" },
        ...["Partition", "Offset", "Time", "Key", "Value"].map((title) => h("span", {}, title))), list.element, ahead.more],
    start: () => begin(shown),
    async update({ id, denied = [] }) {
      latestID = id;
      producer.offer(denied);
      replaced.hidden = id === (list.topicID() ?? id);
      if (replaced.hidden) await ahead.tail();
    },
  };
}

/** @param {string} text may have line breaks, which the broker ignores */
function isBase64(text) {
  const joined = text.replaceAll("\n", "");
  return joined.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(joined);
}

/**
 * @type {(kit: Kit, topic: string, shownID: () => string, done: () => void) =>
 *   {element: HTMLElement, offer: (denied: string[]) => void}}
 */
function produceForm(kit, topic, shownID, done) {
  const { h, field } = kit, told = h("span", { id: "produced", class: "soft", role: "status" }), send = input(kit, {}, "button");
  const key = input(kit, { id: "new-key", placeholder: "null" });
  const partition = input(kit, { id: "new-partition", type: "number", min: "0", max: 2 ** 31 - 1, placeholder: "by key" });
  const value = input(kit, { id: "new-value", rows: "4" }, "textarea"), headers = input(kit, { id: "new-headers", rows: "2" }, "textarea");
  const kind = select(kit, "new-kind", { value: "text", value_base64: "base64", "": "null (tombstone)" });
  kind.onchange = () => { value.disabled = !kind.value; };
  send.append("Produce");
  /** @param {string} line */
  function header(line) {
    const at = line.indexOf("=");
    if (at < 0) throw new kit.Refused("This header is not NAME=VALUE: " + line);
    return { key: line.slice(0, at), value: line.slice(at + 1) };
  }
  let lastSent = ""; // The record, if it was stored or may have been.

  async function produce() {
    if (kind.value === "value_base64" && !isBase64(value.value)) throw new kit.Refused("The value is not base64, such as aGk=.");
    const record = { name: topic, topic_id: shownID(), key: key.value || null, partition: partition.value ? Number(partition.value) : null,
      ...(kind.value ? { [kind.value]: value.value } : {}), headers: headers.value.split("\n").filter(Boolean).map(header) };
    if (JSON.stringify(record) === lastSent && !confirm("This record was sent already. Produce it a second time?")) return;

    lastSent = JSON.stringify(record);
    kit.setText(told, "");
    const stored = await kit.ask("records/produce", {}, record).catch((e) => {
      if (e.status >= 400 && e.status < 500) lastSent = "";
      throw e;
    });
    kit.say("");
    kit.setText(told, `Stored in partition ${stored.partition} at offset ${kit.whole(stored.offset)}.`);
    done();
  }

  /** @param {Event} e */
  async function onsubmit(e) {
    e.preventDefault();
    if (send.ariaDisabled) return;
    send.ariaDisabled = "true";
    await produce().catch((e) => { kit.setText(told, ""); kit.say(e.message); });
    send.ariaDisabled = null;
  }
  const why = h("p", { class: "soft" });
  const form = h("details", { class: "panel", hidden: true }, h("summary", {}, "Produce a record"),
    h("form", { id: "produce", onsubmit }, field("Key", key), field("Partition", partition), field("Value format", kind),
      field("Value", value), field("Headers, one NAME=VALUE per line", headers), send, told));
  return {
    element: h("div", {}, form, why),
    offer(denied) {
      kit.setText(why, kit.whyReadOnly(["WRITE"], denied));
      form.hidden = why.textContent !== "";
    },
  };
}
