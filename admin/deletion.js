// The admin page's words on what a deletion would remove.

/**
 * Asks the broker, and returns lines to add to a question.
 * @param {import("./topic.js").Kit} kit
 * @param {Record<string, string | number>} deletion the parameters of /api/topic/deletion
 * @returns {Promise<{words: string, offsets?: Record<number, number>}>} offsets are the new starts, if they are known
 */
export async function describeLoss(kit, deletion) {
  /**
   * @type {{records: number, later_records?: number, bytes: number, newest?: string, groups: {group: string, unread: number}[],
   *   at_most?: boolean, other_groups: number, refused?: boolean,
   *   partitions: {partition: number, new_start_offset: number, freeing_start_offset?: number}[]}}
   */
  let loss;
  try {
    loss = await kit.ask("topic/deletion", deletion);
  } catch (e) {
    return { words: "\n\nIt is not known whether a group would lose records: " + /** @type {Error} */ (e).message };
  }
  if (loss.refused) return { words: "" };
  const offsets = Object.fromEntries(loss.partitions.map((p) => [p.partition, p.new_start_offset]));
  if (!loss.records) return { words: "", offsets };

  const shown = loss.groups.slice(0, 10), others = loss.other_groups + loss.groups.length - shown.length;
  const upTo = loss.newest ? ", up to " + kit.time(Date.parse(loss.newest)) : "";
  const words = ["\n", `This deletes ${kit.whole(loss.records)} records, about ${kit.bytes(loss.bytes)} of each replica${upTo}.`,
    ...loss.at_most ? ["That is the most: records that are not compressed yet will shrink, and leave room for more."] : [],
    ...loss.later_records ? [`Of these, ${kit.whole(loss.later_records)} stay until the newest record of their segment is too old as well.`] : [],
    ...loss.partitions.filter((p) => p.freeing_start_offset).slice(0, 10).map((p) =>
      `Partition ${p.partition} may free no space, since its disk lacks room to copy what stays. ` +
      `Deleting before offset ${p.freeing_start_offset} would.`),
    ...shown.map((g) => `Group ${kit.visible(g.group)} has not read ${kit.whole(g.unread)} of them.`),
    ...others ? [`Groups with unread ones that are not shown: ${kit.whole(others)}.`] : []].join("\n");
  return { words, offsets };
}
