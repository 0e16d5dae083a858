// The reads of the row browser. A place is {from}, {after} or {before} a position, {since} a time, a Kafka {offset}, or {} for the newest rows.
import { stringify } from "./api.js";
import { commandLine, shellWord } from "./commands.js";
import { bytes, position, sum } from "./format.js";

export const PAGE = 100;
const MAX_DOWNLOAD = 256 * 2 ** 20; // the browser holds a download until it is complete
const BLOB_ROWS = 1000;

export const rowsPath = (name) => `v1/streams/${encodeURIComponent(name)}/rows`;

// Names a user's input with one of the given parameters. A bare number is an offset if there is a parameter for that.
export function placeOf(input, { position: asPosition, time: asTime, offset: asOffset }) {
  const text = input.trim();
  if (asOffset && /^\d+$/.test(text)) return { [asOffset]: text };
  return /^(e\d+\.t\d+\.|\d+\.)?\d+$/.test(text) ? { [asPosition]: text } : { [asTime]: text };
}

// Describes rows that a read cannot return. The server names positions, which on a topic's page would pass for offsets.
export function missingRows(error, inTopic) {
  if (!inTopic || !error.body?.from) return error.message;
  if (["trimmed", "deleted"].includes(error.body.code)) return "earlier records were deleted";
  return `records are missing; the numbers that follow are stream positions, not offsets: ${error.message}`;
}

// A partition exists before its stream does, and after its records are deleted.
export const isAbsent = (error) => Boolean(error.headers) && ["no-such-stream", "deleted"].includes(error.body?.code);

// Estimates the memory of a row, or of a part of one.
export const rowSize = (part) => (typeof part === "string" ? part.length : 8 + sum(Object.values(part ?? {}), rowSize));

// Compares two positions of the form EPOCH.SEQ.
export function precedes(a, b) {
  const [[epochA, seqA], [epochB, seqB]] = [a, b].map((text) => text.split(".").map(Number));
  return epochA < epochB || (epochA === epochB && seqA < seqB);
}

// Reads up to size consecutive rows, oldest first, and converts each with keep. gaps describes the
// deleted or lost rows among them, open means that the read stopped at an open transaction, and
// next continues after the last row. noSeverity means that the source's filter omitted rows without a severity.
export function readPage(api, { stream, topic, filter }, place, keep, size = PAGE) {
  return readRows(api, { stream, topic, filter }, place, keep, size).catch((error) => (topic && isAbsent(error) ? { rows: [], gaps: [] } : Promise.reject(error)));
}

async function readRows(api, { stream: name, topic, filter }, { from, after, before, since, offset }, keep, size) {
  const page = { rows: [], gaps: [] };
  const onEnd = (marker) => Object.assign(page, { open: marker.open_transaction, noSeverity: marker.no_severity, uncertain: marker.uncertain });
  if (since || offset) {
    // Timestamps need not be in order, so a time filter on the page itself would skip rows.
    const [first] = await Array.fromAsync(api.lines(rowsPath(name), { since, offset, limit: 1 }, undefined, onEnd));
    if (!first) return page;
    from = position(first);
  }
  // Seqs have gaps and restart in each epoch, so a page that ends before a row is read up to that row.
  const end = from || after ? {} : { tail: before ? size + 1 : size, to: before };
  for (let start = after ? { after } : { from: from === "start" ? null : from }; start; ) {
    let epoch, term;
    const onHeaders = (headers) => ([epoch, term] = [Number(headers.get("Strandline-Epoch")), headers.get("Strandline-Term")]);
    try {
      for await (const row of api.records(rowsPath(name), { ...start, ...end, ...filter, limit: end.tail ?? size - page.rows.length }, onHeaders, onEnd)) {
        if (row.position || position(row) === before) continue; // the former is the progress of a filter
        page.rows.push(keep(row));
        // With a token, the next read fails if a failover has replaced the row.
        page.next = row.token ?? (row.epoch === epoch ? `e${epoch}.t${term}.${row.seq}` : position(row));
      }
      start = null;
    } catch (error) {
      const resume = error.body?.from;
      if (!resume || resume === start.from) throw error;
      page.gaps.push(missingRows(error, topic));
      start = (before ? precedes(resume, before) : end.tail || page.rows.length < size) && { from: resume };
    }
  }
  return { ...page, rows: page.rows.slice(-size) };
}

// Returns those of a stream's positions that a read no longer returns. Each read starts at one of them, so it skips long gaps.
export async function findMissing(api, stream, positions) {
  const missing = [];
  for (let left = positions.toSorted((a, b) => (precedes(a, b) ? -1 : 1)); left.length; ) {
    const size = Math.min(PAGE, left.length), { rows } = await readPage(api, { stream }, { from: left[0] }, position, size);
    const isCovered = (pos) => rows.length < size || !precedes(rows.at(-1), pos);
    missing.push(...left.filter((pos) => isCovered(pos) && !rows.includes(pos)));
    left = left.filter((pos) => !isCovered(pos));
  }
  return missing;
}

// Reports whether a download's range starts after its end. The server reads that as an empty range.
export function isReversed({ from, to, from_offset: firstOffset, lastOffset, since, until }) {
  if (firstOffset && lastOffset) return BigInt(firstOffset) > BigInt(lastOffset);
  if (since && until) return [since, until].every((time) => /^\d{4}-\d\d-\d\d([ T][\d:.]+)?Z?$/.test(time)) && utc(since) > utc(until);
  if (!from || !to) return false;
  const [first, last] = [from, to].map((text) => text.replace(/^e(\d+)\.t\d+/, "$1"));
  return first.includes(".") === last.includes(".") && precedes(last, first);
}

const utc = (time) => Date.parse(`${time.replace(" ", "T").replace(/Z$/, "")}${time.length > 10 ? "Z" : ""}`);

// Returns a range as NDJSON, or throws if any of its rows could be missing. open is as for readPage.
// The range has the parameters of a read, or lastOffset as its end, which the server does not know.
export async function readRange(api, name, { lastOffset, ...range }, progress) {
  const parts = [], lines = [], end = lastOffset ? BigInt(lastOffset) : Infinity;
  let rows = 0, size = 0, open;
  const encoder = new TextEncoder();
  for await (const row of api.lines(rowsPath(name), range, undefined, (marker) => (open = marker.open_transaction))) {
    if (row.offset > end) break; // the last offset was compacted, aborted or skipped
    lines.push(encoder.encode(`${stringify(row)}\n`));
    if ((size += lines.at(-1).length) > MAX_DOWNLOAD) throw new Error(`the range exceeds ${bytes(MAX_DOWNLOAD)}; narrow it, or use ${commandLine(`cat ${shellWord(name)}`)}`);
    rows++;
    if (row.offset >= end) break; // whatever follows cannot affect the range
    if (rows % BLOB_ROWS) continue;
    parts.push(new Blob(lines.splice(0)));
    progress(rows);
  }
  return { rows, open, blob: new Blob([...parts, ...lines], { type: "application/x-ndjson" }) };
}
