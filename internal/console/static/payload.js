import { badge, h } from "./dom.js";
import { bytes } from "./format.js";
import { hex, logRecord } from "./otlp.js";

const MAX_TEXT = 16_384;
const MAX_DECODED = 1 << 20;
const MAX_HEX = 128;
const ONE_LINE = 160;

const clip = (text) => [text.slice(0, MAX_TEXT), text.length > MAX_TEXT && badge("truncated; use strandline cat")];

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
  const gap = (inline) => (text.length > ONE_LINE ? `\n${"  ".repeat(Math.min(depth, 20))}` : inline);
  return text.match(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|[^\s{}[\],:]+/g).map((token, i, tokens) => {
    switch (token) {
      case "{": case "[":
        depth++;
        return token + gap("");
      case "}": case "]":
        depth--;
        return gap("") + token;
      case ",": return `,${gap(" ")}`;
      case ":": return ": ";
      default: return tokens[i + 1] === ":" ? h("span", { class: "key" }, token) : token;
    }
  });
}

function content(row) {
  const binary = row.payload_base64 !== undefined;
  const text = binary ? atob(row.payload_base64) : row.payload ?? "";
  const encode = (part) => (binary ? Uint8Array.from(part, (c) => c.charCodeAt(0)) : new TextEncoder().encode(part));
  // An OTLP row starts with the tag 0x0a, and can be valid UTF-8.
  const log = text[0] === "\n" && text.length <= MAX_DECODED && logRecord(encode(text));
  if (log) {
    const tone = /^(error|fatal)/i.test(log.severity) ? "bad" : /^warn/i.test(log.severity) ? "warn" : "";
    return [badge(log.severity, tone), " ", clip(log.body), h("div", { class: "muted" }, clip(log.attributes.join("  ")))];
  }
  if (binary) return [badge(`binary, ${bytes(text.length)}`), " ", hex(encode(text.slice(0, MAX_HEX)), " "), text.length > MAX_HEX && " …"];
  return isJSON(text) ? json(text) : clip(text);
}

export const payload = (row) => h("div", { class: "payload" }, content(row));
