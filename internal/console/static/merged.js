// The records of several partitions, merged by time. Each partition keeps its order.
import { button, card, field, form, h, navigate, note, warning } from "./dom.js";
import { entry, recordHeadings } from "./entry.js";
import { PAGE, placeOf, readPage } from "./rowreads.js";
import { readWarnings, topicFilter } from "./rows.js";

const READS = 4; // at once; a browser has six connections to a server
const MIN_READ = 5; // records
const NEEDS_PARTITION = "To go to an offset, enter a partition too.";

// PartitionQueue holds the next records of one partition, in the direction of the merge.
class PartitionQueue {
  entries = [];
  warnings = [];

  constructor(source, place, size) {
    Object.assign(this, { source, place, size, forward: Boolean(place.since || place.from) });
  }

  async fill(page) {
    if (this.entries.length || !this.place) return;
    const found = await readPage(page.api, this.source, this.place, (row) => entry(page, row, this.source), this.size);
    this.place = found.rows.length === this.size && (this.forward ? { after: found.next } : { before: found.rows[0].pos });
    this.entries = this.forward ? found.rows : found.rows.toReversed();
    this.size = Math.min(2 * this.size, PAGE);
    this.warnings.push(...readWarnings(found));
  }
}

// Moves records to a page until it is full. After a failure, it can continue with the same page.
async function takePage(page, queues, taken) {
  const waiting = [...queues], direction = queues[0].forward ? 1 : -1;
  const reads = await Promise.allSettled(Array.from({ length: READS }, async () => {
    while (waiting.length) await waiting.pop().fill(page);
  }));
  for (const { reason } of reads) if (reason) throw reason;
  for (let ready; taken.length < PAGE && (ready = queues.filter((q) => q.entries.length)).length; ) {
    const next = ready.reduce((a, b) => (direction * (b.entries[0].time - a.entries[0].time) < 0 ? b : a));
    taken.push(next.entries.shift());
    await next.fill(page);
  }
}

function warnings(queues) {
  const all = queues.flatMap((q) => [...new Set(q.warnings)].map((text) => ({ text, partition: q.source.partition })));
  return [...Map.groupBy(all, (w) => w.text)].map(([text, where]) => warning(`Partition${where.length > 1 ? "s" : ""} ${where.map((w) => w.partition).join(", ")}: ${text}`));
}

export function mergedBrowser(page, list, sources, { picker, pager }) {
  const { params } = page, { name, first, since } = params, from = params.from && "start";
  const size = Math.min(PAGE, Math.max(MIN_READ, Math.ceil((2 * PAGE) / sources.length)));
  const newQueues = () => sources.map((source) => new PartitionQueue(source, { since, from }, size));
  let queues = newQueues();
  const state = h("div", { class: "region", role: "status" });
  list.describe = () => (since || from ? "oldest first" : "newest first");
  const load = () => {
    const taken = [];
    more.disabled = true;
    state.replaceChildren(page.once(async () => {
      await takePage(page, queues, taken);
      list.append(taken);
      [more.disabled, more.hidden] = [false, !queues.some((q) => q.entries.length)];
      return [!list.entries.length && note(since ? `No records at or after ${since}.` : "No records."), params.offset && warning(NEEDS_PARTITION), warnings(queues)];
    }));
  };
  list.reload = () => {
    if (more.disabled) return false;
    queues = newQueues();
    load();
    return true;
  };
  const more = Object.assign(button("Load more", load), { hidden: true });
  const open = (place) => navigate("topic", { name, first, filter: params.filter, ...place });
  const go = ({ place }) => {
    const { value: partition } = picker.elements.partition, wanted = placeOf(place, { position: "from", time: "since", offset: "offset" });
    if (partition || "since" in wanted) open({ partition, ...wanted });
    else state.replaceChildren(warning(NEEDS_PARTITION));
  };
  load();
  return card(null, h("div", { class: "toolbar sticky" }, picker,
    form(go, field("Go to an offset or time", { name: "place", value: since, placeholder: "42, 10m or 2026-01-02 15:04" }), h("button", {}, "Go")),
    topicFilter(page, list),
    h("div", { class: "buttons" }, button("Newest", () => open({})), button("Oldest", () => open({ from: "start" })))),
  h("div", { class: "state" }, list.caption, state, pager), recordHeadings(), list.element, h("div", { class: "pager" }, more));
}
