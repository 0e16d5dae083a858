import { card, code, h, table } from "./dom.js";
import { relative } from "./format.js";

// Shows entries of GET /v1/activity. now is the catalog's time.
export function activity(title, entries, now) {
  const rows = entries.toSorted((a, b) => Date.parse(b.time) - Date.parse(a.time)).map(({ time, auditor, text }) =>
    [h("time", { title: time }, relative(time, now)), h("span", { title: auditor }, code(auditor.slice(0, 8))), h("div", { class: "prose" }, text)]);
  return card(title, h("div", { class: "short" }, table(["When", "Auditor", "Work"], rows, "No auditor has reported any.")));
}

let lastWork = { compactions: [], deletes: [] };

// During an upgrade, a balancer can choose a server that lacks the route. The previous response is then used.
export async function recentWork(api) {
  try {
    lastWork = await api.json("v1/activity");
  } catch (error) {
    if (error.body?.status !== 404) throw error;
  }
  return lastWork;
}
