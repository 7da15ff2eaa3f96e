// The admin page's overview, which says whether anything is wrong and which groups are worst off, and its view of the node that
// serves the page. Values become text nodes only.

import { clusterFaults, linesOf, nextFailure } from "./cluster.js";
import { percent } from "./diagnosis.js";
import { transactionFaults } from "./transactions.js";
import { compressionAtRest } from "./units.js";

/**
 * @typedef {{element: HTMLElement, update: (points: object[], now: number) => void}} Chart
 * @typedef {import("./records.js").Kit & {
 *   chart: (title: string, format: (n: number) => string, lines: {column: string, name?: string}[]) => Chart,
 *   points: () => Promise<object[]>, count: (n: number) => string, ago: (from: string, to: string) => string, seesCluster: () => boolean,
 *   allowed: (n: number) => string,
 *   clusterPoints: () => Promise<object[]>, nodesMissing: () => number[], topicColumns: Column<any>[], groupColumns: Column<any>[]}} Kit
 * @typedef {{directory: string, backend: string, reason?: string, free_bytes: number, total_bytes: number, error?: string,
 *   cordoned?: boolean, full?: boolean}} Disk
 * @typedef {{node_id: number, directory: string, total_bytes: number, free_bytes: number, disk_bytes: number, ratio: number,
 *   preallocated_bytes: number, outlook: string, filling: boolean, fillers?: {topic: string}[]}} Forecast
 * @typedef {{name: string, label?: string, value: number, limit: number, bytes: boolean}} Gauge
 * @typedef {{node_id: number, rack: string, endpoints: string[], registered: number}} Broker
 * @typedef {{name: string, security_protocol: string, bootstrap_servers: string}} Listener
 */

/**
 * @template Row
 * @typedef {import("./cluster.js").Column<Row>} Column
 */

const listed = 5; // Rows of groups and of topics.

/** @type {(kit: Kit, names: string[]) => {element: HTMLElement, update: (values: ?string[]) => void}} hides a tile without a value */
function tiles({ h, setText }, names) {
  const values = names.map(() => h("dd")), boxes = names.map((name, i) => h("div", {}, h("dt", {}, name), values[i]));
  return {
    element: h("dl", { class: "tiles" }, ...boxes),
    update: (texts) => texts?.forEach((text, i) => { setText(values[i], text); boxes[i].hidden = !text; }),
  };
}

/** @param {Kit} kit */
export function overviewView(kit) {
  const { h, chart } = kit, which = h("p", { class: "soft" }), verdict = h("div", { id: "verdict" });
  const risks = h("div", { id: "next-failure" });
  const facts = tiles(kit, ["Nodes up", "Topics", "Partitions", "Groups"]);
  const charts = [
    chart("Bytes", (n) => kit.bytes(n) + "/s",
      [{ column: "produced_bytes_per_second", name: "in" }, { column: "fetched_bytes_per_second", name: "out" }]),
    chart("Records", (n) => kit.count(n) + "/s",
      [{ column: "records_in_per_second", name: "in" }, { column: "records_out_per_second", name: "out" }]),
    chart("Produce latency", kit.seconds, [{ column: "produce_p50_seconds", name: "p50" }, { column: "produce_p99_seconds", name: "p99" }]),
  ];
  const trafficTitle = h("h2"), traffic = h("section", {}, trafficTitle, h("div", { class: "grid" }, ...charts.map((c) => c.element)));
  const worst = kit.table("Groups, the worst first", kit.groupColumns, (g) => g.id);
  const busiest = kit.table("Busiest topics", kit.topicColumns, (t) => t.id);
  const listeners = kit.table("Addresses for clients", /** @type {Column<Listener>[]} */ ([
    { title: "Listener", text: (l) => l.name }, { title: "bootstrap.servers", text: (l) => l.bootstrap_servers },
    { title: "security.protocol", text: (l) => l.security_protocol },
  ]), (l) => l.name);
  const addresses = h("section", { hidden: true }, h("h2", {}, "Addresses for clients"), listeners.element);
  const disks = kit.table("Disk space", /** @type {Column<Forecast>[]} */ ([
    { title: "Node", text: (d) => String(d.node_id) }, { title: "Directory", text: (d) => d.directory },
    { title: "Free", number: true, text: (d) => kit.bytes(d.free_bytes) + " of " + kit.bytes(d.total_bytes) },
    { title: "Records", number: true, text: (d) => kit.bytes(d.disk_bytes) },
    { title: "Preallocated", number: true, text: (d) => kit.bytes(d.preallocated_bytes) },
    { title: "Compression at rest", number: true, text: (d) => compressionAtRest(d.ratio) || "–" },
    { title: "Forecast", text: (d) => d.outlook + (d.fillers ? "; filled by " + d.fillers.map((f) => f.topic).join(", ") : ""),
      alarm: (d) => d.filling },
  ]), (d) => d.node_id + d.directory);
  const room = h("p", { class: "soft" }), space = h("section", { hidden: true }, h("h2", {}, "Disk space"), disks.element, room);
  return {
    title: "Overview",
    elements: [which, verdict, facts.element, risks, addresses, h("h2", {}, "Groups, the worst first"), worst.element,
      h("h2", {}, "Busiest topics"), busiest.element, space, traffic],
    async update() {
      const all = kit.seesCluster();
      traffic.hidden = !all;
      const [o, groups, topics, points, cluster, open, forecast] = await Promise.all([
        kit.ask("overview"), kit.ask("groups", { sort: "verdict", limit: listed }), kit.ask("topics", { sort: "rate", limit: listed }),
        all ? kit.clusterPoints() : [], all && kit.ask("cluster"), all && kit.ask("transactions", { limit: 1 }), all && kit.ask("space")]);
      /** @type {import("./cluster.js").ClusterNode[]} */
      const nodes = all ? cluster.nodes : [];
      kit.setText(which, `Cluster ${o.cluster_id}, version ${o.version}`);
      facts.update([all ? `${nodes.filter((n) => n.state === "up").length} of ${nodes.length}` : "",
        kit.allowed(o.topics), kit.allowed(o.partitions), kit.allowed(o.groups)]);
      listeners.update(o.listeners);
      addresses.hidden = o.listeners.length === 0;
      const faults = !all ? [] : [
        ...clusterFaults(cluster).map((text) => [text, "cluster"]), ...transactionFaults(open).map((text) => [text, "transactions"])];
      const healthy = all ? [h("p", { class: "good" }, "All nodes are healthy, and all replicas are in sync.")] : [];
      kit.setChildren(verdict, faults.length === 0 ? healthy : faults.map(([text, view]) =>
        h("p", { class: "bad" }, kit.visible(text), " ", h("a", { href: kit.go(view, {}) }, "Details"))));
      kit.setChildren(risks, (all ? nextFailure(cluster) : []).map((text) => h("p", {}, text)));
      worst.update(groups.rows, "There are no groups to show.");
      busiest.update(topics.rows, "There are no topics to show.");
      space.hidden = !all;
      disks.update(all ? forecast.disks : []);
      kit.setText(room, all && forecast.room ? `If a node is lost, ${forecast.room}.` : "");
      const missing = kit.nodesMissing();
      kit.setText(trafficTitle, nodes.length < 2 ? "Traffic" : "Traffic of all nodes" + (missing.length ? " but " + missing.join(", ") : ""));
      charts.forEach((c) => c.update(points, new Date(o.now).getTime()));
    },
  };
}

