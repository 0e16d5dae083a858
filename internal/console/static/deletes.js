// Who deleted what, and by when its rows leave the bucket. The server computes every date.
import { badge, card, code, h, heading, link, note, pager, table } from "./dom.js";
import { count, position, timestamp } from "./format.js";
import { precedes } from "./rowreads.js";

const PAGE = 50;
const RECENT = 8;
const KINDS = {
  "delete": "Delete", "delete-prefix": "Delete by prefix", "delete-idle": "Idle rule", "trim": "Trim", "erase": "Erasure", "topic-delete": "Topic deletion",
};

export const unbroken = (text) => h("span", { class: "unbroken" }, text);
export const date = (time) => h("time", { title: time }, unbroken(timestamp(time).slice(0, 10)), " ", unbroken(`${timestamp(time).slice(11, 19)} UTC`));
export const below = (...text) => h("div", { class: "muted" }, text);

// Rounds up, so that the date remains an upper bound.
export const deadline = (time) => date(new Date(Math.ceil(Date.parse(time) / 1000) * 1000).toISOString());

// Describes the leaves_by and overdue_since of a status or a usage report.
export function removalText({ leaves_by: last, overdue_since: missed }) {
  if (missed) return h("span", { class: "error" }, "Overdue: some of it should have left the bucket by ", deadline(missed), ".");
  return last && ["Leaves the bucket by ", deadline(last), "."];
}

function author(d) {
  if (d.kind === "delete-idle") return "an idle rule";
  return d.by_other ? "another caller" : d.by ?? "an unrecorded caller";
}

function subject(d) {
  if (d.kind === "erase") return "Selected rows";
  if (d.name_erased) return h("span", { class: "muted" }, "Name removed");
  return h("b", { class: "name" }, d.name ?? "All streams");
}

const rows = (d) => `${d.rows_estimated ? "about " : ""}${count(d.rows, "row")}`;

function amount(d) {
  if (d.before) return ["Rows before ", d.before.includes("T") ? date(d.before) : d.before, d.rows !== undefined && ` (${rows(d)})`];
  return [
    d.kind === "topic-delete" && "All partitions",
    d.streams !== undefined && count(d.streams, "stream"),
    d.rows !== undefined && rows(d),
  ].filter(Boolean).join(", ");
}

function removal(d) {
  if (d.state === "removed") return [badge("confirmed", "good"), " Left the bucket by ", deadline(d.removed_at)];
  if (d.state === "overdue") {
    return [badge("overdue", "bad"), " Should have left the bucket by ", deadline(d.promised_by ?? d.leaves_by),
      d.promised_by && below("Now expected by ", deadline(d.leaves_by))];
  }
  if (d.state === "elapsed") return [badge("unconfirmed"), " Presumably left the bucket by ", deadline(d.leaves_by), below("There is no sign of a delay, but no receipt confirms it.")];
  return ["Leaves the bucket by ", deadline(d.leaves_by),
    d.promised_by && h("div", { class: "warning" }, "This is later than the receipt's deadline of ", deadline(d.promised_by), ".")];
}

function row(d) {
  const kind = KINDS[d.kind] + (d.purge && d.kind !== "erase" ? ", with a purge" : ""), size = amount(d);
  return [
    h("div", { class: "prose" }, subject(d), below(kind, size && [" · ", size]),
      d.uncertain && h("div", { class: "warning" }, "The request is not known to have succeeded.")),
    [date(d.time), below("by ", h("bdi", {}, author(d)))],
    h("div", { class: "prose" }, removal(d),
      d.receipt && below(link(["Receipt ", h("bdi", {}, d.reference ?? d.receipt)], "receipts", { id: d.receipt }))),
  ];
}

const deleteTable = (deletes, empty) =>
  h("div", { class: "deletes" }, table(["Deleted", "Requested", "Removal"], deletes.map(row), empty));
const caveat = () => note("The dates include the read graces, and assume that an auditor keeps up. Rows that retention expires are not listed.");
const whenAndWho = (d) => [" on ", date(d.time), " by ", h("bdi", {}, author(d)), "."];

