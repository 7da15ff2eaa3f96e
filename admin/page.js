// The admin page: views by the part of the address after #, filled from /api/. Values become text nodes only.

import { accessView } from "./access.js";
import { ageNotice } from "./age.js";
import { atLeast, clusterView, isFault, topicState } from "./cluster.js";
import { settingsView } from "./configs.js";
import { diagnosisView } from "./diagnosis.js";
import { mqttView } from "./mqtt.js";
import { nodeView, overviewView } from "./overview.js";
import { quotasView } from "./quotas.js";
import { resetForm } from "./reset.js";
import { showLogin, showSession } from "./session.js";
import { newTopicForm, spaceColumns, topicView } from "./topic.js";
import { mirrorView } from "./mirror.js";
import { onceSettled, throttleColumn, throttleNote, trafficView } from "./traffic.js";
import { transactionsView } from "./transactions.js";
import { sentence, span, time, withNumberHint } from "./units.js";

const $ = (id) => document.getElementById(id);
const period = 2000; // ms between looks

// -- Elements

// h makes an element. Attributes that begin with "on" are listeners; children are elements or texts.
function h(name, attributes = {}, ...children) {
  const e = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith("on")) e.addEventListener(key.slice(2), value);
    else if (typeof value === "boolean") e[key] = value;
    else e.setAttribute(key, value);
  }
  e.append(...children);
  return e;
}

function svg(name, attributes = {}, ...children) {
  const e = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) e.setAttribute(key, value);
  e.append(...children);
  return e;
}

const setText = (e, text) => { if (e.textContent !== text) e.textContent = text; };

// setChildren leaves unchanged content alone, so that a selection stays. Otherwise the focus goes to the control in the same place.
function setChildren(e, children) {
  const next = e.cloneNode();
  next.append(...children);
  if (next.isEqualNode(e)) return;
  const controls = () => [...e.querySelectorAll("a, button")], focused = controls().indexOf(document.activeElement);
  e.replaceChildren(...next.childNodes);
  controls()[focused]?.focus({ preventScroll: true });
}

// visible writes out characters that would be invisible or turn the text around.
const visible = (s) => s.replace(/[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g,
  (c) => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));

// withCode returns a message as nodes, with what it has in backticks as code. Names in double quotes are the clients', and stay as they are.
const withCode = (text) => visible(text).split(/("(?:[^"\\]|\\.)*"|`[^`]+`)/)
  .map((part, i) => i % 2 && part[0] === "`" ? h("code", {}, part.slice(1, -1)) : part);

const setMessage = (e, text) => setChildren(e, text ? withCode(text) : []);

// -- Words for values

function scaled(n, units) {
  let i = 0;
  while (Math.abs(n) >= 999.5 && i < units.length - 1) { n /= 1000; i++; }
  return (Number.isInteger(n) ? String(n) : n.toFixed(n < 9.995 ? 2 : n < 99.95 ? 1 : 0)) + units[i];
}
const bytes = (n) => scaled(n, [" B", " kB", " MB", " GB", " TB", " PB"]);
const count = (n) => scaled(n, ["", " k", " M", " G", " T"]);
const whole = (n) => String(n).replace(/\B(?=(\d{3})+(?!\d))/g, ",");
const seconds = (s) => s === 0 ? "0 s" : s < 1 ? scaled(s * 1e6, [" µs", " ms"]) : scaled(s, [" s"]);
const perSecond = (format) => (n) => n === null || n === undefined ? "–" : format(n) + "/s";
function ago(from, to) {
  const s = Math.max(0, (new Date(to) - new Date(from)) / 1000);
  return s < 120 ? s.toFixed(0) + " s" : s < 7200 ? (s / 60).toFixed(0) + " min" : s < 172800 ? (s / 3600).toFixed(0) + " h" : (s / 86400).toFixed(0) + " days";
}

// -- Asking the broker

// A Refused has a sentence for the user, and the HTTP status if the broker has refused.
class Refused extends Error {
  constructor(message, status = 0) {
    super(message);
    this.status = status;
  }
}

