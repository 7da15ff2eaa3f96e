// The admin page's views of users and ACLs. Values become text nodes only.

/**
 * @typedef {{name: string, mechanisms: string[], super: boolean, acls: number}} User
 * @typedef {{principal: string, permission: string, operations: string[], resource: string, name: string, prefixed: boolean,
 *   host: string}} Rule
 * @typedef {import("./records.js").Kit & {refresh: () => void}} Kit
 */

/**
 * @template Row
 * @typedef {import("./cluster.js").Column<Row>} Column
 */

export const limit = 200;

/** @type {(kit: Kit, view: string, given: URLSearchParams, label: string) => {form: HTMLElement, text: () => string}} */
export function filterForm(kit, view, given, label) {
  const oninput = () => { kit.here(view, { filter: input.value }); kit.refresh(); };
  const input = /** @type {HTMLInputElement} */ (kit.h("input", { type: "search", value: given.get("filter") ?? "", oninput }));
  const form = kit.h("form", { onsubmit: (/** @type {Event} */ e) => e.preventDefault() }, kit.field(label, input));
  return { form, text: () => input.value };
}

/**
 * A table that says how many of its rows are left out.
 * @template Row
 * @param {Kit} kit
 * @param {string} title
 * @param {Column<Row>[]} columns
 * @param {string} none what to say if there are no rows at all
 * @param {string} advice how to see the rows that are left out
 */
export function list(kit, title, columns, none, advice = " Use the filter.") {
  const table = kit.table(title, columns, (row) => JSON.stringify(row)), left = kit.h("p", { class: "soft" });
  return {
    element: kit.h("div", {}, table.element, left),
    /** @param {{total: number, matches: number, rows: Row[]}} l */
    update(l) {
      table.update(l.rows, l.total ? "None matches the filter." : none);
      kit.setText(left, l.matches > l.rows.length ? `${kit.whole(l.matches - l.rows.length)} more are not shown.${advice}` : "");
    },
  };
}

/** @type {(r: Rule) => string} */
const resourceOf = (r) => r.resource === "cluster" ? "the cluster" :
  r.prefixed ? `${r.resource}s that begin with ${r.name}` : r.name === "*" ? `all ${r.resource}s` : `${r.resource} ${r.name}`;

/** @type {Column<Rule>[]} */
const ruleColumns = [
  { title: "Principal", text: (r) => r.principal },
  { title: "Permission", text: (r) => r.permission, alarm: (r) => r.permission === "deny" },
  { title: "Operations", text: (r) => r.operations.join(", ") },
  { title: "Resource", text: resourceOf },
  { title: "From", text: (r) => r.host === "*" ? "any host" : r.host },
];

const notEnforced = "This node has no authorizer, so every client may do everything.";

/** @type {(kit: Kit, topic: string) => import("./topic.js").Tab} the ACLs that apply to a topic */
export function topicRules(kit, topic) {
  const rules = list(kit, "ACLs", ruleColumns, "No ACL applies to this topic.", "");
  const open = kit.h("p", { class: "soft", hidden: true }, notEnforced);
  return {
    elements: [open, rules.element],
    async update() {
      const found = await kit.ask("acls", { topic, limit });
      rules.update(found);
      open.hidden = found.enforced;
    },
  };
}

/** @type {(kit: Kit, given: URLSearchParams) => object} */
export function accessView(kit, given) {
  const { h } = kit, filter = filterForm(kit, "access", given, "Filter by user or resource");
  const users = list(kit, "Users", /** @type {Column<User>[]} */ ([
    { title: "User", text: (u) => u.name, link: (u) => kit.go("access", { filter: u.name }) },
    { title: "Password for", text: (u) => u.mechanisms.join(", ") },
    { title: "Own rights", text: (u) => u.super ? "super user" : u.acls === 1 ? "1 ACL" : kit.whole(u.acls) + " ACLs" },
  ]), "No user has a password. `millrace user create` adds one.");
  const rules = list(kit, "ACLs", ruleColumns, "There are no ACLs.");
  const open = h("p", { class: "soft", hidden: true }, notEnforced);
  return {
    title: "Users and ACLs",
    elements: [filter.form, h("h2", {}, "Users"), users.element, h("h2", {}, "ACLs"), open, rules.element],
    async update() {
      const [u, a] = await Promise.all(["users", "acls"].map((path) => kit.ask(path, { filter: filter.text(), limit })));
      users.update(u);
      rules.update(a);
      open.hidden = a.enforced;
    },
  };
}
