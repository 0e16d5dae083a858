import { h, svg } from "./dom.js";
import { clock, duration, number, sum } from "./format.js";

const KEPT_SECONDS = 300;
const MIN_SECONDS = 30; // the narrowest time axis

// Series holds the values that a view has polled. A null value is a gap.
export class Series {
  #points = [];

  add(value) {
    const time = performance.now() / 1000;
    const seconds = time - (this.#points.at(-1)?.time ?? time);
    this.#points = [...this.#points.filter((p) => time - p.time <= KEPT_SECONDS), { time, seconds, value }];
  }

  // Returns the time-weighted mean of the latest values and the time that they cover, or null.
  mean(windowSeconds) {
    const recent = this.#points.filter((p) => p.value !== null && this.#points.at(-1).time - p.time < windowSeconds);
    const seconds = sum(recent, (p) => p.seconds);
    return seconds ? { seconds, value: sum(recent, (p) => p.value * p.seconds) / seconds } : null;
  }

  #scale(unit) {
    const peak = Math.max(0, ...this.#points.map((p) => p.value));
    const now = this.#points.at(-1).time, seconds = now - this.#points[0].time;
    return { peak, now, seconds, text: `Peak ${number(peak, peak < 10 ? 1 : 0)} ${unit}${seconds < 1 ? "" : ` (last ${duration(seconds)})`}` };
  }

  // Draws the values from zero to their peak, with the newest at the right edge.
  line(unit) {
    const { peak, now, seconds, text } = this.#scale(unit);
    const path = this.#points.map(({ time, value }, i) => {
      const point = `${(100 - (100 * (now - time)) / Math.max(seconds, MIN_SECONDS)).toFixed(1)} ${(100 - (100 * value) / (peak || 1)).toFixed(1)}`;
      return value === null ? "" : (this.#points[i - 1]?.value ?? null) === null ? `M${point}h0` : `L${point}`;
    });
    return svg("svg", { class: "chart", viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img" },
      svg("title", {}, text), svg("path", { d: path.join("") }));
  }

  chart(unit) {
    return [this.line(unit), h("small", { class: "muted", "aria-hidden": "true" }, this.#scale(unit).text)];
  }
}

const GAP_MS = 100_000; // more than three of the server's samples

// Draws one field of timed points, from zero to its peak. Each point has a tooltip.
export function timeChart(points, now, field, format) {
  const peak = Math.max(0, ...points.map((p) => p[field])), start = Math.min(points[0]?.time ?? now, now - 60_000);
  const x = (p) => (100 * (p.time - start)) / (now - start), y = (p) => 100 - (100 * p[field]) / (peak || 1);
  const path = points.map((p, i) => (i && p.time - points[i - 1].time < GAP_MS ? `L${x(p)} ${y(p)}` : `M${x(p)} ${y(p)}h0`));
  return h("div", { class: "plot muted" }, h("small", {}, points.length ? `Peak ${format(peak)}` : "No measurements"),
    svg("svg", { class: "chart", role: "img", "aria-label": `Lag in ${field} over time` },
      svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", overflow: "visible" }, svg("path", { d: path.join("") })),
      points.map((p) => svg("circle", { cx: `${x(p)}%`, cy: `${y(p)}%`, r: 3 }, svg("title", {}, `${format(p[field])} at ${clock(p.time)} UTC`)))),
    h("small", { class: "axis" }, h("span", {}, clock(start)), h("span", {}, `${clock(now)} UTC`)));
}
