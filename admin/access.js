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

/** @type {(kit: Kit, topic: string) => import("./topic.js").Tab} the ACLs that apply to a topic */
export function topicRules(kit, topic) {
  const rules = list(kit, "ACLs", ruleColumns, "No ACL applies to this topic.", "");
  const beyond = kit.h("p", { class: "soft" });
  return {
    elements: [beyond, rules.element],
    async update() {
      const found = await kit.ask("acls", { topic, limit });
      rules.update(found);
      kit.setText(beyond, beyondRules(found));
    },
  };
}

/** @type {(kit: Kit, user: User, all: {shared_acls: number, super_hidden: boolean}) => string} */
function rightsText({ whole }, user, { shared_acls, super_hidden }) {
  if (user.super) return "super user";
  const own = user.acls === 0 ? "no ACL of its own" : user.acls === 1 ? "1 ACL" : whole(user.acls) + " ACLs";
  return own + (shared_acls ? `, and ${whole(shared_acls)} for all users` : "") + (super_hidden ? "; super user: not allowed to see" : "");
}

/** @type {(acls: {enforced: boolean, open_by_default: ?boolean}) => string} what applies beyond the ACLs */
function beyondRules({ enforced, open_by_default }) {
  if (!enforced) return "This node has no authorizer, so every client may do everything.";
  if (open_by_default === null) return "You are not allowed to see super.users and allow.everyone.if.no.acl.found, which can grant more: " +
    "that needs DESCRIBE_CONFIGS on the cluster.";
  return open_by_default ? "Every user may also use each resource that no ACL names." : "";
}

/** @type {(kit: Kit, given: URLSearchParams) => object} all users, or one with the ACLs that apply to it */
export function accessView(kit, given) {
  const { h } = kit, user = given.get("user") ?? "", filter = filterForm(kit, "access", given, "Filter by user or resource");
  const users = list(kit, "Users", /** @type {Column<User & {rights: string}>[]} */ ([
    { title: "User", text: (u) => u.name, link: (u) => kit.go("access", { user: u.name }) },
    { title: "Password for", text: (u) => u.mechanisms.join(", ") }, { title: "Rights", text: (u) => u.rights },
  ]), user ? "This user has no password." : "No user has a password. `millrace user create` adds one.");
  const rules = list(kit, "ACLs", ruleColumns, user ? "No ACL applies to this user." : "There are no ACLs.", user ? "" : undefined);
  const beyond = h("p", { class: "soft" });
  return {
    title: user ? "Rights of " + kit.visible(user) : "Users and ACLs",
    elements: [...user ? [] : [filter.form, h("h2", {}, "Users")], users.element, h("h2", {}, "ACLs"), beyond, rules.element],
    async update() {
      const [u, a] = await Promise.all([
        kit.ask("users", { filter: user || filter.text(), limit }), kit.ask("acls", { user, filter: filter.text(), limit })]);
      const rows = /** @type {User[]} */ (u.rows).filter((row) => !user || row.name === user)
        .map((row) => ({ ...row, rights: rightsText(kit, row, u) }));
      users.update(user ? { total: rows.length, matches: rows.length, rows } : { ...u, rows });
      rules.update(a);
      kit.setText(beyond, beyondRules(a));
    },
  };
}