// ask answers a look, or with a body asks for a change.
async function ask(path, parameters = {}, body = undefined) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, v]) => v !== "" && v !== null && v !== undefined));
  const token = sessionStorage.getItem("token");
  function lost() {
    throw new Refused(body ? "No answer came, so the outcome is unknown: the change may have been made. Check before you repeat it." :
      "The node does not answer.");
  }
  const answer = await fetch("api/" + path + (query.size ? "?" + query : ""), {
    method: body ? "POST" : "GET", body: body && JSON.stringify(body), signal: AbortSignal.timeout(40000),
    headers: { "X-Requested-With": "fetch", ...(token ? { Authorization: "Bearer " + token } : {}), ...(body ? { "Content-Type": "application/json" } : {}) },
  }).catch(lost);
  if (answer.status === 401) $("main").classList.remove("forbidden");
  if (answer.headers.get("WWW-Authenticate") === "Cookie") { view = null; showLogin(kit); throw new Refused(""); }
  if (answer.status === 401) { askToken(token !== null); throw new Refused("A token is needed."); }
  const got = await answer.json().catch(lost); // A proxy answers in its own way if the node does not.
  if (answer.ok) return got;
  if (typeof got.error !== "string") lost();
  throw new Refused(sentence(got.error), answer.status);
}

// session is the last response of /api/session; it is set before any view updates.
let session;

function askToken(wrong) {
  if ($("token")) return;
  view = null;
  const input = h("input", { type: "password", id: "token", autocomplete: "current-password", required: true });
  const form = h("form", { onsubmit: (e) => { e.preventDefault(); sessionStorage.setItem("token", input.value); $("main").replaceChildren(); open(); } },
    h("input", { autocomplete: "username", value: "millrace", hidden: true }), // for who keeps passwords
    h("label", {}, "The broker's millrace.admin.token", input), h("button", {}, "Open"));
  $("main").replaceChildren(h("h1", {}, "Token"), ...(wrong ? [h("p", { class: "bad" }, "That is not the broker's token.")] : []), form);
  input.focus();
}

// -- Tables, whose rows stay the same elements so that focus and selection stay, too

// table has columns of {title, number, text(row), link(row), meter(row), alarm(row), sort}. key tells rows apart.
// A column with cell(row) makes its own content once for each row, as {element, update(row)}.
function table(label, columns, key, sorting) {
  const body = h("tbody"), kept = new Map(), none = h("p", { class: "soft" });
  const heads = columns.map((c) => h("th", { scope: "col", ...(c.number ? { class: "number" } : {}) },
    c.sort && sorting ? h("button", { type: "button", onclick: () => sorting.by(c.sort) }, c.title) : c.title));
  const whole = h("table", { "aria-label": label }, h("thead", {}, h("tr", {}, ...heads)), body);
  const updates = new WeakMap();
  function custom({ element, update }) {
    updates.set(element, update);
    return element;
  }
  function make(row) {
    return h("tr", {}, ...columns.map((c) => h("td", { "data-label": c.title, ...(c.number ? { class: "number" } : {}) },
      c.cell ? custom(c.cell(row)) : c.link ? h("a") : c.meter ? h("meter") : h("span"))));
  }
  function fill(tr, row) {
    columns.forEach((c, i) => {
      const e = tr.children[i].firstChild;
      if (c.cell) return updates.get(e)(row);
      if (c.meter) {
        const m = c.meter(row);
        e.hidden = m === null;
        if (m !== null) Object.assign(e, { min: 0, max: 1, low: 0.7, high: 0.9, optimum: 0, value: m, title: (m * 100).toFixed(1) + " %" });
        return;
      }
      setText(e, visible(c.text(row)));
      tr.children[i].classList.toggle("long", /\S{21}/.test(e.textContent)); // Only long names may break within a word.
      tr.children[i].classList.toggle("blank", e.textContent === "–");
      if (c.alarm) e.classList.toggle("alarm", c.alarm(row));
      if (c.link) e.setAttribute("href", c.link(row));
    });
  }
  return {
    element: h("div", { class: "table" }, whole, none),
    update(rows, empty = "None.") {
      const seen = new Set(), focused = document.activeElement;
      let at = body.firstChild;
      for (const row of rows) {
        const k = key(row);
        seen.add(k);
        let tr = kept.get(k);
        if (!tr) kept.set(k, tr = make(row));
        fill(tr, row);
        if (tr === at) at = at.nextSibling; else body.insertBefore(tr, at);
      }
      for (const [k, tr] of kept) if (!seen.has(k)) { tr.remove(); kept.delete(k); }
      if (focused !== document.activeElement) focused.focus({ preventScroll: true }); // Moving a row takes its focus.
      whole.hidden = rows.length === 0;
      setMessage(none, rows.length === 0 ? empty : "");
      if (sorting) columns.forEach((c, i) => c.sort === sorting.now() ? heads[i].setAttribute("aria-sort", c.ascending ? "ascending" : "descending") : heads[i].removeAttribute("aria-sort"));
    },
  };
}

