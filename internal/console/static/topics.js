// The list of Kafka topics, and the page of one.
import { command, shellWord } from "./commands.js";
import { topicDeletes } from "./deletes.js";
import { badge, card, code, field, form, h, heading, link, loadedAt, note, patch, table, tabs, tile, tiles, withQuery } from "./dom.js";
import { bytes, clock, count, duration, number, qualified, sum } from "./format.js";
import { lastCommit } from "./groups.js";
import { ageText, groupLags, groupLink, lagCharts, lagText, topicLink } from "./lag.js";
import { Listing } from "./listing.js";
import { mergedBrowser } from "./merged.js";
import { Section } from "./page.js";
import { rowBrowser, RowList } from "./rows.js";
import { topicSearch } from "./search.js";

const WINDOW = 100; // partitions that are described or merged at once; each can take a read from the bucket
const STREAM_PAGE = 1000;
const AFTER_LAST = 2 ** 31 - 1; // a description from this partition on reads only the catalog
const MEASURE_MS = 30_000; // how long the list keeps a topic's size

const describe = (api, name, first, limit) => api.json(`v1/topics/${encodeURIComponent(name)}`, { first, limit });
const streamPrefix = (described) => described.details[0].stream.replace(/[^/]+\/\d+$/, "");
const importing = (t) => t.import?.phase === "copying";
const nameOf = (t) => (importing(t) ? [topicLink(t.topic), " ", badge("importing", "warn")] : topicLink(t.topic));

function importNotice(t) {
  if (!importing(t)) return null;
  return card(null, h("p", {}, badge("importing", "warn"), " Consumers can read this topic. Producers are refused until you run ", command(`topics import ${shellWord(t.topic)} --from FILE --to FILE --finish`), "."));
}

function retentionOf({ configs = {} }) {
  const { "retention.ms": ms, "retention.bytes": size, "cleanup.policy": policy } = configs;
  if (policy === "compact") return "Latest per key";
  return [ms >= 0 && duration(ms / 1000, 2), size >= 0 && `${bytes(Number(size))} per partition`].filter(Boolean).join(" or ") || "No limit set";
}

// Lists a topic's streams, from the catalog alone.
async function streamsOf(api, prefix, name) {
  const all = [];
  for (let more = true; more; ) {
    const found = await Array.fromAsync(api.lines("v1/streams", { prefix: `${prefix}${name}/`, after: all.at(-1)?.stream, limit: STREAM_PAGE, details: true }));
    all.push(...found);
    more = found.length === STREAM_PAGE;
  }
  return all;
}

function sizeOf(streams) {
  const bound = { partial: streams.some((s) => s.details.partial), estimated: streams.some((s) => s.details.estimated) };
  return { records: qualified(number(sum(streams, (s) => s.details.rows)), bound), size: qualified(bytes(sum(streams, (s) => s.details.bytes)), bound) };
}

async function firstTopicAdvice(page) {
  if (page.limited) return "No topics that this token can see.";
  const [address] = (await page.api.status({ mayBeIncomplete: true })).kafka?.addresses ?? [];
  return ["No topics. ", address ? ["Produce a record to ", code(address)] : ["Start a writer with ", code("--kafka"), ", then produce a record"], " or run ", command("topics create NAME"), "."];
}

