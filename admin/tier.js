// The admin page's view of a tiered topic. Values become text nodes only.

/**
 * @typedef {{local_start_offset: number, tiered_end_offset: number, local_bytes: number, remote_bytes: number,
 *   object_bytes: number, pending_bytes: number, pending_seconds: number, held_partitions: number,
 *   disabled_partitions: number, error?: string}} Tier
 * @typedef {{partition: number, tier: Tier}} TieredPartition
 */

/**
 * The section stays hidden unless a partition is tiered.
 * @param {import("./cluster.js").Kit} kit
 */
export function tierSection(kit) {
  /** @type {(title: string, text: (t: Tier) => string) => import("./cluster.js").Column<TieredPartition>} */
  const figure = (title, text) => ({ title, number: true, text: (p) => text(p.tier) });
  const rows = kit.table("Tiered storage", [
    { title: "Partition", text: (/** @type {TieredPartition} */ p) => String(p.partition) },
    figure("Local start", (t) => kit.whole(t.local_start_offset)),
    figure("Tiered end", (t) => kit.whole(t.tiered_end_offset)),
    figure("On the leader", (t) => kit.bytes(t.local_bytes)),
    figure("Remote", (t) => kit.bytes(t.remote_bytes)),
    figure("In the store", (t) => kit.bytes(t.object_bytes)),
    figure("To upload", (t) => kit.bytes(t.pending_bytes)),
    figure("Behind", (t) => t.disabled_partitions ? "uploads are disabled" :
      kit.seconds(Math.floor(t.pending_seconds)) + (t.held_partitions ? ", held by an open transaction" : "")),
  ], (p) => p.partition);
  const failure = kit.h("p", { class: "bad" });
  const element = kit.h("section", { hidden: true }, kit.h("h2", {}, "Tiered storage"), failure, rows.element);
  return {
    element,
    /** @param {{partition: number, tier?: Tier}[]} partitions */
    update(partitions) {
      const tiered = partitions.flatMap((p) => p.tier ? [{ partition: p.partition, tier: p.tier }] : []);
      const error = tiered.find((p) => p.tier.error)?.tier.error ?? "";
      element.hidden = tiered.length === 0;
      failure.hidden = error === "";
      kit.setText(failure, kit.visible(error));
      rows.update(tiered);
    },
  };
}