// -- Changes, where the broker takes them

const field = (label, e) => h("label", {}, label, e);

// changeForm asks for one change. make returns its path and object; done follows it.
// The elements of after follow the button, and a refusal appears below them.
function changeForm(button, fields, make, done = refresh, after = []) {
  const refusal = h("p", { class: "bad", role: "alert", hidden: true });
  let busy = false;
  return h("form", { onsubmit: async (e) => {
    e.preventDefault();
    if (busy) return;
    busy = true;
    refusal.hidden = true;
    try {
      const [path, body] = await make(e.submitter);
      await ask(path, {}, body);
      if (refusal.isConnected) done();
    } catch (e) {
      refusal.replaceChildren(...withCode(withNumberHint(e.message)));
      refusal.hidden = false;
      if (!refusal.isConnected) say(e.message);
    }
    busy = false;
  } }, ...fields, h("button", {}, button), ...after, refusal);
}

// whyReadOnly says why the page offers none of the changes that need these ACL operations, or returns "" if it offers some.
function whyReadOnly(operations, denied) {
  if (!session.write) return "This page is read-only. To make changes here, start this node with millrace.admin.write=true.";
  if (!operations.every((operation) => denied.includes(operation))) return "";
  return `To make changes here, this user needs an ACL that allows ${[...new Set(operations)].join(" or ")}.`;
}

// changesOf takes pairs of an ACL operation and its form. show offers those that are not denied, and names what the others need.
function changesOf(...pairs) {
  const forms = h("section", { hidden: true }, h("h2", {}, "Change"), ...pairs.map(([, form]) => form)), why = h("p", { class: "soft" });
  return { element: h("div", {}, forms, why), show(denied = []) {
    for (const [operation, form] of pairs) form.hidden = denied.includes(operation);
    const operations = pairs.map(([operation]) => operation), missing = new Set(operations.filter((o) => denied.includes(o)));
    const none = whyReadOnly(operations, denied);
    setText(why, none || (missing.size ? `For further changes, this user needs an ACL that allows ${[...missing].join(" or ")}.` : ""));
    forms.hidden = none !== "";
  } };
}

// named is an input for the name of what is to be deleted, and what looks at it.
function named(what, name) {
  const input = h("input", { required: true, autocomplete: "off" });
  return [field(`Type the ${what}'s name to delete it`, input), () => { if (input.value !== name && input.value !== visible(name)) throw new Refused(`This is not the name of the ${what}: ${input.value}`); }];
}

// -- Charts

const chartWidth = 360, chartHeight = 130, chartLeft = 58, chartBottom = 18;

function niceMax(max) {
  if (!(max > 0)) return 1;
  const power = 10 ** Math.floor(Math.log10(max));
  return [1, 2, 2.5, 5, 10].map((f) => f * power).find((m) => m >= max * 0.999);
}

