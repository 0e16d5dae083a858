import { badge, h, multiline } from "./dom.js";
import { bytes, count } from "./format.js";

const MAX_TEXT = 16_384;
const MAX_DECODED = 1 << 20;
const MAX_HEX = 1024;
const FRAME = 5; // bytes: a zero and the schema ID
const FORMATS = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON" };

const [WARN, ERROR] = [13, 17]; // OpenTelemetry's severity numbers
// The time, the severity, the service, and the rest of a line of --format logs.
const LOG_LINE = /^[^ ]+ ("(?:[^"\\]|\\.)*"|[^ ]+) +("(?:[^"\\]|\\.)*"|[^ ]+) ?(.*)/;

const hex = (data) => Array.from(data, (b) => b.toString(16).padStart(2, "0")).join(" ");
const clip = (text) => [multiline(text.slice(0, MAX_TEXT)), text.length > MAX_TEXT && badge("truncated; download the row")];

// A log line in another encoding, or cut within a character, has only a few invalid bytes.
const isMostlyText = (text) => text.replace(/[^\p{Cc}\ufffd]|\s/gu, "").length <= text.length / 5;

function isJSON(text) {
  try {
    return text.length <= MAX_TEXT && typeof JSON.parse(text) === "object";
  } catch {
    return false;
  }
}

// Formats the original tokens, because parsing would round large numbers and drop repeated keys.
function json(text) {
  let depth = 0;
  const gap = () => new Text(`\n${"  ".repeat(Math.min(depth, 20))}`);
  return text.match(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|[^\s{}[\],:]+/g).map((token, i, tokens) => {
    switch (token) {
      case "{": case "[":
        depth++;
        return [token, gap()];
      case "}": case "]":
        depth--;
        return [gap(), token];
      case ",": return [token, gap()];
      case ":": return ": ";
      default: return tokens[i + 1] === ":" ? h("span", { class: "key" }, token) : token;
    }
  });
}

// Describes a key or value that starts with a schema ID. Its bytes are shown even if they are valid UTF-8.
function framed({ id, type, text, error }, start, plain) {
  const dump = () => [hex(start.subarray(0, MAX_HEX)), start.length > MAX_HEX && " … (download the row for the rest)"];
  const raw = () => h("details", { class: "fold" }, h("summary", {}, "Raw bytes"), dump());
  if (error) {
    // Framed JSON is readable without its schema.
    const data = plain.text[0] === "\0" ? plain.text.slice(FRAME) : "", readable = isMostlyText(data.slice(0, MAX_HEX)) && data;
    return {
      label: badge(`schema ${id}`, "warn"), text: readable || dump()[0],
      expand: () => [h("span", { class: "muted" }, `Not decoded: ${error}.`), readable && h("div", {}, clip(readable)), h("div", {}, dump())],
    };
  }
  return { label: badge(`${FORMATS[type]} ${id}`), text, expand: () => [isJSON(text) ? json(text) : clip(text), raw()] };
}

// Describes a row of OTLP logs, which the server has decoded. Its summary is the first record's line.
function logRecords({ text: whole, severity, records = 1, body, attributes, resource }) {
  const text = structuredClone(whole.slice(0, MAX_DECODED));
  const [first, level, service, rest] = text.slice(0, MAX_TEXT).match(LOG_LINE) ?? ["", "-", "-", text];
  const item = (term, value) => value && value !== "{}" && [h("dt", { class: "muted" }, term), h("dd", {}, isJSON(value) ? json(value) : clip(value))];
  const label = h("span", {}, badge(level.slice(0, 20), `level ${severity >= ERROR ? "bad" : severity >= WARN ? "warn" : ""}`),
    records > 1 && badge(count(records, "record")), h("bdi", { class: "key" }, service.slice(0, 60)), " ");
  const fields = () => h("dl", {}, item("Line", first), item("Body", body), item("Attributes", attributes), item("Resource", resource));
  return { label, text: rest, searched: text, expand: () => (records > 1 ? clip(text) : fields()) };
}

// Returns a row's searchable text, a badge to put before it, and a function that gives its expanded form.
export function describe(row) {
  if (row.log) return logRecords(row.log);
  if (!row.payload_schema) return unframed(row);
  const base64 = row.payload_base64?.slice(0, 2 * MAX_HEX);
  const start = base64 ? Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)) : new TextEncoder().encode(row.payload.slice(0, MAX_HEX + 2));
  return framed(row.payload_schema, start, row.payload_schema.error && unframed(row));
}

function unframed(row) {
  const binary = row.payload_base64 !== undefined;
  const whole = binary ? atob(row.payload_base64) : row.payload ?? "";
  const text = structuredClone(whole.slice(0, MAX_DECODED)); // a slice would keep the whole row in memory
  if (binary) {
    const encode = (part) => Uint8Array.from(part, (c) => c.charCodeAt(0));
    const digits = hex(encode(text.slice(0, MAX_HEX)));
    const dump = () => [digits, text.length > MAX_HEX && " …"];
    const decode = (part) => new TextDecoder().decode(encode(part));
    if (isMostlyText(decode(text.slice(0, MAX_HEX)))) {
      const readable = decode(text);
      return { label: badge("invalid UTF-8"), text: readable, expand: () => [clip(readable), h("div", { class: "muted" }, dump())] };
    }
    return { label: badge(`binary, ${bytes(whole.length)}`), text: digits, expand: dump };
  }
  return { label: !text && badge("empty"), text, expand: () => (isJSON(text) ? json(text) : clip(text)) };
}
