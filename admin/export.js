// The admin page's buttons that copy a record, or save it or a whole search as a file. They hand over all of a record or nothing.

/**
 * @typedef {import("./records.js").Content} Content
 * @typedef {import("./records.js").Stored} Stored
 * @typedef {import("./records.js").Kit} Kit
 * @typedef {import("./records.js").Look} Look
 */

// An export ends at either limit, and says so.
const exportRecordsMax = 10000, exportBytesMax = 50e6;

/** @type {(c: Content) => boolean} */
export const isCut = (c) => Boolean(c.cut || c.decoded?.cut || c.typed?.cut);

/** @type {(r: Stored) => Content[]} */
export const contentsOf = (r) => [r.key, r.value, ...r.headers.flatMap((header) => [header.key, header.value])];

/** @type {(kit: Kit, query: Record<string, string>, count: number) => string} says how many records a search could not read */
export const unreadText = ({ whole }, { search, where }, count) => !count || !(search || where) ? "" :
  ` ${whole(count)} could not be decoded: ` + (where ? "only JSON can be compared." : "the search saw only the stored bytes.");

/**
 * Returns the record that a request has found, if it is the one that was listed. After a cut of the log, another has its offset.
 * @type {(kit: Kit, listed: Stored, found: Stored | undefined) => Stored}
 */
export function sameRecord(kit, listed, found) {
  if (found?.offset === listed.offset && found.leader_epoch === listed.leader_epoch && found.timestamp === listed.timestamp) return found;
  throw new kit.Refused("The record was deleted meanwhile.");
}

/** @param {string} text */
async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);

  // Browsers offer navigator.clipboard only over HTTPS and on loopback.
  /** @param {ClipboardEvent} e */
  const supply = (e) => { e.clipboardData?.setData("text/plain", text); e.preventDefault(); };
  document.addEventListener("copy", supply);
  const copied = document.execCommand("copy");
  document.removeEventListener("copy", supply);
  if (!copied) throw new Error("The browser does not allow copying.");
}

/** @type {(kit: Kit, name: string, content: BlobPart) => void} The type keeps the browser from rendering the content. */
function save({ h }, name, content) {
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000); // No event says when the download has read it.
}

/**
 * Asks for the next records of a query, each with the line that `millrace consume --format json` prints for it.
 * @type {(kit: Kit, query: object) => Promise<Look>}
 */
async function askExport(kit, query) {
  /** @type {Look} */
  const look = await kit.ask("topic/records", { ...query, export: true });
  const [gap] = look.unavailable, large = look.records.find((r) => !r.control && !r.exported);
  if (gap) throw new kit.Refused(`Nothing was saved, since partition ${gap.partition} cannot be read: ${gap.reason}.`);
  if (large) {
    throw new kit.Refused(`Offset ${large.offset} of partition ${large.partition} is too large for the page: use \`millrace consume\`.`);
  }
  return look;
}

/**
 * Collects the committed records of a search in its own order, until it ends, reaches a limit, or goOn returns false.
 * heldBack lists the partitions whose newest records an open transaction hides.
 * @type {(kit: Kit, query: Record<string, string>, goOn: (found: number) => boolean) =>
 *   Promise<?{lines: BlobPart[], whole: boolean, heldBack: number[], undecoded: number}>}
 */
async function collect(kit, query, goOn) {
  const lines = [], encoder = new TextEncoder();
  let bytes = 0, undecoded = 0, heldBack = /** @type {number[]} */ ([]);
  for (let cursor = ""; goOn(lines.length);) {
    const look = await askExport(kit, { ...query, cursor, limit: 500, committed: true });
    if (query.order !== "newest" || !cursor) heldBack = look.held_back ?? []; // Only the request for the newest records can tell.
    undecoded += look.undecoded;
    for (const { exported } of look.records) {
      if (!exported) continue;
      const line = encoder.encode(exported);
      bytes += line.length;
      if (lines.length === exportRecordsMax || bytes > exportBytesMax) return { lines, whole: false, heldBack, undecoded };
      lines.push(line);
    }
    if (look.end) return { lines, whole: !look.partitions_left, heldBack, undecoded };
    cursor = look.cursor;
  }
  return null;
}

/**
 * The button that saves all matches of a search, oldest first, so that `millrace produce` keeps their order.
 * @param {Kit} kit
 * @param {string} topic
 * @param {() => ?Record<string, string>} typedQuery shows the search that the form has, and returns it if it can be exported
 * @returns {{element: HTMLElement, reset: () => void}} reset ends an export, and forgets its outcome
 */
