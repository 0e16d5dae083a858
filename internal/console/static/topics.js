// The list of Kafka topics, and the page of one.
import { badge, card, code, field, form, h, heading, link, note, table, tabs, tile, tiles, withQuery } from "./dom.js";
import { bytes, count, duration, number, position, sum } from "./format.js";
import { lastCommit } from "./groups.js";
import { ageText, groupLags, groupLink, lagCharts, lagText, topicLink } from "./lag.js";
import { Listing } from "./listing.js";
import { mergedBrowser } from "./merged.js";
import { rowBrowser, RowList } from "./rows.js";
import { topicSearch } from "./search.js";

const WINDOW = 100; // partitions that are described or merged at once; each can take a read from the bucket
const STREAM_PAGE = 1000;

const describe = (api, name, first, limit) => api.json(`v1/topics/${encodeURIComponent(name)}`, { first, limit });
const streamPrefix = (described) => described.details[0].stream.replace(/[^/]+\/\d+$/, "");
const importing = (t) => t.import?.phase === "copying";
const nameOf = (t) => (importing(t) ? [topicLink(t.topic), " ", badge("importing", "warn")] : topicLink(t.topic));

function importNotice(t) {
  if (!importing(t)) return "";
  return card(null, h("p", {}, badge("importing", "warn"), " Consumers can read this topic. Producers are refused until you run ", code("strandline topics import --finish"), "."));
}

function retentionOf({ configs = {} }) {
  const { "retention.ms": ms, "retention.bytes": size, "cleanup.policy": policy } = configs;
  if (policy === "compact") return "Latest per key";
  return [ms >= 0 && duration(ms / 1000, 2), size >= 0 && `${bytes(Number(size))} per partition`].filter(Boolean).join(" or ") || "No limit set";
}

// Adds up a topic's streams, from the catalog alone.
async function stored(api, prefix, name) {
  const all = [];
  for (let more = true; more; ) {
    const found = await Array.fromAsync(api.lines("v1/streams", { prefix: `${prefix}${name}/`, after: all.at(-1)?.stream, limit: STREAM_PAGE, details: true }));
    all.push(...found);
    more = found.length === STREAM_PAGE;
  }
  const bound = all.some((s) => s.details.partial) ? "≥ " : "";
  return { records: bound + number(sum(all, (s) => s.details.rows)), size: bound + bytes(sum(all, (s) => s.details.bytes)) };
}

export function topics(page) {
  const sizes = new Map();
  let prefix, request;
  const list = new Listing(page, "topics", {
    label: "Filter by name", text: (t) => t.topic,
    headings: ["Topic", "Cleanup", "Retention", ">Partitions", ">Uploaded records", ">Stored size"],
    cells: (t) => (t.deleting ? [[t.topic, " ", badge("deleting", "warn")], "", "", number(t.partitions), "", ""] :
      [nameOf(t), t.configs["cleanup.policy"], retentionOf(t), number(t.partitions), sizes.get(t.topic)?.records ?? "…", sizes.get(t.topic)?.size ?? "…"]),
    empty: ["No topics. Start a writer with ", code("--kafka"), ", then produce a record or run ", code("strandline topics create NAME"), "."],
    footnote: "Counts and sizes are estimates. Reload the page to update them.", changed: () => measure(),
  });
  // Measures each topic once, when it is first shown.
  const measure = () => {
    request?.close();
    const { api } = (request = page.child()), due = list.shown.filter((t) => !t.deleting && !sizes.has(t.topic));
    measuring.replaceChildren(due.length === 0 ? "" : request.once(async () => {
      for (const { topic } of due.sort((a, b) => a.partitions - b.partitions)) {
        prefix ??= streamPrefix(await describe(api, topic, 0, 1));
        sizes.set(topic, await stored(api, prefix, topic));
        list.show();
      }
    }, []));
  };
  const measuring = h("div", { class: "region" });
  return [h("h1", {}, "Topics"), page.pollSlowly(async () => {
    const names = () => list.shown?.map((t) => t.topic).join(), before = names();
    list.show(await page.api.json("v1/topics"));
    if (names() !== before) measure();
  }), measuring, list.element];
}

// Returns links to the adjacent windows of partitions, if there are any.
function windowPager({ params: { name, tab, since, from } }, t) {
  const end = t.first + t.details.length, to = (text, first) => link(text, "topic", { name, tab, since, from, first }, "button");
  return t.partitions > WINDOW && h("div", { class: "buttons" }, h("span", { class: "muted" }, `Partitions ${t.first}–${end - 1} of ${number(t.partitions)}`),
    t.first > 0 && to("Previous", Math.max(t.first - WINDOW, 0)), end < t.partitions && to("Next", end));
}

function partitionField(page, t, name, placeholder) {
  const { tab } = page.params;
  const input = field("Partition", { name: "partition", type: "number", min: 0, max: t.partitions - 1, value: page.params[name], placeholder });
  input.className = "narrow";
  return form(({ partition }) => (location.hash = withQuery("topic", { name: t.topic, tab, [name]: partition && Number(partition) })), input, h("button", {}, "Show"));
}

const allSources = (t) => Array.from({ length: t.partitions }, (_, partition) => ({ stream: `${streamPrefix(t)}${t.topic}/${partition}`, topic: t.topic, partition }));

