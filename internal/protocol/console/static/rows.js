// The row browser: pages, the live tail, the filter and downloads.
import { button, card, field, filterField, form, h, link, note, patch, warning, withQuery } from "./dom.js";
import { bytes, contains, count, number, position, sentence, timestamp } from "./format.js";
import { describe } from "./payload.js";
import { PAGE, positionOrTime, precedes, readPage, readRange, rowsPath } from "./rowreads.js";

const LINE = 300; // characters, more than fit the widest layout
const TAIL_ROWS = 200;
const TAIL_BYTES = 32 << 20;
const PLACES = ["from", "after", "before", "since", "tail"];
const READ_ERRORS = {
  "forked": "a failover replaced the rows at this position; select Newest or Older to continue",
  "no-such-stream": "no rows of this stream were found; check its name, or select Live tail to wait for the first",
};

// Returns a row's position, its element, and the text that the filter searches.
function entry(page, row) {
  const { label, text, expand } = describe(row);
  const { stream, ts, txn = row.txn_base64 } = row, pos = position(row);
  const summary = h("summary", {}, h("span", { class: "position" }, pos), h("time", { class: "muted" }, timestamp(ts)),
    h("span", { class: "line" }, label, text.slice(0, LINE), text.length > LINE && "…"));
  const element = h("details", { class: "row" }, summary);
  const facts = () => note(ts, txn && [" · txn ", h("bdi", {}, txn)], !page.limited && [" · ", link("Explain", "explain", { stream, pos })]);
  element.addEventListener("toggle", () => element.append(h("div", { class: "payload" }, expand()), facts()), { once: true });
  return { pos, token: row.token, element, searched: [pos, timestamp(ts), txn, label?.textContent, text, summary.lastChild.textContent].join(" ") };
}

// RowList shows the loaded rows, newest first, that match the filter.
export class RowList {
  entries = [];
  element = h("div");
  caption = h("div", { class: "loaded muted", role: "status" });

  constructor(params) {
    this.params = params;
    this.element.addEventListener("keydown", (event) => {
      const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
      if (!step || event.target.tagName !== "SUMMARY") return;
      const shown = [...this.element.querySelectorAll(".row:not([hidden]) > summary")];
      shown[shown.indexOf(event.target) + step]?.focus();
      event.preventDefault();
    });
  }

  // Adds newer rows, and drops the oldest beyond a limit. The others stay expanded and focused.
  add(entries, limit) {
    this.element.prepend(...entries.map((e) => e.element).reverse());
    this.entries.push(...entries);
    for (const old of this.entries.splice(0, this.entries.length - limit)) old.element.remove();
    this.filter();
  }

  // Removes rows that were deleted after they were loaded. Their entries remain, so that paging continues from the same place.
  deleteBefore(pos) {
    const deleted = this.live.filter((e) => precedes(e.pos, pos));
    for (const e of deleted) {
      e.deleted = true;
      e.element.remove();
    }
    if (deleted.length) this.filter();
  }

  get live() {
    return this.entries.filter((e) => !e.deleted);
  }

  filter() {
    const { live: entries, params: { filter } } = this, deleted = this.entries.length - entries.length;
    for (const e of entries) e.element.hidden = Boolean(filter) && !contains(e.searched, filter);
    const matches = filter ? `${number(entries.filter((e) => !e.element.hidden).length)} of ` : "";
    patch(this.caption, entries.length > 0 && `${matches}${count(entries.length, "row")}, ${entries[0].pos} to ${entries.at(-1).pos}, newest first`,
      deleted > 0 && warning(`${count(deleted, "row")} of this page ${deleted === 1 ? "has" : "have"} been deleted.`));
  }
}

function follow(page, list) {
  let start = { tail: PAGE }, timer, queue = [], queued = 0, skipped = false;
  const size = (row) => (row.payload ?? row.payload_base64 ?? "").length;
  // Rows are drawn in batches, so that a fast stream does not freeze the tab.
  const draw = () => {
    if (!page.closed) list.add(queue.map((row) => entry(page, row)), skipped ? queue.length : TAIL_ROWS); // never show a gap
    [queue, queued, skipped, timer] = [[], 0, false, null];
  };
  list.add([], 0);
  return page.once(async () => {
    for await (const row of page.api.lines(rowsPath(page.params.name), { ...start, follow: true })) {
      start = { after: row.token };
      queue.push(row);
      queued += size(row);
      while (queue.length > 1 && (queue.length > TAIL_ROWS || queued > TAIL_BYTES)) {
        queued -= size(queue.shift());
        skipped = true;
      }
      timer ??= setTimeout(draw, 200);
    }
  }, note(`Waiting for new rows. Keeps the latest ${TAIL_ROWS}.`));
}

