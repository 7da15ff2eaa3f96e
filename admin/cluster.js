// The admin page's views of nodes and replicas. Values become text nodes only.

/**
 * @typedef {{offline: number, under_min_isr: number, at_min_isr: number, under_replicated: number, reassigning: number,
 *   corrupt: number, lost_records: number, too_few_racks: number}} Counts
 * @typedef {{node_id: number, lag: number, lag_seconds: number}} Lag
 * @typedef {{version: string, health: string, connections: number, free_bytes: number, damaged_shards: number,
 *   damaged_ranges: number,
 *   filling?: string[]}} NodeReport
 * @typedef {Lag & {state: string, voter: boolean, peer_address: string, rack: string, leaders: number, replicas: number,
 *   in_sync: number, report: ?NodeReport, findings?: string[], down?: boolean, if_lost: {offline: number, under_min_isr: number},
 *   maintenance?: {ready_to_stop: boolean, dependents: number}}} ClusterNode
 * @typedef {Counts & {name: string}} TroubledTopic
 * @typedef {{disconnected: string, raft_leader: number, raft_term: number, partitions: Counts,
 *   troubled_topics: TroubledTopic[], nodes: ClusterNode[], findings: {text: string}[],
 *   self_healing?: {running_moves: number, queued_moves: number, notes: string[]}}} Cluster
 * @typedef {{partition: number, leader: number, leader_epoch: number, replicas: number[], isr: number[], elr?: number[],
 *   adding?: number[], removing?: number[], condition: string, source: number, damaged: boolean, followers?: Lag[],
 *   log_start_offset: number, high_watermark: number, last_stable_offset: number, bytes: number}} Partition
 */

/**
 * @template Row
 * @typedef {{title: string, number?: boolean, text: (row: Row) => string, link?: (row: Row) => string,
 *   alarm?: (row: Row) => boolean, sort?: string} |
 *   {title: string, sort?: string, cell: (row: Row) => {element: HTMLElement, update: (row: Row) => void}}} Column
 */

/**
 * The helpers of page.js.
 * @typedef {object} Kit
 * @property {(name: string, attributes?: object, ...children: (Node | string)[]) => HTMLElement} h
 * @property {<Row>(label: string, columns: Column<Row>[], key: (row: Row) => unknown) =>
 *   {element: HTMLElement, update: (rows: Row[], empty?: string) => void}} table
 * @property {(path: "cluster") => Promise<Cluster>} ask
 * @property {(view: string, parameters: object) => string} go
 * @property {(element: HTMLElement, text: string) => void} setText
 * @property {(element: HTMLElement, children: (Node | string)[]) => void} setChildren
 * @property {(text: string) => string} visible
 * @property {(n: number) => string} whole
 * @property {(n: number) => string} bytes
 * @property {(n: number) => string} seconds
 */

const unknown = "–";

/** @type {[keyof Counts, string][]} */
const conditions = [
  ["offline", "Offline"], ["under_min_isr", "Under min ISR"], ["at_min_isr", "At min ISR"],
  ["under_replicated", "Under-replicated"], ["reassigning", "Reassigning"], ["corrupt", "Corrupt"], ["lost_records", "Lost records"],
  ["too_few_racks", "Too few racks"],
];

/** @type {(kit: Kit, lag: Lag) => string} */
const lagText = (kit, l) => kit.whole(l.lag) + (l.lag_seconds >= 1 ? ` (${kit.seconds(l.lag_seconds)})` : "");

/** @type {(label: string, ids?: number[]) => string} */
const aside = (label, ids) => ids ? ` (${label} ${ids.join(", ")})` : "";

/** @type {(health: string) => string[]} */
export const linesOf = (health) => health.split("\n").filter(Boolean);

/** @type {(n: ClusterNode) => string} */
const nodeState = (n) => n.down ? "down" : n.state;

