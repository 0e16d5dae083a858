import { token } from "./api.js";
import { badge, card, code, h, list, note, patch, table, tile, tiles } from "./dom.js";
import { bytes, count, dollars, duration, number, relative, sum } from "./format.js";

// S3 Standard prices in dollars per million requests.
const PRICES = [
  { name: "PUT, COPY, POST", price: 5, ops: ["put", "create-upload", "upload-part", "copy-part", "complete"] },
  { name: "LIST", price: 5, ops: ["list", "list-uploads"] },
  { name: "GET, HEAD", price: 0.4, ops: ["get", "head"] },
  { name: "DELETE", price: 0, ops: ["delete", "abort"] },
];
const GIB_MONTH_PRICE = 0.023;
const MONTH_SECONDS = 30 * 86400;

// Returns a function that takes counter values and gives their rates over a sliding window.
function rateWindow(windowSeconds) {
  let samples = [];
  return (values) => {
    const time = Date.now() / 1000;
    if (samples.at(-1)?.values.some((old, i) => old > values[i])) samples = []; // the server restarted
    samples.push({ time, values });
    while (samples.length > 2 && time - samples[0].time > windowSeconds) samples.shift();
    const seconds = time - samples[0].time;
    return seconds > 0 ? { seconds, rates: values.map((v, i) => (v - samples[0].values[i]) / seconds) } : null;
  };
}

export function firstRow(status) {
  if (status.chains.some((chain) => chain.last > 0)) return null;
  const server = status.shards.length ? new URL(".", location).href.slice(0, -1) : "WRITER_URL";
  return card("No rows yet", note("Append the first row:"),
    h("pre", { class: "command" }, `echo hello | strandline append greetings --server ${server}${token.get() ? " --token-from FILE" : ""}`));
}

function health(status) {
  const { problems } = status;
  if (problems.length) {
    const advice = (next) => next.split(/(?<=un: )(strandline [^(]*[^( ])/).map((part, i) => (i % 2 ? code(part) : part));
    return h("section", { class: "card verdict bad" }, h("h2", {}, `Needs attention: ${count(problems.length, "problem")}`),
      list(problems.map((p) => [p.what, note(advice(p.next))])));
  }
  return h("section", { class: "card verdict good" }, h("h2", {}, "Healthy"),
    note(`${count(status.current.length, "shard")}, ${count(status.streams - status.deleted_streams, "stream")}, ${count(status.auditors, "auditor")}.`,
      status.current.some((chain) => !chain.local) && [" Other writers are judged by their leases; ", code("strandline status"), " also queries them."]));
}

function figures(status, ingest) {
  const { dead, shards } = status;
  const pending = sum(status.chains, (chain) => chain.last - chain.uploaded);
  return [
    tile("Ingest rate", ingest ? `${number(ingest.rates[0], ingest.rates[0] < 10 ? 1 : 0)} rows/s` : "–",
      ingest ? `All shards, last ${duration(ingest.seconds)}` : "Measuring…"),
    tile("Not yet in the bucket", shards.length ? count(pending, "row") : "–",
      shards.length ? `On this writer's ${count(shards.length, "shard")}` : "Shown by each writer's console"),
    tile("Dead bytes", bytes(dead.bytes),
      dead.objects ? `Next rewrite due ${relative(dead.next_deadline, status.time)}` : "No deleted rows await a rewrite"),
  ];
}

function ranges(chains) {
  const runs = [];
  for (const { shard } of chains) {
    if (runs.at(-1)?.[1] === shard - 1) runs.at(-1)[1] = shard;
    else runs.push([shard, shard]);
  }
  return runs.map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(", ");
}

function writers(status) {
  const state = (c) => c.local?.state ?? (Date.parse(c.lease_end) > Date.parse(status.time) ? "lease valid" : "no writer");
  const rows = [...Map.groupBy(status.current, (c) => `${c.address} ${state(c)}`).values()].map((chains) => [
    code(chains[0].address ?? "–"),
    badge(state(chains[0]), ["serving", "lease valid"].includes(state(chains[0])) ? "good" : "bad"),
    ranges(chains),
    number(sum(chains, (c) => c.last)),
    bytes(sum(chains, (c) => c.transit_bytes)),
  ]);
  return card("Writers", table(["Address", "State", "Shards", ">Rows appended", ">Awaiting compaction"], rows, "No writer has started."));
}

function requests(metrics, measure, role) {
  const totals = PRICES.map(({ ops }) => sum(ops, (op) => metrics.total("strandline_store_requests_total", `op="${op}"`)));
  const recent = measure(totals);
  const costs = PRICES.map(({ price }, i) => ((recent?.rates[i] ?? 0) * MONTH_SECONDS * price) / 1e6);
  const rows = PRICES.map(({ name, price }, i) =>
    [name, number(totals[i]), recent ? number(recent.rates[i], 2) : "–", dollars(price), recent ? dollars(costs[i]) : "–"]);
  rows.push([h("b", {}, "Estimated request bill"), "", "", "", h("b", {}, recent ? dollars(sum(costs, Number)) : "Measuring…")]);
  return card("Bucket requests", table(["Type", ">Since start", ">Per second", ">Price per million", ">Per month"], rows),
    note("Counts only this ", code(role), " process, at S3 Standard prices, without data transfer.",
      recent && ` Projects the last ${duration(recent.seconds)} over 30 days.`));
}

function cacheFigures(metrics) {
  const value = (name) => metrics.total(`strandline_object_cache_${name}`);
  return tiles(
    tile("Cached", bytes(value("bytes")), `Limit ${bytes(value("max_bytes"))}`),
    tile("Hits", number(value("hits_total")), `${bytes(value("hit_bytes_total"))} served`),
    tile("Misses", number(value("misses_total")), `${bytes(value("store_bytes_total"))} downloaded`),
    tile("Evictions", number(value("evictions_total")), "Blocks, since start"));
}

function quarantine(metrics) {
  const size = metrics.total("strandline_quarantine_bytes");
  return size > 0 && h("section", { class: "card verdict bad" }, h("h2", {}, `${bytes(size)} in quarantine`),
    note("Run ", code("strandline quarantine ls"), " on this writer to see whether the rows were salvaged."));
}

export function overview(page, role) {
  const requestRates = rateWindow(300);
  const ingestRate = rateWindow(60);
  const own = page.poll(async () => {
    const metrics = await page.api.metrics();
    return [role === "cache" && cacheFigures(metrics), quarantine(metrics), requests(metrics, requestRates, role)];
  });
  if (role === "cache") return [h("h1", {}, "Object cache"), own];

  const [figuresBox, writersBox] = [h("div", { class: "region" }), h("div")];
  const verdict = page.poll(async () => {
    const status = await page.api.status();
    patch(figuresBox, figures(status, ingestRate([sum(status.chains, (chain) => chain.last)])));
    patch(writersBox, writers(status));
    return [health(status), firstRow(status)];
  });
  const live = page.poll(async () => {
    const size = (await page.api.json("v1/storage")).live_bytes;
    return tile("Live bytes", bytes(size), `${dollars((size / 2 ** 30) * GIB_MONTH_PRICE)} a month at $${GIB_MONTH_PRICE} per GiB`);
  }, tile("Live bytes", "–", "Loading…"));
  return [h("h1", {}, "Overview"), verdict, tiles(figuresBox, live), writersBox, own];
}
