// The admin page's buttons that copy a record or save it as a file. They hand over all of it or nothing.

/**
 * @typedef {import("./records.js").Content} Content
 * @typedef {import("./records.js").Stored} Stored
 * @typedef {import("./records.js").Kit} Kit
 */

/** @type {(c: Content) => boolean} */
export const isCut = (c) => Boolean(c.cut || c.decoded?.cut || c.typed?.cut);

/** @type {(r: Stored) => Content[]} */
export const contentsOf = (r) => [r.key, r.value, ...r.headers.flatMap((header) => [header.key, header.value])];

/** @param {string} text */
async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);

  // Browsers offer navigator.clipboard only over HTTPS and on loopback.
  /** @param {ClipboardEvent} e */
  const supply = (e) => { e.clipboardData?.setData("text/plain", text); e.preventDefault(); };
  document.addEventListener("copy", supply);
  const copied = document.execCommand("copy");
  document.removeEventListener("copy", supply);
  if (!copied) throw new Error("The browser does not allow copying.");
}

/** @type {(kit: Kit, name: string, content: BlobPart) => void} The type keeps the browser from rendering the content. */
function save({ h }, name, content) {
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000); // No event says when the download has read it.
}

/**
 * @param {Kit} kit
 * @param {string} topic
 * @param {Stored} record as it is listed
 * @param {() => Promise<Stored>} load returns the record at the greatest length that the broker sends
 */
export function exportButtons(kit, topic, record, load) {
  const { h } = kit;
  const told = h("span", { class: "soft", role: "status" });
  const file = `${topic}-${record.partition}-${record.offset}`;
  const tooLarge = () => new kit.Refused("This is too large for the page: read the record with `millrace consume`.");

  /** @param {Content} c is copied as it is shown, but without indentation */
  async function copyContent(c) {
    if (isCut(c)) throw tooLarge();
    const text = c.decoded?.json ?? c.typed?.text ?? c.text;
    await copy(text ?? c.base64 ?? "");
    kit.setText(told, text === undefined ? "Copied in base64." : "Copied.");
  }

  /** @param {Content} c is saved as it is stored */
  function saveContent(c) {
    if (c.cut) throw tooLarge();
    save(kit, file + ".bin", c.text ?? Uint8Array.from(atob(c.base64 ?? ""), (byte) => byte.charCodeAt(0)));
  }

  /** @param {Stored} r */
  function saveRecord(r) {
    if (r.headers_left || contentsOf(r).some((c) => c.cut)) throw tooLarge();
    save(kit, file + ".json", JSON.stringify({ topic, ...r }, null, 2) + "\n");
  }

  /** @type {(title: string, offered: boolean, action: (r: Stored) => void | Promise<void>) => HTMLElement} */
  const button = (title, offered, action) => h("button", { type: "button", class: "link", hidden: !offered, async onclick() {
    kit.setText(told, "");
    kit.say("");
    try {
      await action(await load());
    } catch (e) { kit.say(/** @type {Error} */ (e).message); }
  } }, title);

  return h("div", { class: "actions export" },
    button("Copy key", record.key.bytes > 0, (r) => copyContent(r.key)),
    button("Copy value", record.value.bytes > 0, (r) => copyContent(r.value)),
    button("Save value", record.value.bytes > 0, (r) => saveContent(r.value)),
    button("Save record", true, saveRecord), told);
}