// chart shows one or two columns of the history; format writes a value.
function chart(title, format, lines) {
  const paths = lines.map((_, i) => svg("path", { class: "ab"[i] }));
  const labels = [0, 1, 2].map((i) => svg("text", { x: chartLeft - 6, y: 12 + (chartHeight - chartBottom - 12) * i / 2, "text-anchor": "end" }));
  const grid = [0, 1, 2].map((i) => { const y = 8 + (chartHeight - chartBottom - 12) * i / 2; return svg("line", { class: "line", x1: chartLeft, x2: chartWidth, y1: y, y2: y }); });
  const times = [svg("text", { x: chartLeft, y: chartHeight - 3 }), svg("text", { x: chartWidth, y: chartHeight - 3, "text-anchor": "end" })];
  const cursor = svg("line", { class: "cursor", y1: 8, y2: chartHeight - chartBottom, visibility: "hidden" });
  const picture = svg("svg", { viewBox: `0 0 ${chartWidth} ${chartHeight}`, role: "img" }, ...grid, ...labels, ...times, ...paths, cursor);
  const values = lines.map((_, i) => h("span", { class: "ab"[i] }));
  let points = [], from = 0, to = 1, pointed = null;
  const x = (t) => chartLeft + (chartWidth - chartLeft) * (t - from) / (to - from);
  const show = (p) => {
    lines.forEach((l, i) => setText(values[i], (l.name ? l.name + " " : "") + (!p || p[l.column] < 0 ? "–" : format(p[l.column]))));
    picture.setAttribute("aria-label", `${title}: ${values.map((v) => v.textContent).join(", ")}`);
  };
  const point = () => {
    const p = pointed === null ? points.at(-1) : points.reduce((a, b) => Math.abs(b.time - pointed) < Math.abs(a.time - pointed) ? b : a, points[0]);
    show(p);
    cursor.setAttribute("visibility", pointed !== null && p ? "visible" : "hidden");
    if (p) { cursor.setAttribute("x1", x(p.time)); cursor.setAttribute("x2", x(p.time)); }
  };
  picture.addEventListener("pointermove", (e) => {
    const box = picture.getBoundingClientRect();
    pointed = from + ((e.clientX - box.left) / box.width * chartWidth - chartLeft) / (chartWidth - chartLeft) * (to - from);
    point();
  });
  picture.addEventListener("pointerleave", () => { pointed = null; point(); });
  return {
    element: h("figure", {}, h("figcaption", {}, h("b", {}, title), ...values), picture),
    update(all, now) {
      points = all;
      to = now; from = Math.min(all.length ? all[0].time : now - 60000, now - 60000);
      const top = niceMax(Math.max(0, ...all.flatMap((p) => lines.map((l) => p[l.column]))));
      labels.forEach((e, i) => setText(e, format(top * (2 - i) / 2)));
      setText(times[0], ago(from, to) + " ago");
      setText(times[1], "now");
      const high = chartHeight - chartBottom - 12;
      lines.forEach((l, i) => {
        let d = "", pen = false;
        for (const p of all) {
          if (p[l.column] < 0) { pen = false; continue; }
          d += (pen ? "L" : "M") + x(p.time).toFixed(1) + " " + (8 + high - high * p[l.column] / top).toFixed(1);
          pen = true;
        }
        paths[i].setAttribute("d", d);
      });
      point();
    },
  };
}

// past keeps the history's points: each look brings the newest only.
const pastOf = (scope) => ({
  points: [], missing: [],
  async load() {
    const answer = await ask("history", { scope, after: this.points.length ? this.points.at(-1).time : 0 });
    for (const row of answer.rows) this.points.push(Object.fromEntries(answer.columns.map((c, i) => [c, row[i]])));
    this.points.splice(0, this.points.length - 600);
    if (answer.rows.length) this.missing = answer.nodes_missing ?? [];
    return this.points;
  },
});
const past = pastOf("node"), clusterPast = pastOf("cluster");

// -- Views: each returns its elements and what brings them up to date

function go(path, parameters) {
  const query = new URLSearchParams(Object.entries(parameters ?? {}).filter(([, v]) => v !== "" && v !== undefined && v !== null));
  return "#/" + path + (query.size ? "?" + query : "");
}
const here = (name, parameters) => history.replaceState(null, "", go(name, parameters));

