// The reads of a topic's search. The server does the matching, for about two seconds per request.
import { isAbsent, precedes, rowsPath } from "./rowreads.js";

const STEP_MATCHES = 50;

const OPEN = "the search stopped at an open Kafka transaction";
const LOST = "lost or corrupt records were skipped";

// PartitionSearch is the state of one partition. A step that fails or is stopped can be repeated.
export class PartitionSearch {
  done = false;
  rows = 0;
  undecoded = 0;
  omissions = new Set(); // why some records were not searched
  #start = null;
  #end = null;
  #last = null;

  constructor(source, { search, where, severity }) {
    Object.assign(this, { source, filter: { contains: search, where, severity, paged: "true" } });
  }

  // An estimate, because offsets have gaps.
  get fraction() {
    if (this.done) return 1;
    if (!this.#end || !this.#last) return 0;
    return this.rows / (this.rows + Math.max(Number(this.#end.offset ?? 0) - Number(this.#last.offset ?? 0), 1));
  }

  // Returns the next matches.
  async step(api) {
    // Most partitions need one request. The others get a fixed end, because they may keep growing.
    if (this.#start) this.#end ??= await this.#findEnd(api);
    if ((this.done = this.#reachedEnd())) return [];
    try {
      const { matches, searched } = await this.#read(api, { ...this.#start, to: this.#end?.last });
      this.rows += searched.rows;
      this.undecoded += searched.undecoded ?? 0;
      this.reason ??= searched.reason;
      [this.done, this.#start, this.#last] = [!searched.more, { after: searched.after }, searched];
      return matches;
    } catch (error) {
      this.#start = this.#skipGap(error, this.#start);
      return [];
    }
  }

  #reachedEnd() {
    if (!this.#end) return false;
    const end = this.#end.last, { from } = this.#start;
    return !end || (from ? precedes(end, from) : !precedes(this.#last.last, end));
  }

  async #findEnd(api) {
    for (let start; ; ) {
      try {
        const { searched } = await this.#read(api, { ...start, tail: 1 });
        return searched.last || !start ? searched : { last: start.from }; // the partition can end with a gap
      } catch (error) {
        start = this.#skipGap(error, start);
      }
    }
  }

  // Returns where to continue after deleted or lost records, and throws any other error.
  #skipGap(error, start) {
    const { from, code } = error.body ?? {};
    if (!from || from === start?.from) throw error;
    if (!["trimmed", "deleted"].includes(code)) this.omissions.add(LOST);
    return { from };
  }

  async #read(api, range) {
    let marker;
    try {
      const params = { ...range, ...this.filter, limit: STEP_MATCHES };
      const matches = await Array.fromAsync(api.records(rowsPath(this.source.stream), params, undefined, (end) => (marker = end)));
      this.noSeverity ||= marker.no_severity;
      this.uncertain ||= marker.uncertain;
      if (marker.open_transaction) this.omissions.add(OPEN);
      return { matches, searched: marker.searched };
    } catch (error) {
      if (!isAbsent(error)) throw error;
      return { matches: [], searched: { rows: 0 } };
    }
  }
}
