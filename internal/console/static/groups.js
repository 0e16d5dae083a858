// The list of Kafka consumer groups, and the page of one.
import { badge, code, h, heading, link, tabs, tile, tiles } from "./dom.js";
import { count, number, ranges, sum, timestamp } from "./format.js";
import { addTotals, ageText, groupLags, groupLink, lagCharts, lagText, topicLink } from "./lag.js";
import { Listing } from "./listing.js";
import { Section } from "./page.js";

const SHOWN_TOPICS = 3; // of a group in the list

const stateBadge = (state) => badge(state, state === "Stable" ? "good" : state === "Empty" ? "" : "warn");
const text = (value) => (value ? h("span", { class: "name" }, value) : "–");
export const lastCommit = (lag) => (lag.partitions.some((p) => p.offset >= 0) ? timestamp(lag.updated).slice(0, 19) : "never");

export function groups(page) {
  let lags; // by group; they take longer to load than the names
  const topicsOf = (g) => (lags?.get(g.group) ?? []).map((l) => l.topic);
  const totalOf = (g) => lags?.has(g.group) ? addTotals(lags.get(g.group).map((l) => l.total)) : null;
  const list = new Listing(page, "groups", {
    label: "Filter by group, state or topic", text: (g) => [g.group, g.state, ...topicsOf(g)].join(" "), lag: (g) => totalOf(g)?.records,
    headings: ["Group", "State", "Topics", ">Members", ">Lag", ">Time lag"],
    cells: (g) => {
      const topics = topicsOf(g), total = totalOf(g), absent = lags ? "–" : "…";
      const links = topics.slice(0, SHOWN_TOPICS).map((name, i) => [i > 0 && ", ", topicLink(name)]);
      return [groupLink(g.group), stateBadge(g.state), total ? [links, topics.length > SHOWN_TOPICS && ` and ${number(topics.length - SHOWN_TOPICS)} more`] : absent,
        number(g.members), total ? lagText(total) : absent, total ? ageText(total) : absent];
    },
    empty: "No consumer groups. A group appears when a Kafka consumer joins it or commits an offset.",
  });
  return [h("h1", {}, "Consumer groups"), page.pollSlowly(async () => {
    const all = await page.api.groups("v1/groups/list");
    list.show(all);
    const found = await groupLags(page.api), total = addTotals(found.map((l) => l.total));
    lags = Map.groupBy(found, (l) => l.group);
    list.show();
    return all.length > 0 && tiles(tile("Groups", number(all.length), `${number(all.filter((g) => !g.members).length)} without members`),
      tile("Members", number(sum(all, (g) => g.members)), "In all groups"), lagTiles(total, "In all groups"));
  }), list.element];
}

const lagTiles = (total, scope) => [
  tile("Lag", lagText(total, "record"), total.unknown ? "Some partitions could not be measured" : scope),
  tile("Time lag", ageText(total), "Age of the oldest unread record"),
];

// Joins a group's offsets with its members' assignments.
function partitionsOf(lags, members) {
  const owners = new Map(members.flatMap((m) => Object.entries(m.partitions ?? {}).flatMap(([topic, all]) => all.map((index) => [`${topic}/${index}`, m]))));
  return lags.flatMap(({ topic, partitions }) => partitions.map((p) => ({ ...p, topic, member: owners.get(`${topic}/${p.partition}`) })));
}

const partitionColumns = {
  label: "Filter by topic/partition or client", text: (p) => [`${p.topic}/${p.partition}`, p.member?.client, p.member?.id, p.member?.host].join(" "), lag: (p) => p.lag,
  headings: ["Topic", ">Partition", "Assigned to", ">Committed offset", ">End offset", ">Lag", ">Time lag"],
  cells: (p) => {
    const at = { name: p.topic, partition: p.partition }, lag = { records: p.lag, seconds: p.lag_seconds, estimated: p.estimated, unknown: p.lag === undefined };
    return [topicLink(p.topic), link(`${p.partition}`, "topic", at), p.member ? [text(p.member.client || p.member.id), " ", h("span", { class: "muted" }, p.member.host)] : "–",
      p.offset < 0 ? "none" : link(`${p.offset}`, "topic", { ...at, offset: p.offset }), `${p.end ?? "–"}`, lagText(lag), ageText(lag)];
  },
  empty: "The group has no offsets and no assigned partitions.", footnote: "Select a committed offset to see the next record that the group will read.",
};

const memberColumns = {
  label: "Filter by client, host or topic", text: (m) => [m.id, m.instance, m.client, m.host, ...Object.keys(m.partitions ?? {})].join(" "),
  headings: ["Client ID", "Member ID", "Host", "Assignment"],
  cells: (m) => {
    const assigned = Object.entries(m.partitions ?? {}).map(([topic, all]) => h("div", {}, topicLink(topic), ` ${ranges(all.toSorted((a, b) => a - b))}`));
    return [text(m.client), [text(m.id), m.instance && h("div", { class: "muted" }, "Instance ", text(m.instance))], m.host || "–", assigned.length ? h("div", { class: "short" }, assigned) : "–"];
  },
  empty: "The group has no members. Its offsets are kept.",
};

const topicColumns = {
  label: "Filter by topic", text: (l) => l.topic, lag: (l) => l.total.records,
  headings: ["Topic", ">Partitions", ">Lag", ">Time lag", ">Last commit (UTC)"],
  cells: (l) => [topicLink(l.topic), number(l.partitions.length), lagText(l.total), ageText(l.total), lastCommit(l)],
  empty: partitionColumns.empty,
};

export function group(page) {
  const { name, tab } = page.params;
  if (!name) return groups(page);
  const list = new Listing(page, "group", tab === "members" ? memberColumns : tab === "topics" ? topicColumns : partitionColumns);
  const body = new Section(page);
  return [heading("Consumer groups", "groups", name), page.pollSlowly(async () => {
    const [g, lags] = await body.dependOn(Promise.all([page.api.json("v1/group", { name }), groupLags(page.api, { group: name })]));
    const members = g.member_details ?? [], partitions = partitionsOf(lags, members);
    list.show(tab === "members" ? members : tab === "topics" ? lags : partitions);
    body.show(name, (part) => [tabs("group", page.params, ["Partitions", "Topics", "Members"]), !tab && lagCharts(part, { group: name }), list.element]);
    return tiles(tile("State", g.state.replace(/\B[A-Z]/g, (c) => ` ${c.toLowerCase()}`), g.coordinator ? ["Coordinator ", code(g.coordinator)] : "No coordinator"),
      tile("Members", number(g.members), g.members > 0 ? [`Protocol ${g.protocol}`, g.assignor && `, assignor ${g.assignor}`] : "No consumer is connected"),
      lagTiles(addTotals(lags.map((l) => l.total)), `In ${count(partitions.length, "partition")} of ${count(lags.length, "topic")}`));
  }), body.element];
}
