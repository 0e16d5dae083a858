export const number = (n, digits = 0) => n.toLocaleString("en-US", { maximumFractionDigits: digits });
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;
export const dollars = (n) => (n > 0 && n < 0.01 ? "<$0.01" : n.toLocaleString("en-US", { style: "currency", currency: "USD" }));
export const position = (p) => `${p.epoch}.${p.seq}`;
export const timestamp = (time) => new Date(time).toISOString().replace("T", " ");
export const clock = (time) => new Date(time).toISOString().slice(11, 19);
export const contains = (text, part = "") => text.toLowerCase().includes(part.toLowerCase());
export const sum = (items, value) => items.reduce((total, item) => total + value(item), 0);
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");

// Marks a figure that is an estimate, or a lower bound because it lacks some parts.
export const qualified = (text, { partial, estimated } = {}) => (partial ? "≥ " : estimated ? "≈ " : "") + text;

export function bytes(n) {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  return `${number(n / 1024 ** power, power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
}

export function duration(seconds, digits) {
  const [size, unit] = [[86400, "days"], [3600, "h"], [60, "min"]].find(([size]) => seconds >= 2 * size) ?? [1, "s"];
  return `${number(seconds / size, digits)} ${unit}`;
}

// now is the catalog's time, because the browser's clock may differ.
export function relative(time, now) {
  const seconds = (Date.parse(time) - Date.parse(now)) / 1000;
  if (Math.abs(seconds) < 1) return "now";
  return seconds > 0 ? `in ${duration(seconds)}` : `${duration(-seconds)} ago`;
}

export function retention(policy) {
  if (policy?.mode !== "interest") return "Forever";
  const limits = [
    policy.rows && count(policy.rows, "row"),
    policy.bytes && bytes(policy.bytes),
    policy.age,
    policy.segments && count(policy.segments, "segment"),
  ];
  return limits.filter(Boolean).join(" or ") || "Until consumed";
}

// Formats sorted numbers as "0–3, 7".
export function ranges(numbers) {
  const runs = [];
  for (const n of numbers) {
    if (runs.at(-1)?.[1] === n - 1) runs.at(-1)[1] = n;
    else runs.push([n, n]);
  }
  return runs.map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(", ");
}

// This many positions suggest a gap in offsets, such as the 2 ** 32 after an undelete.
export const SKIPPED_POSITIONS = 2 ** 31;
