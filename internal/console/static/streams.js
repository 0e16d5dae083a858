import { cursorTable, lag, LagHistory } from "./cursors.js";
import { badge, card, code, field, form, h, link, note, pager, patch, table, tile, tiles, withQuery } from "./dom.js";
import { bytes, count, number, position, retention } from "./format.js";
import { firstRow } from "./overview.js";
import { rowBrowser, RowList } from "./rows.js";

const PAGE = 50;

const gcd = (a, b) => (b ? gcd(b, a % b) : a);

// Returns the consumers of a stream's shard. Their lag includes the shards of older epochs that feed it.
function consumersOf(status, s) {
  const lags = new Map();
  for (const chain of status.chains) {
    const { shards } = status.epochs.find((e) => e.epoch === chain.epoch);
    if ((chain.shard - s.details.shard) % gcd(shards, status.epoch.shards) !== 0) continue;
    for (const c of chain.consumers) {
      if (c.lag || chain.epoch === status.epoch.epoch) lags.set(c.name, (lags.get(c.name) ?? 0) + c.lag);
    }
  }
  return Array.from(lags, ([name, lag]) => ({ name, lag }));
}

const atLeast = (s) => (s.details.partial ? "≥ " : "");
const ruleText = (rule) => (rule?.idle ? `Until idle for ${rule.idle}` : rule?.age);
const keptFor = (status, s) => ruleText(s.details.retention) ?? (status ? retention(status.epoch.retention) : "Shard policy");
const statusFor = (page) => (page.limited ? null : page.api.status());

// Returns the lag of the stream's slowest cursor, or of one that needs a reset.
function worstLag(s) {
  const cursors = (s.details.cursors ?? []).toSorted((a, b) => b.lag - a.lag);
  return cursors.length ? lag(cursors.find((c) => c.trimmed) ?? cursors[0]) : "–";
}

function retentionSource(status, s) {
  const rule = s.details.retention, policy = status?.epoch.retention;
  if (rule) return rule.prefix ? ["Rule for prefix ", code(rule.prefix)] : "Rule for all streams";
  if (policy?.mode !== "interest") return "No rule matches";
  return `Shard policy; keeps unconsumed rows and the newest ${bytes(policy.min_segments * policy.segment_bytes)}`;
}

export function streams(page) {
  const { prefix, after, all } = page.params;
  const search = form((values) => (location.hash = withQuery("streams", { ...values, all })),
    field("Name prefix", { name: "prefix", type: "search", value: prefix, placeholder: "Press / to search" }), h("button", {}, "Search"));
  return [h("h1", {}, "Streams"), search, page.poll(async () => {
    const listing = page.api.streams({ prefix, after, limit: PAGE + 1, live: !all });
    const [status, found] = await Promise.all([statusFor(page), listing]);
    const rows = found.slice(0, PAGE).map((s) => [
      [link(s.stream, "stream", { name: s.stream }, "name"), s.deleted && [" ", badge("deleted")]],
      atLeast(s) + number(s.details.rows), atLeast(s) + bytes(s.details.bytes), position(s.unpublished ?? s.last),
      s.details.shard, keptFor(status, s), worstLag(s),
    ]);
    return (!found.length && status && firstRow(status)) || card(null,
      table(["Stream", ">Uploaded rows", ">Stored size", ">Last position", ">Shard", ">Retention", ">Cursor lag"], rows,
        ["No streams found. ", prefix && link(`Open “${prefix}” anyway`, "stream", { name: prefix })]),
      note("Counts, sizes and lag cover uploaded rows, and can be estimates. A stream without a retention rule shows its shard's policy. ",
        link(`${all ? "Hide" : "Show"} deleted and emptied streams`, "streams", { prefix, all: all ? null : "1" })),
      pager("streams", page.params, "after", found.length > PAGE && found[PAGE - 1].stream));
  })];
}

async function summary(page, lags, readers, list) {
  const { name } = page.params;
  const [status, [s]] = await Promise.all([statusFor(page), page.api.streams({ prefix: name, limit: 1 })]);
  if (s?.stream !== name) return [];
  list.deleteBefore(position(s.live_from));
  const consumers = status ? consumersOf(status, s) : [];
  const cursors = s.details.cursors ?? [];
  lags.add(cursors);
  patch(readers, cursorTable(cursors, lags, false),
    consumers.length > 0 && note(`Consumer lag of shard ${s.details.shard}, in rows of all its streams: `,
      consumers.map((c, i) => [i > 0 && ", ", h("bdi", {}, c.name), `: ${number(c.lag)}`])));
  readers.parentElement.hidden = !cursors.length && !consumers.length;
  return tiles(
    tile("Uploaded rows", s.deleted ? "Deleted" : atLeast(s) + number(s.details.rows), `Last position ${position(s.unpublished ?? s.last)}`),
    tile("Stored size", atLeast(s) + bytes(s.details.bytes), "Estimated, after compression"),
    tile("Retention", keptFor(status, s), retentionSource(status, s)),
    tile("Cursor lag", worstLag(s), count(cursors.length, "cursor")));
}

export function stream(page) {
  const { name } = page.params;
  if (!name) return streams(page);
  const lags = new LagHistory(), readers = h("div"), list = new RowList(page.params);
  const top = [h("h1", { class: "name" }, name), page.poll(() => summary(page, lags, readers, list)),
    h("details", { class: "card fold", hidden: "" }, h("summary", {}, "Cursors and consumers"), readers)];
  if (name === "." || name === "..") return [top, note("Browsers cannot put this name in a URL path. Use ", code(`strandline cat ${name}`), " instead.")];
  return [top, rowBrowser(page, list, { stream: name })];
}