const topicColumns = [
  { title: "Topic", text: (t) => visible(t.name), link: (t) => go("topic", { name: t.name }), sort: "name", ascending: true },
  { title: "State", text: topicState, alarm: (t) => isFault(t.condition), sort: "condition" },
  { title: "Partitions", number: true, text: (t) => whole(t.partitions) },
  { title: "Replicas", number: true, text: (t) => t.replication_factor ? whole(t.replication_factor) : "–" },
  { title: "Cleanup", text: (t) => t.cleanup_policy === null ? "not allowed to see" : t.cleanup_policy.replace(",", ", ") || "none" },
  { title: "Offsets", number: true, text: (t) => atLeast(t, whole(t.offsets)), sort: "offsets" },
  { title: "Replicas take", number: true, sort: "disk",
    text: ({ space: s }) => s ? (s.replicas_missing ? "≥ " : "") + bytes(s.disk_bytes + s.preallocated_bytes) : "–" },
  { title: "Records in", number: true, text: (t) => perSecond(count)(t.records_in_per_second), sort: "rate" },
  { title: "Growth", number: true, text: (t) => perSecond(bytes)(t.bytes_growth_per_second) },
];
// groupLag keeps a lag that lacks partitions from looking like a small one.
function groupLag(g) {
  if (g.unknown) return g.lag ? "at least " + whole(g.lag) : "unknown";
  return session.restricted && !g.offsets && !g.uncommitted ? "no topic that you are allowed to see" : whole(g.lag);
}
// allowed qualifies a count of topics or groups, of which ACLs may hide some.
const allowed = (n) => !session.restricted ? whole(n) : (n ? whole(n) : "none") + " that you are allowed to see";
// verdictText and behindText are for a group or one of its partitions. A partition has no verdict before the coordinator's next round.
const verdictText = (s) => (s.verdict ?? "unknown").replace("_", " ") + (s.current_in_seconds === undefined ? "" : ", current in " + span(s.current_in_seconds));
const behindText = (s) => typeof s.behind_seconds !== "number" ? "–" : (s.behind_estimated ? "about " : "") + span(s.behind_seconds);
const verdictColumns = [
  { title: "Verdict", text: verdictText, alarm: (s) => s.trouble === true, sort: "verdict" },
  { title: "Behind", number: true, text: behindText },
  { title: "Unread records expire", number: true, text: (s) => s.expires_in_seconds === undefined ? (s.verdict === "unknown" ? "unknown" : "–") : "in " + span(s.expires_in_seconds), alarm: (s) => s.trouble === true && s.expires_in_seconds !== undefined },
];
const groupColumns = [
  { title: "Group", text: (g) => visible(g.id) || "(no name)", link: (g) => go("group", { id: g.id }), sort: "id", ascending: true },
  { title: "State", text: (g) => g.state },
  { title: "Type", text: (g) => g.type },
  { title: "Members", number: true, text: (g) => whole(g.members) },
  { title: "Lag", number: true, text: groupLag, sort: "lag" },
  ...verdictColumns,
  { title: "Committed", number: true, text: (g) => perSecond(count)(g.records_committed_per_second), sort: "rate" },
];
const clientColumns = [
  { title: "Client id", text: (c) => visible(c.id) || "(none)", sort: "id", ascending: true },
  { title: "Address", text: (c) => c.address }, throttleColumn,
  { title: "Connections", number: true, text: (c) => whole(c.connections) },
  { title: "Requests", number: true, text: (c) => onceSettled(c, perSecond(count)(c.requests_per_second)), sort: "requests" },
  { title: "Produced", number: true, text: (c) => onceSettled(c, perSecond(bytes)(c.produced_bytes_per_second)), sort: "rate" },
  { title: "Fetched", number: true, text: (c) => onceSettled(c, perSecond(bytes)(c.fetched_bytes_per_second)) },
];

const kit = { h, table, ask, go, setText, visible, whole, bytes, seconds, time, refresh, here, field, Refused, say: (text) => say(text),
  whyReadOnly, seesCluster: () => session.describe_cluster, chart, points: () => past.load(), clusterPoints: () => clusterPast.load(),
  nodesMissing: () => clusterPast.missing, count, ago, topicColumns, groupColumns,
  session: () => session, allowed, setChildren, withCode, changeForm, changesOf, named };

