import { command } from "./commands.js";
import { cursorTable, lag, LagHistory } from "./cursors.js";
import { streamDeletes } from "./deletes.js";
import { badge, card, code, field, form, h, link, list as bullets, navigate, note, pager, patch, table, tile, tiles } from "./dom.js";
import { bytes, contains, count, number, position, qualified, retention } from "./format.js";
import { firstRow } from "./overview.js";
import { Section } from "./page.js";
import { rowBrowser, RowList } from "./rows.js";

const PAGE = 50;
const NAMES = 10_000; // that are counted or searched, which is the server's limit for one list
const CURSORS = 100; // of a stream that the server lists

const gcd = (a, b) => (b ? gcd(b, a % b) : a);

// Returns the consumers of a stream's shard. Their lag includes the shards of older epochs that feed it.
function consumersOf(status, s) {
  const lags = new Map();
  for (const chain of status.chains) {
    const { shards } = status.epochs.find((e) => e.epoch === chain.epoch);
    if ((chain.shard - s.details.shard) % gcd(shards, status.epoch.shards) !== 0) continue;
    for (const c of chain.consumers) {
      if (!c.lag && chain.epoch !== status.epoch.epoch) continue;
      const { lag = 0, partial } = lags.get(c.name) ?? {};
      lags.set(c.name, { name: c.name, lag: lag + c.lag, partial: partial || !(chain.local || chain.closed) });
    }
  }
  return [...lags.values()];
}

const rowsOf = ({ details }) => qualified(number(details.rows), details);
const sizeOf = ({ details }) => qualified(bytes(details.bytes), details);
const streamLink = (name) => link(name, "stream", { name }, "name");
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

// Returns the first names that the page's view of deleted streams includes.
async function names(page, prefix) {
  const found = await Array.fromAsync(page.api.lines("v1/streams", { prefix, limit: NAMES, live: !page.params.all }));
  return found.map((s) => s.stream);
}

// Returns the pager of a page of streams. known are the first names of the whole list, once they are loaded.
function streamPager({ params }, found, known = []) {
  const shown = found.slice(0, PAGE), index = known.indexOf(shown[0]?.stream), isOnlyPage = !params.after && found.length <= PAGE;
  const total = qualified(count(known.length, "stream"), { partial: known.length === NAMES });
  const range = index < 0 ? known.length > 0 && total : `${number(index + 1)}–${number(index + shown.length)} of ${total}`;
  return h("div", { class: "pages" }, h("span", { class: "muted" }, shown.length > 0 && (isOnlyPage ? count(shown.length, "stream") : range)),
    pager("streams", params, "after", found.length > PAGE && shown.at(-1).stream, index < 0 ? undefined : known[index - PAGE - 1] ?? ""));
}

// The server lists only by prefix, so the browser looks for the text in the other names.
async function otherMatches(page, text) {
  const all = await names(page), found = all.filter((name) => !name.startsWith(text) && contains(name, text.trim())), isPartial = all.length === NAMES;
  return (found.length > 0 || isPartial) && card(`Other names that contain “${text}”: ${qualified(number(found.length), { partial: isPartial })}`,
    found.length > 0 && bullets(found.slice(0, PAGE).map(streamLink)),
    found.length > PAGE && note(`These are the first ${PAGE}. Enter more of the name to see others.`),
    isPartial && note(`Only the first ${number(NAMES)} names were searched. To find any stream, enter the start of its name.`));
}

