// The admin page's login form, and the parts of its header that depend on the user.

import { sentence } from "./units.js";

/**
 * @typedef {{user: string, method: string, describe_cluster: boolean, node_id?: number, describe_quotas?: boolean,
 *   alter_quotas?: boolean, create_topics?: boolean, mqtt?: boolean, mirror?: boolean, write?: boolean, restricted?: boolean,
 *   disconnected?: boolean}} Session
 */

/** @type {(id: string) => HTMLElement} */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * Logs in or out, and then reloads the current view.
 * @param {"login" | "logout"} path
 * @param {object} body
 */
async function submit(path, body) {
  try {
    const response = await fetch("api/" + path, {
      method: "POST", body: JSON.stringify(body), headers: { "Content-Type": "application/json", "X-Requested-With": "fetch" },
    });
    if (response.ok) dispatchEvent(new Event("userchange"));
    else byId("state").textContent = sentence((await response.json()).error);
  } catch {
    byId("state").textContent = "The node does not answer.";
  }
}

/** @param {Session} session */
export function showSession(session) {
  byId("who").textContent = session.user;
  byId("who").hidden = !session.user;
  byId("logout").hidden = session.method !== "cookie";
  byId("logout").onclick = () => submit("logout", {});
  byId("where").textContent = session.node_id === undefined ? "" : "node " + session.node_id;
  byId("read-only").hidden = session.write !== false;
  byId("quotas").hidden = !session.describe_quotas;
  byId("settings").hidden = !session.describe_quotas; // Both need DESCRIBE_CONFIGS on the cluster.
  byId("mqtt").hidden = !(session.mqtt && session.describe_cluster);
  byId("mirror").hidden = !(session.mirror && session.describe_cluster);
  for (const link of document.querySelectorAll("nav .operator")) link.toggleAttribute("hidden", !session.describe_cluster);
}

/** @param {import("./cluster.js").Kit} kit */
export function showLogin({ h }) {
  if (document.getElementById("password")) return;
  showSession({ user: "", method: "", describe_cluster: false });
  const user = h("input", { id: "user", name: "user", autocomplete: "username", autocapitalize: "none", required: true });
  const password = h("input", { id: "password", name: "password", type: "password", autocomplete: "current-password", required: true });
  const form = h("form", {}, h("label", {}, "User", user), h("label", {}, "Password", password), h("button", {}, "Log in"));
  form.onsubmit = (e) => {
    e.preventDefault();
    submit("login", Object.fromEntries(new FormData(/** @type {HTMLFormElement} */ (form))));
  };
  const warning = isSecureContext ? [] :
    [h("p", { class: "bad" }, "This page does not use HTTPS, so the password would be sent unencrypted.")];
  byId("state").textContent = "";
  byId("main").replaceChildren(h("h1", {}, "Log in"), ...warning, form);
  user.focus();
}
