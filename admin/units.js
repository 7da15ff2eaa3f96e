// Configs in the units that people think in.

/** @type {[number, string][]} */
const durations = [[86400000, "day"], [3600000, "hour"], [60000, "minute"], [1000, "second"]];

/** @type {[number, string][]} */
const binarySizes = [[2 ** 40, "TiB"], [2 ** 30, "GiB"], [2 ** 20, "MiB"], [2 ** 10, "KiB"]];

/** @type {(n: number, unit: number) => string} marks a figure that is rounded */
const figure = (n, unit) => (n * 100 % unit ? "about " : "") + Number((n / unit).toFixed(2));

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

// A bare "m" is left out, since it could mean minutes or months, and the shorter reading would delete records.
const typedUnits = [
  { names: /\.ms$/, example: "3 days", listed: "ms, s, min, h and d", factors: new Map(Object.entries({
    ms: 1, s: 1e3, second: 1e3, seconds: 1e3, min: 6e4, minute: 6e4, minutes: 6e4,
    h: 36e5, hour: 36e5, hours: 36e5, d: 864e5, day: 864e5, days: 864e5,
  })) },
  { names: /\.bytes$|_byte_rate$/, example: "10 MB", listed: "kB, MB, GB, TB, KiB, MiB, GiB and TiB", factors: new Map(Object.entries({
    b: 1, kb: 1e3, mb: 1e6, gb: 1e9, tb: 1e12, kib: 2 ** 10, mib: 2 ** 20, gib: 2 ** 30, tib: 2 ** 40,
  })) },
];

/** @param {string} name */
const unitsOf = (name) => typedUnits.find(({ names }) => names.test(name));

/** @type {(name: string) => string} a value with a unit that suits a config, or "" if it takes none */
export const unitExample = (name) => unitsOf(name)?.example ?? "";

/**
 * Converts a value such as "3 days" or "10 MB" to the config's own unit. Any other text is only trimmed, for the broker to judge.
 * @type {(name: string, text: string) => string}
 */
export function fromUnits(name, text) {
  const [, number, unit = ""] = text.trim().match(/^(\d+(?:\.\d+)?) *([a-z]+)$/i) ?? [];
  const factor = unitsOf(name)?.factors.get(unit.toLowerCase());
  return factor ? String(Math.round(Number(number) * factor)) : text.trim();
}

/**
 * Returns a value in words, and always with its unit.
 * @type {(name: string, plain: string, bytes: (n: number) => string) => string}
 */
export function inWords(name, plain, bytes) {
  if (!unitsOf(name)) return `"${plain}"`;
  const unit = name.endsWith(".ms") ? "millisecond" : "byte";
  return inUnits(name, plain, bytes) || `${plain} ${unit}${plain === "1" ? "" : "s"}`;
}

/** @type {(text: string) => string} says why a number has two readings, or returns "" */
export function numberAmbiguity(text) {
  if (!/^[1-9]\d{0,2}([.,]\d{3})+(?!\d)/.test(text.trim())) return "";
  return `"${text.trim()}" is ambiguous: write thousands without a separator, and a fraction with one or two decimals, as in 1.5.`;
}

/** @type {(name: string, text: string) => string} says why the value of a config or a byte rate has two readings, or returns "" */
export function ambiguity(name, text) {
  if (name.endsWith("_byte_rate") && /\d *([kKmMgGtT][iI]?)?b(its?|ps)?( *\/ *s)?$/.test(text.trim())) {
    return `"${text.trim()}" could mean bits: give bytes, with a capital B. 100 Mbit/s are 12.5 MB/s.`;
  }
  return unitsOf(name) ? numberAmbiguity(text) : "";
}

/** @type {(message: string) => string} adds the range and the units to the broker's refusal of a number */
export function withNumberHint(message) {
  const [, type] = message.match(/not a number of type (int|long)/) ?? [];
  if (!type) return message;
  const range = type === "int" ? " up to 2,147,483,647" : "";
  const units = unitsOf(message.match(/\.(ms|bytes)\b/)?.[0] ?? "");
  return `${message}. Give a whole number${range}.` + (units ? ` The units are ${units.listed}.` : "");
}
