// The admin page's view of MQTT sessions. Values become text nodes only.

/**
 * @typedef {import("./cluster.js").Kit & {ask: (path: "mqtt", parameters: object) => Promise<State>,
 *   time: (when: string, precise?: boolean) => string, refresh: () => void}} Kit
 * @typedef {{id: string, user: string, state: string, node_id: number, address: string, version: string, last_seen?: string,
 *   subscriptions: number, filters: {filter: string, qos: number}[], inflight: number, queued: number, lag: number}} Session
 * @typedef {Record<typeof figures[number][0], ?number> &
 *   {rows: Session[], more: boolean, filters_hidden: boolean, nodes_missing: number[]}} State
 */

const figures = /** @type {const} */ ([
  ["clients", "Clients"], ["sessions", "Sessions"], ["subscriptions", "Subscriptions"],
  ["shared_groups", "Shared groups"], ["retained", "Retained"], ["queued", "Queued or in flight"], ["lag", "Lag"],
  ["published_per_second", "Published/s"], ["delivered_per_second", "Delivered/s"],
  ["offline_sessions", "Offline sessions"], ["offline_subscriptions", "Offline subscriptions"], ["offline_queued", "Offline queued"],
  ["offline_lag", "Offline lag"], ["offline_lag_max", "Largest offline lag"], ["offline_overtaken", "Offline past retention"],
]);

/** @param {Session} s */
function subscriptionsText(s) {
  const shown = s.filters.slice(0, 5).map((f) => `${f.filter} (QoS ${f.qos})`), rest = s.subscriptions - shown.length;
  return shown.length ? shown.join(", ") + (rest ? ` and ${rest} more` : "") : String(rest);
}

/** @type {(kit: Kit) => import("./cluster.js").Column<Session & {key: number}>[]} */
const columns = (kit) => [
  { title: "Client id", text: (s) => s.id },
  { title: "User", text: (s) => s.user },
  { title: "State", text: (s) => s.state },
  { title: "Node", text: (s) => String(s.node_id) },
  { title: "Address", text: (s) => s.address || "–" },
  { title: "Version", text: (s) => s.version || "–" },
  { title: "Last seen", text: (s) => s.last_seen ? kit.time(s.last_seen, false) : "–" },
  { title: "Subscriptions", text: subscriptionsText },
  { title: "In flight", number: true, text: (s) => kit.whole(s.inflight) },
  { title: "Queued", number: true, text: (s) => kit.whole(s.queued) },
  { title: "Lag", number: true, text: (s) => kit.whole(s.lag) },
];

/** @param {Kit} kit */
export function mqttView(kit) {
  const { h } = kit;
  const values = figures.map(() => h("dd")), missing = h("p", { class: "bad", hidden: true }), note = h("p", { class: "soft" });
  const tiles = h("dl", { class: "tiles" }, ...figures.map(([, title], i) => h("div", {}, h("dt", {}, title), values[i])));
  const prefix = /** @type {HTMLInputElement} */ (h("input", { type: "search", oninput: kit.refresh }));
  const form = h("form", {}, h("label", {}, "Client id starts with", prefix));
  form.onsubmit = (e) => e.preventDefault();
  const sessions = kit.table("Sessions", columns(kit), (s) => s.key);
  return {
    title: "MQTT",
    elements: [missing, tiles, h("h2", {}, "Sessions"), form, note, sessions.element],
    async update() {
      const state = await kit.ask("mqtt", { prefix: prefix.value, limit: 200 });
      figures.forEach(([key], i) => kit.setText(values[i], state[key] === null ? "–" : kit.whole(Math.round(state[key]))));
      missing.hidden = state.nodes_missing.length === 0;
      kit.setText(missing, `Nodes that did not respond: ${state.nodes_missing.join(", ")}`);
      kit.setText(note, "Lag counts the records not yet matched against the filters. Offline sessions have their own totals." +
        (state.filters_hidden ? " Filters and shared groups need READ on the topic mqtt.sessions." : "") +
        (state.more ? " There are more sessions: search by client id." : ""));
      sessions.update(state.rows.map((row, key) => ({ ...row, key }))); // truncated ids need not be unique
    },
  };
}
