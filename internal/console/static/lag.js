// Lag totals, as in GET /v1/lag, and their history.
import { timeChart } from "./chart.js";
import { card, h, link, tile } from "./dom.js";
import { count, duration, number, qualified, sum } from "./format.js";

const KEPT_MS = 30 * 60_000; // as the server's history

export const groupLink = (name) => (name ? link(name, "group", { name }, "name") : h("span", { class: "muted" }, "(empty ID)"));
export const topicLink = (name) => link(name, "topic", { name }, "name");

// A total that lacks partitions is a lower bound.
export function lagText(total, noun) {
  if (total.unknown && !total.records) return "unknown";
  return qualified(noun ? count(total.records, noun) : number(total.records), { partial: total.unknown, estimated: total.estimated });
}

export const ageText = (total) => (total.records && total.seconds ? duration(total.seconds) : "–");

export const addTotals = (totals) => ({
  records: sum(totals, (t) => t.records), seconds: totals.reduce((most, t) => Math.max(most, t.seconds), 0),
  unknown: totals.some((t) => t.unknown), estimated: totals.some((t) => t.estimated),
});

// Returns the progress of each group in each topic.
export const groupLags = (api, filter) => api.groups("v1/groups", { ...filter, estimate: true });

// Returns a function that polls a lag. Its points are the server's history, and then the polls.
function lagPoller(api, filter) {
  let points;
  return async () => {
    let now; // the browser's clock may differ
    const lag = await api.json("v1/lag", filter, (headers) => (now = Date.parse(headers.get("Date")) || Date.now()));
    const since = points?.at(-1)?.time ?? 0;
    const missed = (lag.history ?? []).map((p) => ({ ...p, time: Date.parse(p.time) })).filter((p) => p.time > since && p.time < now);
    points = [...(points ?? []), ...missed, ...(lag.total.unknown ? [] : [{ ...lag.total, time: now }])].filter((p) => now - p.time <= KEPT_MS);
    return { ...lag, points, now };
  };
}

export function totalLagTile(page) {
  const poll = lagPoller(page.api);
  return page.pollSlowly(async () => {
    const lag = await poll();
    return tile("Total lag", lagText(lag.total, "record"),
      [`${lagText(lag.groups)} in `, link("groups", "groups"), `, ${lagText(lag.cursors)} in `, link("cursors", "cursors")],
      timeChart(lag.points, lag.now, "records", number));
  }, tile("Total lag", "–", "Loading…"));
}

export function lagCharts(page, filter) {
  const poll = lagPoller(page.api, filter);
  return page.pollSlowly(async () => {
    const { points, now } = await poll();
    return h("div", { class: "columns" },
      card("Lag in records", timeChart(points, now, "records", number)), card("Time lag", timeChart(points, now, "seconds", duration)));
  }, []);
}
