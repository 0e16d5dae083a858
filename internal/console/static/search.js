// The search of a whole topic: its workers, progress and matches.
import { button, card, h, link, note, patch, warning } from "./dom.js";
import { entry, recordHeadings } from "./entry.js";
import { NO_SEVERITY, UNCERTAIN } from "./filters.js";
import { count, number, ranges, sentence, sum } from "./format.js";
import { rowSize } from "./rowreads.js";
import { topicFilter } from "./rows.js";
import { PartitionSearch } from "./searchreads.js";

const READS = 4; // at once; a browser has six connections to a server
// The search pauses once the page holds this much.
const MAX_MATCHES = 200;
const MAX_BYTES = 16 << 20;
const DRAW_MS = 200;
const MAX_RANGES = 20;

function named(partitions) {
  const runs = ranges(partitions.map((p) => p.source.partition)).split(", ");
  return `Partition${partitions.length > 1 ? "s" : ""} ${runs.slice(0, MAX_RANGES).join(", ")}${runs.length > MAX_RANGES ? " and others" : ""}`;
}

// Returns a sentence for each kind of record that was not searched in full.
function omissions(partitions) {
  const failed = Map.groupBy(partitions.filter((p) => p.error), (p) => p.error.body?.code);
  const reasons = new Set(partitions.flatMap((p) => [...p.omissions]));
  const undecoded = Map.groupBy(partitions.filter((p) => p.undecoded), (p) => p.reason);
  return [
    ...[...failed.values()].map((some) => `${named(some)} failed: ${some[0].error.message}`),
    ...[...reasons].map((reason) => `${named(partitions.filter((p) => p.omissions.has(reason)))}: ${reason}`),
    ...[...undecoded].map(([reason, some]) => `${named(some)}: searched only the raw bytes of ${count(sum(some, (p) => p.undecoded), "record")}. For the first, ${reason}`),
  ].map(sentence);
}

class TopicSearch {
  status = h("div", { class: "region", role: "status" });
  action = button("Stop", () => (this.#running ? this.#running.close() : this.run()));
  #running = null;
  #matches = 0;
  #bytes = 0;

  constructor(page, list, sources) {
    this.page = page;
    this.list = Object.assign(list, { params: {}, describe: () => "in the order found" });
    this.partitions = sources.map((source) => new PartitionSearch(source, page.params));
  }

  get #full() {
    return this.list.entries.length >= MAX_MATCHES || this.#bytes >= MAX_BYTES;
  }

  // Starts or continues the search, and retries the partitions that failed.
  async run() {
    if (this.#full) {
      this.list.add([], 0);
      this.#bytes = 0;
    }
    const waiting = this.partitions.filter((p) => !p.done).reverse();
    for (const p of waiting) p.error = null;
    const running = (this.#running = this.page.child()), timer = setInterval(() => this.#draw(), DRAW_MS);
    this.#draw();
    await Promise.all(Array.from({ length: READS }, async () => {
      while (waiting.length && !running.closed) await this.#search(waiting.pop(), running);
    }));
    clearInterval(timer);
    this.#running = null;
    this.#draw();
  }

  async #search(partition, running) {
    try {
      while (!partition.done && !running.closed) {
        const rows = await partition.step(running.api);
        if (rows.length) this.list.append(rows.map((row) => entry(this.page, row, partition.source)));
        this.#matches += rows.length;
        this.#bytes += sum(rows, rowSize);
        if (this.#full) running.close();
      }
    } catch (error) {
      if (running.closed) return;
      partition.error = error;
      if (error.body?.status !== 401) return;
      running.close();
      this.page.signIn(401);
    }
  }

  // Returns the headline, and the text of the button if there is anything left to do.
  #state(complete) {
    if (this.#running) return ["Searching…", "Stop"];
    if (this.partitions.some((p) => !p.done && !p.error)) return this.#full ? ["Paused, because this page is full.", "Next matches"] : ["Stopped.", "Continue"];
    if (complete) return ["Searched the whole topic."];
    return ["The search is incomplete.", this.partitions.some((p) => p.error) && "Retry failed partitions"];
  }

  #draw() {
    const { partitions } = this, warnings = omissions(partitions), [headline, action] = this.#state(!warnings.length);
    const earlier = this.#matches - this.list.entries.length;
    this.action.hidden = !action;
    patch(this.action, action);
    patch(this.status, h("progress", { max: partitions.length, value: sum(partitions, (p) => p.fraction), "aria-label": "Search progress" }),
      h("p", {}, h("strong", {}, headline), ` ${number(this.#matches)} of ${count(sum(partitions, (p) => p.rows), "record")} matched`,
        earlier > 0 && ` (${number(earlier)} on earlier pages)`, `. Finished ${number(partitions.filter((p) => p.done).length)} of ${count(partitions.length, "partition")}.`),
      warnings.map((text) => warning(text)), partitions.some((p) => p.noSeverity) && note(NO_SEVERITY), partitions.some((p) => p.uncertain) && note(UNCERTAIN));
  }
}

export function topicSearch(page, list, sources) {
  const search = new TopicSearch(page, list, sources), { name } = page.params;
  search.run();
  return card(null, h("div", { class: "toolbar sticky" }, topicFilter(page),
    h("div", { class: "buttons" }, search.action, link("Back to the records", "topic", { name }, "button"))),
  h("div", { class: "state search" }, search.status), recordHeadings(), search.list.element);
}
