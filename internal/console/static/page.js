import { Client, Disconnected } from "./api.js";
import { h, note, patch } from "./dom.js";
import { sentence } from "./format.js";

const REFRESH_MS = 2000;
const SLOW_REFRESH_MS = 10_000;
const IDLE_FACTOR = 10; // slow queries are repeated less often, which bounds the load on the catalog

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// Page runs the requests of one view, retries them, and stops them when the user leaves.
export class Page {
  #controller = new AbortController();

  // limited means that the token covers only some streams, and nothing that spans them.
  constructor({ params, signIn, limited, api }) {
    Object.assign(this, { params, signIn, limited });
    this.api = new Client(AbortSignal.any([this.#controller.signal, api?.signal].filter(Boolean)));
  }

  // Returns a page for requests that can be stopped before the user leaves.
  child() {
    return new Page(this);
  }

  get closed() {
    return this.api.signal.aborted;
  }

  close() {
    this.#controller.abort();
  }

  // Returns an element that shows the result of load, refreshed while the tab is visible.
  poll(load, placeholder) {
    return this.#region(load, REFRESH_MS, placeholder);
  }

  // Like poll, for queries that cover many partitions.
  pollSlowly(load, placeholder) {
    return this.#region(load, SLOW_REFRESH_MS, placeholder);
  }

  // Like poll, but only retries transient failures. Use it for anything that reads the bucket.
  once(load, placeholder) {
    return this.#region(load, 0, placeholder);
  }

  #region(load, repeatMs, placeholder = note("Loading…")) {
    const error = h("div", { class: "card error", role: "alert", hidden: "" });
    const body = h("div", { class: "region", "aria-busy": "true" }, placeholder);
    this.#run(load, repeatMs, body, error);
    return h("div", { class: "region" }, error, body);
  }

  async #run(load, repeatMs, body, error) {
    const offline = document.getElementById("offline");
    let previous = 0;
    while (!this.closed) {
      const started = performance.now();
      let delay = REFRESH_MS;
      try {
        if (!repeatMs) error.hidden = true;
        patch(body, await load());
        body.removeAttribute("aria-busy");
        offline.hidden = error.hidden = true;
        if (!repeatMs) return;
        const took = performance.now() - started - this.api.waitedMs;
        delay = Math.max(repeatMs, IDLE_FACTOR * Math.min(took, previous)); // one slow response does not count
        previous = took;
      } catch (failure) {
        if (this.closed) return;
        const status = failure.body?.status;
        offline.hidden = !(failure instanceof Disconnected);
        if (status === 401 || (status === 403 && !this.limited)) return this.signIn(status);
        if (offline.hidden) {
          patch(error, sentence(failure.message));
          error.hidden = false;
          if (body.hasAttribute("aria-busy")) patch(body);
          if (!repeatMs && status !== 503) return;
        }
      }
      // Without jitter, a round-robin balancer could send each kind of request to the same process forever.
      await sleep(delay * (0.75 + Math.random() / 2));
      while (document.hidden && !this.closed) await sleep(500);
    }
  }
}