/** @param {Kit} kit */
export function nodeView(kit) {
  const { h, chart, bytes, whole } = kit, health = h("div"), facts = tiles(kit, ["Node", "Version", "Uptime", "Connections"]);
  const charts = [
    chart("Host CPU, all processes", percent, [{ column: "host_cpu_ratio" }]),
    chart("CPUs used by the broker", (n) => n.toFixed(2), [{ column: "cpus" }]),
    chart("Busiest event loop", percent, [{ column: "loop_ratio" }]),
    chart("Memory", bytes, [{ column: "memory_bytes", name: "process" }, { column: "mapped_bytes", name: "mapped" }]),
    chart("Requests", (n) => kit.count(n) + "/s", [{ column: "requests_per_second" }]),
  ];
  /** @type {string[]} */
  let findings = [];
  /** @type {(d: Disk) => boolean} */
  const stalled = (d) => findings.some((line) => line.startsWith(`data directory ${d.directory} `));
  /** @type {(d: Disk) => string} nearly full is as in the alert MillraceDiskFilling */
  const fault = (d) => stalled(d) ? "stalled" : d.full ? "full, refuses records" :
    d.total_bytes > 0 && d.free_bytes < d.total_bytes / 10 ? "nearly full" : "";
  const disks = kit.table("Disks", /** @type {Column<Disk>[]} */ ([
    { title: "Directory", text: (d) => d.directory }, { title: "Backend", text: (d) => d.backend + (d.reason ? ", " + d.reason : "") },
    { title: "Free", number: true, text: (d) => d.total_bytes < 0 ? "?" : bytes(d.free_bytes) + " of " + bytes(d.total_bytes) },
    { title: "Used", meter: (/** @type {Disk} */ d) => d.total_bytes > 0 ? 1 - d.free_bytes / d.total_bytes : null },
    { title: "State", text: (d) => d.error || fault(d) || (d.cordoned ? "cordoned" : "healthy"),
      alarm: (d) => Boolean(d.error || fault(d)) },
  ]), (d) => d.directory);
  const limits = kit.table("Limits", /** @type {Column<Gauge>[]} */ ([
    { title: "Resource", text: (g) => g.label ?? g.name }, { title: "Now", number: true, text: (g) => (g.bytes ? bytes : whole)(g.value) },
    { title: "Limit", number: true, text: (g) => g.limit === 0 ? "–" : (g.bytes ? bytes : whole)(g.limit) },
    { title: "Used", meter: (/** @type {Gauge} */ g) => g.limit > 0 ? g.value / g.limit : null },
  ]), (g) => g.name);
  const brokers = kit.table("Brokers", /** @type {Column<Broker>[]} */ ([
    { title: "Node", text: (b) => String(b.node_id) }, { title: "Rack", text: (b) => b.rack || "–" },
    { title: "Addresses", text: (b) => b.endpoints.join(", ") }, { title: "Registered", text: (b) => kit.time(b.registered) },
  ]), (b) => b.node_id);
  return {
    title: "This node",
    elements: [health, facts.element, h("h2", {}, "Load"), h("div", { class: "grid" }, ...charts.map((c) => c.element)),
      h("h2", {}, "Disks"), disks.element, h("h2", {}, "Limits"), limits.element, h("h2", {}, "Advertised addresses"), brokers.element],
    async update() {
      const [o, points] = await Promise.all([kit.ask("overview"), kit.points()]);
      findings = linesOf(o.health);
      kit.setChildren(health, findings.map((line) => h("p", { class: "bad" }, kit.visible(line))));
      facts.update([String(o.node_id), o.version, kit.ago(o.started, o.now), whole(o.connections)]);
      charts.forEach((c) => c.update(points, new Date(o.now).getTime()));
      disks.update(o.disks);
      limits.update(o.bounded);
      brokers.update(o.brokers);
    },
  };
}
