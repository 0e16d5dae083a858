import { Series } from "./chart.js";
import { command } from "./commands.js";
import { badge, card, filterField, h, link, note, pager, patch, table, tile, tiles } from "./dom.js";
import { contains, count, duration, number, position, qualified, sum, timestamp } from "./format.js";
import { totalLagTile } from "./lag.js";

const PAGE = 500;

const keyOf = (c) => JSON.stringify([c.stream, c.prefix, c.name]);
const isPrefix = (c) => c.prefix !== undefined;
export const lag = (c) => [qualified(count(c.lag, "row"), { estimated: c.estimated }), c.trimmed && [" ", badge("needs reset", "warn")]];

// LagHistory holds a Series for each cursor of the latest poll.
export class LagHistory {
  #series = new Map();

  add(cursors) {
    this.#series = new Map(cursors.map((c) => [keyOf(c), this.#series.get(keyOf(c)) ?? new Series()]));
    for (const c of cursors) this.#series.get(keyOf(c)).add(c.lag);
  }

  line(cursor) {
    return this.#series.get(keyOf(cursor)).line("rows");
  }
}

// Lists the cursors that need a reset first, and then by lag.
export function cursorTable(cursors, lags, withStream) {
  const sorted = cursors.toSorted((a, b) => Boolean(b.trimmed) - Boolean(a.trimmed) || b.lag - a.lag);
  const rows = sorted.map((c) => [
    h("span", { class: "name" }, c.name),
    withStream && (isPrefix(c) ? h("span", { class: "name" }, `${c.prefix}*`) : link(c.stream, "stream", { name: c.stream }, "name")),
    isPrefix(c) ? `per shard, ${count(c.members ?? 0, "member")}` : link(c.next.epoch ? position(c.next) : "start", "stream", { name: c.stream, from: c.next.epoch ? position(c.next) : "start" }),
    lag(c), c.lag && c.lag_seconds ? duration(c.lag_seconds) : "–", lags.line(c), timestamp(c.updated).slice(0, 19),
  ].filter(Boolean));
  return table(["Cursor", withStream && "Stream", ">Next position", ">Lag", ">Time lag", "Trend", ">Last moved (UTC)"].filter(Boolean), rows, "No cursors found.");
}

function shardConsumers(status) {
  const all = status.chains.flatMap((chain) => chain.consumers.map((c) => ({ ...c, chain })));
  const rows = [...Map.groupBy(all, (c) => c.name)].map(([name, parts]) => {
    const worst = parts.reduce((a, b) => (b.lag > a.lag ? b : a));
    const exact = parts.every(({ chain }) => chain.local || chain.closed);
    return [h("span", { class: "name" }, name), number(parts.length), worst.lag ? worst.chain.label : "–", qualified(count(sum(parts, (c) => c.lag), "row"), { partial: !exact })];
  });
  return rows.length > 0 && card("Shard consumers", table(["Consumer", ">Shards", ">Slowest shard", ">Lag"], rows));
}

// Lists the oldest open transactions, if there are any.
function transactionTable(open) {
  const names = (all) => h("span", { class: "name" }, all.join(", ") || "–");
  const rows = open.slice(0, PAGE).map((t) => [
    names([t.id]), names(Object.keys(t.partitions)), names(t.groups ?? []), number(sum(Object.values(t.partitions), (p) => p.length)),
    [t.age_seconds > t.timeout_seconds && [badge("overdue", "warn"), " "], duration(t.age_seconds)], duration(t.timeout_seconds),
  ]);
  return rows.length > 0 && card("Open Kafka transactions", table(["Transactional ID", "Topics", "Groups", ">Partitions", ">Age", ">Timeout"], rows),
    note(`${number(open.length)} open, oldest first. Readers of committed records wait for them. See `, command("transactions list"), "."));
}

export function cursors(page) {
  const { params } = page;
  const [lags, box] = [new LagHistory(), h("div")];
  let found = { cursors: [] };
  const draw = () => patch(box, cursorTable(found.cursors.filter((c) => contains(`${c.name} ${c.prefix ?? c.stream}`, params.filter)), lags, true),
    pager("cursors", params, "after", found.next));
  const state = page.poll(async () => {
    // An exact lag would read the bucket, and differ between the writers behind a load balancer.
    found = await page.api.json("v1/cursors", { estimate: true, limit: PAGE, after: params.after });
    const all = found.cursors;
    const stuck = all.filter((c) => c.trimmed).length;
    lags.add(all);
    draw();
    return [
      tile("Cursors", number(all.length), `${found.next || params.after ? "On this page, " : ""}${number(all.filter((c) => c.lag).length)} with lag`),
      tile("Need a reset", number(stuck),
        stuck ? ["Unread rows were deleted. Use ", command("cursors reset STREAM CURSOR --to start")] : "No cursor is at a deleted row"),
    ];
  });
  return [h("h1", {}, "Cursors"), tiles(state, h("div", { class: "wide" }, totalLagTile(page))),
    card(null, h("div", { class: "toolbar" }, filterField("Filter by cursor or stream", page, "cursors", draw)), box),
    !page.limited && page.poll(async () => shardConsumers(await page.api.status()), []),
    !page.limited && page.poll(async () => transactionTable(await page.api.json("v1/transactions")), [])];
}