/** @type {(n: ClusterNode) => string[]} */
const maintenanceLines = ({ node_id, state, maintenance }) => {
  if (!maintenance) return [];
  const begin = `Node ${node_id} is in maintenance`;
  if (state !== "up") return [`${begin}.`];
  if (!maintenance.ready_to_stop) return [`${begin}, but must keep running: "millrace cluster status" says why.`];
  if (maintenance.dependents) return [`${begin}. Partitions that refuse acks=all once it stops: ${maintenance.dependents}`];
  return [`${begin}, and it is safe to stop it.`];
};

/** @type {(cluster: Cluster) => string[]} what the cluster does by itself or was told to do */
const activities = ({ nodes, self_healing: healing }) => [
  ...nodes.flatMap(maintenanceLines),
  ...healing ? [`Self-healing: moves running: ${healing.running_moves}, queued: ${healing.queued_moves}. ${healing.notes.join(" ")}`] : [],
];

/** @type {(cluster: Cluster) => string[]} A line for each problem that needs attention. */
export const clusterFaults = ({ findings }) => findings.map((f) => f.text.replaceAll("`", '"'));

/** @type {(cluster: Cluster) => string[]} What the failure of one more node would break. Nodes with the same effect share a line. */
export function nextFailure({ nodes }) {
  if (nodes.length === 1) return ["This is the only node, so its failure would stop all clients."];
  const voters = nodes.filter((n) => n.voter), up = nodes.filter((n) => n.state === "up");
  const spareVoters = up.filter((n) => n.voter).length - Math.floor(voters.length / 2) - 1;
  if (spareVoters < 0) return []; // The findings say what is broken already.

  /** @param {number} n */
  const partitions = (n) => `${n} ${n === 1 ? "partition" : "partitions"}`;
  /** @param {ClusterNode} node */
  const effect = ({ voter, if_lost }) => voter && spareVoters === 0 ? "the cluster would lose its quorum and stop" : [
    if_lost.offline && `${partitions(if_lost.offline)} would go offline`,
    if_lost.under_min_isr && `${partitions(if_lost.under_min_isr)} would refuse acks=all`,
  ].filter(Boolean).join(", and ");
  /** @type {Map<string, number[]>} */
  const ids = new Map();
  for (const n of up.filter(effect)) ids.set(effect(n), [...ids.get(effect(n)) ?? [], n.node_id]);
  if (ids.size === 0) return ["Any one node can fail, and every partition that serves now would go on."];
  return [...ids].map(([text, list]) => `If node ${list.join(" or ")} fails, ${text}.`);
}

/** @type {(condition: string) => boolean} A reassignment is planned work, so it raises no alarm. */
export const isFault = (condition) => Boolean(condition) && condition !== "reassigning";

/** @type {(t: {condition: string, partitions_in_condition: number}) => string} */
export const topicState = (t) => t.condition ? `${t.partitions_in_condition} ${t.condition}` : "healthy";

/**
 * @param {Kit} kit
 * @param {string} topic
 * @returns {Column<Partition>[]}
 */
export function partitionColumns(kit, topic) {
  /** @type {(title: string, text: (p: Partition) => string) => Column<Partition>} */
  const figure = (title, text) => ({ title, number: true, text: (p) => p.source < 0 ? unknown : text(p) });
  return [
    { title: "Partition", text: (p) => String(p.partition), link: (p) => kit.go("records", { topic, partition: p.partition }) },
    { title: "State", text: (p) => p.damaged ? "damaged" :
      p.leader >= 0 && p.source !== p.leader ? "leader unavailable" : p.condition || "healthy",
      alarm: (p) => p.damaged || isFault(p.condition) },
    { title: "Leader", text: (p) => `${p.leader < 0 ? "none" : p.leader}, epoch ${p.leader_epoch}` },
    { title: "Replicas", text: (p) => p.replicas.join(", ") + aside("adding", p.adding) + aside("removing", p.removing) },
    { title: "In sync", text: (p) => (p.isr.join(", ") || "none") + aside("eligible", p.elr) },
    { title: "Lag", text: (p) => !p.followers ? unknown :
      p.followers.filter((f) => f.lag).map((f) => `node ${f.node_id}: ${lagText(kit, f)}`).join("; ") || "0" },
    figure("Start", (p) => kit.whole(p.log_start_offset)),
    figure("Last stable", (p) => kit.whole(p.last_stable_offset)),
    figure("End", (p) => kit.whole(p.high_watermark)),
    figure("Records of one replica", (p) => kit.bytes(p.bytes)),
  ];
}

