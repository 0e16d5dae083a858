import { badge, card, code, field, form, h, link, note, pager, table, tile, tiles, withQuery } from "./dom.js";
import { bytes, count, number, position, retention } from "./format.js";
import { firstRow } from "./overview.js";
import { payload } from "./payload.js";

const PAGE = 50;
const TAIL_ROWS = 200;
const TAIL_BYTES = 32 << 20;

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
const lag = (c) => [(c.estimated ? "≈ " : "") + count(c.lag, "row"), c.trimmed && [" ", badge("trimmed", "warn")]];
const keptFor = (status, s) => s.details.retention?.age ?? retention(status.epoch.retention);

// Returns the lag of the stream's slowest cursor, or of one that needs a reset.
function worstLag(s) {
  const cursors = (s.details.cursors ?? []).toSorted((a, b) => b.lag - a.lag);
  return cursors.length ? lag(cursors.find((c) => c.trimmed) ?? cursors[0]) : "–";
}

function retentionSource(status, s) {
  const rule = s.details.retention, policy = status.epoch.retention;
  if (rule) return rule.prefix ? ["Rule for prefix ", code(rule.prefix)] : "Rule for all streams";
  if (policy.mode !== "interest") return "No rule matches";
  return `Shard policy; keeps unconsumed rows and the newest ${bytes(policy.min_segments * policy.segment_bytes)}`;
}

export function streams(page) {
  const { prefix, after, all } = page.params;
  const search = form((values) => (location.hash = withQuery("streams", { ...values, all })),
    field("Name prefix", { name: "prefix", type: "search", value: prefix, placeholder: "Press / to search" }), h("button", {}, "Search"));
  return [h("h1", {}, "Streams"), search, page.poll(async () => {
    const [status, found] = await Promise.all([page.api.status(), page.api.streams({ prefix, after, limit: PAGE + 1, live: !all })]);
    const rows = found.slice(0, PAGE).map((s) => [
      [link(s.stream, "stream", { name: s.stream }, "name"), s.deleted && [" ", badge("deleted")]],
      atLeast(s) + number(s.details.rows), atLeast(s) + bytes(s.details.bytes), position(s.last),
      s.details.shard, keptFor(status, s), worstLag(s),
    ]);
    return firstRow(status) ?? card(null,
      table(["Stream", ">Rows", ">Stored size", ">Last position", ">Shard", ">Retention", ">Cursor lag"], rows,
        ["No streams found. ", prefix && link(`Open “${prefix}” anyway`, "stream", { name: prefix })]),
      note("Counts, sizes and lag cover uploaded rows, and can be estimates. A stream without a retention rule shows its shard's policy. ",
        link(`${all ? "Hide" : "Show"} deleted and emptied streams`, "streams", { prefix, all: all ? null : "1" })),
      pager("streams", page.params, "after", found.length > PAGE && found[PAGE - 1].stream));
  })];
}

async function lookUp(page) {
  return (await page.api.streams({ prefix: page.params.name, limit: 1 })).find((s) => s.stream === page.params.name);
}

async function summary(page) {
  const [status, s] = await Promise.all([page.api.status(), lookUp(page)]);
  if (!s) return note("No rows of this stream have been uploaded yet.");
  const consumers = consumersOf(status, s);
  const cursors = s.details.cursors ?? [];
  return [tiles(
    tile("Uploaded rows", s.deleted ? "Deleted" : atLeast(s) + number(s.details.rows), `Last position ${position(s.last)}`),
    tile("Stored size", atLeast(s) + bytes(s.details.bytes), "Estimated, after compression"),
    tile("Retention", keptFor(status, s), retentionSource(status, s)),
    tile("Cursor lag", worstLag(s), count(cursors.length, "cursor"))),
  cursors.length > 0 && card("Cursors", table(["Name", ">Next position", ">Lag", ">Last moved"],
    cursors.map((c) => [c.name, c.next.epoch ? position(c.next) : "start", lag(c), new Date(c.updated).toLocaleString()]))),
  consumers.length > 0 && note(`Consumer lag of shard ${s.details.shard}, in rows of all its streams: `,
    consumers.map((c) => `${c.name}: ${number(c.lag)}`).join(", "))];
}

const rowsPath = (name) => `v1/streams/${encodeURIComponent(name)}/rows`;
const rowSize = (row) => (row.payload ?? row.payload_base64 ?? "").length;
const rowElement = (row) => h("div", { class: "row" },
  link(position(row), "explain", { stream: row.stream, pos: position(row) }),
  h("time", { class: "muted", title: row.ts }, new Date(row.ts).toISOString().replace("T", " ")),
  payload(row));

async function browse(page) {
  const { name, from, after, since } = page.params;
  const rows = [];
  let last, gap;
  try {
    for await (const row of page.api.lines(rowsPath(name), { from: after ? null : from, after, since: since?.trim().replace(" ", "T"), limit: PAGE })) {
      rows.push(rowElement(row));
      last = position(row);
    }
  } catch (error) {
    if (!error.body?.from) throw error;
    gap = note(`${error.message}. `, link(`Continue at ${error.body.from}`, "stream", { name, since, from: error.body.from }));
  }
  return card("Rows", rows, gap ?? (!rows.length && note("No rows in this range.")),
    pager("stream", page.params, "after", rows.length === PAGE && last));
}

function tail(page) {
  const shown = h("div");
  let start, timer, queue = [], queued = 0;
  // Rows are drawn in batches, so that a fast stream does not freeze the tab.
  const draw = () => {
    shown.prepend(...queue.reverse().map(rowElement));
    while (shown.children.length > TAIL_ROWS) shown.lastChild.remove();
    [queue, queued, timer] = [[], 0, null];
  };
  const state = page.once(async () => {
    if (!start) {
      const s = await lookUp(page);
      start = s ? { [s.details.rows ? "from" : "after"]: position(s.last) } : {};
    }
    for await (const row of page.api.lines(rowsPath(page.params.name), { ...start, follow: true })) {
      start = { after: row.token };
      queue.push(row);
      queued += rowSize(row);
      while (queue.length > 1 && (queue.length > TAIL_ROWS || queued > TAIL_BYTES)) queued -= rowSize(queue.shift());
      timer ??= setTimeout(draw, 200);
    }
  }, note(`Waiting for new rows. Shows the latest ${TAIL_ROWS}, newest first.`));
  return card("Live tail", state, shown);
}

export function stream(page) {
  const { name, from, since, tail: live } = page.params;
  if (!name) return streams(page);
  const top = [h("h1", { class: "name" }, name), page.poll(() => summary(page))];
  if (name === "." || name === "..") return [top, note("Browsers cannot put this name in a URL path. Use ", code(`strandline cat ${name}`), " instead.")];
  return [top,
    form((values) => (location.hash = withQuery("stream", { name, ...values })),
      field("From position", { name: "from", value: from, placeholder: "1.200" }),
      field("Since", { name: "since", value: since, placeholder: "10m or 2026-01-02T15:04:05Z" }),
      h("button", {}, "Browse"), link(live ? "Stop live tail" : "Live tail", "stream", { name, tail: !live }, "button")),
    live ? tail(page) : page.once(() => browse(page))];
}
