// Configs and times in the units that people think in.

/** @type {[number, string][]} */
const durations = [[86400000, "day"], [3600000, "hour"], [60000, "minute"], [1000, "second"]];

/** @type {[number, string][]} */
const binarySizes = [[2 ** 40, "TiB"], [2 ** 30, "GiB"], [2 ** 20, "MiB"], [2 ** 10, "KiB"]];

/** @type {(n: number, unit: number) => string} marks a figure that is rounded */
const figure = (n, unit) => (n * 100 % unit ? "about " : "") + Number((n / unit).toFixed(2));

/** @type {(n: number, digits?: number) => string} */
const padded = (n, digits = 2) => String(n).padStart(digits, "0");

/** @type {(d: Date) => string} in the browser's zone, as an input takes it */
export const localTime = (d) => `${d.getFullYear()}-${padded(d.getMonth() + 1)}-${padded(d.getDate())} ` +
  `${padded(d.getHours())}:${padded(d.getMinutes())}:${padded(d.getSeconds())}.${padded(d.getMilliseconds(), 3)}`;

/** @type {(d: Date) => string} the browser's zone at a time, as in UTC+02:00 */
export function zone(d) {
  const east = -d.getTimezoneOffset(), minutes = Math.round(Math.abs(east));
  return east ? `UTC${east > 0 ? "+" : "-"}${padded(Math.floor(minutes / 60))}:${padded(minutes % 60)}` : "UTC";
}

/** @type {(when: number | string, precise?: boolean) => string} a time with its zone, and if precise with its milliseconds */
export function time(when, precise = true) {
  const d = new Date(when);
  if (isNaN(d.getTime())) return when + " ms";
  return `${localTime(d).slice(0, precise ? undefined : -4)} ${zone(d)}`;
}

/** @type {(seconds: number) => string} */
export const span = (s) => s < 120 ? Math.ceil(s) + " s" : s < 7200 ? Math.round(s / 60) + " min" :
  s < 172800 ? Math.round(s / 3600) + " h" : Math.round(s / 86400) + " days";

/**
 * Returns a config's value in words, or "" if the value says it all.
 * @param {string} name
 * @param {?string} value
 * @param {(n: number) => string} bytes writes a size in decimal units
 */
export function inUnits(name, value, bytes) {
  const n = Number(value), isTime = name.endsWith(".ms"), isSize = /\.bytes$/.test(name);
  if (!/^[-+]?\d+$/.test(value ?? "")) return "";
  if (n >= 2 ** 63 || n === -1 && name.includes("retention.")) return "no limit";
  if (n === -2 && name.startsWith("local.retention.")) return "as " + name.slice("local.".length);
  if (isTime && n >= 1000) {
    const [unit, word] = durations.find(([ms]) => n >= ms) ?? durations[3];
    return `${figure(n, unit)} ${word}${n === unit ? "" : "s"}`;
  }
  if (!isSize || n < 1024) return "";
  const [unit, word] = binarySizes.find(([size]) => n >= size) ?? binarySizes[3];
  return n % 1000 === 0 && n % unit !== 0 ? bytes(n) : `${figure(n, unit)} ${word}`;
}

/** @type {(name: string) => string} a value with a unit that suits a config, or "" if the page says nothing about its units */
export const unitExample = (name) => name.endsWith(".ms") ? "3 days" : /\.bytes$|_byte_rate$/.test(name) ? "10 MB" : "";

/**
 * Has the broker convert a value such as "3 days" to the config's own unit, as the commands do. Throws if it is unclear.
 * @type {(kit: import("./records.js").Kit, name: string, typed: string) => Promise<string>}
 */
export async function fromUnits(kit, name, typed) {
  const value = typed.trim();
  if (name === "cleanup.policy" && !/\w/.test(value)) {
    throw new kit.Refused("Give delete, compact or both. To keep all records, set retention.ms to -1.");
  }
  if (!unitExample(name)) return value;
  const ambiguity = numberAmbiguity(value);
  if (ambiguity) throw new kit.Refused(ambiguity);
  if (/^[-+]?\d*$/.test(value)) return value;

  /** @type {{value: string, refusal?: string}} */
  const answer = await kit.ask("units", { name, value });
  if (answer.refusal) throw new kit.Refused(answer.refusal + ".");
  return answer.value;
}

/**
 * Returns a listener that shows how a form's values are read. It asks once at a time, and again if the user has typed meanwhile.
 * @type {(kit: import("./records.js").Kit, meaning: HTMLElement, describe: () => Promise<string>) => () => Promise<void>}
 */
export function explainer(kit, meaning, describe) {
  let asking = false, stale = false;
  return async () => {
    stale = true;
    if (asking) return;
    for (asking = true; stale;) {
      stale = false;
      kit.setText(meaning, kit.visible(await describe()));
    }
    asking = false;
  };
}

/**
 * Returns a value in words, and always with its unit.
 * @type {(name: string, plain: string, bytes: (n: number) => string) => string}
 */
export function inWords(name, plain, bytes) {
  if (!unitExample(name)) return `"${plain}"`;
  const unit = name.endsWith(".ms") ? "millisecond" : "byte";
  return inUnits(name, plain, bytes) || `${plain} ${unit}${plain === "1" ? "" : "s"}`;
}

/** @type {(text: string) => string} says why a number has two readings, or returns "" */
export function numberAmbiguity(text) {
  if (!/^[1-9]\d{0,2}([.,]\d{3})+(?!\d)/.test(text.trim())) return "";
  return `"${text.trim()}" is ambiguous: write thousands without a separator, and a fraction with one or two decimals, as in 1.5.`;
}

/** @type {(error: string) => string} makes a sentence of the broker's error, with the name of Kafka's code at its end */
export function sentence(error) {
  const [, code, text] = /** @type {string[]} */ (error.match(/^(?:([A-Z]+(?:_[A-Z]+)+): )?(.*?)\.?$/s));
  // A first word with a dot or a sign in it is a name.
  return text.replace(/^[a-z](?=[a-z]*[ ,:])/, (first) => first.toUpperCase()) + (code ? ` (${code}).` : ".");
}

/** @type {(message: string) => string} adds the range and an example to the broker's refusal of a number */
export function withNumberHint(message) {
  const [, type] = message.match(/not a number of type (int|long)/) ?? [];
  if (!type) return message;
  const range = type === "int" ? " up to 2,147,483,647" : "";
  const example = unitExample(message.match(/\.(ms|bytes)\b/)?.[0] ?? "");
  return `${message} Give a whole number${range}.` + (example ? ` Units work too, as in ${example}.` : "");
}

/** @type {(ratio: number) => string} is empty where nothing is compressed at rest */
export const compressionAtRest = (ratio) => ratio >= 1.05 ? ratio.toFixed(1) + "×" : "";