// listView is a list with a filter and an order.
function listView(name, title, columns, key, orders, total = allowed) {
  return (given) => {
    let sort = orders.includes(given.get("sort")) ? given.get("sort") : orders[0], wait;
    const filter = h("input", { type: "search", value: given.get("filter") ?? "", oninput: () => { clearTimeout(wait); wait = setTimeout(change, 250); } });
    const change = () => { here(name, { sort: sort === orders[0] ? "" : sort, filter: filter.value }); refresh(); };
    const rows = table(title, columns, key, { by: (s) => { sort = s; change(); }, now: () => sort });
    const left = h("p", { class: "soft" });
    return {
      title,
      elements: [h("form", { onsubmit: (e) => e.preventDefault() }, h("label", {}, "Filter", filter)), left, rows.element],
      async update() {
        const l = await ask(name, { sort, filter: filter.value, limit: 200 });
        const all = l.matches < l.total ? `${whole(l.matches)} that match, ${total(l.total)} in total` : total(l.total);
        setText(left, (all.startsWith("none") ? "There is " + all : `${whole(l.rows.length)} of ${all}`) +
          (l.unranked && sort !== "id" ? `; ${whole(l.unranked)} long idle groups are not ranked` : ""));
        rows.update(l.rows, "");
      },
    };
  };
}

function topicsView(given) {
  const columns = [...topicColumns, ...spaceColumns(kit)];
  const list = listView("topics", "Topics", columns, (t) => t.id, columns.flatMap((c) => c.sort ?? []))(given);
  const form = newTopicForm(kit);
  return {
    title: list.title,
    elements: [form.element, ...list.elements],
    async update() {
      form.update();
      await list.update();
    },
  };
}

function clientsView(given) {
  const list = listView("clients", "Clients", clientColumns, (c) => c.id, ["id", "rate", "requests"], whole)(given), node = h("span");
  const scope = h("p", { class: "soft" }, "These figures cover only the connections to ", node, ". ",
    h("a", { href: go("traffic", { by: "client" }) }, "Traffic"), " covers the whole cluster. ", throttleNote);
  return {
    title: list.title,
    elements: [scope, ...list.elements],
    update() {
      setText(node, session.node_id === undefined ? "this node" : "node " + session.node_id);
      return list.update();
    },
  };
}

// offsetRows lists a group's partitions, with or without a committed offset, each with the member that reads it.
function offsetRows(g) {
  const members = new Map(g.member_list.flatMap((m) => m.assigned.flatMap((a) => (a.partitions ?? []).map((p) => [a.topic + " " + p, m]))));
  return [...g.offset_list, ...(g.uncommitted_list ?? []).map((o) => ({ ...o, uncommitted: true }))]
    .map((o) => ({ ...o, member: members.get(o.topic + " " + o.partition) ?? o.member }))
    .sort((a, b) => a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1);
}

/** @type {(rows: {topic: string, lag: number}[]) => {topic: string, partitions: number, lag: number}[]} largest lag first */
function lagByTopic(rows) {
  const sums = new Map();
  for (const { topic, lag } of rows) {
    const sum = sums.get(topic) ?? { partitions: 0, lag: 0 };
    sums.set(topic, { topic, partitions: sum.partitions + 1, lag: sum.lag + lag });
  }
  return [...sums.values()].sort((a, b) => b.lag - a.lag);
}