function save(name, blob) {
  const href = URL.createObjectURL(blob);
  h("a", { href, download: `${name.replace(/[^\w.-]+/g, "_")}.ndjson` }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

function downloader(page, list) {
  const outcome = h("p", { role: "status" });
  let running;
  const cancel = button("Cancel", () => running.close());
  const run = async (values) => {
    running?.close();
    const attempt = (running = page.child());
    const report = (...text) => attempt === running && patch(outcome, text);
    const range = { ...positionOrTime(values.first, "from", "since"), ...positionOrTime(values.last, "to", "until") };
    try {
      cancel.hidden = false;
      report("Downloading…");
      const { rows, blob } = await readRange(attempt.api, page.params.name, range, (n) => report(`Downloading… ${count(n, "row")}`));
      if (rows) save(page.params.name, blob);
      report(rows ? `Downloaded ${count(rows, "row")}, ${bytes(blob.size)}.` : "The range has no rows.");
    } catch (error) {
      report(h("span", { class: "error" }, attempt.closed ? "Cancelled." : sentence(`The download failed: ${error.message}`), " No file was saved."));
    }
    cancel.hidden = attempt === running;
  };
  cancel.hidden = true;
  const fields = form(run, field("From position or time", { name: "first", placeholder: "The first row" }),
    field("To position, or until time", { name: "last", placeholder: "The last row" }), h("button", {}, "Download NDJSON"), cancel);
  const element = h("details", { class: "fold" }, h("summary", {}, "Download a range"), fields, outcome);
  element.firstChild.addEventListener("click", () => {
    if (!element.open) [fields.first.value, fields.last.value] = [list.live[0]?.pos ?? "", list.live.at(-1)?.pos ?? ""];
  });
  return element;
}

export function rowBrowser(page, list) {
  const { params } = page;
  const state = h("div", { class: "region", role: "status" });
  let request, next;

  const remember = (place) => {
    for (const key of PLACES) params[key] = place[key];
    const hash = withQuery("#stream", params);
    if (hash !== location.hash) history.pushState(null, "", hash);
  };
  const showTop = () => element.getBoundingClientRect().top < 0 && element.scrollIntoView();
  const load = async (api, place, arrive) => {
    const found = await readPage(api, params.name, place, (row) => entry(page, row)).catch((error) => {
      error.message = READ_ERRORS[error.body?.code] ?? error.message;
      if (!api.signal.aborted) showTop();
      throw error;
    });
    const { rows, gaps, partial } = found;
    // A step past either end keeps the page, so that the next step still starts from its rows.
    const stays = !rows.length && list.entries.length > 0 && (place.before || place.after);
    if (!stays) {
      list.add(rows, rows.length);
      next = found.next;
      arrive(place);
    }
    // The requested row is the page's oldest, so it is at the bottom. Warnings are at the top, and take priority.
    const wanted = place.since || (place.from !== "start" && place.from);
    const target = wanted && !gaps.length && rows[0]?.element;
    if (target) target.classList.add("target");
    if (target && !partial) target.scrollIntoView({ block: "nearest" });
    else showTop();
    return [gaps.map((gap) => warning(sentence(gap))),
      partial && warning("The stream's writer was not reached, so rows that are not uploaded yet may be missing."),
      !rows.length && note(place.before ? "No older rows." : place.after ? "No newer rows." : wanted ? `No rows at or after ${wanted}.` : "No rows.")];
  };
  const open = (place, arrive = remember) => {
    request?.close();
    const { api } = (request = page.child());
    live.ariaPressed = Boolean(place.tail);
    if (place.tail) {
      next = null;
      arrive(place);
    }
    state.replaceChildren(place.tail ? follow(request, list) : request.once(() => load(api, place, arrive)));
  };
  const step = (text, place) => button(text, () => open(list.entries.length ? place() : {}));
  const live = button("Live tail", () => open({ tail: live.ariaPressed === "true" ? null : "true" }));

  const element = card(null,
    h("div", { class: "toolbar sticky" },
      filterField("Filter the loaded rows", page, "stream", () => list.filter()),
      form(({ place }) => open(positionOrTime(place, "from", "since")),
        field("Go to a position or time", { name: "place", value: params.since, placeholder: "1.200, 10m or 2026-01-02 15:04" }), h("button", {}, "Go")),
      h("div", { class: "buttons" }, live, button("Newest", () => open({})),
        step("Newer", () => ({ after: next ?? list.entries.at(-1).token })),
        step("Older", () => ({ before: list.entries[0].pos })), button("Oldest", () => open({ from: "start" })))),
    downloader(page, list), h("div", { class: "state" }, list.caption, state), list.element);
  open({ ...params }, () => {});
  return element;
}
