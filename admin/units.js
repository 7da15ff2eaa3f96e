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
  if (!/^-?\d+$/.test(value ?? "")) return "";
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