export function streams(page) {
  const { prefix, after, all } = page.params, pages = h("div", { class: "region" }), counting = new Section(page);
  const search = form((values) => navigate("streams", { prefix: values.prefix.trim(), all }),
    field("Name or prefix", { name: "prefix", type: "search", value: prefix, placeholder: "Press / to search" }), h("button", {}, "Search"));
  let found = [], known;
  const countAll = (part) => part.pollSlowly(async () => {
    known = await names(part, prefix);
    patch(pages, streamPager(page, found, known));
  }, []);
  return [h("h1", {}, "Streams"), search, page.poll(async () => {
    let isForeign = false;
    const listing = page.api.streams({ prefix, after, limit: PAGE + 1, live: !all }).catch((error) => {
      // The text can still be part of a name that the token may see.
      isForeign = Boolean(page.limited && prefix) && error.body?.status === 403;
      if (!isForeign) throw error;
      return [];
    });
    const [status, listed] = await Promise.all([statusFor(page), listing]), hasPages = Boolean(after) || listed.length > PAGE;
    found = listed;
    counting.show(hasPages, (part) => hasPages && countAll(part));
    patch(pages, streamPager(page, found, known));
    const rows = found.slice(0, PAGE).map((s) => [
      [streamLink(s.stream), s.deleted && [" ", badge("deleted")]], rowsOf(s), sizeOf(s), position(s.unpublished ?? s.last),
      s.details.shard, keptFor(status, s), worstLag(s),
    ]);
    const empty = isForeign ? `Your token does not cover streams that start with “${prefix}”.` : after ? "No more streams." : prefix ? [`No stream's name starts with “${prefix}”. `, link(`Open “${prefix}” anyway`, "stream", { name: prefix })] : "No streams found.";
    return (!found.length && status && firstRow(status)) || card(null,
      table(["Stream", ">Uploaded rows", ">Stored size", ">Last position", ">Shard", ">Retention", ">Cursor lag"], rows, empty),
      note(rows.length > 0 && "Counts, sizes and lag cover uploaded rows. ≈ marks an estimate, and ≥ a lower bound. A stream without a retention rule shows its shard's policy. ",
        link(`${all ? "Hide" : "Show"} deleted and emptied streams`, "streams", { prefix, all: all ? null : "1" })));
  }), pages, counting.element, prefix && !after ? page.pollSlowly(() => otherMatches(page, prefix), []) : null];
}

function rowsDetail(s) {
  const why = s.details.estimated && !s.deleted && "A rough estimate after a trim, compaction or import. ";
  return [why, `Last position ${position(s.unpublished ?? s.last)}`, s.unpublished && ", not uploaded yet"];
}

async function summary(page, lags, readers, list) {
  const { name } = page.params;
  const [status, [s]] = await Promise.all([statusFor(page), page.api.streams({ prefix: name, limit: 1 })]);
  const exists = s?.stream === name;
  await list.sync(page.api, exists ? [s] : []);
  if (!exists) {
    readers.parentElement.hidden = true;
    return [];
  }
  const consumers = status ? consumersOf(status, s) : [];
  const cursors = s.details.cursors ?? [];
  lags.add(cursors);
  patch(readers, cursorTable(cursors, lags, false),
    consumers.length > 0 && note(`Consumer lag of shard ${s.details.shard}, in rows of all its streams: `,
      consumers.map((c, i) => [i > 0 && ", ", h("bdi", {}, c.name), `: ${qualified(number(c.lag), c)}`])));
  readers.parentElement.hidden = !cursors.length && !consumers.length;
  return tiles(
    tile("Uploaded rows", s.deleted ? "Deleted" : rowsOf(s), rowsDetail(s)),
    tile("Stored size", sizeOf(s), "Estimated, after compression"),
    tile("Retention", keptFor(status, s), retentionSource(status, s)),
    tile("Cursor lag", worstLag(s), qualified(count(cursors.length, "cursor"), { partial: cursors.length === CURSORS })));
}

export function stream(page) {
  const { name } = page.params;
  if (!name) return streams(page);
  const lags = new LagHistory(), readers = h("div"), list = new RowList(page.params);
  const top = [h("h1", { class: "name" }, name), streamDeletes(page), page.poll(() => summary(page, lags, readers, list)),
    h("details", { class: "card fold", hidden: "" }, h("summary", {}, "Cursors and consumers"), readers)];
  if (name === "." || name === "..") return [top, note("Browsers cannot put this name in a URL path. Use ", command(`cat ${name}`), " instead.")];
  return [top, rowBrowser(page, list, { stream: name })];
}
