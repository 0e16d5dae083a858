import { Series } from "./chart.js";
import { advice, command, commandLine } from "./commands.js";
import { removalText } from "./deletes.js";
import { badge, card, code, h, link, list, note, patch, table, tile, tiles } from "./dom.js";
import { SKIPPED_POSITIONS, bytes, clock, count, dollars, duration, number, qualified, ranges, sum } from "./format.js";
import { totalLagTile } from "./lag.js";
import { requestsCard } from "./usage.js";

const RATE_SECONDS = 60;
const FORGET_MS = 60_000; // after which a process that no longer responds is left out
const FORGET_AMONG = 5; // with more processes, each responds less often and is kept longer

// Behind a load balancer, each response comes from any process. This keeps the latest value of each.
class Processes extends Map {
  update(address, value) {
    this.set(address, { ...value, address, seen: performance.now() });
    for (const [key, { seen }] of this) {
      if (performance.now() - seen > FORGET_MS * Math.max(1, this.size / FORGET_AMONG)) this.delete(key);
    }
    return [...this.keys()].sort().map((key) => this.get(key));
  }
}

export function firstRow(status) {
  if (status.chains.some((chain) => chain.last > 0)) return null;
  return card("No rows yet", note("Append the first row:"), h("pre", { class: "command" }, `echo hello | ${commandLine("append greetings")}`));
}

const storedSlots = (status) => sum(status.shards, (s) => s.stored_slots ?? 0);

const deadWriters = (status) => (status.volumes ?? []).filter((v) => v.writer_dead);

// The catalog counts a stream once it has an uploaded row. Any other row belongs to some stream.
function streamCount(status) {
  const counted = status.streams - status.deleted_streams;
  if (status.chains.some((chain) => chain.last > chain.uploaded)) return `at least ${count(Math.max(counted, 1), "stream")}`;
  return count(counted, "stream") + (status.current.every((chain) => chain.local) ? "" : " with uploaded rows");
}

function health(status, servers) {
  const { address, problems: own = [] } = status.server ?? {};
  const problems = [
    ...status.problems.filter((p) => !own.some(({ what }) => what === p.what)),
    ...servers.update(address, { own }).flatMap((s) => s.own.map((p) => ({ ...p, address: s.address }))),
  ];
  const lastSeen = h("span", { class: "if-stale" }, `Last seen at ${clock(status.time)} UTC: `);
  if (problems.length) {
    return h("section", { class: "card verdict bad" }, h("h2", {}, lastSeen, `Needs attention: ${count(problems.length, "problem")}`),
      list(problems.map((p) => [p.address && [code(p.address), ": "], p.what.replaceAll("\n", "; "), note(advice(p.next))])));
  }
  return h("section", { class: "card verdict good" }, h("h2", {}, lastSeen, "Healthy"),
    note(`${count(status.current.length, "shard")}, ${streamCount(status)}, ${count(status.auditors, "auditor")}.`,
      storedSlots(status) > 0 && ` Catching up after a database outage, with ${count(storedSlots(status), "uploaded slot")} left to register.`,
      deadWriters(status).length > 0 && [" ", badge(count(deadWriters(status).length, "dead writer"), "bad")],
      status.current.some((chain) => !chain.local) && [" Writers that were not queried are judged by their leases; ", command("status", { needsWriter: true }), " queries them."]));
}

const limitedCallers = ({ limited_callers: callers }) => (callers ? card("Limited callers", list(callers.map((c) => c.what))) : null);

// An incomplete status has no promise.
function durability({ promise }) {
  if (!promise) return null;
  if (promise.met) return card("Durability", note(promise.note ?? "By default, a row is stored in two places before it is acknowledged."));
  return card(`Durability: weakened by ${count(promise.unmet.length, "setting")}`, promise.note && note(promise.note), list(promise.unmet.map((c) => [c.what, note(advice(c.next))])));
}

function kafkaSummary({ kafka, kafka_entries: entries = [] }, role) {
  if (!kafka) return null;
  const addresses = (label, all = []) => all.length > 0 && [`${label}: `, code([...new Set(all)].join(", "))];
  const topicLink = (text, params) => (role === "auditor" ? text : link(text, params ? "topic" : "topics", params));
  const names = kafka.topics.map((name, i) => [i > 0 && ", ", topicLink(name, { name })]);
  const more = kafka.topic_count - names.length;
  const totals = `${count(kafka.topic_count, "topic")} with ${count(kafka.partition_count, "partition")}: `;
  return card("Kafka", list([
    addresses("Address", kafka.addresses) || "No writer with a Kafka listener has a lease.",
    addresses("External address", kafka.external),
    addresses("Entry address", entries.flatMap((entry) => entry.address ?? [])),
    names.length ? [totals, names, more > 0 && [" and ", topicLink(`${number(more)} more`)]] : ["No topics yet. Create one with ", command("topics create NAME"), "."],
  ].filter(Boolean)));
}

