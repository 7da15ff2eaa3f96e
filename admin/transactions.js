// The admin page's view of open transactions. Values become text nodes only.

/**
 * @typedef {import("./cluster.js").Kit & {ask: (path: "transactions", parameters: object) => Promise<State>, refresh: () => void}} Kit
 * @typedef {{topic: string, partition: number, start_offset: number, records: number}} Held
 * @typedef {{transactional_id: string, state: string, producer_id: number, age_seconds: number, timeout_ms: number,
 *   held: Held[], held_left: number, command: string}} Transaction
 * @typedef {{total: number, matches: number, rows: Transaction[], hanging: number, stale: boolean, nodes_missing: number[]}} State
 */

const oldSeconds = 300; // The threshold of the alert MillraceTransactionOld

/** @type {(seconds: number) => string} */
const age = (s) => s < 120 ? Math.floor(s) + " s" : s < 7200 ? Math.floor(s / 60) + " min" : Math.floor(s / 3600) + " h";

/** @type {(t: Transaction) => string} */
const nameOf = (t) => t.transactional_id || `(producer ${t.producer_id})`;

/**
 * Returns a line about hanging or old transactions, or none.
 * @param {State} state
 */
export function transactionFaults({ hanging, rows: [oldest] }) {
  if (hanging) return [`Hanging transactions hold up read_committed consumers: ${hanging}`];
  return oldest?.age_seconds > oldSeconds ? [`Transaction ${nameOf(oldest)} has been open for ${age(oldest.age_seconds)}.`] : [];
}

/** @type {(kit: Kit) => import("./cluster.js").Column<Transaction>[]} */
const transactionColumns = (kit) => [
  { title: "Transactional id", text: nameOf },
  { title: "State", text: (t) => t.state },
  { title: "Age", number: true, text: (t) => age(t.age_seconds) },
  { title: "Timeout", number: true, text: (t) => t.timeout_ms ? age(t.timeout_ms / 1000) : "–" },
  { title: "Partitions", number: true, text: (t) => kit.whole(t.held.length + t.held_left) },
  { title: "Abort command",
    text: (t) => t.transactional_id ? t.command || "–" : `if the broker has not ended it in two minutes: ${t.command}` },
];

/** @type {(kit: Kit) => import("./cluster.js").Column<Held & {by: Transaction}>[]} */
const heldColumns = (kit) => [
  { title: "Topic", text: (h) => h.topic, link: (h) => kit.go("topic", { name: h.topic }) },
  { title: "Partition", text: (h) => String(h.partition),
    link: (h) => kit.go("records", { topic: h.topic, partition: h.partition, offset: h.start_offset }) },
  { title: "Held up by", text: (h) => nameOf(h.by) },
  { title: "From offset", number: true, text: (h) => kit.whole(h.start_offset) },
  { title: "Records waiting", number: true, text: (h) => kit.whole(h.records) },
];

/** @param {Kit} kit */
export function transactionsView(kit) {
  const { h } = kit, heldMax = 500;
  const filter = /** @type {HTMLInputElement} */ (h("input", { type: "search", oninput: kit.refresh }));
  const form = h("form", {}, h("label", {}, "Filter", filter)), faults = h("div");
  const left = h("p", { class: "soft" }), heldLeft = h("p", { class: "soft" });
  form.onsubmit = (e) => e.preventDefault();
  const open = kit.table("Transactions", transactionColumns(kit), (t) => t.transactional_id || t.command);
  const held = kit.table("Partitions held up", heldColumns(kit), (p) => `${p.topic} ${p.partition} ${p.start_offset}`);
  return {
    title: "Transactions",
    elements: [faults, form, left, open.element, h("h2", {}, "Partitions held up"), heldLeft, held.element],
    async update() {
      const state = await kit.ask("transactions", { filter: filter.value, limit: 200 });
      const lines = [...transactionFaults(state),
        ...state.stale ? ["The coordinator does not answer: this is what the node last knew."] : [],
        ...state.nodes_missing.length ? [`Nodes that did not respond: ${state.nodes_missing.join(", ")}`] : []];
      kit.setChildren(faults, lines.map((line) => h("p", { class: "bad" }, kit.visible(line))));
      kit.setText(left, `${kit.whole(state.rows.length)} of ${kit.whole(state.total)} open transactions`);
      open.update(state.rows, "");
      const rows = state.rows.flatMap((by) => by.held.map((p) => ({ ...p, by }))).slice(0, heldMax);
      const more = state.rows.reduce((n, t) => n + t.held.length + t.held_left, -rows.length);
      kit.setText(heldLeft, "Consumers with read_committed and MQTT subscribers wait at the first record of an open transaction." +
        (more ? ` ${kit.whole(more)} more are not shown.` : ""));
      held.update(rows);
    },
  };
}