function records(page, t) {
  if (page.params.search || page.params.severity) return topicSearch(page, allSources(t));
  const chosen = page.params.partition ?? (t.partitions === 1 ? 0 : null);
  const picker = t.partitions > 1 && partitionField(page, t, "partition", t.partitions > WINDOW ? "" : "All");
  const sources = t.details.map(({ stream }, i) => ({ stream, topic: t.topic, partition: t.first + i }));
  if (chosen === null) return mergedBrowser(page, sources, picker, windowPager(page, t));
  const source = sources[chosen - t.first], list = new RowList(page.params, true);
  return [rowBrowser(page, list, source, picker), page.poll(async () => {
    const [s] = await page.api.streams({ prefix: source.stream, limit: 1 });
    if (s?.stream === source.stream) list.deleteBefore(position(s.live_from));
  }, [])];
}

function partitions(page, t) {
  const compacts = t.configs["cleanup.policy"].includes("compact");
  const rows = t.details.map((p, i) => [
    link(`Partition ${t.first + i}`, "topic", { name: t.topic, partition: t.first + i }), p.leader ? code(p.leader) : badge("no leader", "bad"), link(p.stream, "stream", { name: p.stream }, "name"),
    `${p.shard}`, p.start < 0 ? badge("unreadable", "bad") : `${p.start}`, `${p.end}`, compacts && `${p.cleaned ?? "–"}`, number(p.records ?? 0), bytes(p.sent_bytes ?? 0), bytes(p.stored_bytes ?? 0),
  ].filter(Boolean));
  return card(null, t.partitions > WINDOW && h("div", { class: "toolbar" }, partitionField(page, t, "first", "0"), windowPager(page, t)),
    table(["Partition", "Leader", "Stream", ">Shard", ">First offset", ">End offset", compacts && ">Compacted to", ">Records", ">Size as sent", ">Stored"].filter(Boolean), rows),
    note("Counts include compacted and aborted records, and sizes only uploaded ones. Reload the page to update them."));
}

function consumers(page, { topic }) {
  const list = new Listing(page, "topic", {
    label: "Filter by group", text: (l) => l.group, lag: (l) => l.total.records,
    headings: ["Group", ">Members", ">Partitions", ">Lag", ">Time lag", ">Last commit (UTC)"],
    cells: (l) => [groupLink(l.group), number(l.members), number(l.partitions.length), lagText(l.total), ageText(l.total), lastCommit(l)],
    empty: "No consumer group reads this topic.",
  });
  const charts = h("div", { class: "region" });
  return [page.pollSlowly(async () => {
    const lags = await groupLags(page.api, { topic });
    list.show(lags);
    if (lags.length && !charts.firstChild) charts.append(lagCharts(page, { topic }));
  }), list.element, charts];
}

function settings(page, { configs, defaults = {} }) {
  const spelled = (name, value) => value >= 1000 && value < 2 ** 53 && (name.endsWith(".ms") ? duration(value / 1000, 2) : name.endsWith(".bytes") && bytes(Number(value)));
  const list = new Listing(page, "topic", {
    label: "Filter by name", text: ([name]) => name, headings: ["Setting", "Value", "Source"],
    cells: ([name, value]) => [name, [h("span", { class: "name mono" }, value), " ", h("span", { class: "muted" }, spelled(name, value) && `(${spelled(name, value)})`)], name in defaults ? badge("default") : badge("set", "good")],
    footnote: ["Change them with ", code("strandline topics alter"), "."],
  });
  list.show(Object.entries({ ...defaults, ...configs }).sort(([a], [b]) => (a in defaults) - (b in defaults) || a.localeCompare(b)));
  return list.element;
}

function summary(page, t) {
  const sizeTiles = ({ records, size }) => [tile("Uploaded records", records, "With compacted and aborted ones"), tile("Stored size", size, "Estimated, after compression")];
  const leaderless = t.details.filter((p) => !p.leader).length, scope = t.partitions > t.details.length && ` in ${t.first}–${t.first + t.details.length - 1}`;
  return tiles(
    tile("Partitions", number(t.partitions), [leaderless ? badge(`${leaderless} without a leader`, "bad") : count(new Set(t.details.map((p) => p.leader)).size, "leader"), scope]),
    page.pollSlowly(async () => sizeTiles(await stored(page.api, streamPrefix(t), t.topic)), sizeTiles({ records: "…", size: "…" })),
    tile("Retention", retentionOf(t), `Cleanup policy ${t.configs["cleanup.policy"]}`));
}

export function topic(page) {
  const { name, tab, partition } = page.params;
  if (!name) return topics(page);
  const body = h("div", { class: "region" }), content = new Map(Object.entries({ partitions, consumers, settings })).get(tab) ?? records;
  return [heading("Topics", "topics", name), page.once(async () => {
    const wanted = partition ?? page.params.first ?? "0", first = partition ? wanted - (wanted % WINDOW) : Number(wanted);
    const t = /^\d+$/.test(wanted) && { ...(await describe(page.api, name, first, WINDOW)), first };
    if (!t.details?.[wanted - first]) return card(null, `The topic has no partition ${wanted}. `, link("Show all partitions", "topic", { name, tab }));
    body.append(importNotice(t), summary(page, t), tabs("topic", page.params, ["Records", "Partitions", "Consumers", "Settings"]), ...[content(page, t)].flat());
  }), body];
}
