// Stored bytes and their cost, as in strandline du.
import { badge, card, h, link, note, svg, table } from "./dom.js";
import { bytes, count, dollars, number, relative, sum } from "./format.js";
import { treemap } from "./treemap.js";

const LEAST_SHARE = 0.005; // a smaller cell would be too small to select
const PARTS = [
  { field: "live", style: "settled", title: "Live data" },
  { field: "deleted", style: "local", title: "Deleted or replaced data" },
  { field: "second_copies", style: "published", title: "Second copies" },
  { field: "metadata", style: "deleted", title: "Metadata" },
];

const cost = ({ dollars_per_month: n }) => (n > 0 && n < 0.01 ? "<$0.01" : dollars(n));
const figures = (size) => [number(size.streams), (size.estimated ? "~" : "") + number(size.rows), bytes(size.bytes), cost(size)];

function removal({ deleted, time }) {
  const due = deleted.next_deadline && new Set([deleted.next_deadline, deleted.last_deadline].map((deadline) => relative(deadline, time)));
  return [
    due && `Due for removal ${[...due].join(", and the last of it ")}.`,
    deleted.unscheduled_bytes && `${bytes(deleted.unscheduled_bytes)} has no deadline yet.`,
    deleted.unmeasured_objects && `No auditor has measured ${count(deleted.unmeasured_objects, "object")}.`,
  ].filter(Boolean).join(" ");
}

function bucketCard(bucket) {
  const percent = (parts) => `${(100 * sum(parts, (part) => bucket[part.field].bytes)) / Math.max(bucket.total.bytes, 1)}%`;
  const details = {
    live: "Rows that can be read.",
    deleted: removal(bucket),
    second_copies: "Slots that are already compacted, or copied to further buckets.",
    metadata: bucket.records_measured ? "Footers and the recovery journal." : "Footers. No auditor has measured the recovery journal yet.",
  };
  return card(`In the bucket: ${bytes(bucket.total.bytes)}, ${cost(bucket.total)} a month`,
    svg("svg", { class: "strip", "aria-hidden": "true" }, svg("rect", { class: "track", y: 4, height: 16, width: "100%" }),
      PARTS.map((part, i) => svg("rect", { class: part.style, y: 4, height: 16, x: percent(PARTS.slice(0, i)), width: percent([part]) }))),
    h("div", { class: "tiles parts" }, PARTS.map(({ field, style, title }) => h("div", { class: "tile" },
      h("span", { class: "legend" }, h("span", {}, h("i", { class: style }), title)),
      h("b", {}, `${bytes(bucket[field].bytes)} · ${cost(bucket[field])}`), h("span", { class: "muted" }, details[field])))));
}

function breadcrumbs(prefix) {
  const levels = prefix.match(/[^/]*\/|[^/]+/g) ?? [];
  const crumb = (text, depth) => (depth === levels.length
    ? h("b", { class: "name", "aria-current": "location" }, text)
    : link(text, "storage", { prefix: levels.slice(0, depth).join("") }, "name"));
  return h("nav", { class: "crumbs", "aria-label": "Prefix" }, ["All streams", ...levels].map(crumb));
}

// A prefix opens its next level, and a stream its rows if this process serves them.
function entryLink(entry, content, style, role) {
  if (entry.kind !== "stream") return link(content, "storage", { prefix: entry.name }, style);
  return role === "auditor" ? h("span", { class: style }, content) : link(content, "stream", { name: entry.name }, style);
}

function picture({ prefix, entries, total }, role) {
  const shown = entries.filter((entry) => entry.bytes >= LEAST_SHARE * total.bytes);
  const cells = shown.map((entry) => {
    const label = [h("b", {}, entry.name.slice(prefix.lastIndexOf("/") + 1) || entry.name), h("span", {}, `${bytes(entry.bytes)} · ${cost(entry)}`)];
    return { weight: entry.bytes, element: entryLink(entry, label, `cell of-${entry.kind}`, role) };
  });
  const rest = (field) => total[field] - sum(shown, (entry) => entry[field]);
  const others = h("span", { class: "cell" }, h("b", {}, count(rest("streams"), "small stream")), h("span", {}, bytes(rest("bytes"))));
  return treemap("Live data by size", [...cells, { weight: rest("bytes"), element: others }]);
}

function liveCard(report, role) {
  const { prefix, entries, other, total } = report;
  const rows = entries.map((entry) => [entryLink(entry, entry.name, "name", role), badge(entry.kind), ...figures(entry)]);
  if (other) rows.push(["Others", "", ...figures(other)]);
  return card(`Live data: ${bytes(total.bytes)}, ${cost(total)} a month`, breadcrumbs(prefix),
    entries.length > 0 && picture(report, role),
    h("div", { class: "short" }, table(["Name", "Kind", ">Streams", ">Rows", ">Stored", ">Per month"], rows, "No uploaded rows.")),
    note(report.limited && "This covers only the streams of your token. ",
      `Select a prefix or topic to see what it holds. Costs are at $${report.dollars_per_gib_month} per GiB-month, without requests.`));
}

export function storedBytes(page, role) {
  return page.pollSlowly(async () => {
    const report = await page.api.json("v1/usage", { prefix: page.params.prefix });
    return [report.bucket && bucketCard(report.bucket), liveCard(report, role)];
  });
}