function offsetGaps({ offset_gaps: found }) {
  if (!found) return null;
  return card("Gaps in Kafka offsets", list(found.gaps.map((gap) => gap.what)), note(advice(found.next)));
}

// Returns the rows per second between two statuses. It is null if a shard has changed hands, or
// if only one status includes its unpublished rows, because the difference would then be no rate.
function ingestBetween(before, now) {
  const sources = (status) => status.chains.map((c) => `${c.epoch}.${c.shard}.${c.term}.${Boolean(c.local)}`).join();
  if (!before || sources(before) !== sources(now)) return null;
  const rows = sum(now.chains, (c) => c.last) - sum(before.chains, (c) => c.last);
  const seconds = (Date.parse(now.time) - Date.parse(before.time)) / 1000;
  return rows >= 0 && rows < SKIPPED_POSITIONS && seconds > 0 ? rows / seconds : null;
}

function figures(status, ingest, pending) {
  const { dead, current } = status;
  const known = current.filter((chain) => chain.local).length, all = known === current.length;
  const waiting = known ? sum(status.chains, (chain) => chain.last - chain.uploaded) : null;
  pending.add(all ? waiting : null);
  const rate = ingest.mean(RATE_SECONDS);
  const scope = all ? "All shards" : `Without the local rows of ${count(current.length - known, "shard")}`;
  return [
    tile("Ingest rate", rate ? `${number(rate.value, rate.value < 10 ? 1 : 0)} rows/s` : "–",
      rate ? `${scope}, last ${duration(rate.seconds)}` : "Measuring…", ingest.chart("rows/s")),
    tile(storedSlots(status) ? "Not yet in the catalog" : "Not yet in the bucket", known ? qualified(count(waiting, "row"), { partial: !all }) : "–",
      all ? "All shards" : known ? `Unknown for ${count(current.length - known, "shard")}` : "Shown by a writer's console", known > 0 && pending.chart("rows")),
    tile("Awaiting a rewrite", bytes(dead.bytes),
      dead.objects ? ["Deleted data. ", removalText(status.dead_removal ?? {})] : "No deleted rows await a rewrite"),
  ];
}

const memberOf = (status, chain) => status.members?.find((m) => m.address === chain.address && m.shards.includes(chain.shard));

// Adds the volume, or else the process, if two writers have the address.
function writerName(status, address, member) {
  const shared = member && status.members.some((m) => m !== member && m.address === address);
  return shared ? [code(address), member.volume ? ` on volume ${member.volume}` : ` (${member.id.slice(0, 8)})`] : code(address ?? "–");
}

function idleBadge({ state, slow }) {
  if (slow) return badge(`${state}, slow`, "warn");
  return badge(state, state === "standby" ? "" : "warn");
}

function departed(status) {
  const answers = { safe: ["yes", "good"], keep: ["no", "bad"] };
  const rows = (status.volumes ?? []).filter((v) => v.verdict !== "in-use").map((v) => [
    code(v.address), code(v.id), badge(...(answers[v.verdict] ?? ["unknown", "warn"])), h("div", { class: "prose" }, v.replaced && "An earlier volume at this address. ", v.reason),
  ]);
  return rows.length > 0 && table(["Departed writer", "Volume", "Safe to delete", "Why"], rows);
}

// Returns the text and tone of a badge. Only a writer that has just responded is green.
function writerState(status, chain) {
  const member = memberOf(status, chain);
  const { local } = chain;
  if (!local && deadWriters(status).some((v) => v.address === chain.address)) return ["dead", "bad"];
  if (member?.state === "silent") return ["no heartbeat", "bad"];
  if (!local && (status.standby?.missing || member?.state === "unknown")) return status.silent?.[chain.address] ? ["not responding", "bad"] : ["unknown", "warn"];
  if (!local && !(Date.parse(chain.lease_end) > Date.parse(status.time))) return ["no writer", "bad"];
  if (!local) return status.silent?.[chain.address] ? ["not responding", "bad"] : ["lease valid, not queried", ""];
  if (local.state !== "serving") return [local.state, "bad"];
  if (status.outage || status.standby?.missing) return ["waiting for the database", "warn"];
  if (local.last_error || local.stalled) return [local.stalled ? "stalled" : "failing", "bad"];
  return member && member.state !== "serving" ? [member.state, "warn"] : ["serving", "good"];
}