function groupView(given) {
  const id = given.get("id") ?? "", sum = table("Totals", groupColumns.slice(1), () => 1);
  const members = table("Members", [
    { title: "Member", text: (m) => visible(m.id) }, { title: "Instance", text: (m) => visible(m.instance_id) || "–" }, { title: "Client", text: (m) => visible(m.client_id) || "–" }, { title: "Host", text: (m) => m.host },
    { title: "Partitions", text: (m) => m.assigned.map((a) => visible(a.topic) + " " + a.partitions.join(",")).join("; ") || "none" },
  ], (m) => m.id);
  const offsets = table("Offsets", [
    { title: "Topic", text: (o) => visible(o.topic), link: (o) => go("topic", { name: o.topic }) }, { title: "Partition", text: (o) => String(o.partition), link: (o) => go("records", { topic: o.topic, partition: o.partition, offset: o.offset }) },
    { title: "Client", text: (o) => o.member ? `${o.member.client_id} at ${o.member.host}` : "–" },
    { title: "Committed", number: true, text: (o) => o.uncommitted ? "none" : whole(o.offset) },
    { title: "End", number: true, text: (o) => whole(o.end_offset) }, { title: "Lag", number: true, text: (o) => whole(o.lag) },
    ...verdictColumns,
  ], (o) => o.topic + " " + o.partition);
  const topics = table("Lag by topic", [
    { title: "Topic", text: (t) => t.topic, link: (t) => go("topic", { name: t.topic }) },
    { title: "Partitions", number: true, text: (t) => whole(t.partitions) }, { title: "Lag", number: true, text: (t) => whole(t.lag) },
  ], (t) => t.topic);
  const names = (list) => list?.join(", ") ?? "none", known = (n) => n === null ? "–" : whole(n);
  const tasks = table("Tasks", [
    { title: "Member", text: (m) => visible(m.id) }, { title: "Process", text: (m) => visible(m.process_id ?? "") },
    { title: "Active", text: (m) => names(m.active_tasks) }, { title: "Standby", text: (m) => names(m.standby_tasks) },
  ], (m) => m.id);
  const atStart = (q) => go("records", { topic: q.topic, partition: q.partition, offset: q.start_offset ?? 0 });
  const queues = table("Queues", [
    { title: "Topic", text: (q) => visible(q.topic), link: (q) => go("topic", { name: q.topic }) }, { title: "Partition", text: (q) => String(q.partition) },
    { title: "Start offset", number: true, text: (q) => known(q.start_offset), link: atStart }, { title: "Lag", number: true, text: (q) => known(q.lag) },
    { title: "Locked", number: true, text: (q) => whole(q.locked) }, { title: "Awaiting retry", number: true, text: (q) => whole(q.awaiting_retry) },
    { title: "Dead letters waiting", number: true, text: (q) => whole(q.dead_letters_waiting) },
    { title: "Oldest unfinished", text: (q) => !q.lag ? "" : (q.deliveries ? "delivery " + q.deliveries : "not delivered") + (q.holder ? ", held by " + q.holder : ""), link: atStart },
    { title: "Problem", text: (q) => q.problem }, ...verdictColumns,
  ], (q) => q.topic + " " + q.partition);
  const section = (title, t) => h("div", { hidden: true }, h("h2", {}, title), t.element);
  const topicPart = section("Lag by topic", topics), taskPart = section("Tasks", tasks), offsetPart = section("Offsets", offsets), queuePart = section("Queues", queues);
  const averaged = h("p", { class: "soft" }, "State and member count can be a few seconds old. The commit rate is an average over about 30 s.");
  const verdict = h("p", { id: "group-verdict", hidden: true });
  const fromStart = h("p", { class: "soft", hidden: true }, "Where nothing is committed, the lag counts all records of the partition.");
  const left = h("p", { class: "soft" }), away = h("p", { class: "soft" }), [again, check] = named("group", id);
  const reset = resetForm(kit, id), status = h("p", { class: "bad", id: "group-status", hidden: true });
  const changes = changesOf(["READ", reset.element], ["DELETE", changeForm("Delete group", [again], () => { check(); return ["group/delete", { id }]; }, () => { location.hash = "#/groups"; })]);
  return {
    title: "Group " + visible(id),
    elements: [verdict, sum.element, averaged, status, topicPart, h("h2", {}, "Members"), members.element, away, taskPart, offsetPart, fromStart, queuePart, left, changes.element],
    async update() {
      const g = await ask("group", { id }), rows = offsetRows(g);
      fromStart.hidden = !g.uncommitted_list;
      changes.show(g.denied);
      reset.suggest([...new Set((g.queue_list ?? rows).map((o) => o.topic))]);
      sum.update([g]); members.update(g.member_list); offsets.update(rows);
      // Sums over a truncated list would be too low, and the sum of a single topic is already among the totals.
      const sums = g.offsets_left ? [] : lagByTopic(rows);
      topics.update(sums); topicPart.hidden = sums.length < 2;
      tasks.update(g.type === "streams" ? g.member_list : []); queues.update(g.queue_list ?? []);
      taskPart.hidden = g.type !== "streams"; queuePart.hidden = g.type !== "share"; offsetPart.hidden = g.type === "share";
      setText(verdict, visible(`This group ${g.summary} ${g.advice ?? ""}`.trim())); verdict.hidden = !g.summary;
      verdict.className = g.trouble ? "bad" : "";
      setText(status, visible(g.status ?? "")); status.hidden = !g.status;
      setText(away, g.members_left ? whole(g.members_left) + " more are not shown." : "");
      setText(left, g.offsets_left ? whole(g.offsets_left) + " more are not shown." : "");
    },
  };
}

