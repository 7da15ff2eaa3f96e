// The admin page's form that resets a group's offsets. It commits exactly the offsets that its preview has shown, and only
// if the group is still where the preview found it.

import { placeField } from "./place.js";
import { input, select } from "./records.js";

/** @typedef {{partition: number, current: ?number, offset: number, lag: number, note?: string}} Move */

/**
 * @param {import("./topic.js").Kit} kit
 * @param {string} id
 * @returns {{element: HTMLElement, suggest: (topics: string[]) => void}}
 */
export function resetForm(kit, id) {
  const { h, field, whole } = kit, known = h("datalist", { id: "reset-topics" });
  const told = h("p", { id: "reset-told", class: "soft", role: "status" });
  const topic = input(kit, { id: "reset-topic", list: known.id, required: true });
  const partitions = input(kit, { id: "reset-partitions", placeholder: "all, or 0,2-5", size: "10", required: true });
  const targets = { earliest: "the start", latest: "the end", time: "a time", offset: "an offset", shift: "a relative offset" };
  const to = select(kit, "reset-to", targets), at = placeField(kit, "Value", { id: "reset-at" });
  /** @type {import("./cluster.js").Column<Move>[]} */
  const columns = [
    { title: "Partition", text: (m) => String(m.partition) },
    { title: "Committed", number: true, text: (m) => m.current === null ? "none" : whole(m.current) },
    { title: "New offset", number: true, text: (m) => whole(m.offset) },
    { title: "Change", number: true,
      text: (m) => m.current === null ? "–" : (m.offset > m.current ? "+" : "") + whole(m.offset - m.current) },
    { title: "New lag", number: true, text: (m) => whole(m.lag) },
    { title: "Note", text: (m) => m.note ?? "–", alarm: (m) => Boolean(m.note) },
  ];
  const moves = kit.table("Preview", columns, (m) => m.partition);
  const apply = h("button", { type: "button", id: "reset-apply", class: "once" }, "Reset offsets");
  const fit = () => at.fit(to.value === "earliest" || to.value === "latest" ? "" : to.value);
  let edits = 0;
  function clear(text = "") {
    edits++;
    moves.update([], "");
    apply.hidden = true;
    kit.setText(told, text);
  }
  /** @param {() => Promise<void>} action */
  const reporting = (action) => action().then(() => kit.say(""), (e) => kit.say(e.message));
  async function preview() {
    clear();
    const asked = edits, name = topic.value, chosen = /^\s*all\s*$/i.test(partitions.value) ? "" : partitions.value;
    /** @type {{rows: Move[], members: number, partitions_left: number, skipped: number[], topic_id: string}} */
    const { rows, members, partitions_left, skipped, topic_id } =
      await kit.ask("group/reset", { id, topic: name, partitions: chosen, to: to.value, value: at.value() });
    if (asked !== edits) return;
    moves.update(rows, "The group has no offsets there to shift.");
    const noted = rows.filter((m) => m.note).length;
    kit.setText(told, (members ? "The group has members: stop them, and preview again." : "Nothing has changed yet.") +
      (noted ? ` What you asked for is outside of the log in ${whole(noted)} ${noted === 1 ? "partition" : "partitions"}: see Note.` : "") +
      (skipped.length ? ` Partitions that are not shifted, because they have no committed offset: ${skipped.join(", ")}.` : "") +
      (partitions_left ? ` The last ${whole(partitions_left)} partitions are left out: name them under Partitions.` : ""));
    apply.hidden = members > 0 || rows.length === 0;
    element.scrollIntoView({ block: element.offsetHeight > innerHeight ? "start" : "nearest" });

    /** @param {"offset" | "current"} column */
    const byPartition = (column) => Object.fromEntries(rows.map((m) => [m.partition, m[column]]));
    apply.onclick = () => reporting(async () => {
      clear(); // Whatever the outcome, this preview is spent.
      await kit.ask("group/reset", {}, { id, topic: name, topic_id, offsets: byPartition("offset"), current: byPartition("current") });
      clear("The offsets are reset.");
      kit.refresh();
    });
  }
  const form = h("form", { id: "reset", oninput: () => { fit(); clear(); },
    onsubmit: (/** @type {Event} */ e) => { e.preventDefault(); reporting(preview); } },
    field("Reset offsets in topic", topic), known, field("Partitions", partitions), field("To", to),
      ...at.fields, h("button", {}, "Preview"));
  const element = h("div", { class: "reset" }, form, told, apply, moves.element);
  fit();
  clear();
  return {
    element,
    suggest(topics) {
      if (known.children.length === topics.length) return;
      known.replaceChildren(...topics.map((value) => h("option", { value })));
      if (topics.length === 1) topic.value ||= topics[0];
    },
  };
}