function writers(status) {
  const rows = [...Map.groupBy(status.current, (c) => `${c.address} ${memberOf(status, c)?.id} ${writerState(status, c)}`).values()].map((chains) => [
    writerName(status, chains[0].address, memberOf(status, chains[0])),
    badge(...writerState(status, chains[0])),
    ranges(chains.map((c) => c.shard)),
    qualified(number(sum(chains, (c) => c.last)), { partial: !chains[0].local }),
    bytes(sum(chains, (c) => c.transit_bytes)),
  ]);
  const idle = (status.members ?? []).filter((m) => !m.shards.length).map((m) => [writerName(status, m.address, m), idleBadge(m), "–", "–", "–"]);
  const dead = deadWriters(status).filter((v) => !status.current.some((c) => c.address === v.address)).map((v) => [code(v.address), badge("dead", "bad"), "–", "–", "–"]);
  return card("Writers", table(["Address", "State", "Shards", ">Positions used", ">Awaiting compaction"], [...rows, ...idle, ...dead], "No writer has started."),
    deadWriters(status).length > 0 && note("A dead writer is listed until it restarts, or until you run ", command("quarantine dismiss VOLUME"), "."), departed(status));
}

function latencies({ dependencies = [] }) {
  const millis = (seconds) => (seconds ? `${number(seconds * 1000, seconds < 0.01 ? 1 : 0)} ms` : "–");
  const rows = dependencies.map((d) => [code(d.address ?? "this process"), millis(d.catalog_seconds), millis(d.bucket_seconds)]);
  return rows.length > 0 && card("Latency", table(["Measured by", ">Catalog round trip", ">Bucket request"], rows));
}

function cacheFigures(metrics) {
  const value = (name) => metrics.total(`strandline_object_cache_${name}`);
  return tiles(
    tile("Cached", bytes(value("bytes")), `Limit ${bytes(value("max_bytes"))}`),
    tile("Hits", number(value("hits_total")), `${bytes(value("hit_bytes_total"))} served`),
    tile("Misses", number(value("misses_total")), `${bytes(value("store_bytes_total"))} downloaded`),
    tile("Evictions", number(value("evictions_total")), "Blocks, since start"));
}

export function overview(page, role) {
  const [servers, ingest, pending] = [new Processes(), new Series(), new Series()];
  const own = page.poll(async () => {
    const metrics = role === "cache" && (await page.api.metrics());
    return [metrics && [note("Figures of ", code(metrics.address)), cacheFigures(metrics)], requestsCard(await page.api.json("v1/requests"))];
  });
  if (role === "cache") return [h("h1", {}, "Object cache"), own];

  const [figuresBox, promiseBox, writersBox] = Array.from({ length: 3 }, () => h("div", { class: "region" }));
  let previous;
  const verdict = page.poll(async () => {
    const status = await page.api.status({ mayBeIncomplete: true });
    if (status.incomplete) {
      for (const box of [figuresBox, promiseBox, writersBox]) patch(box, []);
      return [health(status, servers), !status.outage && latencies(status)];
    }
    ingest.add(ingestBetween(previous, status));
    previous = status;
    patch(figuresBox, figures(status, ingest, pending));
    patch(promiseBox, [kafkaSummary(status, role), durability(status), offsetGaps(status)]);
    patch(writersBox, [writers(status), latencies(status)]);
    return [health(status, servers), limitedCallers(status), firstRow(status)];
  });
  const live = page.poll(async () => {
    const { live_bytes: size, dollars_per_gib_month: price } = await page.api.json("v1/storage");
    return tile("Live bytes", bytes(size), price && `${dollars((size / 2 ** 30) * price)} a month at $${price} per GiB`);
  }, tile("Live bytes", "–", "Loading…"));
  return [h("h1", {}, "Overview"), verdict, h("div", { class: role === "auditor" ? "tiles" : "tiles five" }, role !== "auditor" && totalLagTile(page), figuresBox, live), promiseBox, writersBox, own];
}
