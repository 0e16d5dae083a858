// The row browser: pages, the live tail, the filter and downloads.
import { button, card, field, filterField, form, h, navigate, note, patch, warning, withQuery } from "./dom.js";
import { entry, recordHeadings } from "./entry.js";
import { describeFilter, MAX_SEARCH, NO_SEVERITY, serverFilter, severityField, streamFilter, UNCERTAIN, whereField } from "./filters.js";
import { bytes, contains, count, number, position, sentence } from "./format.js";
import { findMissing, isReversed, missingRows, PAGE, placeOf, precedes, readPage, readRange, rowSize, rowsPath } from "./rowreads.js";

const TAIL_ROWS = 200;
const TAIL_BYTES = 32 << 20;
const PLACES = ["from", "after", "before", "since", "offset", "tail"];
const READ_ERRORS = {
  "forked": "a failover replaced the rows at this position; select Newest or Older to continue",
  "no-such-stream": "no rows of this stream were found; check its name, or select Live tail to wait for the first",
};

const OPEN_TRANSACTION = "The read stopped at an open Kafka transaction. Later records appear once it commits or aborts.";

const endOf = (s) => position(s.unpublished ?? s.last);
const erasedIn = (s) => s?.details.erased_rows ?? 0;

// Returns what a reader must know about a result of readPage.
export const readWarnings = ({ gaps, open }) => [...gaps.map(sentence), open && OPEN_TRANSACTION].filter(Boolean);

// RowList shows the loaded rows, newest first, that match the filter.
export class RowList {
  entries = [];
  element = h("div");
  caption = h("div", { class: "loaded muted", role: "status" });

  // If set, reload repeats the read of an empty page. It returns false if that must wait.
  reload = null;
  #streams = null; // of the latest sync, by name
  #atLoad = null; // the same, when the rows were loaded
  #retriedAt = ""; // the streams' ends at the latest reload

  // records selects Kafka's terms.
  constructor(params, records) {
    Object.assign(this, { params, records, noun: records ? "record" : "row" });
    this.element.addEventListener("keydown", (event) => {
      const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
      if (!step || !event.target.matches(".row > summary")) return;
      const shown = [...this.element.querySelectorAll(".row:not([hidden]) > summary")];
      shown[shown.indexOf(event.target) + step]?.focus();
      event.preventDefault();
    });
  }

  // Adds newer rows, and drops the oldest beyond a limit. The others stay expanded and focused.
  add(entries, limit) {
    this.#atLoad = this.#streams;
    this.#noteErasures(entries);
    this.element.prepend(...entries.map((e) => e.element).reverse());
    this.entries.push(...entries);
    for (const old of this.entries.splice(0, this.entries.length - limit)) old.element.remove();
    this.filter();
  }

  // Adds rows at the bottom.
  append(entries) {
    this.#noteErasures(entries);
    this.element.append(...entries.map((e) => e.element));
    this.entries.push(...entries);
    this.filter();
  }

  describe(entries) {
    const [first, last] = [entries[0], entries.at(-1)];
    if (!this.records || first.offset === undefined || last.offset === undefined) return `${first.pos} to ${last.pos}, newest first`;
    const unused = Number(BigInt(last.offset) - BigInt(first.offset)) + 1 - entries.length;
    return `offsets ${first.offset} to ${last.offset}, newest first${unused > 0 ? `; ${count(unused, "offset")} compacted, aborted or skipped` : ""}`;
  }

  #noteErasures(entries) {
    for (const e of entries) e.erasedBefore = erasedIn(this.#streams?.get(e.stream));
  }

