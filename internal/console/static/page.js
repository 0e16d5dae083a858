import { Client, Disconnected } from "./api.js";
import { errorAdvice } from "./commands.js";
import { h, note, patch } from "./dom.js";
import { clock, sentence } from "./format.js";
import { forget, markFresh, markStale } from "./freshness.js";

const REFRESH_MS = 2000;
const SLOW_REFRESH_MS = 10_000;
const IDLE_FACTOR = 10; // slow queries are repeated less often, which bounds the load on the catalog

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// What a request named does not exist, or the token may no longer see it.
const isGone = (error) => [403, 404].includes(error.body?.status);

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

  // Notices a lost connection even if the view polls slowly or not at all. Any response counts.
  watchConnection() {
    this.poll(() => this.api.text("healthz").then(() => [], (error) => (error instanceof Disconnected ? Promise.reject(error) : [])));
  }

  #region(load, repeatMs, placeholder = note("Loading…")) {
    const error = h("div", { class: "card error", role: "alert", hidden: "" });
    const body = h("div", { class: "region", "aria-busy": "true" }, placeholder);
    this.#run(load, repeatMs, body, error);
    return h("div", { class: "region" }, error, body);
  }

  async #run(load, repeatMs, body, error) {
    let previous = 0, loaded; // the time of the data shown
    this.api.signal.addEventListener("abort", () => forget(body));
    while (!this.closed) {
      const started = performance.now();
      let delay = REFRESH_MS;
      try {
        // A live tail never finishes loading, so its failure ends when it is retried.
        if (!repeatMs) {
          error.hidden = true;
          forget(body);
        }
        patch(body, await load());
        body.removeAttribute("aria-busy");
        error.hidden = true;
        loaded = Date.now();
        markFresh(body);
        if (!repeatMs) return;
        const took = performance.now() - started - this.api.waitedMs;
        delay = Math.max(repeatMs, IDLE_FACTOR * Math.min(took, previous)); // one slow response does not count
        previous = took;
      } catch (failure) {
        if (this.closed) return;
        const status = failure.body?.status, disconnected = failure instanceof Disconnected;
        if (status === 401 || (status === 403 && !this.limited)) return this.signIn(status);
        if (isGone(failure)) loaded = null;
        if (disconnected || loaded) markStale(body, disconnected);
        else forget(body);
        if (!disconnected) {
          patch(error, errorAdvice(sentence(failure.message)), loaded && ` The figures shown are from ${clock(loaded)} UTC.`);
          error.hidden = false;
          if (!loaded) patch(body);
          if (!repeatMs && status !== 503) return;
        }
      }
      // Without jitter, a round-robin balancer could send each kind of request to the same process forever.
      await sleep(delay * (0.75 + Math.random() / 2));
      while (document.hidden && !this.closed) await sleep(500);
    }
  }
}

// Section is a part of a view with its own requests, which depends on something that can change or be deleted.
export class Section {
  element = h("div", { class: "region" });
  #parent;
  #page;
  #version;

  constructor(parent) {
    this.#parent = parent;
  }

  // Replaces the content with build(page), unless it was built for the same version.
  show(version, build) {
    if (version === this.#version) return;
    this.clear();
    [this.#version, this.#page] = [version, this.#parent.child()];
    patch(this.element, build(this.#page));
  }

  clear() {
    this.#page?.close();
    this.#version = undefined;
    this.element.replaceChildren();
  }

  // Waits for a request for what the section depends on, and clears the section if that is gone.
  async dependOn(request) {
    try {
      return await request;
    } catch (error) {
      if (isGone(error)) this.clear();
      throw error;
    }
  }
}
