// The admin page's view of the mirror. Values become text nodes only.

import { span } from "./units.js";

/**
 * @typedef {import("./cluster.js").Kit & {ask: (path: "mirror", parameters: object) => Promise<State>}} Kit
 * @typedef {{topic: string, text: string}} Note
 * @typedef {{copied: number, lag: number, partitions_unknown: number}} Progress
 * @typedef {Progress & {name: string, state: string, partitions: number, fenced: boolean}} Topic
 * @typedef {Progress & {state: string, cluster_id: string, addresses: string[], bytes_per_second: number, seconds_left: number | null,
 *   groups: number, topics: Topic[], skipped: Note[], notes: Note[], faults: Note[], undo: string[]}} State
 */

const shownMax = 500;

/** @type {(p: Progress) => string} */
const percent = (p) => p.partitions_unknown ? "–" : (p.lag ? Math.floor(1000 * p.copied / (p.copied + p.lag)) / 10 : 100) + " %";

/** @type {(n: Note) => string} */
const line = (n) => n.topic ? `Topic ${n.topic}: ${n.text}` : n.text;

/** @type {(kit: Kit) => import("./cluster.js").Column<Topic>[]} */
const topicColumns = (kit) => [
  { title: "Topic", text: (t) => t.name, link: (t) => kit.go("topic", { name: t.name }) },
  { title: "State", text: (t) => t.state + (t.fenced ? ", source was fenced" : "") },
  { title: "Partitions", number: true, text: (t) => kit.whole(t.partitions) },
  { title: "Copied", number: true, text: (t) => t.state === "promoted" ? "–" : kit.whole(t.copied) },
  { title: "Lag", number: true, text: (t) => t.state !== "following" || t.partitions_unknown ? "–" : kit.whole(t.lag) },
  { title: "Progress", number: true, text: (t) => t.state === "following" ? percent(t) : "–" },
];

/** @type {(kit: Kit, s: State) => string} */
function summary(kit, s) {
  const source = `cluster ${s.cluster_id} at ${s.addresses.join(", ")}`;
  if (s.state === "none") return "There is no mirror. millrace mirror start HOST:PORT copies another cluster into this one.";
  if (s.state === "ended") return `The mirror of ${source} has ended.`;
  const left = !s.lag ? "" : s.seconds_left === null ? ", not shrinking" : `, about ${span(s.seconds_left)} left`;
  const progress = s.partitions_unknown ? `the lag of ${kit.whole(s.partitions_unknown)} partitions is not known` :
    `${percent(s)} copied, lag ${kit.whole(s.lag)}${left}`;
  return `Mirror of ${source}: ${progress}; ${(s.bytes_per_second / 1e6).toFixed(1)} MB/s; offsets of ${kit.whole(s.groups)} groups.`;
}

/** @param {Kit} kit */
export function mirrorView(kit) {
  const { h } = kit, faults = h("div"), about = h("p"), notes = h("div"), left = h("p", { class: "soft" });
  const topics = kit.table("Mirror topics", topicColumns(kit), (t) => t.name);
  /** @type {(lines: string[], kind: string) => HTMLElement[]} */
  const paragraphs = (lines, kind) => lines.slice(0, shownMax).map((text) => h("p", { class: kind }, kit.visible(text)));
  return {
    title: "Mirror",
    elements: [faults, about, topics.element, left, notes],
    async update() {
      const state = await kit.ask("mirror", {});
      kit.setChildren(faults, paragraphs(state.faults.map(line), "bad"));
      kit.setText(about, kit.visible(summary(kit, state)));
      topics.update([...state.topics].sort((a, b) => b.lag - a.lag).slice(0, shownMax), "");
      kit.setText(left, state.topics.length > shownMax ?
        `Showing the ${shownMax} of ${kit.whole(state.topics.length)} topics with the most lag` : "");
      kit.setChildren(notes, paragraphs([...state.skipped.map((n) => `Topic ${n.topic} is not mirrored: ${n.text}`),
        ...state.notes.map(line),
        ...state.undo.map((command) => `To lift a fence on the source: ${command}`)], "soft"));
    },
  };
}
