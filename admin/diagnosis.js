// The admin page's view of what limits the cluster. Values become text nodes only.

/**
 * @typedef {{cause: string, text: string, advice: string, commands: ?string[]}} Finding
 * @typedef {{name: string, seconds: number, share: number}} Part
 * @typedef {{busy_seconds: number}} Resource
 * @typedef {{id: number, state: string, seconds: number, leaders: number, loops?: Resource[], disks?: Resource[],
 *   cpu: {allowed?: number[], process_seconds: number, busy_seconds: number}, produce: {requests: number}}} SampledNode
 * @typedef {{summary: string, findings: ?Finding[], notes: ?string[], produce_time: ?Part[], sample: {nodes: SampledNode[]}}} Report
 * @typedef {import("./topic.js").Kit} Kit
 */

/**
 * @template Row
 * @typedef {import("./cluster.js").Column<Row>} Column
 */

const lengths = ["5", "2", "15", "30"]; // In seconds. The first is the default.

/** @type {Record<string, string>} The link to the quotas, by the causes that a quota cures. */
const quotaLinks = { quota: "Change the quota", cold_reads: "Add a quota", dominant_client: "Add a quota" };

/** @type {(ratio: number) => string} */
export const percent = (ratio) => Math.round(100 * Math.min(ratio, 1)) + " %";

/** @type {(kit: Kit) => Column<SampledNode>[]} */
function nodeColumns(kit) {
  /** @type {(title: string, text: (n: SampledNode) => string) => Column<SampledNode>} */
  const figure = (title, text) => ({ title, number: true, text: (n) => n.state === "measured" ? text(n) : "–" });
  /** @type {(all: Resource[] | undefined) => number} */
  const busiest = (all) => Math.max(0, ...(all ?? []).map((r) => r.busy_seconds));
  return [
    { title: "Node", text: (n) => String(n.id) },
    { title: "State", text: (n) => n.state.replace("_", " "), alarm: (n) => n.state === "down" || n.state === "silent" },
    { title: "Leaders", number: true, text: (n) => kit.whole(n.leaders) },
    figure("Produce requests", (n) => kit.count(Math.round(n.produce.requests / n.seconds)) + "/s"),
    figure("Broker's CPUs", (n) => `${(n.cpu.process_seconds / n.seconds).toFixed(2)} of ${n.cpu.allowed?.length ?? "?"}`),
    figure("Host CPU", (n) => n.cpu.allowed ? percent(n.cpu.busy_seconds / n.seconds / n.cpu.allowed.length) : "–"),
    figure("Busiest loop", (n) => percent(busiest(n.loops) / n.seconds)),
    figure("Busiest disk", (n) => busiest(n.disks) > 0 ? percent(busiest(n.disks) / n.seconds) : "–"),
  ];
}

/** @type {(kit: Kit, text: string) => string} drops the backticks of a text that can name a client, whose id must not pass for a command */
const plain = (kit, text) => kit.h("span", {}, ...kit.withCode(text)).textContent ?? "";

/** @type {(kit: Kit, finding: Finding) => HTMLElement} */
function findingBox(kit, finding) {
  const { h, go, visible, withCode, session } = kit;
  const link = session().describe_quotas && quotaLinks[finding.cause];
  return h("div", { class: "bad finding" },
    h("p", {}, h("strong", {}, plain(kit, finding.text))),
    h("p", {}, ...withCode(finding.advice), ...(link ? [" ", h("a", { href: go("quotas", {}) }, link)] : [])),
    ...(finding.commands ?? []).map((command) => h("pre", {}, visible(command))));
}

/**
 * The view watches once and then stands still, so that its advice can be read and copied.
 * @type {(kit: Kit, given: URLSearchParams) => {title: string, elements: HTMLElement[], update: () => void}}
 */
export function diagnosisView(kit, given) {
  const { h, setText } = kit;
  const parts = kit.table("Produce time", /** @type {Column<Part>[]} */ ([
    { title: "Part", text: (p) => p.name },
    { title: "Per request", number: true, text: (p) => kit.seconds(p.seconds) },
    { title: "Share", number: true, text: (p) => percent(p.share) },
  ]), (p) => p.name);
  const nodes = kit.table("Load of the nodes", nodeColumns(kit), (n) => n.id);
  const verdict = h("div", { id: "findings" });
  const result = h("div", { hidden: true },
    verdict, h("h2", {}, "Where a Produce's time goes"), parts.element, h("h2", {}, "Nodes"), nodes.element);

  const chosen = lengths.find((seconds) => seconds === given.get("seconds")) ?? lengths[0];
  const options = [...lengths].sort((a, b) => Number(a) - Number(b))
    .map((seconds) => h("option", { value: seconds, selected: seconds === chosen }, seconds + " seconds"));
  const length = /** @type {HTMLSelectElement} */ (h("select", {}, ...options));
  const button = h("button", { type: "button", onclick: watch }, "Watch again");
  const status = h("p", { role: "status" });

  /** @param {Report} report */
  function show(report) {
    const findings = report.findings ?? [], notes = report.notes ?? [];
    const summary = findings.length ? [plain(kit, report.summary)] : kit.withCode(report.summary);
    verdict.replaceChildren(
      h("p", findings.length + notes.length || !report.produce_time?.length ? {} : { class: "good" }, ...summary),
      ...findings.map((finding) => findingBox(kit, finding)),
      ...notes.map((note) => h("p", {}, ...kit.withCode(note))));
    parts.update(report.produce_time ?? [], "No Produce request was answered.");
    nodes.update(report.sample.nodes);
    result.hidden = false;
  }

  async function watch() {
    if (button.ariaDisabled) return;
    const seconds = length.value;
    button.ariaDisabled = "true"; // A disabled button would lose the focus.
    status.className = "soft";
    setText(status, `Watching the cluster for ${seconds} seconds…`);
    try {
      show(await kit.ask("diagnosis", { seconds, sample: "nodes" }));
      setText(status, `Watched for ${seconds} seconds, until ${kit.time(Date.now(), false)}.`);
    } catch (e) {
      result.hidden = true;
      status.className = "bad";
      status.replaceChildren("There is no diagnosis. ", ...kit.withCode(/** @type {Error} */ (e).message));
    }
    button.ariaDisabled = null;
  }

  return {
    title: "What limits this cluster?",
    elements: [h("form", {}, h("label", {}, "Duration", length), button), status, result],
    // The page updates one view at a time, so waiting for the answer here would hold up the next view.
    update() { if (!status.textContent) watch(); },
  };
}
