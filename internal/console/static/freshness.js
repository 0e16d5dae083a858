// Marks the whole page as out of date while any of its parts cannot be refreshed.
import { patch } from "./dom.js";
import { clock } from "./format.js";

const failing = new Map(); // by part
let lastResponse;

function draw() {
  const lost = [...failing.values()].filter((f) => f.disconnected), banner = document.getElementById("offline");
  const since = Math.min(...lost.map((f) => f.since ?? Infinity));
  document.body.classList.toggle("stale", failing.size > 0);
  banner.hidden = !lost.length;
  if (lost.length) patch(banner, "Connection lost. ", since < Infinity && `The server was last seen at ${clock(since)} UTC. `, "Retrying…");
}

// Records that a part has loaded.
export function markFresh(part) {
  lastResponse = Date.now();
  forget(part);
}

// Records that a part shows old data, or that the server did not respond to it.
export function markStale(part, disconnected) {
  failing.set(part, { disconnected, since: failing.get(part)?.since ?? lastResponse });
  draw();
}

export function forget(part) {
  if (failing.delete(part)) draw();
}
