// The reads of the row browser. A place is {from}, {after} or {before} a position, {since} a time, or {} for the newest rows.
import { bytes, position } from "./format.js";

export const PAGE = 100;
const MAX_DOWNLOAD = 256 * 2 ** 20; // the browser holds a download until it is complete
const BLOB_ROWS = 1000;

export const rowsPath = (name) => `v1/streams/${encodeURIComponent(name)}/rows`;

// Names a user's input as a position or a time, with the given parameters.
export function positionOrTime(input, asPosition, asTime) {
  const text = input.trim();
  return /^(e\d+\.t\d+\.|\d+\.)?\d+$/.test(text) ? { [asPosition]: text } : { [asTime]: text };
}

const isPartial = (headers) => headers.get("Strandline-Served-By") === "non_owner_cold_load" && !headers.has("Strandline-Complete");

// Compares two positions of the form EPOCH.SEQ.
export function precedes(a, b) {
  const [[epochA, seqA], [epochB, seqB]] = [a, b].map((text) => text.split(".").map(Number));
  return epochA < epochB || (epochA === epochB && seqA < seqB);
}

// Reads up to PAGE consecutive rows, oldest first, and converts each with keep. gaps describes the
// deleted or lost rows among them, partial means that unpublished rows may be missing, and next
// continues after the last row.
export async function readPage(api, name, { from, after, before, since }, keep) {
  const page = { rows: [], gaps: [] };
  if (since) {
    // Timestamps need not be in order, so a time filter on the page itself would skip rows.
    const [first] = await Array.fromAsync(api.lines(rowsPath(name), { since, limit: 1 }, (headers) => (page.partial = isPartial(headers))));
    if (!first) return page;
    from = position(first);
  }
  // Seqs have gaps and restart in each epoch, so a page that ends before a row is read up to that row.
  const end = from || after ? {} : { tail: before ? PAGE + 1 : PAGE, to: before };
  for (let start = after ? { after } : { from: from === "start" ? null : from }; start; ) {
    let epoch, term;
    const onHeaders = (headers) => {
      [page.partial, epoch, term] = [isPartial(headers), Number(headers.get("Strandline-Epoch")), headers.get("Strandline-Term")];
    };
    try {
      for await (const row of api.lines(rowsPath(name), { ...start, ...end, limit: end.tail ?? PAGE - page.rows.length }, onHeaders)) {
        if (position(row) === before) continue;
        page.rows.push(keep(row));
        // With a token, the next read fails if a failover has replaced the row.
        page.next = row.token ?? (row.epoch === epoch ? `e${epoch}.t${term}.${row.seq}` : position(row));
      }
      start = null;
    } catch (error) {
      const resume = error.body?.from;
      if (!resume || resume === start.from) throw error;
      page.gaps.push(error.message);
      start = (before ? precedes(resume, before) : end.tail || page.rows.length < PAGE) && { from: resume };
    }
  }
  return { ...page, rows: page.rows.slice(-PAGE) };
}

// Returns a range as NDJSON, or throws if any of its rows could be missing.
export async function readRange(api, name, range, progress) {
  const parts = [], lines = [];
  let rows = 0, size = 0, partial;
  const encoder = new TextEncoder();
  for await (const row of api.lines(rowsPath(name), range, (headers) => (partial = isPartial(headers)))) {
    if (partial) break;
    lines.push(encoder.encode(`${JSON.stringify(row)}\n`));
    if ((size += lines.at(-1).length) > MAX_DOWNLOAD) throw new Error(`the range exceeds ${bytes(MAX_DOWNLOAD)}; narrow it, or use strandline cat`);
    if (++rows % BLOB_ROWS) continue;
    parts.push(new Blob(lines.splice(0)));
    progress(rows);
  }
  if (partial) throw new Error("the stream's writer was not reached, and may have more rows; end the range at an uploaded position");
  return { rows, blob: new Blob([...parts, ...lines], { type: "application/x-ndjson" }) };
}
