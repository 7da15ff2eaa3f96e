// The admin page's view of who writes and reads how much, in the whole cluster. Values become text nodes only.

/**
 * @typedef {{user: string, client: string, topic: string, stored_bytes: number, fetched_bytes: number,
 *   produced_bytes_per_second: ?number, stored_bytes_per_second: ?number, fetched_bytes_per_second: ?number,
 *   throttled?: boolean, preliminary?: boolean}} Flow
 * @typedef {{user: string, client: string, address: string, api: string, version: number, refused: boolean, requests: number,
 *   last: string}} OldClient
 * @typedef {import("./overview.js").Kit} Kit
 * @typedef {import("./cluster.js").Column<Flow>} Column
 */

/** @type {Record<string, string[]>} */
const divisions = { all: ["User", "Client id", "Topic"], user: ["User"], client: ["User", "Client id"], topic: ["Topic"] };
const orders = [["rate", "stored and fetched"], ["stored", "stored"], ["fetched", "fetched"]];

/** @type {import("./cluster.js").Column<{throttled?: boolean}>} */
export const throttleColumn = { title: "Quota", text: (row) => row.throttled ? "throttled" : "–", alarm: (row) => row.throttled === true };

/** @type {(row: {preliminary?: boolean}, rate: string) => string} withholds a rate that would show a burst, or the pause after one */
export const onceSettled = (row, rate) => row.preliminary ? "measuring" : rate;

export const throttleNote = "A quota lets bursts through, so the rates of a throttled client are averages of up to a few minutes.";

/** @type {(kit: Kit, given: URLSearchParams) => {title: string, elements: HTMLElement[], update: () => Promise<void>}} */
export function trafficView(kit, given) {
  const { h, bytes, visible } = kit;
  const by = Object.keys(divisions).find((name) => name === given.get("by")) ?? "all";
  const sort = orders.find(([name]) => name === given.get("sort"))?.[0] ?? "rate";
  /** @type {(n: ?number) => string} */
  const rate = (n) => n === null ? "–" : bytes(n) + "/s";
  /** @type {Column[]} */
  const names = [
    { title: "User", text: (f) => visible(f.user) }, { title: "Client id", text: (f) => visible(f.client) || "(none)" },
    { title: "Topic", text: (f) => visible(f.topic) },
  ];
  /** @type {Column[]} */
  const figures = [
    { title: "Produced", number: true, text: (f) => onceSettled(f, rate(f.produced_bytes_per_second)) },
    { title: "Stored", number: true, text: (f) => onceSettled(f, rate(f.stored_bytes_per_second)) },
    { title: "Fetched", number: true, text: (f) => onceSettled(f, rate(f.fetched_bytes_per_second)) },
    { title: "Stored in total", number: true, text: (f) => bytes(f.stored_bytes) },
    { title: "Fetched in total", number: true, text: (f) => bytes(f.fetched_bytes) },
  ];
  const rows = kit.table("Traffic", [...names.filter((c) => divisions[by].includes(c.title)), ...figures, throttleColumn],
    (f) => JSON.stringify([f.user, f.client, f.topic]));
  /** @type {import("./cluster.js").Column<OldClient>[]} */
  const uses = [
    { title: "User", text: (c) => visible(c.user) }, { title: "Client id", text: (c) => visible(c.client) || "(none)" },
    { title: "Address", text: (c) => c.address }, { title: "API", text: (c) => `${c.api} v${c.version}` },
    { title: "Answer", text: (c) => c.refused ? "refused" : "served" },
    { title: "Requests", number: true, text: (c) => kit.whole(c.requests) },
    { title: "Last", text: (c) => kit.time(c.last, false) },
  ];
  const old = kit.table("Old clients", uses, (c) => JSON.stringify([c.user, c.client, c.api, c.version, c.refused]));
  /** @type {(text: string, chosen: boolean, to: Record<string, string>) => (HTMLElement|string)[]} */
  const choice = (text, chosen, to) => [" ", chosen ? h("strong", {}, text) : h("a", { href: kit.go("traffic", to) }, text)];
  const left = h("p", { class: "soft" });
  return {
    title: "Traffic",
    elements: [
      h("p", {}, "By:", ...Object.keys(divisions).flatMap((name) => choice(name, name === by, { by: name, sort }))),
      h("p", {}, "Sort by:", ...orders.flatMap(([name, text]) => choice(text, name === sort, { by, sort: name }))),
      left, rows.element, h("h2", {}, "Old clients"), old.element],
    async update() {
      const l = await kit.ask("traffic", { by, sort, limit: 200 });
      kit.setText(left, `${kit.whole(l.rows.length)} of ${kit.whole(l.total)}. Stored is what each replica's disk gets. ` +
        `Totals reset when a node restarts. ${throttleNote}` +
        (l.nodes_missing.length ? ` No response from node ${l.nodes_missing.join(", ")}.` : ""));
      rows.update(l.rows, "Nobody has written or read records yet.");
      old.update((await kit.ask("old-clients", { limit: 200 })).rows, "No client has used a request version that Kafka 4 lacks.");
    },
  };
}