// Returns the card of the newest deletes. With a prefix, it is absent if there are none.
export function recentDeletes(page) {
  const { prefix } = page.params;
  return page.pollSlowly(async () => {
    const found = await page.api.json("v1/deletes", { prefix, limit: RECENT });
    const [newest] = found.deletes;
    if (prefix && !newest) return [];
    const coversAll = prefix && newest.kind === "delete-prefix" && !newest.uncertain && prefix.startsWith(newest.name);
    return card("Recent deletes",
      coversAll && h("p", {}, "The streams that started with ", code(newest.name), " were deleted", whenAndWho(newest)),
      deleteTable(found.deletes, "No deletes are recorded."), newest && caveat(),
      found.next && h("div", { class: "pager" }, link("All deletes", "deletes", { prefix }, "button")));
  }, []);
}

// The events of a prefix do not name its streams, so only some lists identify the delete of one.
function streamVerdict(stream, deletes) {
  const [newest] = deletes;
  const identified = newest.kind === "delete" || (stream && deletes.length === 1);
  if (identified && !newest.uncertain) return ["This stream was deleted", whenAndWho(newest)];
  return stream ? "This stream was deleted by one of these requests." : "No stream has this name now. These deletes covered it, if it existed then.";
}

// A trim or the deletion of its topic leaves a stream without rows, but does not mark it as deleted.
const isEmptied = (stream) => precedes(position(stream.unpublished ?? stream.last), position(stream.live_from));

async function emptiedCard(api, name) {
  const { deletes } = await api.json("v1/deletes", { stream: name, limit: RECENT });
  if (!deletes.length) return [];
  return card("Recent deletes", h("p", {}, "This stream has no rows left. These requests covered its name."), deleteTable(deletes), caveat());
}

// Returns the card of a stream's page that tells who deleted it. It is absent while the stream has rows.
export function streamDeletes(page) {
  const { name } = page.params;
  return page.pollSlowly(async () => {
    const [first] = await page.api.streams({ prefix: name, limit: 1 });
    const stream = first?.stream === name ? first : null;
    if (stream && !stream.deleted) return isEmptied(stream) ? emptiedCard(page.api, name) : [];
    const found = await page.api.json("v1/deletes", { stream: name, limit: PAGE });
    const deletes = found.deletes.filter((d) => d.kind !== "trim").slice(0, RECENT);
    if (!deletes.length) return stream ? card("Deleted", h("p", {}, "This stream was deleted. No event records when or by whom.")) : [];
    return card("Deleted", h("p", {}, streamVerdict(stream, deletes)), deleteTable(deletes));
  }, []);
}

// Returns the card that tells who deleted a topic that does not exist. It is absent if no event names the topic.
export function topicDeletes(page) {
  const { name } = page.params;
  return page.pollSlowly(async () => {
    // A limited token cannot ask for the topics' prefix, so it searches the newest deletes that it may see.
    const kafka = page.limited ? null : (await page.api.status({ mayBeIncomplete: true })).kafka;
    const found = await page.api.json("v1/deletes", { prefix: kafka?.prefix && `${kafka.prefix}${name}/`, limit: PAGE });
    const deletes = found.deletes.filter((d) => d.kind === "topic-delete" && d.name === name).slice(0, RECENT);
    if (!deletes.length) return [];
    const identified = deletes.length === 1 && !deletes[0].uncertain;
    const verdict = identified ? ["This topic was deleted", whenAndWho(deletes[0])] : "These requests named this topic.";
    return card("Deleted", h("p", {}, verdict), deleteTable(deletes));
  }, []);
}

export function deletes(page) {
  const { prefix, before } = page.params;
  return [heading("Storage", "storage", prefix ? `Deletes in ${prefix}` : "Deletes"), page.pollSlowly(async () => {
    const found = await page.api.json("v1/deletes", { prefix, before, limit: PAGE });
    return card(null, deleteTable(found.deletes, "No deletes are recorded."), caveat(), pager("deletes", page.params, "before", found.next));
  })];
}
