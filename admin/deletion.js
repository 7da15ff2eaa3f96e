// The admin page's words on what a deletion would remove.

import { span } from "./units.js";

/**
 * @typedef {{records: number, later_records?: number, compactable_records?: number, at_most?: boolean, bytes: number, newest?: string,
 *   groups: {group: string, unread: number, uncommitted?: number}[], other_groups: number,
 *   expiring_groups: {group: string, expires_in_seconds: number}[], other_expiring_groups: number, complete: boolean, refused?: boolean,
 *   partitions: {partition: number, new_start_offset: number, freeing_start_offset?: number}[]}} Loss
 */

// A dialog has room for this many lines of one kind.
const shownMax = 10;

/**
 * Asks the broker, and returns lines to add to a question.
 * @param {import("./topic.js").Kit} kit
 * @param {Record<string, string | number>} deletion the parameters of /api/topic/deletion
 * @returns {Promise<{words: string, offsets?: Record<number, number>}>} offsets are the new starts, if they are known
 */
export async function describeLoss(kit, deletion) {
  /** @type {Loss} */
  let loss;
  try {
    loss = await kit.ask("topic/deletion", deletion);
  } catch (e) {
    return { words: "\n\nIt is not known whether a group would lose records: " + /** @type {Error} */ (e).message };
  }
  if (loss.refused) return { words: "" };
  const offsets = Object.fromEntries(loss.partitions.map((p) => [p.partition, p.new_start_offset]));
  const lines = [...removedLines(kit, loss), ...expiringLines(kit, loss)];
  if (!loss.complete) lines.push("Not all was examined, since share groups have too many partitions: other groups may lose records too.");
  return { words: lines.length ? "\n\n" + lines.join("\n") : "", offsets };
}

/** @type {(kit: import("./topic.js").Kit, loss: Loss) => string[]} */
function removedLines(kit, loss) {
  if (!loss.records) return [];
  const { whole } = kit, bound = loss.at_most ? "at most " : "", upTo = loss.newest ? ", up to " + kit.time(Date.parse(loss.newest)) : "";
  const lines = [`This deletes ${bound}${whole(loss.records)} records, about ${kit.bytes(loss.bytes)} of each replica${upTo}.`];
  if (loss.compactable_records) {
    lines.push(`Of these, ${whole(loss.compactable_records)} are left to compaction, which keeps the last value of each key. ` +
      "Their keys were not examined.");
  }
  if (loss.later_records) {
    lines.push(`Of these, ${whole(loss.later_records)} stay until the newest record of their segment is too old as well.`);
  }
  for (const p of loss.partitions.filter((p) => p.freeing_start_offset).slice(0, shownMax)) {
    lines.push(`Partition ${p.partition} may free no space, since its disk lacks room to copy what stays. ` +
      `Deleting before offset ${p.freeing_start_offset} would.`);
  }

  for (const g of loss.groups.slice(0, shownMax)) {
    const counting = g.uncommitted ? `, counting all ${whole(g.uncommitted)} in partitions where it has no offset` : "";
    lines.push(`Group ${kit.visible(g.group)} has not read ${whole(g.unread)} of them${counting}.`);
  }
  const others = loss.other_groups + Math.max(loss.groups.length - shownMax, 0);
  if (others) lines.push(`Groups with unread ones that are not shown: ${whole(others)}.`);
  return lines;
}

/** @type {(kit: import("./topic.js").Kit, loss: Loss) => string[]} */
function expiringLines(kit, loss) {
  const lines = loss.expiring_groups.slice(0, shownMax).map((g) =>
    `Group ${kit.visible(g.group)} may lose records in ${span(g.expires_in_seconds)}, unless it reads them first.`);
  const others = loss.other_expiring_groups + Math.max(loss.expiring_groups.length - shownMax, 0);
  if (others) lines.push(`Groups whose unread records expire sooner, and that are not shown: ${kit.whole(others)}.`);
  return lines;
}
