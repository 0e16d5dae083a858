import { card, code, h, table } from "./dom.js";
import { relative } from "./format.js";

const NEWEST = 4;

// Shows entries of GET /v1/activity. now is the catalog's time.
export function activity(title, entries, now) {
  const rows = entries.toSorted((a, b) => Date.parse(b.time) - Date.parse(a.time)).map(({ time, auditor, text }) =>
    [h("time", { title: time }, relative(time, now)), h("span", { title: auditor }, code(auditor.slice(0, 8))), h("div", { class: "prose" }, text)]);
  const work = (some) => table(["When", "Auditor", "Work"], some, "No auditor has reported any.");
  return card(title, work(rows.slice(0, NEWEST)), rows.length > NEWEST && h("details", { class: "fold" }, h("summary", {}, "Earlier work"), work(rows.slice(NEWEST))));
}
