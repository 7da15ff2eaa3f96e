// The admin page's notice that what it shows is old, with the way to the other nodes.

/** @typedef {{node_id: number, host: string, url: string}} OtherPage */
/** @typedef {{disconnected: boolean, nodes_up: number[]}} Session */

const oldMs = 6000; // Three looks have failed to come by then.
const pagesMs = 20000; // How often the other nodes are looked up. That must happen while this one still answers.

/** @type {(kit: import("./topic.js").Kit) => {confirm: (session?: Session) => void, show: (paused: boolean) => void, hide: () => void}} */
export function ageNotice(kit) {
  const { h } = kit, notice = /** @type {HTMLElement} */ (document.getElementById("old"));
  /** @type {Map<number, OtherPage>} */
  const pages = new Map();
  let confirmedAt = Date.now(), pagesAt = 0, cutOff = false;
  /** @type {number[]} */
  let up = [];

  /** @param {OtherPage} p */
  const offer = (p) => p.url ? h("a", { href: p.url + "/" + location.hash }, "node " + p.node_id) : `node ${p.node_id} (on its host ${p.host})`;

  /** @type {(reason: string, offers: boolean) => void} */
  function say(reason, offers) {
    // A node without the cluster does not learn which others go down, and their loss may be the very cause.
    const lead = cutOff ? " The others may be down; if not, they know more: " : " Try ";
    const others = offers ? up.flatMap((id) => pages.get(id) ?? []).flatMap((p, i) => [i ? ", " : lead, offer(p)]) : [];
    kit.setChildren(notice, reason ? [reason, ...others, others.length ? "." : ""] : []);
    document.body.classList.toggle("old", reason !== "");
  }

  return {
    /** Notes that the view is up to date, as far as this node knows. */
    confirm(session) {
      confirmedAt = Date.now();
      if (!session) return;
      if (session.nodes_up.some((id) => !up.includes(id))) pagesAt = 0;
      cutOff = session.disconnected;
      up = session.nodes_up;
      if (cutOff || confirmedAt - pagesAt < pagesMs) return;
      pagesAt = confirmedAt;
      kit.ask("pages").then(({ rows }) => rows.forEach((/** @type {OtherPage} */ p) => pages.set(p.node_id, p)), () => { pagesAt = 0; });
    },
    show(paused) {
      const isOld = Date.now() - confirmedAt > oldMs, old = `This data is old: it is from ${kit.time(confirmedAt, false)}`;
      if (isOld && paused) say(old + ", and the page is paused.", false);
      else if (isOld) say(old + ", and this node has sent none since.", true);
      else say(cutOff ? "This data may be old: this node has lost contact with the cluster." : "", cutOff);
    },
    hide() {
      confirmedAt = Date.now();
      say("", false);
    },
  };
}
