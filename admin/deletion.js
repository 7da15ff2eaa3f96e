// The admin page's words on what a deletion would remove.

/**
 * Asks the broker, and returns lines to add to a question.
 * @param {import("./topic.js").Kit} kit
 * @param {Record<string, string | number>} deletion the parameters of /api/topic/deletion
 * @returns {Promise<string>}
 */
export async function describeLoss(kit, deletion) {
  /** @type {{records: number, bytes: number, newest?: string, groups: {group: string, unread: number}[], other_groups: number}} */
  let loss;
  try {
    loss = await kit.ask("topic/deletion", deletion);
  } catch (e) {
    return "\n\nIt is not known whether a group would lose records: " + /** @type {Error} */ (e).message;
  }
  if (!loss.records) return "";

  const shown = loss.groups.slice(0, 10), others = loss.other_groups + loss.groups.length - shown.length;
  const upTo = loss.newest ? ", up to " + kit.time(Date.parse(loss.newest)) : "";
  return ["\n", `This deletes ${kit.whole(loss.records)} records, about ${kit.bytes(loss.bytes)} of each replica${upTo}.`,
    ...shown.map((g) => `Group ${kit.visible(g.group)} has not read ${kit.whole(g.unread)} of them.`),
    ...others ? [`Groups with unread ones that are not shown: ${kit.whole(others)}.`] : []].join("\n");
}