// -- What is shown when

const views = {
  "": () => overviewView(kit), node: () => nodeView(kit), access: (given) => accessView(kit, given), quotas: (given) => quotasView(kit, given),
  topics: topicsView, settings: (given) => settingsView(kit, given),
  groups: listView("groups", "Groups", groupColumns, (g) => g.id, ["verdict", "id", "lag", "rate"]),
  clients: clientsView,
  topic: (given) => topicView(kit, given.get("name") ?? "", given.get("tab"), given),
  records: (given) => topicView(kit, given.get("topic") ?? "", "records", given),
  group: groupView, cluster: () => clusterView(kit), mqtt: () => mqttView(kit),
  traffic: (given) => trafficView(kit, given), transactions: () => transactionsView(kit), mirror: () => mirrorView(kit),
  diagnosis: (given) => diagnosisView(kit, given),
};
let view = null, paused = false, asking = false, askAgain = false;

const age = ageNotice(kit), showAge = () => view ? age.show(paused) : age.hide();
const say = (text) => setMessage($("state"), text);

function open() {
  if (location.hash === "#main") { $("main").focus(); return; }
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  const make = Object.hasOwn(views, path) ? views[path] : null;
  const shown = make ? make(new URLSearchParams(query)) : { title: "There is no such view", elements: [], update() {} };
  view = shown;
  document.title = shown.title + " – millrace";
  for (const a of document.querySelectorAll("header nav a")) {
    if (a.getAttribute("href") === "#/" + path || path && a.getAttribute("href") === "#/" + path + "s" || path === "records" && a.getAttribute("href") === "#/topics") a.setAttribute("aria-current", "page"); else a.removeAttribute("aria-current");
  }
  $("main").classList.remove("forbidden");
  const inTabs = document.activeElement.closest(".tabs");
  $("main").replaceChildren(h("h1", {}, shown.title), ...shown.elements);
  if (inTabs) document.querySelector(".tabs [aria-current]")?.focus();
  say("");
  shown.start?.();
  refresh();
}

async function refresh() {
  const shown = view;
  askAgain = asking; // The response that is under way may be older than the change that calls for this one.
  if (!shown || asking) return;
  asking = true;
  try {
    showSession(session = await ask("session")); // Rights can change at any time, and some views ask nothing else.
    await shown.update();
    age.confirm(session);
    $("main").classList.remove("forbidden");
    if (view === shown && view.failed) { view.failed = false; say(""); }
  } catch (e) {
    // What a view has shown of a thing that is now forbidden or gone must not stay.
    const isFinal = e.status === 403 || e.status === 404;
    if (isFinal) age.confirm(session);
    if (view === shown && isFinal) $("main").classList.add("forbidden");
    if (view === shown) { shown.failed = true; say(e.message); }
  } finally {
    asking = false;
    showAge();
    if (view !== shown || askAgain) refresh();
  }
}

function pause() {
  paused = !paused;
  $("pause").setAttribute("aria-pressed", paused);
}

$("pause").addEventListener("click", pause);
document.addEventListener("keydown", (e) => {
  if (e.key === "p" && !e.ctrlKey && !e.metaKey && !e.altKey && !e.target.closest("input, select, textarea")) pause();
});
window.addEventListener("hashchange", open);
window.addEventListener("userchange", () => {
  session = undefined;
  past.points = [];
  clusterPast.points = [];
  if (location.hash === "#main") here("");
  open();
});
// The second click of a double click would repeat a change, or cancel an export.
document.addEventListener("click", (e) => {
  if (e.detail < 2 || !e.target.closest("button:not([type=button]), button.once")) return;
  e.preventDefault();
  e.stopPropagation();
}, true);
const look = () => { if (!paused && !asking && !document.hidden) refresh(); };
document.addEventListener("visibilitychange", look);
setInterval(look, period);
setInterval(showAge, 1000);
open();