export function searchExport(kit, topic, typedQuery) {
  const { h, whole } = kit, limits = `${whole(exportRecordsMax)} records or ${kit.bytes(exportBytesMax)}`;
  const told = h("span", { id: "exported", class: "soft", role: "status" });
  const button = h("button", { type: "button", class: "once", onclick }, "Export");
  let busy = false, cancelled = false;

  /** @param {number} found */
  function goOn(found) {
    kit.setText(told, `${whole(found)} records so far…`);
    return !cancelled && button.isConnected;
  }

  /** @param {Record<string, string>} query */
  async function run(query) {
    const found = await collect(kit, { topic, ...query }, goOn);
    if (!found) return "Nothing was saved.";
    const { lines, heldBack } = found, newestFirst = query.order === "newest";
    const partitions = `${heldBack.length === 1 ? "partition" : "partitions"} ${heldBack.join(", ")}`;
    const gaps = (heldBack.length === 0 ? "" : ` An open transaction ends the export of ${partitions}.`) +
      unreadText(kit, query, found.undecoded);
    if (lines.length === 0) return "There is no record to save." + gaps;

    save(kit, topic + ".jsonl", new Blob(newestFirst ? lines.reverse() : lines));
    const count = `${whole(lines.length)} ${lines.length === 1 ? "record" : "records"}`;
    return found.whole ? `Saved ${count}.${gaps}` :
      `Saved only the ${newestFirst ? "newest" : "oldest"} ${count}: an export ends at ${limits}, and covers 1,000 partitions. ` +
      "millrace consume has no limit." + gaps;
  }

  async function onclick() {
    cancelled = busy;
    const query = busy ? null : typedQuery();
    if (!query) return;
    busy = true;
    cancelled = false;
    kit.setText(button, "Cancel export");
    kit.say("");
    kit.setText(told, await run(query).catch((e) => { kit.say(e.message); return "Nothing was saved."; }));
    kit.setText(button, "Export");
    busy = false;
  }

  function reset() {
    cancelled = true;
    kit.setText(told, `Up to ${limits}, without aborted ones.`);
  }
  return { element: h("p", { class: "progress" }, button, told), reset };
}

/**
 * @param {Kit} kit
 * @param {{topic: string}} source the topic, its id and its formats
 * @param {Stored} record as it is listed
 * @param {() => Promise<Stored>} load returns the record at the greatest length that the broker sends
 */
export function exportButtons(kit, source, record, load) {
  const { h } = kit;
  const told = h("span", { class: "soft", role: "status" });
  const file = `${source.topic}-${record.partition}-${record.offset}`;
  const tooLarge = () => new kit.Refused("This is too large for the page: read the record with `millrace consume`.");

  /** @param {Content} c is copied as it is shown, but without indentation */
  async function copyContent(c) {
    if (isCut(c)) throw tooLarge();
    const text = c.decoded?.json ?? c.typed?.text ?? c.text;
    await copy(text ?? c.base64 ?? "");
    kit.setText(told, text === undefined ? "Copied in base64." : "Copied.");
  }

  /** @param {Content} c is saved as it is stored */
  function saveContent(c) {
    if (c.cut) throw tooLarge();
    save(kit, file + ".bin", c.text ?? Uint8Array.from(atob(c.base64 ?? ""), (byte) => byte.charCodeAt(0)));
  }

  async function saveRecord() {
    const { partition: partitions, offset } = record;
    const { records: [found] } = await askExport(kit, { ...source, partitions, offset, order: "oldest", limit: 1 });
    save(kit, file + ".json", sameRecord(kit, record, found).exported ?? "");
  }

  /** @type {(title: string, offered: boolean, action: () => Promise<void>) => HTMLElement} */
  const button = (title, offered, action) => h("button", { type: "button", class: "link", hidden: !offered, async onclick() {
    kit.setText(told, "");
    kit.say("");
    try {
      await action();
    } catch (e) { kit.say(/** @type {Error} */ (e).message); }
  } }, title);

  return h("div", { class: "actions export" },
    button("Copy key", record.key.bytes > 0, async () => copyContent((await load()).key)),
    button("Copy value", record.value.bytes > 0, async () => copyContent((await load()).value)),
    button("Save value", record.value.bytes > 0, async () => saveContent((await load()).value)),
    button("Save record", !record.control, saveRecord), told);
}