/** @type {(kit: Kit) => Column<ClusterNode>[]} */
const nodeColumns = (kit) => [
  { title: "Node", text: (n) => String(n.node_id) },
  { title: "State", text: (n) => nodeState(n) + (n.maintenance ? ", maintenance" : ""), alarm: (n) => n.state !== "up" },
  { title: "Raft", text: (n) => n.voter ? "voter" : "learner" },
  { title: "Peer address", text: (n) => n.peer_address || unknown },
  { title: "Rack", text: (n) => n.rack || unknown },
  { title: "Version", text: (n) => n.report?.version ?? unknown },
  { title: "Leaders", number: true, text: (n) => kit.whole(n.leaders) },
  { title: "In sync", number: true, text: (n) => `${kit.whole(n.in_sync)} of ${kit.whole(n.replicas)}`,
    alarm: (n) => n.in_sync < n.replicas },
  { title: "Lag", number: true, text: (n) => lagText(kit, n) },
  { title: "Connections", number: true, text: (n) => n.report ? kit.whole(n.report.connections) : unknown },
  { title: "Free", number: true, text: (n) => n.report && n.report.free_bytes >= 0 ? kit.bytes(n.report.free_bytes) : unknown },
];

/** @param {Kit} kit */
export function clusterView(kit) {
  const { h } = kit;
  /** @type {Column<TroubledTopic>[]} */
  const topicColumns = [{ title: "Topic", text: (t) => t.name, link: (t) => kit.go("topic", { name: t.name }) }];
  for (const [key, title] of conditions) topicColumns.push({ title, number: true, text: (t) => kit.whole(t[key]) });
  const nodes = kit.table("Nodes", nodeColumns(kit), (n) => n.node_id);
  const topics = kit.table("Affected topics", topicColumns, (t) => t.name);
  const raft = h("p", { class: "soft" }), faults = h("div"), counts = conditions.map(() => h("dd"));
  const work = h("div");
  const tiles = h("dl", { class: "tiles" }, ...conditions.map(([, title], i) => h("div", {}, h("dt", {}, title), counts[i])));
  return {
    title: "Cluster",
    elements: [raft, faults, work, h("h2", {}, "Nodes"), nodes.element, h("h2", {}, "Partitions"), tiles,
      h("h2", {}, "Affected topics"), topics.element],
    async update() {
      const c = await kit.ask("cluster");
      kit.setText(raft, `Raft leader: ${c.raft_leader < 0 ? "none" : "node " + c.raft_leader}, term ${c.raft_term}.` +
        (c.disconnected ? " Leaders and in-sync replicas are as this node last knew them." : ""));
      kit.setChildren(faults, clusterFaults(c).map((line) => h("p", { class: "bad" }, kit.visible(line))));
      kit.setChildren(work, activities(c).map((line) => h("p", {}, kit.visible(line))));
      conditions.forEach(([key], i) => kit.setText(counts[i], kit.whole(c.partitions[key])));
      nodes.update(c.nodes);
      topics.update(c.troubled_topics);
    },
  };
}

/**
 * A sum over a topic's partitions, marked if some of them could not be counted.
 * @param {{partitions_unknown: number}} topic
 * @param {string} sum
 */
export const atLeast = (topic, sum) => topic.partitions_unknown ? "≥ " + sum : sum;
