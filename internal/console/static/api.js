// The HTTP client. Paths are relative, so that the console works under a proxy's prefix.
import { withQuery } from "./dom.js";
import { sum } from "./format.js";

const SILENCE_MS = 40_000; // a follow sends a heartbeat every 15 s
const POLL_SILENCE_MS = 15_000; // for the status, metrics and liveness, which detects a hung server
const WRITER_TIMEOUT_MS = 3000; // how long a status waits for another writer

export class Disconnected extends Error {}

export class Problem extends Error {
  constructor(body, headers) {
    super(body.detail || body.title);
    Object.assign(this, { body, headers });
  }
}

export const token = {
  get: () => sessionStorage.getItem("token"),
  set: (value) => sessionStorage.setItem("token", value),
  clear: () => sessionStorage.removeItem("token"),
};

// Offsets above 2^53 become BigInts, because a number would be rounded.
const OFFSETS = ["offset", "start", "end", "cleaned"];
const exact = (key, value, context) => (typeof value === "number" && value > Number.MAX_SAFE_INTEGER && OFFSETS.includes(key) ? BigInt(context.source) : value);
const parse = (text) => JSON.parse(text, /":\s*\d{16}/.test(text) ? exact : undefined);
export const stringify = (object) => JSON.stringify(object, (_, value) => (typeof value === "bigint" ? JSON.rawJSON(value) : value));

async function* chunks(path, params, signal, onHeaders, extraHeaders) {
  const headers = { "Strandline-End-Marker": "true", ...extraHeaders };
  if (token.get()) headers.Authorization = `Bearer ${token.get()}`;
  const request = new AbortController();
  const watch = () => setTimeout(() => request.abort(), ["v1/status", "metrics", "healthz"].includes(path) ? POLL_SILENCE_MS : SILENCE_MS);
  let timer = watch();
  try {
    const response = await fetch(withQuery(path, params), { headers, cache: "no-store", signal: AbortSignal.any([signal, request.signal]) });
    if (!response.ok) {
      const { status } = response;
      const body = await response.json().catch(() => null);
      if (!body && status >= 502) throw new Error(`the proxy returned ${status}`);
      throw new Problem({ title: `The server returned ${status}`, ...body, status }, response.headers);
    }
    onHeaders?.(response.headers);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let part; !(part = await reader.read()).done; ) {
      clearTimeout(timer);
      timer = watch();
      yield part.value;
    }
  } catch (error) {
    throw error instanceof Problem ? error : new Disconnected(error.message);
  } finally {
    clearTimeout(timer);
    request.abort();
  }
}

export class Client {
  // How long the server waited for silent writers in the last status. That is no load on the catalog.
  waitedMs = 0;

  constructor(signal) {
    this.signal = signal;
  }

  async text(path, params, onHeaders) {
    return (await Array.fromAsync(chunks(path, params, this.signal, onHeaders))).join("");
  }

  async json(path, params, onHeaders) {
    return parse(await this.text(path, params, onHeaders));
  }

  // Returns all pages of a list of groups.
  async groups(path, params) {
    for (let all = [], after; ; ) {
      const { groups, next } = await this.json(path, { ...params, after, limit: 1000 });
      all.push(...groups);
      if (!(after = next)) return all;
    }
  }

  // Yields the values of an NDJSON response, and throws if it is incomplete.
  async *lines(path, params, onHeaders, onEnd, extraHeaders) {
    let rest = "";
    for await (const chunk of chunks(path, params, this.signal, onHeaders, extraHeaders)) {
      const lines = chunk.split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop();
      for (const line of lines.filter(Boolean)) {
        const value = parse(line);
        if (value.error) throw new Problem(value.error);
        if (value.end) return onEnd?.(value);
        yield value;
      }
    }
    throw new Disconnected("the response was truncated");
  }

  // Like lines, with the decoded form of keys and values that have a schema ID.
  records(path, params, onHeaders, onEnd) {
    return this.lines(path, params, onHeaders, onEnd, { "Strandline-Decode": "true" });
  }

  streams(params) {
    return Array.fromAsync(this.lines("v1/streams", { ...params, details: true, cursors: true }));
  }

  // Returns the status, with the writers' newer view of their shards merged into the chains.
  // A caller must ask for an incomplete status, because its zeros are not figures.
  async status({ mayBeIncomplete = false } = {}) {
    const status = await this.json("v1/status", { objects: "false", writers: true, partial: true }); // counting objects would list the bucket
    if (status.incomplete && !mayBeIncomplete) throw new Problem({ title: "The status is incomplete", detail: status.problems[0].what, status: 503 }, new Headers());
    this.waitedMs = status.silent || status.outage ? WRITER_TIMEOUT_MS : 0;
    const owned = new Map(status.shards.map((s) => [`${s.epoch}.${s.shard}.${s.term}`, s]));
    for (const chain of status.chains) {
      chain.local = owned.get(`${chain.epoch}.${chain.shard}.${chain.term}`);
      chain.uploaded = Math.max(chain.next_seq - 1, 0);
      chain.last = Math.max((chain.local?.next_seq ?? 0) - 1, chain.uploaded);
      chain.consumers = chain.local?.consumers ?? chain.consumers;
      chain.label = status.epochs.length > 1 ? `${chain.shard} (epoch ${chain.epoch})` : `${chain.shard}`;
    }
    status.epoch = status.epochs.at(-1);
    status.current = status.chains.filter((chain) => chain.epoch === status.epoch?.epoch);
    return status;
  }

  async metrics() {
    const text = await this.text("metrics");
    const series = (name) => [...text.matchAll(new RegExp(`^${name}(\\{.*\\})? (\\S+)$`, "gm"))];
    const [, labels] = series("strandline_start_time_seconds")[0] ?? [];
    return {
      address: labels?.match(/address="(.*)"/)[1],
      role: series("strandline_build_info")[0]?.[1].match(/command="(\w+)"/)[1],
      total: (name, label = "") => sum(series(name), ([, labels = "", value]) => (labels.includes(label) ? Number(value) : 0)),
    };
  }
}
