// One row of a browser. A source is {stream}, and on a topic's page also has its topic and partition.
import { badge, h, link, note } from "./dom.js";
import { count, position, timestamp } from "./format.js";
import { describe } from "./payload.js";

const LINE = 300; // characters, more than fit the widest layout
const MAX_HEADERS = 200;

const brief = ({ label, text }) => [label, text.slice(0, LINE), text.length > LINE && "…"];
const whole = ({ label, expand }) => [label && [label.cloneNode(true), " "], expand()];
const absent = (text, tone) => ({ label: badge(text, tone), text: "", expand: () => [] });

// Describes a key or a part of a header, which is null unless it has one of its two forms.
function part(object, name) {
  const { [name]: payload, [`${name}_base64`]: payload_base64, [`${name}_schema`]: payload_schema } = object;
  return (payload ?? payload_base64) === undefined ? absent("null") : describe({ payload, payload_base64, payload_schema });
}

function recordDetails(key, value, headers, omitted) {
  const lines = headers.map(([name, value]) => h("div", {}, h("bdi", { class: "key" }, whole(name)), ": ", h("bdi", {}, whole(value))));
  const item = (term, ...body) => [h("dt", { class: "muted" }, term), h("dd", { class: "payload" }, body)];
  return h("dl", {}, item("Key", whole(key)),
    headers.length > 0 && item("Headers", lines, omitted > 0 && badge(`${count(omitted, "more header")}; download the row`)), item("Value", whole(value)));
}

export const recordHeadings = () => h("div", { class: "headings muted", "aria-hidden": "true" },
  h("span", { class: "partition" }, "Part."), h("span", { class: "offset" }, "Offset"), h("time", {}, "Timestamp"), h("span", { class: "record-key" }, "Key"), h("span", {}, "Value"));

// Returns a row's place, its element, and the text that the filter searches.
export function entry(page, row, { topic, partition }) {
  const { stream, ts, offset, txn = row.txn_base64 } = row, pos = position(row), time = Date.parse(ts);
  const value = row.payload_null ? absent("null (tombstone)", "warn") : describe(row);
  const key = (Boolean(topic) || offset !== undefined) && part(row, "key"), headerCount = row.headers?.length ?? 0;
  const headers = (row.headers ?? []).slice(0, MAX_HEADERS).map((header) => [part(header, "key"), part(header, "value")]);
  const untimed = key && time === -1, distant = row.kafka_timestamp;
  const summary = h("summary", {},
    topic ? [h("span", { class: "partition muted" }, `${partition}`), h("span", { class: "offset" }, `${offset ?? "–"}`)] : h("span", { class: "position" }, pos),
    h("time", { class: "muted" }, untimed ? "no timestamp" : distant ?? timestamp(ts)), key && h("span", { class: "record-key" }, brief(key)),
    h("span", { class: "line" }, brief(value)), headerCount > 0 && h("span", { class: "header-count muted" }, count(headerCount, "header")));
  const element = h("details", { class: row.log ? "row log" : "row" }, summary);
  const facts = () => {
    const [name, partition] = stream.split("/").slice(-2);
    return note(untimed ? "No timestamp" : distant ? `Timestamp ${distant} (probably not in milliseconds)` : ts, offset !== undefined && [" · ", link(`Partition ${partition}, offset ${offset}`, "topic", { name, partition, offset })],
      topic && ` · position ${pos}`, txn && [" · txn ", h("bdi", {}, txn)], !page.limited && [" · ", link("Explain", "explain", { stream, pos })]);
  };
  const details = () => (key ? recordDetails(key, value, headers, headerCount - headers.length) : h("div", { class: "payload" }, value.expand()));
  element.addEventListener("toggle", () => element.append(details(), facts()), { once: true });
  const searched = [...Array.from(summary.children, (e) => e.textContent), txn, key.text, value.searched ?? value.text, ...headers.map(([k, v]) => `${k.text}: ${v.text}`)].join(" ");
  return { stream, pos, offset, time, token: row.token, element, searched };
}
