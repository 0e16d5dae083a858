// The cells of the treemap of a usage report. Entries that are too small for a label are grouped by name.
import { h, withQuery } from "./dom.js";
import { bytes, count, dollars, qualified, sum } from "./format.js";

// What a label needs, in pixels.
const [CHARACTER_WIDTH, PADDING, LABEL_HEIGHT] = [8, 20, 48];
const [MIN_CHARACTERS, MAX_CHARACTERS] = [9, 30];
// In multiples of that area: what a cell needs, because its shape varies, and from what size an entry is never grouped.
const [READABLE, LARGE] = [1.5, 4];

// Returns the view that an entry opens: a prefix's next level, or a stream's rows if this process serves them.
export function entryHref(entry, role) {
  if (entry.kind !== "stream") return withQuery("#storage", { prefix: entry.name });
  return role !== "auditor" && withQuery("#stream", { name: entry.name });
}

// Returns the list of all streams with a prefix, if this process serves it.
export const streamsHref = (prefix, role) => role !== "auditor" && withQuery("#streams", { prefix });

function commonPrefix(entries) {
  const first = Array.from(entries[0].name);
  while (!entries.every(({ name }) => name.startsWith(first.join("")))) first.pop();
  return first.join("");
}

const totalOf = (entries) => Object.fromEntries(["streams", "bytes", "dollars_per_month"].map((field) => [field, sum(entries, (entry) => entry[field])]));

// Groups entries by the first character in which their names differ.
function groupsOf(entries) {
  if (entries.length < 2) return [];
  const shared = commonPrefix(entries).length;
  const groups = [...Map.groupBy(entries, ({ name }) => name.codePointAt(shared)).values()].filter((members) => members.length > 1);
  return groups.map((members) => ({ name: commonPrefix(members), kind: "group", members, ...totalOf(members) }));
}

function cell(size, { style, href, label, title, detail }) {
  const figures = `${qualified(bytes(size.bytes), size.bound)} · ${dollars(size.dollars_per_month)} a month`;
  const attributes = { class: `cell ${style}`, href, tabindex: !href && 0, title: `${h("span", {}, title).textContent} · ${figures}` }; // with escapes
  return { weight: size.bytes, element: h(href ? "a" : "span", attributes, h("b", {}, h("bdi", {}, label)), h("span", {}, detail)) };
}

// area is the size of the picture in square pixels.
export function usageCells({ prefix, entries, other, total }, area, role) {
  const labelOf = ({ name, kind }) => (kind === "group" ? `${name.slice(prefix.lastIndexOf("/") + 1)}*` : name.slice(prefix.lastIndexOf("/") + 1) || name);
  const room = (entry) => {
    const characters = Math.min(Math.max(labelOf(entry).length, MIN_CHARACTERS), MAX_CHARACTERS);
    return (area * entry.bytes) / total.bytes / ((characters * CHARACTER_WIDTH + PADDING) * LABEL_HEIGHT);
  };
  const fits = (entry) => room(entry) >= READABLE;
  const isWorthACell = (group) => fits({ ...group, bytes: sum(group.members.filter((entry) => !fits(entry)), (entry) => entry.bytes) });
  const groups = groupsOf(entries.filter((entry) => room(entry) < LARGE)).filter(isWorthACell);
  const grouped = new Set(groups.flatMap((group) => group.members)), single = entries.filter((entry) => !grouped.has(entry));
  const rest = [...single.filter((entry) => !fits(entry)), ...(other ? [other] : [])];
  const ofEntry = (entry) => cell(entry, { style: `of-${entry.kind}`, href: entryHref(entry, role), label: labelOf(entry), title: entry.name, detail: bytes(entry.bytes) });
  const ofGroup = (group) => {
    const bound = { partial: Boolean(other) }; // the report may omit some of its streams
    const hasLarger = single.some(({ name }) => name.startsWith(group.name));
    const streams = qualified(count(group.streams, hasLarger ? "smaller stream" : "stream"), bound);
    return cell({ ...group, bound }, { style: "of-prefix", href: entryHref(group, role), label: labelOf(group), title: `${group.name}* · ${streams}`, detail: streams });
  };
  const ofRest = (size) => {
    const streams = count(size.streams, "stream");
    return cell(size, { style: "of-rest", href: streamsHref(prefix, role), label: "Others", title: `Others · ${streams}`, detail: streams });
  };
  const isAlone = rest.length === 1 && !other;
  return [...single.filter(fits).map(ofEntry), ...groups.map(ofGroup), isAlone ? ofEntry(rest[0]) : ofRest(totalOf(rest))];
}
