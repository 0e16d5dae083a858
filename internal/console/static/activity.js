import { card, code, h, table } from "./dom.js";
import { relative } from "./format.js";

// Shows entries of GET /v1/activity. now is the catalog's time.
export function activity(title, entries, now) {
  const rows = entries.toSorted((a, b) => Date.parse(b.time) - Date.parse(a.time)).map(({ time, auditor, text }) =>
    [h("time", { title: time }, relative(time, now)), h("span", { title: auditor }, code(auditor.slice(0, 8))), h("div", { class: "prose" }, text)]);
  return card(title, h("div", { class: "short" }, table(["When", "Auditor", "Work"], rows, "No auditor has reported any.")));
}