export function topics(page) {
  const sizes = new Map();
  let prefix, request, busy;
  const list = new Listing(page, "topics", {
    label: "Filter by name", text: (t) => t.topic,
    headings: ["Topic", "Cleanup", "Retention", ">Partitions", ">Uploaded records", ">Stored size"],
    cells: (t) => (t.deleting ? [[t.topic, " ", badge("deleting", "warn")], "", "", number(t.partitions), "", ""] :
      [nameOf(t), t.configs["cleanup.policy"], retentionOf(t), number(t.partitions), sizes.get(t.topic)?.records ?? "…", sizes.get(t.topic)?.size ?? "…"]),
    footnote: "Counts can include compacted and aborted records, and offsets that an import skipped. ≈ marks an estimate, and ≥ a lower bound.", changed: () => measure(),
  });
  // Measures the topics that are shown.
  const measure = () => {
    request?.close();
    const isFresh = (t) => performance.now() - sizes.get(t.topic)?.time < MEASURE_MS;
    const { api } = (request = page.child()), due = list.shown.filter((t) => !t.deleting && !isFresh(t));
    busy = due.length > 0;
    measuring.replaceChildren(!busy ? "" : request.once(async () => {
      try {
        for (const { topic } of due.sort((a, b) => a.partitions - b.partitions)) {
          prefix ??= streamPrefix(await describe(api, topic, 0, 1));
          sizes.set(topic, { ...sizeOf(await streamsOf(api, prefix, topic)), time: performance.now() });
          list.show();
        }
      } finally {
        if (!api.signal.aborted) busy = false;
      }
    }, []));
  };
  const measuring = h("div", { class: "region" });
  return [h("h1", {}, "Topics"), page.pollSlowly(async () => {
    const names = () => list.shown?.map((t) => t.topic).join(), before = names(), all = await page.api.json("v1/topics");
    if (!all.length) list.empty = await firstTopicAdvice(page);
    list.show(all);
    if (!busy || names() !== before) measure();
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

// Returns the content of the Records tab, and the partitions that it shows.
function records(page, t, list) {
  if (page.params.search || page.params.where || page.params.severity) return { sources: allSources(t), content: topicSearch(page, list, allSources(t)) };
  const chosen = page.params.partition ?? (t.partitions === 1 ? 0 : null);
  const picker = t.partitions > 1 && partitionField(page, t, "partition", t.partitions > WINDOW ? "" : "All");
  const sources = t.details.map(({ stream }, i) => ({ stream, topic: t.topic, partition: t.first + i }));
  if (chosen === null) return { sources, content: mergedBrowser(page, list, sources, { picker, pager: windowPager(page, t) }) };
  const source = sources[chosen - t.first];
  return { sources: [source], content: rowBrowser(page, list, source, picker) };
}

function partitions(page, t) {
  const compacts = t.configs["cleanup.policy"].includes("compact");
  const rows = t.details.map((p, i) => [
    link(`Partition ${t.first + i}`, "topic", { name: t.topic, partition: t.first + i }), p.leader ? code(p.leader) : badge("no leader", "bad"), link(p.stream, "stream", { name: p.stream }, "name"),
    `${p.shard}`, p.start < 0 ? badge("unreadable", "bad") : `${p.start}`, `${p.end}`, compacts && `${p.cleaned ?? "–"}`, qualified(number(p.records ?? 0), { estimated: p.cleaned > 0 }), bytes(p.sent_bytes ?? 0), bytes(p.stored_bytes ?? 0),
  ].filter(Boolean));
  return card(null, t.partitions > WINDOW && h("div", { class: "toolbar" }, partitionField(page, t, "first", "0"), windowPager(page, t)),
    table(["Partition", "Leader", "Stream", ">Shard", ">First offset", ">End offset", compacts && ">Compacted to", ">Records", ">Size as sent", ">Stored"].filter(Boolean), rows),
    note("Counts can include compacted and aborted records, and skipped offsets. Sizes include only uploaded records. ", loadedAt(t.time)));
}

function consumers(page, { topic }) {
  const list = new Listing(page, "topic", {
    label: "Filter by group", text: (l) => l.group, lag: (l) => l.total.records,
    headings: ["Group", ">Members", ">Partitions", ">Lag", ">Time lag", ">Last commit (UTC)"],
    cells: (l) => [groupLink(l.group), number(l.members), number(l.partitions.length), lagText(l.total), ageText(l.total), lastCommit(l)],
    empty: "No consumer group reads this topic.",
  });
  const charts = new Section(page);
  return [page.pollSlowly(async () => {
    const lags = await groupLags(page.api, { topic });
    list.show(lags);
    charts.show(lags.length > 0, (part) => lags.length > 0 && lagCharts(part, { topic }));
  }), list.element, charts.element];
}

function settings(page, { topic, configs, defaults = {} }) {
  const spelled = (name, value) => value >= 1000 && value < 2 ** 53 && (name.endsWith(".ms") ? duration(value / 1000, 2) : name.endsWith(".bytes") && bytes(Number(value)));
  const list = new Listing(page, "topic", {
    label: "Filter by name", text: ([name]) => name, headings: ["Setting", "Value", "Source"],
    cells: ([name, value]) => [name, [h("span", { class: "name mono" }, value), " ", h("span", { class: "muted" }, spelled(name, value) && `(${spelled(name, value)})`)], name in defaults ? badge("default") : badge("set", "good")],
    footnote: ["Change them with ", command(`topics alter ${shellWord(topic)} --set NAME=VALUE`), "."],
  });
  list.show(Object.entries({ ...defaults, ...configs }).sort(([a], [b]) => (a in defaults) - (b in defaults) || a.localeCompare(b)));
  return list.element;
}

// t is the description from which the page was built, and definition a newer one without partitions.
function summary(t, definition, streams) {
  const size = streams ? sizeOf(streams) : { records: "…", size: "…" };
  const leaderless = t.details.filter((p) => !p.leader).length, scope = t.partitions > t.details.length && ` in ${t.first}–${t.first + t.details.length - 1}`;
  const leaders = leaderless ? badge(`${leaderless} without a leader`, "bad") : count(new Set(t.details.map((p) => p.leader)).size, "leader");
  return [importNotice(definition), tiles(
    tile("Partitions", number(t.partitions), [leaders, scope, ` at ${clock(t.time)} UTC`]),
    tile("Uploaded records", size.records, ["Can include compacted, aborted and skipped offsets", streams?.some((s) => s.unpublished) && "; more await upload"]),
    tile("Stored size", size.size, "Estimated, after compression"),
    tile("Retention", retentionOf(definition), `Cleanup policy ${definition.configs["cleanup.policy"]}`))];
}

// Returns a topic's figures and its current tab. latest returns the topic's newest definition.
function topicBody(page, t, latest) {
  const list = new RowList(page.params, true), other = new Map(Object.entries({ partitions, consumers, settings })).get(page.params.tab);
  const { sources, content } = other ? { sources: [], content: other(page, t) } : records(page, t, list);
  const shown = new Set(sources.map((source) => source.stream));
  const figures = h("div", { class: "region" }, summary(t, t)); // they stay if a writer without a successor fails the listing
  const refresh = async () => {
    const streams = await streamsOf(page.api, streamPrefix(t), t.topic);
    patch(figures, summary(t, latest(), streams));
    await list.sync(page.api, streams.filter((s) => shown.has(s.stream)));
  };
  return [t.partitions > WINDOW ? page.pollSlowly(refresh, []) : page.poll(refresh, []), figures,
    tabs("topic", page.params, ["Records", "Partitions", "Consumers", "Settings"]), content];
}

function openTopic(page, latest) {
  const { name, tab, partition } = page.params, body = h("div", { class: "region" });
  return [page.once(async () => {
    const wanted = partition ?? page.params.first ?? "0", first = partition ? wanted - (wanted % WINDOW) : Number(wanted);
    const t = /^\d+$/.test(wanted) && { ...(await describe(page.api, name, first, WINDOW)), first, time: Date.now() };
    if (!t.details?.[wanted - first]) return card(null, `The topic has no partition ${wanted}. `, link("Show all partitions", "topic", { name, tab }));
    patch(body, topicBody(page, t, latest));
  }), body];
}

export function topic(page) {
  const { name, tab } = page.params;
  if (!name) return topics(page);
  const body = new Section(page), deleted = new Section(page), showsConfigs = tab === "settings" || tab === "partitions";
  let definition;
  return [heading("Topics", "topics", name), page.poll(async () => {
    definition = await body.dependOn(describe(page.api, name, AFTER_LAST, 1)).catch((error) => {
      if (error.body?.status === 404) deleted.show(name, topicDeletes);
      throw error;
    });
    deleted.clear();
    // A change of a config must not restart a search or a live tail.
    body.show(JSON.stringify(showsConfigs ? definition : definition.partitions), (part) => openTopic(part, () => definition));
  }), deleted.element, body.element];
}
