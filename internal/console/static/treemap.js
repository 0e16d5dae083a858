import { h, patch, svg } from "./dom.js";
import { sum } from "./format.js";

const HEIGHT = 320; // pixels, as in the style sheet
const CELL_ASPECT = 2.5; // a label needs a cell that is wider than it is high

const weight = (items) => sum(items, (item) => item.weight);

// Lays out the largest items as a strip along the box's shorter side, and then the others in the rest of it.
// A strip takes items while that makes its cells more square.
function layout(items, box) {
  if (!items.length) return [];
  const [along, length, across, depth] = box.width >= box.height ? ["y", "height", "x", "width"] : ["x", "width", "y", "height"];
  const thickness = (strip) => (box[depth] * weight(strip)) / weight(items);
  const extent = (item, strip) => (box[length] * item.weight) / weight(strip);
  const distortion = (strip) => Math.max(extent(strip[0], strip) / thickness(strip), thickness(strip) / extent(strip.at(-1), strip));
  let count = 1;
  while (count < items.length && distortion(items.slice(0, count + 1)) <= distortion(items.slice(0, count))) count++;
  const strip = items.slice(0, count), cut = thickness(strip);
  const cells = strip.map((item, i) => ({
    ...item, box: { ...box, [depth]: cut, [along]: box[along] + extent({ weight: weight(strip.slice(0, i)) }, strip), [length]: extent(item, strip) },
  }));
  return [...cells, ...layout(items.slice(count), { ...box, [across]: box[across] + cut, [depth]: box[depth] - cut })];
}

// Treemap gives each item's element an area in proportion to its weight. A line below
// it shows the title of the element that has the pointer or the focus.
export class Treemap {
  #picture = h("div");
  #readout = h("p", { class: "readout name muted", "aria-hidden": "true" });
  element = h("div", {}, this.#picture, this.#readout);

  constructor(label) {
    this.label = label;
    for (const type of ["pointerover", "focusin"]) {
      this.element.addEventListener(type, (event) => event.target.closest("[title]") && patch(this.#readout, event.target.closest("[title]").title));
    }
  }

  get #width() {
    return this.element.clientWidth || innerWidth;
  }

  // The size of the picture in square pixels.
  get area() {
    return this.#width * HEIGHT;
  }

  // The tab order is from the largest item to the smallest.
  show(items) {
    const sorted = items.filter((item) => item.weight > 0).sort((a, b) => b.weight - a.weight), width = this.#width / CELL_ASPECT;
    const percent = (part, whole) => `${(100 * part) / whole}%`;
    const cells = layout(sorted, { x: 0, y: 0, width, height: HEIGHT }).map(({ box, element }) =>
      svg("foreignObject", { x: percent(box.x, width), y: percent(box.y, HEIGHT), width: percent(box.width, width), height: percent(box.height, HEIGHT) }, element));
    patch(this.#picture, cells.length > 0 && svg("svg", { class: "treemap", role: "group", "aria-label": this.label }, cells));
    if (!cells.length) patch(this.#readout);
  }
}