  // The entries of deleted rows remain, so that paging continues from the same place.
  #remove(entries) {
    for (const e of entries) {
      e.deleted = true;
      e.element.remove();
    }
  }

  // A listing only counts a stream's erased rows, so the page's rows are read again when that count changes.
  async #removeErased(api, s, previous) {
    const unchecked = this.live.filter((e) => e.stream === s.stream && e.erasedBefore !== erasedIn(s) && !precedes(position(s.last), e.pos));
    const missing = new Set(await findMissing(api, s.stream, unchecked.map((e) => e.pos)));
    this.#remove(unchecked.filter((e) => missing.has(e.pos)));
    // The next sync checks them once more, because another server can learn of an erasure later.
    for (const e of unchecked) e.erasedBefore = erasedIn(previous);
  }

  // Compares the page with a new listing of its streams.
  async sync(api, streams) {
    const listed = new Map(streams.map((s) => [s.stream, s]));
    // A row can be newer than the listing, so only a stream that was listed before counts as removed.
    const isDeleted = ({ stream, pos }) => (listed.has(stream) ? precedes(pos, position(listed.get(stream).live_from)) : this.#streams?.has(stream));
    this.#remove(this.live.filter(isDeleted));
    const previous = this.#streams;
    this.#streams = listed;
    this.#atLoad ??= listed;
    const ends = streams.map(endOf).join();
    if (!this.entries.length && ends !== this.#retriedAt && this.reload?.()) this.#retriedAt = ends;
    this.filter();
    for (const s of streams.filter(erasedIn)) {
      await this.#removeErased(api, s, previous?.get(s.stream));
      this.filter();
    }
  }

  get #hasGrown() {
    if (!this.reload || !this.#streams || !this.entries.length || this.params.tail) return false;
    const hasMoved = (s) => !this.#atLoad.has(s.stream) || precedes(endOf(this.#atLoad.get(s.stream)), endOf(s));
    const isShown = (s) => this.entries.some((e) => e.stream === s.stream && !precedes(e.pos, endOf(s)));
    return [...this.#streams.values()].some((s) => !s.deleted && hasMoved(s) && !isShown(s));
  }

  get live() {
    return this.entries.filter((e) => !e.deleted);
  }

  filter() {
    const { live: entries, params: { filter } } = this, deleted = this.entries.length - entries.length;
    for (const e of entries) e.element.hidden = Boolean(filter) && !contains(e.searched, filter);
    this.element.parentElement?.style.setProperty("--offset", `${entries.reduce((most, e) => Math.max(most, `${e.offset ?? ""}`.length), 6)}ch`);
    const matches = filter ? `${number(entries.filter((e) => !e.element.hidden).length)} of ` : "";
    patch(this.caption, entries.length > 0 && `${matches}${count(entries.length, this.noun)}${this.records ? "" : describeFilter(this.params)}, ${this.describe(entries)}`,
      deleted > 0 && warning(`${count(deleted, this.noun)} of this page ${deleted === 1 ? "has" : "have"} been deleted.`),
      this.#hasGrown && note(`New ${this.noun}s have arrived. Select Newest to see them.`));
  }
}

// Typing filters the loaded records of a list, if there is one. Submitting searches the whole topic.
export function topicFilter(page, list) {
  const { name, search, where, severity } = page.params;
  const input = list ? filterField("Filter the loaded records", page, "topic", () => list.filter()) : field("Keys, values and headers", { name: "filter", type: "search", value: search });
  input.className = "filter";
  input.lastChild.maxLength = MAX_SEARCH;
  const submit = (values) => (values.filter || values.where || values.severity || !list ? navigate("topic", { name, search: values.filter, where: values.where, severity: values.severity }) : input.lastChild.focus());
  return form(submit, input, whereField(where), severityField(severity, severity ? "" : "for-logs"), h("button", {}, "Search topic"));
}

function follow(page, list, source) {
  let start = { tail: PAGE }, timer, queue = [], queued = 0, skipped = false;
  // Rows are drawn in batches, so that a fast stream does not freeze the tab.
  const draw = () => {
    if (!page.closed) list.add(queue.map((row) => entry(page, row, source)), skipped ? queue.length : TAIL_ROWS); // never show a gap
    [queue, queued, skipped, timer] = [[], 0, false, null];
  };
  list.add([], 0);
  const waiting = note(`Waiting for new ${list.noun}s${describeFilter(source.filter)}. Keeps the latest ${TAIL_ROWS}.`,
    /\/[^/]+\/\d+$/.test(source.stream) && " An open Kafka transaction holds back later records.", source.filter.severity && ` ${NO_SEVERITY}`, source.filter.where && ` ${UNCERTAIN}`);
  return page.once(async () => {
    for await (const row of page.api.records(rowsPath(source.stream), { ...start, ...source.filter, follow: true })) {
      start = { after: row.position ?? row.token };
      if (row.position) continue; // the filter has omitted the rows up to here
      queue.push(row);
      queued += rowSize(row);
      while (queue.length > 1 && (queue.length > TAIL_ROWS || queued > TAIL_BYTES)) {
        queued -= rowSize(queue.shift());
        skipped = true;
      }
      timer ??= setTimeout(draw, 200);
    }
  }, waiting);
}

// Keeps every visible character beyond ASCII.
const fileName = (stream) => `${stream.replace(/(?:[^\w.\-\P{ASCII}]|[\p{C}\p{Z}])+/gu, "_")}.ndjson`;

function save(stream, blob) {
  const href = URL.createObjectURL(blob);
  h("a", { href, download: fileName(stream) }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

function downloader(page, list, stream) {
  const { noun, records } = list, unit = records ? "offset" : "position";
  const outcome = h("p", { role: "status" });
  let running;
  const cancel = button("Cancel", () => running.close());
  const run = async (values) => {
    running?.close();
    const attempt = (running = page.child());
    const report = (...text) => attempt === running && patch(outcome, text);
    const range = {
      ...placeOf(values.first, { position: "from", time: "since", offset: records && "from_offset" }),
      ...placeOf(values.last, { position: "to", time: "until", offset: records && "lastOffset" }),
    };
    if (isReversed(range)) {
      cancel.hidden = true;
      report(h("span", { class: "error" }, `The range starts at ${values.first.trim()}, after its end at ${values.last.trim()}. Swap the two values.`));
      return;
    }
    try {
      cancel.hidden = false;
      report("Downloading…");
      const { rows, open, blob } = await readRange(attempt.api, stream, range, (n) => report(`Downloading… ${count(n, noun)}`));
      if (rows) save(stream, blob);
      report(rows ? `Downloaded ${count(rows, noun)}, ${bytes(blob.size)}.` : `The range has no ${noun}s.`, open && h("span", { class: "warning" }, ` ${OPEN_TRANSACTION}`));
    } catch (error) {
      report(h("span", { class: "error" }, attempt.closed ? "Cancelled." : sentence(`The download failed: ${missingRows(error, records)}`), " No file was saved."));
    }
    cancel.hidden = attempt === running;
  };
  cancel.hidden = true;
  const fields = form(run, field(`From ${unit} or time`, { name: "first", placeholder: `The first ${noun}` }),
    field(`To ${unit}, or until time`, { name: "last", placeholder: `The last ${noun}` }), h("button", {}, "Download NDJSON"), cancel);
  const element = h("details", { class: "fold" }, h("summary", {}, "Download a range"), fields, outcome);
  element.firstChild.addEventListener("click", () => {
    const placeText = (e) => (records ? e?.offset : null) ?? e?.pos ?? "";
    if (!element.open) [fields.first.value, fields.last.value] = [placeText(list.live[0]), placeText(list.live.at(-1))];
  });
  return element;
}

// picker is a further control for the toolbar.
export function rowBrowser(page, list, source, picker) {
  const { params } = page, { noun, records } = list, view = records ? "topic" : "stream";
  const state = h("div", { class: "region", role: "status" });
  let request, next, reading;

  const remember = (place) => {
    for (const key of PLACES) params[key] = place[key];
    const hash = withQuery(`#${view}`, params);
    if (hash !== location.hash) history.pushState(null, "", hash);
  };
  const showTop = () => element.getBoundingClientRect().top < 0 && element.scrollIntoView();
  const filtered = () => ({ ...source, filter: records ? {} : serverFilter(params) });
  const load = async (api, place, arrive) => {
    const found = await readPage(api, filtered(), place, (row) => entry(page, row, source)).catch((error) => {
      error.message = READ_ERRORS[error.body?.code] ?? error.message;
      if (!api.signal.aborted) showTop();
      throw error;
    });
    const { rows, gaps } = found, warnings = readWarnings(found);
    // A step past either end keeps the page, so that the next step still starts from its rows.
    const stays = !rows.length && list.entries.length > 0 && (place.before || place.after);
    if (!stays) {
      list.add(rows, rows.length);
      next = found.next;
      arrive(place);
    }
    // The requested row is the page's oldest, so it is at the bottom. Warnings are at the top, and take priority.
    const wanted = place.since || (place.offset && `offset ${place.offset}`) || (place.from && place.from !== "start" && `position ${place.from}`);
    const target = wanted && !gaps.length && rows[0]?.element;
    if (target) target.classList.add("target");
    if (target && place.offset && rows[0].offset > BigInt(place.offset)) {
      warnings.push(`Offset ${place.offset} was deleted, compacted, aborted or skipped. The next record has offset ${rows[0].offset}.`);
    }
    if (target && !warnings.length) target.scrollIntoView({ block: "nearest" });
    else showTop();
    const sought = `${noun}s${describeFilter(filtered().filter)}`;
    return [warnings.map((text) => warning(text)),
      !rows.length && note(place.before ? `No older ${sought}.` : place.after ? `No newer ${sought}.` : wanted ? `No ${sought} at or after ${wanted}.` : `No ${sought}.`),
      found.noSeverity && note(NO_SEVERITY), found.uncertain && note(UNCERTAIN)];
  };
  const open = (place, arrive = remember) => {
    request?.close();
    const { api } = (request = page.child());
    live.ariaPressed = Boolean(place.tail);
    if (place.tail) {
      next = null;
      arrive(place);
    }
    reading = api;
    state.replaceChildren(place.tail ? follow(request, list, filtered()) : request.once(() => load(api, place, arrive).finally(() => reading === api && (reading = null))));
  };
  // A filter on the server can read the whole stream, so only the user repeats it.
  list.reload = () => {
    if (reading || describeFilter(filtered().filter)) return false;
    open({ ...params }, () => {});
    return true;
  };
  // A new filter keeps a live tail or a start time, and otherwise shows the newest matches.
  const reload = () => {
    const place = { tail: params.tail, since: params.since };
    list.add([], 0);
    remember(place);
    open(place);
  };
  const step = (text, place) => button(text, () => open(list.entries.length ? place() : {}));
  const live = button("Live tail", () => open({ tail: live.ariaPressed === "true" ? null : "true" }));
  const go = ({ place }) => {
    const wanted = placeOf(place, { position: "from", time: "since", offset: records && "offset" }), partition = picker?.elements?.partition.value;
    if (picker && partition !== params.partition) location.hash = withQuery(view, { name: params.name, partition, ...wanted });
    else open(wanted);
  };

  const element = card(null,
    h("div", { class: "toolbar sticky" }, picker,
      form(go, field(`Go to ${records ? "an offset" : "a position"} or time`,
        { name: "place", value: params.since ?? params.offset, placeholder: `${records ? "42" : "1.200"}, 10m or 2026-01-02 15:04` }), h("button", {}, "Go")),
      records ? topicFilter(page, list) : streamFilter(page, list, reload),
      h("div", { class: "buttons" }, live, button("Newest", () => open({})),
        step("Newer", () => ({ after: next ?? list.entries.at(-1).token })),
        step("Older", () => ({ before: list.entries[0].pos })), button("Oldest", () => open({ from: "start" })))),
    downloader(page, list, source.stream), h("div", { class: "state" }, list.caption, state), records && recordHeadings(), list.element);
  open({ ...params }, () => {});
  return element;
}
