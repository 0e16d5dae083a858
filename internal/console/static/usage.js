// Stored bytes and their cost, as in strandline du.
import { removalText } from "./deletes.js";
import { badge, card, code, h, link, note, patch, svg, table } from "./dom.js";
import { bytes, count, dollars, duration, number, qualified, sum } from "./format.js";
import { Listing } from "./listing.js";
import { Treemap } from "./treemap.js";
import { entryHref, streamsHref, usageCells } from "./usagemap.js";

const ENTRIES = 1000; // of one prefix; the Streams view lists the others
const PARTS = [
  { field: "live", style: "settled", title: "Live data" },
  { field: "deleted", style: "local", title: "Deleted or replaced data" },
  { field: "second_copies", style: "published", title: "Second copies" },
  { field: "metadata", style: "deleted", title: "Metadata" },
];
const REQUESTS = { put: "PUT, COPY, POST", list: "LIST", get: "GET, HEAD", delete: "DELETE" };

const cost = (size) => dollars(size.dollars_per_month);
const figures = (size) => [number(size.streams), qualified(number(size.rows), size), bytes(size.bytes), cost(size)];

function removal({ deleted }) {
  return [
    "Deleted rows awaiting a rewrite, and whole objects awaiting deletion.",
    removalText(deleted),
    deleted.unscheduled_bytes && `${bytes(deleted.unscheduled_bytes)} has no deadline yet.`,
    deleted.unmeasured_objects && `The size of ${count(deleted.unmeasured_objects, "object")} is estimated.`,
  ].filter(Boolean).map((text) => [text, " "]);
}

function bucketCard(bucket) {
  const percent = (parts) => `${(100 * sum(parts, (part) => bucket[part.field].bytes)) / Math.max(bucket.total.bytes, 1)}%`;
  const details = {
    live: "Rows that can be read.",
    deleted: removal(bucket),
    second_copies: "Slots that are already compacted, or copied to further buckets.",
    metadata: bucket.records_measured ? "Footers and the recovery journal." : "Footers. The size of the recovery journal is not known yet.",
  };
  return card(`In the bucket: ${bytes(bucket.total.bytes)}, ${cost(bucket.total)} a month`,
    svg("svg", { class: "strip", "aria-hidden": "true" }, svg("rect", { class: "track", y: 4, height: 16, width: "100%" }),
      PARTS.map((part, i) => svg("rect", { class: part.style, y: 4, height: 16, x: percent(PARTS.slice(0, i)), width: percent([part]) }))),
    h("div", { class: "tiles parts" }, PARTS.map(({ field, style, title }) => h("div", { class: "tile" },
      h("span", { class: "legend" }, h("span", {}, h("i", { class: style }), title)),
      h("b", {}, `${bytes(bucket[field].bytes)} · ${cost(bucket[field])}`), h("span", { class: "muted" }, details[field])))));
}

const SETTLED_SECONDS = 300; // a process's start dominates shorter periods; du has the same limit

// Shows the response of GET /v1/requests.
export function requestsCard(requests) {
  const rates = ({ per_second: perSecond }) => Object.keys(REQUESTS).map((kind) => number(perSecond[kind], 2));
  const rows = requests.processes.map((p) => [code(p.name), p.role, ...rates(p), duration(p.measured_seconds), cost(p)]);
  rows.push([h("b", {}, "Estimated request bill"), "", ...rates(requests), "", h("b", {}, cost(requests))]);
  const shortest = Math.min(...requests.processes.map((p) => p.measured_seconds)), tooShort = shortest < SETTLED_SECONDS;
  return card("Bucket requests per second",
    table(["Process", "Role", ...Object.values(REQUESTS).map((name) => `>${name}`), ">Measured over", ">Per month"], rows),
    tooShort && h("p", { class: "warning" }, `A period of ${duration(shortest)} is too short to extrapolate from. Check again in 10 minutes.`),
    note(`At S3 Standard prices and without data transfer. This excludes requests by ${requests.missing.join(", ")}.`));
}

function breadcrumbs(prefix) {
  const levels = prefix.match(/[^/]*\/|[^/]+/g) ?? [];
  const crumb = (text, depth) => (depth === levels.length
    ? h("b", { class: "name", "aria-current": "location" }, text)
    : link(text, "storage", { prefix: levels.slice(0, depth).join("") }, "name"));
  return h("nav", { class: "crumbs", "aria-label": "Prefix" }, ["All streams", ...levels].map(crumb));
}

const nameLink = (text, href) => h(href ? "a" : "span", { href, class: "name" }, text);

const entryColumns = (role) => ({
  label: "Filter by name", text: (entry) => entry.name, headings: ["Name", "Kind", ">Streams", ">Rows", ">Stored", ">Per month"],
  cells: (entry) => [nameLink(entry.name, entryHref(entry, role)), badge(entry.kind), ...figures(entry)],
  empty: "No uploaded rows.", size: 10,
});

function explanation({ prefix, other, limited, dollars_per_gib_month: price }, role) {
  const all = streamsHref(prefix, role);
  return note(limited && "This covers only the streams of your token. ", `Select a prefix or topic to see what it holds. Rows count once they are uploaded. Costs are at $${price} per GiB-month, without requests.`,
    other && [` The table has the ${number(ENTRIES)} largest entries, and omits ${count(other.streams, "stream")} with ${bytes(other.bytes)}. `, all && nameLink("List all streams", all)]);
}

export function storedBytes(page, role) {
  const [above, below] = [h("div"), h("div")], map = new Treemap("Live data by size"), list = new Listing(page, "storage", entryColumns(role));
  const live = Object.assign(card(null, above, map.element, list.element, below), { hidden: true });
  const bill = h("div", { class: "region" });
  return [page.pollSlowly(async () => {
    const report = await page.api.json("v1/usage", { prefix: page.params.prefix, limit: ENTRIES });
    live.hidden = false;
    patch(above, h("h2", {}, `Live data: ${bytes(report.total.bytes)}, ${cost(report.total)} a month`), breadcrumbs(report.prefix));
    map.show(usageCells(report, map.area, role));
    list.show(report.entries);
    patch(below, explanation(report, role));
    patch(bill, report.requests && requestsCard(report.requests));
    return report.bucket && bucketCard(report.bucket);
  }), live, bill];
}
