import { recentDeletes } from "./deletes.js";
import { badge, card, h, link, list, loadedAt, note, pager, svg, table, tile, tiles } from "./dom.js";
import { SKIPPED_POSITIONS, bytes, count, number, relative, sentence } from "./format.js";
import { storedBytes } from "./usage.js";

const PAGE = 50;
const SHARD_PAGE = 16;
const STAGES = { deleted: "Deleted by retention", settled: "Settled (compacted)", published: "Published (uploaded)", local: "Not uploaded yet" };
const MARKS = { watermark: "Reclaim watermark", cursor: "Consumer cursor" };
const SITUATIONS = {
  "owes-settle": "Awaiting compaction", "waits-for-trim": "Compacted, awaiting deletion", "not-absorbed": "Not registered yet",
  "being-made": "Being written", "dead-named": "Holds only deleted rows", "condemned": "Marked for deletion",
};

function strip(chain, settledSeq) {
  const percent = (seq) => `${(100 * Math.min(seq, chain.last)) / Math.max(chain.last, 1)}%`;
  const watermark = chain.watermark_seq;
  const bounds = [0, watermark, Math.max(watermark, Math.min(settledSeq, chain.uploaded)), chain.uploaded, chain.last];
  const parts = Object.keys(STAGES).map((stage, i) => ({ stage, from: bounds[i], rows: bounds[i + 1] - bounds[i] })).filter((p) => p.rows > 0);
  const text = parts.map((p) => `${number(p.rows)} ${p.stage}`).join(" · ") || "No rows";
  return h("div", { class: "shard" },
    h("div", { class: "caption" }, h("b", {}, `Shard ${chain.label}`), h("span", { class: "muted" }, text)),
    svg("svg", { class: "strip", role: "img", "aria-label": text },
      svg("rect", { class: "track", y: 4, height: 16, width: "100%" }),
      parts.map((p) => svg("rect", { class: p.stage, y: 4, height: 16, x: percent(p.from), width: percent(p.rows) })),
      watermark > 0 && svg("rect", { class: "watermark", x: percent(watermark), width: 3, height: 24 }),
      chain.consumers.map((c) => svg("circle", { class: "cursor", cx: percent(c.cursor), cy: 12, r: 6 }, svg("title", {}, c.name)))),
    h("div", { class: "muted" }, watermark > 0 && `Watermark ${number(watermark)}`,
      chain.consumers.map((c, i) => [watermark + i > 0 && " · ", h("bdi", {}, c.name), ` at ${number(c.cursor)} (lag ${number(c.lag)})`])));
}

function shards(page, status, usage) {
  const first = Number(page.params.shards) || 0;
  const chains = status.chains.toSorted((a, b) => b.epoch - a.epoch);
  const settled = (c) => usage.shards.find((s) => s.epoch === c.epoch && s.shard === c.shard)?.settled_seq ?? 0;
  return card("Shards",
    h("div", { class: "legend" }, Object.entries({ ...STAGES, ...MARKS }).map(([style, text]) => h("span", {}, h("i", { class: style }), text))),
    chains.slice(first, first + SHARD_PAGE).map((chain) => strip(chain, settled(chain))),
    status.current.some((chain) => !chain.local) && note("Rows that are not uploaded yet are missing for shards whose writer was not reached."),
    chains.some((chain) => chain.last >= SKIPPED_POSITIONS) && note("These counts include any offsets that an import or undelete skipped."),
    pager("storage", page.params, "shards", chains.length > first + SHARD_PAGE && first + SHARD_PAGE));
}

function objectRow(object) {
  const { key, kind, live_bytes: live, dead_bytes: dead, rewrite_by: deadline } = object;
  const share = `${live && Math.max(1, Math.floor((100 * live) / (live + dead)))}%`;
  const bar = svg("svg", { class: "share", "aria-hidden": "true" }, svg("rect", { class: "settled", height: "100%", width: share }));
  let state = badge("live", "good");
  if (!live) state = badge("awaiting deletion");
  else if (deadline) state = badge(`rewrite by ${deadline.slice(0, 16).replace("T", " ")}Z`, "warn");
  return [link(key, "explain", { key }, "name mono"), kind, state, bytes(live), [share, bar]];
}

export function storage(page, role) {
  const top = [h("h1", {}, "Storage"), storedBytes(page, role), recentDeletes(page)];
  if (page.limited || page.params.prefix) return top; // the other cards cover all streams
  return [
    top,
    page.poll(async () => {
      const [status, usage] = await Promise.all([page.api.status(), page.api.json("v1/storage")]);
      return shards(page, status, usage);
    }),
    page.poll(async () => {
      const { objects, next } = await page.api.json("v1/objects", { after: page.params.after, limit: PAGE });
      return card("Objects",
        note("Sizes are estimates from the catalog. Select an object to see why it exists and when it will be deleted."),
        table(["Key", "Kind", "State", ">Live bytes", ">Live share"], objects.map(objectRow), "No objects."),
        pager("storage", page.params, "after", next));
    }),
  ];
}

// An object stays for some read graces after its deadline, so a past one is not late.
const rewriteDue = ({ dead, now }) => (Date.parse(dead.deadline) > Date.parse(now) ? relative(dead.deadline, now) : "Reached");

export function explain(page, role) {
  const { key, stream, pos } = page.params;
  if (!key && !(stream && pos)) return storage(page, role);
  return [h("h1", { class: "name" }, key ?? [link(stream, "stream", { name: stream, from: pos }), ` at ${pos}`]), page.once(async () => {
    const answer = await page.api.json("v1/explain", { key, stream, pos });
    const facts = answer.key;
    // The lines can start with a name or key, so they are not capitalised.
    const section = (title, lines) => lines?.length > 0 && card(title, list(lines));
    return [
      card(SITUATIONS[answer.situation] ?? sentence(answer.situation.replaceAll("-", " ")).slice(0, -1), h("p", {}, answer.summary)),
      facts && tiles(
        tile("Referenced rows", number(facts.live_rows), `Referenced by ${count(facts.streams, "stream")}`),
        tile("Chunks still needed", bytes(facts.live_bytes), "Can include deleted rows"),
        tile("Dead chunks", bytes(facts.dead_bytes), "Hold only deleted rows"),
        tile("Rewrite deadline", facts.dead ? rewriteDue(facts) : "None", "For removing deleted rows")),
      section("Why", answer.why),
      section("What happens next", answer.next),
      note(loadedAt()),
    ];
  })];
}
